package mutant

import "holdfast/sim/patch"

// stops lists mutants that only a graceful shutdown exposes.
var stops = []Mutant{
	{
		ID:    "M71",
		Fault: "during shutdown, a member waits for its peers to close their connections",
		Known: "synthetic: shutdowns that hang",
		Edits: []patch.Edit{{
			File: "transport/raftrpc/transport.go",
			Old:  "	for _, c := range t.conns {\n		c.Close()\n	}\n	t.conns, t.idle = nil, nil\n",
			New:  "	t.conns, t.idle = nil, nil\n",
		}},
	},
	{
		ID:    "M72",
		Fault: "closing the log truncates the end of the last record along with the preallocated space",
		Known: "synthetic: restart after a graceful shutdown",
		Edits: []patch.Edit{{
			File: "wal/log.go",
			Old:  "l.tailFile.trim(l.segs[len(l.segs)-1].size)",
			New:  "l.tailFile.trim(l.segs[len(l.segs)-1].size - 1)",
		}},
	},
	{
		ID:    "M75",
		Fault: "during shutdown, a member closes connections that have writes in progress",
		Known: "synthetic: writes without a response",
		Edits: []patch.Edit{{
			File: "httpd/shutdown.go",
			Old:  "			w.stop()\n		}\n",
			New:  "			w.stop()\n		} else {\n			_ = c.Close()\n		}\n",
		}},
	},
}
