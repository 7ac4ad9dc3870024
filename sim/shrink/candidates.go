package shrink

import (
	"reflect"
	"slices"

	"holdfast/sim"
	"holdfast/sim/fault"
	"holdfast/sim/internal/note"
	"holdfast/sim/plan"
)

// clone copies a log and marks the copy as edited.
func clone(d *sim.Decisions) *sim.Decisions {
	c := *d
	c.Faults = slices.Clone(d.Faults)
	c.Plan.Workloads = slices.Clone(d.Plan.Workloads)
	c.Plan.Skips = slices.Clone(d.Plan.Skips)
	c.Plan.Upgrades = slices.Clone(d.Plan.Upgrades)
	c.Hash = 0
	c.Verdict = ""
	c.Unmodified = false
	return &c
}

// withFaults returns a copy of d with only the faults at the indexes in keep.
func withFaults(d *sim.Decisions, keep []int) *sim.Decisions {
	c := clone(d)
	c.Faults = c.Faults[:0]
	for _, i := range keep {
		c.Faults = append(c.Faults, d.Faults[i])
	}
	return c
}

// withLimits returns a copy of d with only the reduced limits at the indexes in keep.
func withLimits(d *sim.Decisions, keep []int) *sim.Decisions {
	c := clone(d)
	c.Plan.Limits = nil
	for _, i := range keep {
		c.Plan.Limits = append(c.Plan.Limits, d.Plan.Limits[i])
	}
	return c
}

// fewerFeatures returns candidates that each disable one optional feature of the plan.
func fewerFeatures(d *sim.Decisions) []*sim.Decisions {
	var out []*sim.Decisions
	for _, change := range []func(*plan.Plan){
		func(p *plan.Plan) { p.Slowdown = plan.Slowdown{} },
		func(p *plan.Plan) { p.RecoveryRun = false },
		func(p *plan.Plan) { p.LivenessMode = false },
		func(p *plan.Plan) { p.WorkTakesTime = false },
		func(p *plan.Plan) { p.MisreadOneIn = 0 },
		func(p *plan.Plan) { p.LongestValues = false },
		func(p *plan.Plan) { p.Restores = false },
		func(p *plan.Plan) { p.Backups = false },
		func(p *plan.Plan) { p.Knobs.Schedule = note.Schedule{} },
		func(p *plan.Plan) { p.ClientWindow = 0 },
		func(p *plan.Plan) { p.RoundNanos = 0 },
		func(p *plan.Plan) { p.AimedRequests = false },
		func(p *plan.Plan) { p.Formation.WrongFlags = false },
		func(p *plan.Plan) { p.InitialPassword = false },
		func(p *plan.Plan) { p.UsersFile = false },
	} {
		c := clone(d)
		change(&c.Plan)
		if !c.Plan.Knobs.Schedule.Enabled() {
			c.Faults = slices.DeleteFunc(c.Faults, func(f fault.Fault) bool { return f.Action == fault.Location })
		}
		if !reflect.DeepEqual(c.Plan, d.Plan) {
			out = append(out, c)
		}
	}
	return out
}

// fewerUpgrades returns a candidate with no upgrades, followed by candidates in which one member stays on the new or
// the old version for the whole run.
func fewerUpgrades(d *sim.Decisions) []*sim.Decisions {
	if !d.Mixed() {
		return nil
	}
	one := clone(d)
	one.Plan.Upgrades = nil
	one.Before = ""
	out := []*sim.Decisions{one}
	for i, at := range d.Plan.Upgrades {
		for _, instead := range []int64{0, plan.Never} {
			if at > 0 || at < instead {
				c := clone(d)
				c.Plan.Upgrades[i] = instead
				out = append(out, c)
			}
		}
	}
	return out
}

// simplerSchedule returns candidates without goroutine delays, without priorities, or without both. Removing delays
// shifts all later events, so the candidate without both is also tried with other seeds.
func simplerSchedule(d *sim.Decisions) []*sim.Decisions {
	uniform := d.Plan.Priorities == (plan.Priorities{})
	if d.Plan.NoDelays && uniform {
		return nil
	}
	simple := clone(d)
	simple.Plan.Priorities = plan.Priorities{}
	simple.Plan.NoDelays = true
	out := []*sim.Decisions{simple}
	for n := range uint64(maxReseeds) {
		out = append(out, reseeded(simple, n+1))
	}
	if !d.Plan.NoDelays && !uniform {
		noDelays := clone(d)
		even := clone(d)
		noDelays.Plan.NoDelays = true
		even.Plan.Priorities = plan.Priorities{}
		out = append(out, noDelays, even)
	}
	return out
}

// reseeded returns a copy of d with n added to its seed.
func reseeded(d *sim.Decisions, n uint64) *sim.Decisions {
	c := clone(d)
	c.Seed += n
	return c
}

// clients returns the workload index of each client.
func clients(d *sim.Decisions) []int {
	var out []int
	for i, w := range d.Plan.Workloads {
		for range w.Clients {
			out = append(out, i)
		}
	}
	return out
}

// withClients returns a copy of d with only the clients in keep, or nil if keep is empty.
func withClients(d *sim.Decisions, keep []int) *sim.Decisions {
	if len(keep) == 0 {
		return nil
	}
	all := clients(d)
	c := clone(d)
	c.Plan.Skips = nil
	for now, before := range keep { // renumber the skips of the remaining clients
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
	c.Plan.Workloads = slices.DeleteFunc(c.Plan.Workloads, func(w plan.Work) bool { return w.Clients == 0 })
	// Keep the per-client rate unchanged; a separate pass reduces it.
	c.Plan.OpsPerSecond = max(d.Plan.OpsPerSecond*int64(len(keep))/int64(len(all)), 1)
	return c
}

// fewerClientsReseeded returns candidates with a different seed and a few clients, taken either from one workload or
// from every other client. The new seed changes their operations and timing.
func fewerClientsReseeded(d *sim.Decisions) []*sim.Decisions {
	all := clients(d)
	var some [][]int
	add := func(keep []int) {
		keep = keep[:min(len(keep), reseededClients)]
		if len(keep) > 0 && len(keep) < len(all) &&
			!slices.ContainsFunc(some, func(k []int) bool { return slices.Equal(k, keep) }) {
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
	for n := range uint64(maxReseeds) {
		for _, keep := range some {
			c := reseeded(withClients(d, keep), n+1)
			if n%2 == 0 { // keep the total rate; a later pass removes unnecessary operations
				c.Plan.OpsPerSecond = d.Plan.OpsPerSecond
			}
			out = append(out, c)
		}
	}
	return out
}

// The maximum number of clients in a reseeded candidate, and the number of alternative seeds to try.
const (
	reseededClients = 3
	maxReseeds      = 6
)

// fewerOperations returns candidates with only small values or half the operation rate. The halved rate is also tried
// with other seeds.
func fewerOperations(d *sim.Decisions) []*sim.Decisions {
	var out []*sim.Decisions
	if d.Plan.BulkBytes > 0 {
		c := clone(d)
		c.Plan.BulkBytes = 0
		out = append(out, c)
	}
	if half := d.Plan.OpsPerSecond / 2; half > 0 {
		c := clone(d)
		c.Plan.OpsPerSecond = half
		out = append(out, c)
		for n := range uint64(maxReseeds) {
			out = append(out, reseeded(c, n+1))
		}
	}
	return out
}

// operation is the n-th operation of a client.
type operation struct{ client, n int }

// operations lists the operations that clients started and that the log does not skip, excluding the final reads.
func operations(d *sim.Decisions, began []int) []operation {
	out := make([]operation, 0, 64)
	for client := range min(len(clients(d)), len(began)) {
		for n := range min(began[client], maxOperations) {
			if !omitted(d, client, n) {
				out = append(out, operation{client: client, n: n})
			}
		}
	}
	return out
}

// maxOperations limits how many of a client's operations are considered for removal.
const maxOperations = 10_000

func omitted(d *sim.Decisions, client, n int) bool {
	return slices.ContainsFunc(d.Plan.Skips, func(s plan.Skip) bool { return s.Client == client && s.From <= n && n < s.To })
}

// withOperations returns a copy of d that skips all operations in began except those at the indexes in keep.
func withOperations(d *sim.Decisions, began []operation, keep []int) *sim.Decisions {
	c := clone(d)
	c.Plan.Skips = nil
	kept := make(map[operation]bool, len(keep)) // never iterated
	for _, i := range keep {
		kept[began[i]] = true
	}
	out := map[operation]bool{} // never iterated
	counts := map[int]int{}     // number of operations per client; never iterated
	for _, s := range d.Plan.Skips {
		for n := s.From; n < s.To; n++ {
			out[operation{client: s.Client, n: n}] = true
		}
		counts[s.Client] = max(counts[s.Client], s.To)
	}
	for _, o := range began {
		out[o] = !kept[o]
		counts[o.client] = max(counts[o.client], o.n+1)
	}
	for client := range clients(d) {
		for n := 0; n < counts[client]; n++ {
			if !out[operation{client: client, n: n}] {
				continue
			}
			if last := len(c.Plan.Skips) - 1; last >= 0 && c.Plan.Skips[last].Client == client &&
				c.Plan.Skips[last].To == n {
				c.Plan.Skips[last].To++
			} else {
				c.Plan.Skips = append(c.Plan.Skips, plan.Skip{Client: client, From: n, To: n + 1})
			}
		}
	}
	return c
}

// fewerMembers returns candidates with fewer spare machines, then candidates with fewer members, smallest first.
func fewerMembers(d *sim.Decisions) []*sim.Decisions {
	if d.Plan.Forms() {
		return nil // the formation mode determines the number of servers
	}
	var out []*sim.Decisions
	for spares := range d.Plan.Spares {
		out = append(out, withMachines(d, d.Plan.Nodes, spares))
	}
	for nodes := plan.MinNodes; nodes < d.Plan.Nodes; nodes++ {
		out = append(out, withMachines(d, nodes, d.Plan.Spares))
	}
	return out
}

// withMachines returns a copy of d with fewer machines. Faults move to the remaining machines, or are dropped if they can
// no longer occur.
func withMachines(d *sim.Decisions, nodes, spares int) *sim.Decisions {
	c := clone(d)
	c.Plan.Nodes = nodes
	c.Plan.Spares = spares
	if c.Mixed() {
		c.Plan.Upgrades = c.Plan.Upgrades[:nodes]
	}
	for i := range c.Faults {
		target := &c.Faults[i].Target
		target.Member = (target.Member-1)%c.Plan.Machines() + 1
		target.Peer = (target.Peer-1)%c.Plan.Machines() + 1
	}
	c.Faults = slices.DeleteFunc(c.Faults, func(f fault.Fault) bool { return c.Plan.CheckFault(&f) != nil })
	return c
}

// stepNanos is the smallest reduction in duration that is worth testing.
const stepNanos = 250_000_000

// lessTime returns candidates with an earlier or shorter quiet period, and candidates that halve the duration of one
// fault. The quiet period never starts before the last fault ends.
func lessTime(d *sim.Decisions) []*sim.Decisions {
	last := int64(plan.WarmUp)
	for i := range d.Faults {
		last = max(last, int64(d.Faults[i].Trigger.At+max(d.Faults[i].For, plan.QuietMargin))+1)
	}
	for _, at := range d.Plan.Upgrades {
		if at < d.Plan.QuietAtNanos { // later upgrades never happen
			last = max(last, at+1)
		}
	}
	last = min(last, d.Plan.QuietAtNanos)
	var out []*sim.Decisions
	add := func(quietAt, end int64) {
		end = max(end, quietAt, plan.MinEndNanos)
		if quietAt < last || quietAt > d.Plan.QuietAtNanos || end > d.Plan.EndNanos ||
			d.Plan.QuietAtNanos-quietAt+d.Plan.EndNanos-end < stepNanos {
			return
		}
		c := clone(d)
		c.Plan.QuietAtNanos = quietAt
		c.Plan.EndNanos = end
		out = append(out, c)
	}
	quietAt := d.Plan.QuietAtNanos
	after := d.Plan.EndNanos - d.Plan.QuietAtNanos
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
