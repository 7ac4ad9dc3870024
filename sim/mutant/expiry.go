package mutant

import (
	"holdfast/sim/patch"
)

var expiry = []Mutant{
	{
		ID:    "M18",
		Fault: "a follower expires keys by its own clock instead of waiting for the log entry",
		Known: "etcd#2508",
		Edits: []patch.Edit{
			{
				File: "node/replica/leadership.go",
				Old:  "	tick.Stop() // only a leader expires keys\n",
				New:  "",
			},
			{
				File: "node/replica/leadership.go",
				Old:  "			} else {\n				tick.Stop()\n",
				New:  "			} else {\n",
			},
			{
				File: "node/replica/leadership.go",
				Old:  "		case <-tick.C:\n",
				New:  "		case <-tick.C:\n			if rf.State() != raft.Leader {\n				m.state.expireHere()\n				continue\n			}\n",
			},
			{
				File: "node/replica/state.go",
				Old:  "// hashRing stores ",
				New: `func (s *state) expireHere() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kernel.ExpireHere(kernel.Time(time.Since(s.start)) - kernel.Time(s.changedAt.Load()))
	s.cachedView.Store(nil)
}

// hashRing stores `,
			},
			{
				File: "kernel/keys.go",
				Old:  "// expire implements ",
				New: `// ExpireHere drops the nodes that expire within the given time.
func (s *State) ExpireHere(later Time) {
	for {
		d, ok := s.deadlines.Min()
		if !ok || d.at > s.clock.now+later {
			return
		}
		for _, n := range append(s.tree.below(d.path), s.tree.get(d.path)) {
			s.drop(n)
		}
	}
}

// expire implements `,
			},
		},
	},
	{
		ID:    "M19",
		Fault: "a leader measures the time since its election with the wall clock, so keys expire early when the clock jumps forward",
		Known: "etcd#6700, etcd#2927",
		Edits: []patch.Edit{{
			File: "node/replica/batcher_run.go",
			Old:  "	elapsed := kernel.Time(time.Since(l.sealedAt))\n",
			New:  "	elapsed := kernel.Time(time.Now().UnixNano() - l.sealedAt.UnixNano())\n",
		}},
	},
	{
		ID:    "M28",
		Fault: "deleting or expiring a directory does not notify watches on its descendants",
		Known: "the special case for deleted directories in etcd's v2 watcher hub",
		Edits: []patch.Edit{{
			File: "kernel/event.go",
			Old: `	if e.Action.Removes() && e.Node.Dir && Below(path, at) {
		return true
	}
`,
			New: "",
		}},
	},
	{
		ID:    "M37",
		Fault: "keys that expire together are deleted in map iteration order, which differs between members",
		Known: "cockroachdb/cockroach#7353, rabbitmq/ra#163",
		Edits: []patch.Edit{{
			File: "kernel/keys.go",
			Old: `	for range MaxExpirePerCommand {
		d, ok := s.deadlines.Min()
		if !ok || d.at > s.clock.now {
			return
		}
		ev := s.remove(ActionExpire, s.tree.get(d.path))
`,
			New: `	due := map[string]bool{}
	s.deadlines.Ascend(deadline{}, func(d deadline) bool {
		if d.at > s.clock.now || len(due) == MaxExpirePerCommand {
			return false
		}
		due[d.path] = true
		return true
	})
	for path := range due {
		n := s.tree.get(path)
		if n == nil {
			continue
		}
		ev := s.remove(ActionExpire, n)
`,
		}},
	},
	{
		ID:    "M43",
		Fault: "a new clock session sets cluster time to the member's wall clock instead of continuing from the previous session",
		Known: "etcd#6700",
		Edits: []patch.Edit{{
			File: "kernel/time.go",
			Old:  "	c.session, c.base, c.wall = s, c.now, wallUnixNano\n",
			New: `	if c.session.Term != 0 {
		c.now = min(max(c.now, Time(wallUnixNano-c.export().WallOffset)), maxTime)
	}
	c.session, c.base, c.wall = s, c.now, wallUnixNano
`,
		}},
	},
	{
		ID:    "M51",
		Fault: "a node's encoding is cached, so the remaining TTL in responses never decreases",
		Known: "synthetic: remaining TTLs in responses",
		Edits: []patch.Edit{
			{
				File: "httpd/etcdv2/json.go",
				Old:  "	if ttl := clock.TTLSeconds(n.Deadline); ttl > 0 {\n",
				New:  "	if ttl := shownTTL(n, clock); ttl > 0 {\n",
			},
			{
				File: "httpd/etcdv2/json.go",
				Old:  "// appendComma appends ",
				New: `var shownTTLs sync.Map

func shownTTL(n *kernel.Node, clock kernel.Clock) int64 {
	ttl, _ := shownTTLs.LoadOrStore(n, clock.TTLSeconds(n.Deadline))
	return ttl.(int64)
}

// appendComma appends `,
			},
			{
				File: "httpd/etcdv2/json.go",
				Old:  "	\"strconv\"\n",
				New:  "	\"strconv\"\n	\"sync\"\n",
			},
		},
	},
}
