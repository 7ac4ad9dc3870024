package jepsen

import (
	"slices"
	"testing"
	"time"
)

func servers(names ...string) (list []Server) {
	for _, n := range names {
		list = append(list, Server{ID: "id of " + n, Addr: "10.0.0." + n[1:] + ":2380", Votes: true})
	}
	return list
}

// threeVote makes three members report that they are the voters, and elects the second. Then nothing
// happens for a while.
func threeVote(s *runBuilder) {
	all := servers(memberNames...)
	s.r.Tables = append(s.r.Tables, Table{Member: "n1", At: s.now, LogIndex: 4, Servers: all})
	s.r.Configurations = append(s.r.Configurations, Configuration{Member: "n1", At: s.now, Stage: Applied, Index: 1, Term: 1, Servers: all})
	for _, m := range memberNames {
		s.r.Configurations = append(s.r.Configurations, Configuration{Member: m, At: s.now, Stage: Used, Servers: all})
	}
	s.now += ms
	s.elect("n2", 3)
	s.pass(11 * time.Second)
}

func TestMembersTellsApart(t *testing.T) {
	tellsApart(t, "members", threeVote, []bend{
		{"a leader without a majority", func(s *runBuilder) {
			s.r.Votes = slices.DeleteFunc(s.r.Votes, func(v Vote) bool { return v.Term == 3 && v.Member != "n2" })
		}, `n2 (incarnation 1) became leader of term 3`},
		{"the vote of a member that has none", func(s *runBuilder) {
			s.r.Votes = slices.DeleteFunc(s.r.Votes, func(v Vote) bool { return v.Term == 3 && v.Member == "n1" })
			for i := range s.r.Configurations {
				list := servers(memberNames...)
				list[2].Votes = false
				s.r.Configurations[i].Servers = list
			}
		}, `with votes from ["n2"], but the voters in its configuration are ["n1" "n2"]`},
		{"a removed member leads", func(s *runBuilder) {
			s.r.Configurations[0].Servers = servers("n1", "n3")
		}, "has not been a voter since the configuration in entry 1"},
		{"the configuration does not follow the table", func(s *runBuilder) {
			s.r.Tables[0].Servers = servers("n1", "n2")
		}, "the member table has contained n1=id of n1, n2=id of n2 since log index 4"},
		{"a member uses another configuration", func(s *runBuilder) {
			s.r.Configurations[3].Servers = servers("n1", "n2")
		}, "n3 uses the configuration n1=id of n1, n2=id of n2 at the end"},
	})
}

// A machine that runs another member than before may have an earlier term, another vote, and an older
// state.
func TestJoinedMemberIsAnother(t *testing.T) {
	s := newRunBuilder(t)
	s.do(Operation{Op: Write, Key: "/a", Arg: "x"})
	s.do(Operation{Op: LocalRead, Key: "/a", Member: "http://10.0.0.3:2379"})
	s.now += ms
	s.r.Joined = append(s.r.Joined, Joined{"n3", s.now})
	s.life["n3"]++
	s.now += ms
	s.role("n3", "follower", 0)
	s.vote("n3", "n1", 2, false)
	requireGood(t, s.end())
	s.r.Joined = nil
	if len(findings(t, s.r, "invariants")) == 0 {
		t.Fatal("the same member went back to term 0")
	}
}

// A member without a vote has to get one in the end, unless its machine was destroyed.
func TestOnlyTheDestroyedNeedNoVote(t *testing.T) {
	for _, destroyed := range []bool{false, true} {
		s := newRunBuilder(t)
		threeVote(s)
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

// A member may lead as soon as it has stored the entry that gives it a vote, but not by one that was overwritten.
func TestPromotedMemberMayLead(t *testing.T) {
	for term, allowed := range map[uint64]bool{1: false, 2: true} {
		s := newRunBuilder(t)
		threeVote(s)
		committed, own := &s.r.Configurations[0], &s.r.Configurations[2]
		committed.Servers, committed.Term = servers("n1", "n3"), 2
		own.Stage, own.Index, own.Term = Stored, 2, term
		c := &collector{}
		checkElections(s.end(), c)
		if found := c.result().Findings; (len(found) == 0) != allowed {
			t.Errorf("promoted in term %d, found: %v", term, found)
		}
	}
}
