package etcdv2

import (
	"testing"
	"time"

	"holdfast/jepsen"
)

func lives(s *runBuilder) {
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/t/a", Arg: "x", TTL: 2})
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/t/a"})
	s.Pass(time.Second)
	s.do(jepsen.Operation{Op: jepsen.Refresh, Key: "/t/a", TTL: 3})
	s.Pass(4 * time.Second)
	s.do(jepsen.Operation{Op: jepsen.MakeDir, Key: "/t/d", TTL: 4})
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/t/d/x", Arg: "y", TTL: 9})
	s.Pass(5 * time.Second)
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/t/b", Arg: "z", TTL: 2})
	s.Now += 7000 * ms // cluster time stops while the leader is down
	s.Elect("n2", 3)
	s.Pass(3 * time.Second)
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/t/last", Arg: "w", TTL: 100})
}

func TestTTLCheckerDetectsEarlyAndLateExpiry(t *testing.T) {
	requireDetects(t, "ttl", lives, []corruption{
		{name: "a key expires early", describe: func(s *runBuilder) {
			o := find(s, jepsen.MakeDir, jepsen.OK)
			o.Call = o.Call + 2000*ms
			o.Return = o.Return + 2000*ms
		}, want: "expired early"},
		{name: "an overdue sync counts against a key", describe: func(s *runBuilder) {
			o := find(s, jepsen.MakeDir, jepsen.OK)
			s.Run.OverdueSyncs = []jepsen.Stall{{From: o.Return, To: o.Return + 2000*ms}}
		}, want: "sync was overdue"},
		{name: "a clock jump expires all keys", describe: func(s *runBuilder) {
			for i := range s.Run.Commits {
				if k := &s.Run.Commits[i]; k.At > 1000*ms {
					k.Now += int64(time.Hour)
				}
			}
		}, want: "clock jump"},
		{name: "a key is forgotten", describe: func(s *runBuilder) {
			for i := range s.Run.Commits {
				if events := s.Run.Commits[i].Events; len(events) > 0 && events[0].Action == jepsen.ActionExpire {
					events[0].Key = "/t/other"
					return
				}
			}
		}, want: "/t/a still existed when /t/d expired"},
		{
			name:     "a deadline differs from the requested TTL",
			describe: func(s *runBuilder) { find(s, jepsen.Refresh, jepsen.OK).TTL = 7 },
			want:     "requested a TTL of 7 s",
		},
		{
			name:     "a reported TTL exceeds the requested TTL",
			describe: func(s *runBuilder) { find(s, jepsen.Read, jepsen.OK).TTLLeft = 3 },
			want:     "a TTL of 3 s",
		},
	})
}
