package jepsen

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func servers(names ...string) (list []MemberInfo) {
	for _, n := range names {
		list = append(list, MemberInfo{ID: "id of " + n, Addr: "10.0.0." + n[1:] + ":2380", Votes: true})
	}
	return list
}

// threeVoters reports a configuration of three voters, elects the second, and lets the cluster idle.
func threeVoters(s *runBuilder) {
	all := servers(memberNames...)
	s.r.Tables = append(s.r.Tables, Table{Member: "n1", At: s.now, LogIndex: 4, Servers: all})
	s.r.Configurations = append(s.r.Configurations, Configuration{
		Member:  "n1",
		At:      s.now,
		Stage:   Applied,
		Index:   1,
		Term:    1,
		Servers: all,
	})
	for _, m := range memberNames {
		s.r.Configurations = append(s.r.Configurations, Configuration{Member: m, At: s.now, Stage: Used, Servers: all})
	}
	s.now += ms
	s.elect("n2", 3)
	s.pass(11 * time.Second)
}

func TestMembersCheckerDetectsViolations(t *testing.T) {
	requireDetects(t, "members", threeVoters, []corruption{
		{name: "a leader without a majority", describe: func(s *runBuilder) {
			s.r.Votes = slices.DeleteFunc(s.r.Votes, func(v Vote) bool { return v.Term == 3 && v.Member != "n2" })
		}, want: `n2 (incarnation 1) became leader of term 3`},
		{name: "a vote by a non-voter", describe: func(s *runBuilder) {
			s.r.Votes = slices.DeleteFunc(s.r.Votes, func(v Vote) bool { return v.Term == 3 && v.Member == "n1" })
			for i := range s.r.Configurations {
				list := servers(memberNames...)
				list[2].Votes = false
				s.r.Configurations[i].Servers = list
			}
		}, want: `with votes from ["n2"], but the voters in its configuration are ["n1" "n2"]`},
		{name: "a removed member leads", describe: func(s *runBuilder) {
			s.r.Configurations[0].Servers = servers("n1", "n3")
		}, want: "has not been a voter since the configuration in entry 1"},
		{name: "the configuration does not follow the table", describe: func(s *runBuilder) {
			s.r.Tables[0].Servers = servers("n1", "n2")
		}, want: "the member table has contained n1=id of n1, n2=id of n2 since log index 4"},
		{name: "a member uses another configuration", describe: func(s *runBuilder) {
			s.r.Configurations[3].Servers = servers("n1", "n2")
		}, want: "n3 uses the configuration n1=id of n1, n2=id of n2 at the end"},
	})
}

// A replacement member on the same machine may have an earlier term, a different vote and an older state.
func TestCheckerAllowsReplacementMemberWithOlderState(t *testing.T) {
	s := newRunBuilder(t)
	s.do(Operation{Op: Write, Key: "/a", Arg: "x"})
	s.do(Operation{Op: LocalRead, Key: "/a", Member: "http://10.0.0.3:2379"})
	s.now += ms
	s.r.Joined = append(s.r.Joined, Joined{Member: "n3", At: s.now})
	s.life["n3"]++
	s.now += ms
	s.role("n3", "follower", 0)
	s.vote("n3", "n1", 2, false)
	requireValid(t, s.end())
	s.r.Joined = nil
	if len(findings(t, s.r, "invariants")) == 0 {
		t.Fatal("the same member went back to term 0")
	}
}

// A learner must eventually be promoted, unless its machine was destroyed.
func TestCheckerRequiresPromotionOfSurvivingLearner(t *testing.T) {
	for _, destroyed := range []bool{false, true} {
		s := newRunBuilder(t)
		threeVoters(s)
		without := servers(memberNames...)
		without[2].Votes = false
		for i := range s.r.Configurations {
			s.r.Configurations[i].Servers = without
		}
		s.r.Absent = map[string]bool{"n3": destroyed}
		found := findings(t, s.end(), "members")
		if (len(found) == 0) != destroyed {
			t.Errorf("destroyed: %v, found: %v", destroyed, found)
		}
	}
}

// A member may become leader once it has stored the entry that promotes it, unless that entry was overwritten.
func TestCheckerAllowsPromotedLearnerToBecomeLeader(t *testing.T) {
	for term, allowed := range map[uint64]bool{1: false, 2: true} {
		s := newRunBuilder(t)
		threeVoters(s)
		committed := &s.r.Configurations[0]
		own := &s.r.Configurations[2]
		committed.Servers = servers("n1", "n3")
		committed.Term = 2
		own.Stage = Stored
		own.Index = 2
		own.Term = term
		c := &collector{}
		checkElections(s.end(), c)
		if found := c.result().Findings; (len(found) == 0) != allowed {
			t.Errorf("promoted in term %d, found: %v", term, found)
		}
	}
}

// replaceMember adds n4, promotes it, and removes it again, with requests and responses.
func replaceMember(s *runBuilder) {
	threeVoters(s)
	three := servers(memberNames...)
	four := servers("n1", "n2", "n3", "n4")
	learner := slices.Clone(four)
	learner[3].Votes = false
	s.r.Addrs[four[3].Addr] = "n4"
	s.r.Tables[0].Member = "n2"
	s.r.Configurations[0].Member = "n2"
	table := func(list []MemberInfo) {
		s.do(Operation{Op: Write, Key: "/a", Arg: fmt.Sprint(s.now)}) // stands for the entry that changes the table
		s.r.Tables = append(s.r.Tables, Table{Member: "n2", At: s.now, LogIndex: lastOf(s, "n2").LogIndex, Servers: list})
	}
	configure := func(list []MemberInfo) {
		index := uint64(100 + len(s.r.Configurations))
		s.now += ms
		for _, m := range []string{"n2", "n1", "n3", "n4"} {
			s.r.Configurations = append(s.r.Configurations, Configuration{
				Member:  m,
				At:      s.now,
				Stage:   Stored,
				Index:   index,
				Term:    3,
				Servers: list,
			})
		}
		s.r.Configurations = append(s.r.Configurations, Configuration{
			Member:  "n2",
			At:      s.now,
			Stage:   Applied,
			Index:   index,
			Term:    3,
			Servers: list,
		})
	}
	request := func(method string, status int, list []MemberInfo) {
		q := MemberRequest{Method: method, ID: four[3].ID, Addr: four[3].Addr, Call: s.now, Status: status}
		table(list)
		q.Return = s.now
		s.r.MemberRequests = append(s.r.MemberRequests, q)
		configure(list)
	}
	s.r.Tables[0].LogIndex = 0
	request("POST", 201, learner)
	table(four)
	configure(four)
	request("DELETE", 204, three)
}

func TestInvalidMemberChangesAreDetected(t *testing.T) {
	silent := func(member string) func(*runBuilder) {
		return func(s *runBuilder) {
			s.r.Unresponsive = append(s.r.Unresponsive, Unresponsive{Member: member, To: s.now})
		}
	}
	respond := func(i, status int, body string) func(*runBuilder) {
		return func(s *runBuilder) {
			s.r.MemberRequests[i].Status = status
			s.r.MemberRequests[i].Body = body
		}
	}
	requireDetects(t, "members", replaceMember, []corruption{
		{
			name:     "an addition without a quorum",
			describe: silent("n3"),
			want:     "n2 accepted a POST of member id of n4, although only 2 of the 4",
		},
		{
			name:     "a removal without a quorum",
			describe: func(s *runBuilder) { silent("n1")(s); silent("n3")(s) },
			want:     "n2 removed voter id of n4, although only 1 of the 3",
		},
		{name: "a rejected change is applied", describe: respond(1, 503, ""), want: "every such request was reported as not applied"},
		{name: "a member is not found", describe: respond(1, 404, ""), want: "contradicts the member table: status 404"},
		{name: "a free address is in use", describe: respond(0, 409, "peerURL exists"), want: "contradicts the member table: status 409"},
		{
			name:     "an early acknowledgment",
			describe: func(s *runBuilder) { s.r.MemberRequests[1].Return = s.r.MemberRequests[1].Call },
			want:     "status 204",
		},
		{name: "tables differ", describe: func(s *runBuilder) {
			s.r.Tables = append(s.r.Tables, Table{Member: "n3", LogIndex: s.r.Tables[1].LogIndex, Servers: servers("n1")})
		}, want: "the member table of n3"},
		{name: "a promotion of an empty learner", describe: func(s *runBuilder) {
			s.r.Configurations = slices.DeleteFunc(s.r.Configurations, func(k Configuration) bool {
				return k.Member == "n4"
			})
		}, want: "it was promoted before"},
		{
			name:     "a removal from the configuration only",
			describe: func(s *runBuilder) { s.r.Tables = s.r.Tables[:3] },
			want:     "is still in the member table",
		},
	})
}
