package shrink

import (
	"fmt"
	"reflect"
	"slices"

	"holdfast/sim"
)

// clone copies a log. The copy counts as edited.
func clone(d *sim.Decisions) *sim.Decisions {
	c := *d
	c.Faults = slices.Clone(d.Faults)
	c.Plan.Workloads, c.Plan.Skips, c.Plan.Upgrades = slices.Clone(d.Plan.Workloads), slices.Clone(d.Plan.Skips), slices.Clone(d.Plan.Upgrades)
	c.Hash, c.Verdict, c.Untouched = 0, "", false
	return &c
}

// withFaults returns a log with some of the faults only.
func withFaults(d *sim.Decisions, keep []int) *sim.Decisions {
	c := clone(d)
	c.Faults = c.Faults[:0]
	for _, i := range keep {
		c.Faults = append(c.Faults, d.Faults[i])
	}
	return c
}

// withLimits returns a log with some of the small limits only.
func withLimits(d *sim.Decisions, keep []int) *sim.Decisions {
	c := clone(d)
	c.Plan.Limits = nil
	for _, i := range keep {
		c.Plan.Limits = append(c.Plan.Limits, d.Plan.Limits[i])
	}
	return c
}

// plainer returns logs without one of the conditions that are special in some runs.
func plainer(d *sim.Decisions) []*sim.Decisions {
	var out []*sim.Decisions
	for _, change := range []func(*sim.Plan){
		func(p *sim.Plan) { p.WorkTakesTime = false },
		func(p *sim.Plan) { p.LongestValues = false },
		func(p *sim.Plan) { p.Restores = false },
		func(p *sim.Plan) { p.Backups = false },
		func(p *sim.Plan) { p.ClientWindow = 0 },
		func(p *sim.Plan) { p.RoundNanos = 0 },
	} {
		c := clone(d)
		if change(&c.Plan); !reflect.DeepEqual(c.Plan, d.Plan) {
			out = append(out, c)
		}
	}
	return out
}

// fewerUpgrades returns logs in which all members have one version, or one more member is not
// upgraded: it has the present version from the start, or the earlier one until the end.
func fewerUpgrades(d *sim.Decisions) []*sim.Decisions {
	if !d.Mixed() {
		return nil
	}
	one := clone(d)
	one.Plan.Upgrades, one.Before = nil, ""
	out := []*sim.Decisions{one}
	for i, at := range d.Plan.Upgrades {
		for _, instead := range []int64{0, sim.Never} {
			if at > 0 || at < instead {
				c := clone(d)
				c.Plan.Upgrades[i] = instead
				out = append(out, c)
			}
		}
	}
	return out
}

// simplerSchedule returns logs in which the members' goroutines are never delayed, run in a
// uniformly drawn order, or both. Delays move everything after them, and by other times once
// something is removed. So the log with both changes is also tried with some other seeds.
func simplerSchedule(d *sim.Decisions) []*sim.Decisions {
	uniform := d.Plan.Priorities == (sim.Priorities{})
	if d.Plan.Punctual && uniform {
		return nil
	}
	simple := clone(d)
	simple.Plan.Priorities, simple.Plan.Punctual = sim.Priorities{}, true
	out := []*sim.Decisions{simple}
	for n := range uint64(redrawnSeeds) {
		out = append(out, redrawn(simple, n+1))
	}
	if !d.Plan.Punctual && !uniform {
		punctual, even := clone(d), clone(d)
		punctual.Plan.Punctual, even.Plan.Priorities = true, sim.Priorities{}
		out = append(out, punctual, even)
	}
	return out
}

// redrawn returns a log with another seed. Its faults of kinds that always strike the leader strike
// the member that is then the leader.
func redrawn(d *sim.Decisions, n uint64) *sim.Decisions {
	c := clone(d)
	c.Seed += n
	for i := range c.Faults {
		f := &c.Faults[i]
		f.Leader = f.Leader || f.GoesForLeader()
	}
	return c
}

// clients lists all clients, each by the index of its workload.
func clients(d *sim.Decisions) []int {
	var out []int
	for i, w := range d.Plan.Workloads {
		for range w.Clients {
			out = append(out, i)
		}
	}
	return out
}

// withClients returns a log with some of the clients only; nil if none would be left, because such
// a run shows nothing.
func withClients(d *sim.Decisions, keep []int) *sim.Decisions {
	if len(keep) == 0 {
		return nil
	}
	all, c := clients(d), clone(d)
	c.Plan.Skips = nil
	for now, before := range keep { // each keeps its skips under its new number
		for _, s := range d.Plan.Skips {
			if s.Client == before {
				s.Client = now
				c.Plan.Skips = append(c.Plan.Skips, s)
			}
		}
	}
	for i := range c.Plan.Workloads {
		c.Plan.Workloads[i].Clients = 0
	}
	for _, i := range keep {
		c.Plan.Workloads[all[i]].Clients++
	}
	c.Plan.Workloads = slices.DeleteFunc(c.Plan.Workloads, func(w sim.Work) bool { return w.Clients == 0 })
	// The rate of each client stays the same. Fewer operations are another step.
	c.Plan.OpsPerSecond = max(d.Plan.OpsPerSecond*int64(len(keep))/int64(len(all)), 1)
	return c
}

// fewerClientsRedrawn returns logs with less than half of the clients, or with some of one workload
// only, and another seed. So what they do, and how long everything takes, is drawn anew.
func fewerClientsRedrawn(d *sim.Decisions) []*sim.Decisions {
	all := clients(d)
	var some [][]int
	add := func(keep []int) {
		keep = keep[:min(len(keep), redrawnClients)]
		if len(keep) > 0 && len(keep) < len(all) && !slices.ContainsFunc(some, func(k []int) bool { return slices.Equal(k, keep) }) {
			some = append(some, keep)
		}
	}
	for i := range d.Plan.Workloads {
		var keep []int
		for client, workload := range all {
			if workload == i {
				keep = append(keep, client)
			}
		}
		add(keep[:1])
		add(keep)
	}
	for half := range 2 {
		var keep []int
		for client := half; client < len(all); client += 2 {
			keep = append(keep, client)
		}
		add(keep)
	}
	var out []*sim.Decisions
	for n := range uint64(redrawnSeeds) {
		for _, keep := range some {
			c := redrawn(withClients(d, keep), n+1)
			if n%2 == 0 { // the same total rate as before; operations that are not needed are removed later
				c.Plan.OpsPerSecond = d.Plan.OpsPerSecond
			}
			out = append(out, c)
		}
	}
	return out
}

// The maximum number of clients that are left then, and the number of other seeds.
const (
	redrawnClients = 3
	redrawnSeeds   = 6
)

// fewerOperations returns logs whose clients write only small values, or do half as much in the
// same time, also with some other seeds.
func fewerOperations(d *sim.Decisions) []*sim.Decisions {
	var out []*sim.Decisions
	if d.Plan.BulkBytes > 0 {
		c := clone(d)
		c.Plan.BulkBytes = 0
		out = append(out, c)
	}
	if d.Plan.LongestValues {
		c := clone(d)
		c.Plan.LongestValues = false
		out = append(out, c)
	}
	if half := d.Plan.OpsPerSecond / 2; half > 0 {
		c := clone(d)
		c.Plan.OpsPerSecond = half
		out = append(out, c)
		for n := range uint64(redrawnSeeds) {
			out = append(out, redrawn(c, n+1))
		}
	}
	return out
}

// operation is the n-th operation of a client.
type operation struct{ client, n int }

// operations lists the operations that clients began and that the log does not leave out. It does
// not include those of the client that reads everything back.
func operations(d *sim.Decisions, began []int) []operation {
	out := make([]operation, 0, 64)
	for client := range min(len(clients(d)), len(began)) {
		for n := range min(began[client], maxOperations) {
			if !leftOut(d, client, n) {
				out = append(out, operation{client, n})
			}
		}
	}
	return out
}

// maxOperations is the maximum number of operations per client that are tried.
const maxOperations = 10_000

func leftOut(d *sim.Decisions, client, n int) bool {
	return slices.ContainsFunc(d.Plan.Skips, func(s sim.Skip) bool { return s.Client == client && s.From <= n && n < s.To })
}

// withOperations returns a log that leaves out all of the given operations, except for some.
func withOperations(d *sim.Decisions, began []operation, keep []int) *sim.Decisions {
	c := clone(d)
	c.Plan.Skips = nil
	kept := make(map[operation]bool, len(keep)) // read by key only
	for _, i := range keep {
		kept[began[i]] = true
	}
	out := map[operation]bool{} // read by key only
	most := map[int]int{}       // by client: the number after its last operation; read by key only
	for _, s := range d.Plan.Skips {
		for n := s.From; n < s.To; n++ {
			out[operation{s.Client, n}] = true
		}
		most[s.Client] = max(most[s.Client], s.To)
	}
	for _, o := range began {
		out[o] = !kept[o]
		most[o.client] = max(most[o.client], o.n+1)
	}
	for client := range clients(d) {
		for n := 0; n < most[client]; n++ {
			if !out[operation{client, n}] {
				continue
			}
			if last := len(c.Plan.Skips) - 1; last >= 0 && c.Plan.Skips[last].Client == client && c.Plan.Skips[last].To == n {
				c.Plan.Skips[last].To++
			} else {
				c.Plan.Skips = append(c.Plan.Skips, sim.Skip{Client: client, From: n, To: n + 1})
			}
		}
	}
	return c
}

// fewerMembers returns logs with fewer spare machines, and then those of smaller clusters, the smallest
// first. The faults of removed members are left out, or strike others.
func fewerMembers(d *sim.Decisions) []*sim.Decisions {
	if d.Plan.Forms() {
		return nil // the mode determines the servers
	}
	var out []*sim.Decisions
	for spares := range d.Plan.Spares {
		c, last := clone(d), d.Plan.Nodes+spares
		c.Plan.Spares = spares
		c.Faults = slices.DeleteFunc(c.Faults, func(f sim.Fault) bool { return memberNumber(f.Member) > last || memberNumber(f.Other) > last })
		out = append(out, c)
	}
	for nodes := sim.MinNodes; nodes < d.Plan.Nodes; nodes++ {
		gone, moved := clone(d), clone(d)
		gone.Plan.Nodes, moved.Plan.Nodes = nodes, nodes
		if len(d.Plan.Upgrades) > 0 {
			gone.Plan.Upgrades, moved.Plan.Upgrades = gone.Plan.Upgrades[:nodes], moved.Plan.Upgrades[:nodes]
		}
		gone.Faults = slices.DeleteFunc(gone.Faults, func(f sim.Fault) bool {
			return memberNumber(f.Member) > nodes || memberNumber(f.Other) > nodes
		})
		out = append(out, gone)
		if len(gone.Faults) == len(d.Faults) {
			continue
		}
		for i := range moved.Faults {
			f := &moved.Faults[i]
			f.Member, f.Other = movedTo(f.Member, nodes), movedTo(f.Other, nodes)
		}
		out = append(out, moved)
	}
	return out
}

// memberNumber returns n for mn, 0 for other names.
func memberNumber(name string) (n int) {
	if _, err := fmt.Sscanf(name, "m%d", &n); err != nil {
		return 0
	}
	return n
}

func movedTo(name string, nodes int) string {
	n := memberNumber(name)
	if n <= nodes {
		return name
	}
	return fmt.Sprintf("m%d", (n-1)%nodes+1)
}

// Shortening a run by less than stepNanos is not worth another test.
const stepNanos = 250_000_000

// lessTime returns logs that end earlier, and logs whose faults last half as long. The quiet period
// can start when the last fault ends. After that the time of the clients in it can be shortened.
func lessTime(d *sim.Decisions) []*sim.Decisions {
	last := int64(firstQuiet)
	for i := range d.Faults {
		last = max(last, d.Faults[i].At+d.Faults[i].For+1)
	}
	for _, at := range d.Plan.Upgrades {
		if at < d.Plan.QuietAtNanos { // otherwise it is never upgraded
			last = max(last, at+1)
		}
	}
	var out []*sim.Decisions
	add := func(quietAt, end int64) {
		end = max(end, quietAt, shortestEnd)
		if quietAt < last || quietAt > d.Plan.QuietAtNanos || end > d.Plan.EndNanos || d.Plan.QuietAtNanos-quietAt+d.Plan.EndNanos-end < stepNanos {
			return
		}
		c := clone(d)
		c.Plan.QuietAtNanos, c.Plan.EndNanos = quietAt, end
		out = append(out, c)
	}
	quietAt, after := d.Plan.QuietAtNanos, d.Plan.EndNanos-d.Plan.QuietAtNanos
	for _, sooner := range []int64{last, (last + quietAt) / 2} {
		add(sooner, sooner)
		add(sooner, sooner+after/2)
		add(sooner, sooner+after)
	}
	add(quietAt, quietAt)
	add(quietAt, quietAt+after/2)
	for i := range d.Faults {
		if half := d.Faults[i].For / 2; half >= stepNanos {
			c := clone(d)
			c.Faults[i].For = half
			out = append(out, c)
		}
	}
	return out
}

// The minimum length of a run: the least that a plan may have, and enough for a leader that faults
// can strike.
const (
	shortestEnd = int64(sim.MinDuration) * 7 / 10
	firstQuiet  = 2_500_000_000
)
