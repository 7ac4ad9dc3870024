package report

import (
	"slices"

	"holdfast/jepsen"
	"holdfast/sim"
)

// data is the JSON payload of a page. Times are virtual nanoseconds, and members are identified by index.
type data struct {
	Title   string   `json:"title"`
	Facts   []string `json:"facts"`
	Replay  string   `json:"replay"`
	Commit  string   `json:"commit"`
	Seed    string   `json:"seed"`
	Module  string   `json:"module"`
	Hash    string   `json:"hash"`
	Verdict string   `json:"verdict"`
	Fired   string   `json:"fired"`
	Plan    []string `json:"plan"`

	Members []string `json:"members"`
	Clients []client `json:"clients"`
	Until   int64    `json:"until"` // virtual time at the end of the run
	QuietAt int64    `json:"quiet"`
	Count   counts   `json:"count"`
	LeftOut leftOut  `json:"left_out"`

	Lines     []Line     `json:"lines"`
	Diagnosis *Diagnosis `json:"diagnosis"`
	Checks    []check    `json:"checks"`

	Roles    []role      `json:"roles"`
	Lives    []span      `json:"lives"`
	Applied  [][]step    `json:"applied"` // indexed by member
	Commits  [][]step    `json:"commits"` // indexed by member
	Faults   []faultBand `json:"faults"`
	Kinds    []string    `json:"kinds"` // message type names
	Messages [][11]int64 `json:"messages"`
	Ops      []operation `json:"ops"`
	Focus    *subject    `json:"focus"`
	Order    *order      `json:"order"`
}

type client struct {
	Process  int    `json:"p"`
	Client   int    `json:"client"`
	Workload string `json:"workload"`
}

// counts holds the run's totals, which tests compare with the rendered page.
type counts struct {
	Operations    int `json:"operations"`
	OK            int `json:"ok"`
	Failed        int `json:"failed"`
	Unknown       int `json:"unknown"`
	Faults        int `json:"faults"`
	LeaderChanges int `json:"leader_changes"`
	Installs      int `json:"installs"`
	Messages      int `json:"messages"`
}

type leftOut struct {
	Operations int `json:"operations"`
	Messages   int `json:"messages"`
	Faults     int `json:"faults"`
	Steps      int `json:"steps"`
	Lines      int `json:"lines"`
}

type check struct {
	Name    string `json:"name"`
	Verdict string `json:"verdict"`
	Of      int    `json:"of"`
}

type role struct {
	Member int    `json:"m"`
	At     int64  `json:"at"`
	State  string `json:"state"`
	Term   uint64 `json:"term"`
}

// span is the lifetime of a member's process; To is 0 if it was still running at the end.
type span struct {
	Member int   `json:"m"`
	From   int64 `json:"from"`
	To     int64 `json:"to"`
}

// step is a change of a member's log index and, if known, its store index. Jump is set if a snapshot caused the change.
type step struct {
	At    int64  `json:"at"`
	Log   uint64 `json:"log"`
	Store uint64 `json:"store,omitempty"`
	Jump  bool   `json:"jump,omitempty"`
}

type faultBand struct {
	ID      int    `json:"id"`
	Kind    string `json:"kind"`
	At      int64  `json:"at"`
	End     int64  `json:"end"`
	Members []int  `json:"members"` // affected members; empty means all
	Text    string `json:"text"`
	Index   int    `json:"index"` // index into Recording.Faults
}

type operation struct {
	Index   int    `json:"i"` // index into the history
	Process int    `json:"p"`
	Kind    string `json:"op"`
	Reads   bool   `json:"reads"`
	Key     string `json:"key"`
	Call    int64  `json:"call"`
	Return  int64  `json:"ret"`
	Outcome string `json:"out"`
	Member  int    `json:"m"`
	Request string `json:"request"`
	Result  string `json:"result"`
	At      uint64 `json:"at,omitempty"` // the modifiedIndex
	Error   string `json:"error,omitempty"`
}

// subject describes the finding that the page highlights. Main and Ops are indexes into the history.
type subject struct {
	Main    int    `json:"main"`
	Ops     []int  `json:"ops"`
	From    int64  `json:"from"`
	To      int64  `json:"to"`
	At      int64  `json:"at"`
	Key     string `json:"key"`
	Checker string `json:"checker"`
}

// order is the display form of a etcdv2.Explanation. An operation with Index -1 appears only in the committed log.
type order struct {
	Key    string   `json:"key"`
	Of     int      `json:"of"`
	Placed []placed `json:"placed"`
	Next   []placed `json:"next"`
	Before int      `json:"before"` // number of leading operations omitted from Placed
}

type placed struct {
	Index int    `json:"i"`
	At    int64  `json:"at"` // linearization point
	Text  string `json:"text"`
	State string `json:"state"` // resulting state, or the reason that the operation cannot come next
}

// data builds the JSON payload of the page.
func (r *Report) data() *data {
	rep, rec := r.src.Report, r.src.Recording
	d := &data{
		Title:     r.Summary.Title,
		Facts:     r.Summary.Facts,
		Replay:    r.src.Replay,
		Commit:    r.src.Commit,
		Seed:      hex(rep.Seed),
		Module:    rep.Module,
		Hash:      hex(rep.Hash),
		Verdict:   string(rep.Verdict),
		Fired:     rep.Fired,
		Plan:      rep.Plan.Lines(),
		Members:   rec.Members,
		Until:     rep.VirtualNanos,
		QuietAt:   rep.Plan.QuietAtNanos,
		Diagnosis: r.Summary.Diagnosis,
		Count: counts{
			Operations:    len(rec.History),
			OK:            rep.OK,
			Failed:        rep.Failed,
			Unknown:       rep.Unknown,
			Faults:        len(rec.Faults),
			LeaderChanges: rep.Stats.LeaderChanges,
			Installs:      rep.Stats.Installs,
			Messages:      len(rec.Messages) + rec.MessagesOmitted,
		},
	}
	if r.src.Settings != nil {
		d.Plan = r.src.Settings
	}
	for _, c := range rep.Checks {
		d.Checks = append(d.Checks, check{Name: c.Checker, Verdict: string(c.Verdict), Of: c.Operations})
	}
	d.Lines = r.Summary.Lines[:min(len(r.Summary.Lines), MaxPageLines)]
	d.LeftOut.Lines = len(r.Summary.Lines) - len(d.Lines)
	d.clients(rep, rec.History)
	d.lives(rec)
	if rec.Run != nil {
		for _, o := range rec.Run.Roles {
			d.Roles = append(d.Roles, role{Member: d.member(o.Member), At: o.At, State: o.State, Term: o.Term})
		}
	}
	d.steps(rec)
	r.faults(d)
	r.messages(d)
	r.operations(d)
	r.subject(d)
	return d
}

func (d *data) member(name string) int { return slices.Index(d.Members, name) }

// clients labels each client with its workload. Clients are numbered in workload order, followed by the client that
// performs the final reads.
func (d *data) clients(rep *sim.Report, h jepsen.History) {
	var workloads []string
	for _, w := range rep.Plan.Workloads {
		for range w.Clients {
			workloads = append(workloads, w.Name)
		}
	}
	seen := map[int]bool{} // never iterated
	last := 0
	for i := range h {
		seen[h[i].Process] = true
		last = max(last, h[i].Process)
	}
	for p := range last + 1 {
		c := client{Process: p, Client: p % jepsen.ProcessStride, Workload: "final reads"}
		switch {
		case p < len(workloads):
			c.Workload = workloads[p]
		case p > len(workloads)+1 && p < jepsen.ProcessStride && rep.Module == "": // a run of real processes
			c.Workload = "nemesis"
		case p >= jepsen.ProcessStride:
			c.Workload = "(parallel)"
		}
		if seen[p] {
			d.Clients = append(d.Clients, c)
		}
	}
}

func (d *data) lives(rec *sim.Recording) {
	for _, a := range rec.Events {
		m := d.member(a.Who)
		if m < 0 {
			continue
		}
		switch a.What {
		case "start", "restart":
			d.Lives = append(d.Lives, span{Member: m, From: a.At})
		case "killed", "exit":
			for i := len(d.Lives) - 1; i >= 0; i-- {
				if d.Lives[i].Member == m {
					d.Lives[i].To = max(a.At, 1)
					break
				}
			}
		}
	}
}

// steps collects each member's applied and commit indexes. Commit indexes are inferred from the append messages that
// leaders send and followers receive.
func (d *data) steps(rec *sim.Recording) {
	d.Applied = make([][]step, len(d.Members))
	d.Commits = make([][]step, len(d.Members))
	if rec.Run != nil {
		for i := range rec.Run.Commits {
			c := &rec.Run.Commits[i]
			if m := d.member(c.Member); m >= 0 {
				d.Applied[m] = append(d.Applied[m], step{At: c.At, Log: c.LogIndex, Store: c.StoreIndex, Jump: c.Restored})
			}
		}
	}
	for i := range rec.Messages {
		m := &rec.Messages[i]
		if m.Frame.Kind != sim.FrameAppend {
			continue
		}
		d.committed(m.From, m.Sent, m.Frame.Commit)
		if m.Arrived > 0 {
			d.committed(m.To, m.Arrived, min(m.Frame.Commit, m.Frame.Index+m.Frame.Entries))
		}
	}
	for m := range d.Members {
		slices.SortStableFunc(d.Commits[m], func(a, b step) int { return int(min(max(a.At-b.At, -1), 1)) })
		highest := uint64(0)
		d.Commits[m] = slices.DeleteFunc(d.Commits[m], func(s step) bool {
			higher := s.Log > highest
			highest = max(highest, s.Log)
			return !higher
		})
		d.Applied[m] = d.thinSteps(d.Applied[m])
		d.Commits[m] = d.thinSteps(d.Commits[m])
	}
}

func (d *data) committed(m int, at int64, index uint64) {
	if list := d.Commits[m]; len(list) == 0 || list[len(list)-1].Log != index {
		d.Commits[m] = append(list, step{At: at, Log: index})
	}
}

// thinSteps drops every other step until the list fits on the page. Snapshot steps are always kept.
func (d *data) thinSteps(list []step) []step {
	for len(list) > MaxPageSteps/(2*len(d.Members)) {
		var kept []step
		for i := range list {
			if i%2 == 0 || list[i].Jump || i == len(list)-1 {
				kept = append(kept, list[i])
			}
		}
		if len(kept) == len(list) {
			break
		}
		d.LeftOut.Steps += len(list) - len(kept)
		list = kept
	}
	return list
}
