package mutant

import "holdfast/sim/patch"

// clients lists mutants that only slow or stalled clients expose.
var clients = []Mutant{
	{
		ID:    "M73",
		Fault: "after a partial write of an event to a client's socket, the watch sends the remainder and then repeats the event",
		Known: "synthetic: slow clients",
		Edits: []patch.Edit{{
			File: "httpd/watch.go",
			Old:  "err != nil || !done || w.finished() || !ended {\n			return done, err\n		}\n		events = nil\n",
			New:  "err != nil || !done || w.finished() {\n			return done, err\n		}\n",
		}},
	},
	{
		ID:    "M74",
		Fault: "a watch whose client stops reading blocks events for other watches",
		Known: "synthetic: clients that stop reading",
		Edits: []patch.Edit{{
			File: "node/watch/watcher.go",
			Old:  "!c.to.Receive(c.events, c.ended, false)",
			New:  "!c.to.Receive(c.events, c.ended, true)",
		}},
	},
}
