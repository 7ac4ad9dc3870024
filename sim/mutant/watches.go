package mutant

import "holdfast/sim/patch"

var watches = []Mutant{
	{
		ID:    "M52",
		Fault: "a stream loses an event that occurs while the previous one is still waiting to be sent",
		Known: "synthetic; etcd#17529 lost events on starved streams",
		Edits: []patch.Edit{{
			File: "node/watch/watcher.go",
			Old:  "	w.hub.countQueued(shared)\n	w.queue = append(w.queue, shared)\n	w.ended = !w.stream\n",
			New:  "	if len(w.queue) == 0 {\n		w.hub.countQueued(shared)\n		w.queue = append(w.queue, shared)\n		w.ended = !w.stream\n	}\n",
		}},
	},
	{
		ID:    "M57",
		Fault: "when several entries are applied in a batch, watches receive only the last one",
		Known: "synthetic: a member that catches up while watches are waiting",
		Edits: []patch.Edit{{
			File: "node/replica/fsm.go",
			Old:  "			events = append(events, done.Events...)\n",
			New:  "			events = done.Events\n",
		}},
	},
	{
		ID:    "M58",
		Fault: "installing a snapshot does not end watches, so they miss the skipped events",
		Known: "synthetic; etcd#15271 and etcd#20221 involve watches across snapshots",
		Edits: []patch.Edit{{
			File: "node/replica/fsm.go",
			Old:  "	s.hasTTLs.Store(deadlines)\n	f.hub.EndAll(false)\n",
			New:  "	s.hasTTLs.Store(deadlines)\n",
		}},
	},
	{
		ID:    "M60",
		Fault: "a watch starts one event too early, so it receives a duplicate of an event that is still being delivered",
		Known: "synthetic; etcd#17247 was a duplicate event",
		Edits: []patch.Edit{{
			File: "node/watch/watcher.go",
			Old:  "next: k.Index() + 1,\n",
			New:  "next: k.Index(),\n",
		}},
	},
	{
		ID:    "M61",
		Fault: "a write reports the member's last applied index as X-Raft-Index instead of the index of its own entry",
		Known: "synthetic: incorrect headers",
		Edits: []patch.Edit{{
			File: "node/keys.go",
			Old:  "result.LogIndex, result.Term}",
			New:  "m.Status().Applied, result.Term}",
		}},
	},
	{
		ID:    "M62",
		Fault: "snapshots omit the older half of the event history, so a member that installs one rejects watches that it should serve",
		Known: "synthetic; etcd#19179 missed an event at the compacted revision",
		Edits: []patch.Edit{{
			File: "kernel/snapshot.go",
			Old:  "events: s.eventHistory.list(), members",
			New:  "events: s.eventHistory.list()[len(s.eventHistory.events)/2:], members",
		}},
	},
}
