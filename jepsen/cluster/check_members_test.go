package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/runtest"
)

func servers(names ...string) (list []jepsen.MemberInfo) {
	for _, n := range names {
		list = append(list, jepsen.MemberInfo{ID: "id of " + n, Addr: "10.0.0." + n[1:] + ":2380", Votes: true})
	}
	return list
}

// threeVoters reports a configuration of three voters, elects the second, and lets the cluster idle.
func threeVoters(s *runtest.Builder) {
	all := servers(runtest.MemberNames...)
	s.Run.Tables = append(s.Run.Tables, jepsen.Table{Member: "n1", At: s.Now, LogIndex: 4, Servers: all})
	s.Run.Configurations = append(s.Run.Configurations, jepsen.Configuration{
		Member:  "n1",
		At:      s.Now,
		Stage:   jepsen.Applied,
		Index:   1,
		Term:    1,
		Servers: all,
	})
	for _, m := range runtest.MemberNames {
		s.Run.Configurations = append(s.Run.Configurations, jepsen.Configuration{Member: m, At: s.Now, Stage: jepsen.Used, Servers: all})
	}
	s.Now += ms
	s.Elect("n2", 3)
	s.Pass(11 * time.Second)
}

func TestMembersCheckerDetectsViolations(t *testing.T) {
	requireDetects(t, "members", threeVoters, []corruption{
		{name: "a leader without a majority", describe: func(s *runtest.Builder) {
			s.Run.Votes = slices.DeleteFunc(s.Run.Votes, func(v jepsen.Vote) bool { return v.Term == 3 && v.Member != "n2" })
		}, want: `n2 became leader of term 3`},
		{name: "a vote by a non-voter", describe: func(s *runtest.Builder) {
			s.Run.Votes = slices.DeleteFunc(s.Run.Votes, func(v jepsen.Vote) bool { return v.Term == 3 && v.Member == "n1" })
			for i := range s.Run.Configurations {
				list := servers(runtest.MemberNames...)
				list[2].Votes = false
				s.Run.Configurations[i].Servers = list
			}
		}, want: `with votes from ["n2"], but the voters in its configuration are ["n1" "n2"]`},
		{name: "a removed member leads", describe: func(s *runtest.Builder) {
			s.Run.Configurations[0].Servers = servers("n1", "n3")
		}, want: "has not been a voter since the configuration in entry 1"},
		{name: "the configuration does not follow the table", describe: func(s *runtest.Builder) {
			s.Run.Tables[0].Servers = servers("n1", "n2")
		}, want: "the member table has contained n1=id of n1, n2=id of n2 since log index 4"},
		{name: "a member uses another configuration", describe: func(s *runtest.Builder) {
			s.Run.Configurations[3].Servers = servers("n1", "n2")
		}, want: "n3 uses the configuration n1=id of n1, n2=id of n2 at the end"},
	})
}

// A replacement member on the same machine may have an earlier term, a different vote and an older state.
func TestCheckerAllowsReplacementMemberWithOlderState(t *testing.T) {
	s := runtest.NewBuilder(t)
	write(s, "x")
	s.Now += ms
	s.Run.Joined = append(s.Run.Joined, jepsen.Joined{Member: "n3", At: s.Now})
	s.Life["n3"]++
	s.Now += ms
	s.Role("n3", "follower", 0)
	s.Vote("n3", "n1", 2, false)
	requireValid(t, s.End())
	s.Run.Joined = nil
	if len(findings(t, s.Run, "invariants")) == 0 {
		t.Fatal("the same member went back to term 0")
	}
}

// A learner must eventually be promoted, unless its machine was destroyed.
func TestCheckerRequiresPromotionOfSurvivingLearner(t *testing.T) {
	for _, destroyed := range []bool{false, true} {
		s := runtest.NewBuilder(t)
		threeVoters(s)
		without := servers(runtest.MemberNames...)
		without[2].Votes = false
		for i := range s.Run.Configurations {
			s.Run.Configurations[i].Servers = without
		}
		s.Run.Absent = map[string]bool{"n3": destroyed}
		found := findings(t, s.End(), "members")
		if (len(found) == 0) != destroyed {
			t.Errorf("destroyed: %v, found: %v", destroyed, found)
		}
	}
}

// A member may become leader once it has stored the entry that promotes it, unless that entry was overwritten.
func TestCheckerAllowsPromotedLearnerToBecomeLeader(t *testing.T) {
	for term, allowed := range map[uint64]bool{1: false, 2: true} {
		s := runtest.NewBuilder(t)
		threeVoters(s)
		committed := &s.Run.Configurations[0]
		own := &s.Run.Configurations[2]
		committed.Servers = servers("n1", "n3")
		committed.Term = 2
		own.Stage = jepsen.Stored
		own.Index = 2
		own.Term = term
		c := &jepsen.Collector{}
		checkElections(s.End(), c)
		if found := c.Result().Findings; (len(found) == 0) != allowed {
			t.Errorf("promoted in term %d, found: %v", term, found)
		}
	}
}

// replaceMember adds n4, promotes it, and removes it again, with requests and responses.
func replaceMember(s *runtest.Builder) {
	threeVoters(s)
	three := servers(runtest.MemberNames...)
	four := servers("n1", "n2", "n3", "n4")
	learner := slices.Clone(four)
	learner[3].Votes = false
	s.Run.Addrs[four[3].Addr] = "n4"
	s.Run.Tables[0].Member = "n2"
	s.Run.Configurations[0].Member = "n2"
	table := func(list []jepsen.MemberInfo) {
		write(s, fmt.Sprint(s.Now)) // stands for the entry that changes the table
		s.Run.Tables = append(s.Run.Tables, jepsen.Table{Member: "n2", At: s.Now, LogIndex: s.LastCommit("n2").LogIndex, Servers: list})
	}
	configure := func(list []jepsen.MemberInfo) {
		index := s.LastCommit("n2").LogIndex // after the last change of the table, and before the next
		s.Now += ms
		for _, m := range []string{"n2", "n1", "n3", "n4"} {
			s.Run.Configurations = append(s.Run.Configurations, jepsen.Configuration{
				Member:  m,
				At:      s.Now,
				Stage:   jepsen.Stored,
				Index:   index,
				Term:    3,
				Servers: list,
			})
		}
		s.Run.Configurations = append(s.Run.Configurations, jepsen.Configuration{
			Member:  "n2",
			At:      s.Now,
			Stage:   jepsen.Applied,
			Index:   index,
			Term:    3,
			Servers: list,
		})
	}
	request := func(method string, status int, list []jepsen.MemberInfo) {
		q := jepsen.MemberRequest{Method: method, ID: four[3].ID, Addr: four[3].Addr, Call: s.Now, Status: status}
		table(list)
		q.Return = s.Now
		s.Run.MemberRequests = append(s.Run.MemberRequests, q)
		configure(list)
	}
	s.Run.Tables[0].LogIndex = 0
	request("POST", 201, learner)
	table(four)
	configure(four)
	request("DELETE", 204, three)
}

// A member that installs a snapshot does not report the configurations in it. It may still be the first to apply the next
// change, which must be judged by the cluster's configuration.
func TestMemberChangeIsCheckedAgainstCommittedConfiguration(t *testing.T) {
	// removalSeenByN3 lets n3 report the removal of n4 first, although the last configuration that it applied is stale.
	removalSeenByN3 := func(stale []jepsen.MemberInfo, silent ...string) func(*runtest.Builder) {
		return func(s *runtest.Builder) {
			removal := &s.Run.Tables[len(s.Run.Tables)-1]
			removal.Member = "n3"
			first := s.Run.Configurations[0]
			first.Member = "n3"
			first.Servers = stale
			s.Run.Configurations = slices.Insert(s.Run.Configurations, 1, first)
			for _, member := range silent {
				s.Run.Unresponsive = append(s.Run.Unresponsive, jepsen.Unresponsive{
					Member: member,
					From:   s.Run.MemberRequests[1].Call,
					To:     removal.At,
				})
			}
		}
	}
	safe := func(s *runtest.Builder) {
		replaceMember(s)
		removalSeenByN3(servers("n1", "n2"), "n1")(s)
	}
	requireDetects(t, "members", safe, []corruption{{
		name:     "a removal without a quorum",
		describe: removalSeenByN3(servers("n2"), "n3"),
		want:     "n2 accepted a DELETE of member id of n4, although only 1 of the 3",
	}})
}

func TestInvalidMemberChangesAreDetected(t *testing.T) {
	silent := func(member string) func(*runtest.Builder) {
		return func(s *runtest.Builder) {
			s.Run.Unresponsive = append(s.Run.Unresponsive, jepsen.Unresponsive{Member: member, To: s.Now})
		}
	}
	respond := func(i, status int, body string) func(*runtest.Builder) {
		return func(s *runtest.Builder) {
			s.Run.MemberRequests[i].Status = status
			s.Run.MemberRequests[i].Body = body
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
			describe: func(s *runtest.Builder) { silent("n1")(s); silent("n3")(s) },
			want:     "n2 removed voter id of n4, although only 1 of the 3",
		},
		{name: "a rejected change is applied", describe: respond(1, 503, ""), want: "every such request was reported as not applied"},
		{name: "a member is not found", describe: respond(1, 404, ""), want: "contradicts the member table: status 404"},
		{name: "a free address is in use", describe: respond(0, 409, "peerURL exists"), want: "contradicts the member table: status 409"},
		{
			name:     "an early acknowledgment",
			describe: func(s *runtest.Builder) { s.Run.MemberRequests[1].Return = s.Run.MemberRequests[1].Call },
			want:     "status 204",
		},
		{name: "tables differ", describe: func(s *runtest.Builder) {
			s.Run.Tables = append(s.Run.Tables, jepsen.Table{Member: "n3", LogIndex: s.Run.Tables[1].LogIndex, Servers: servers("n1")})
		}, want: "the member table of n3"},
		{name: "a promotion of an empty learner", describe: func(s *runtest.Builder) {
			s.Run.Configurations = slices.DeleteFunc(s.Run.Configurations, func(k jepsen.Configuration) bool {
				return k.Member == "n4"
			})
		}, want: "it was promoted before"},
		{
			name:     "a removal from the configuration only",
			describe: func(s *runtest.Builder) { s.Run.Tables = s.Run.Tables[:3] },
			want:     "is still in the member table",
		},
	})
}
