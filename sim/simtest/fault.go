package simtest

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"holdfast/sim/engine"
)

// Fault is a kind of fault. Each affects one or more servers, for up to a quarter of [System.Duration]. Faults can
// overlap. Clients and their connections have no faults.
type Fault string

// The kinds of faults.
const (
	Kill      Fault = "kill"       // the process dies within 100 ms, usually while it works, and restarts with its files
	PowerCut  Fault = "power cut"  // like Kill, but unsynced data can be lost, and peers are not notified
	Partition Fault = "partition"  // some servers cannot reach others
	Loss      Fault = "loss"       // a fifth of the packets between servers is lost
	Pause     Fault = "pause"      // the process stops, while its clocks run
	Freeze    Fault = "freeze"     // the process and its clocks stop, which breaks any lease
	ClockJump Fault = "clock jump" // the wall clock is wrong by 0.1 to 100 seconds; the monotonic clock is not affected
)

var faultKinds = []Fault{Kill, PowerCut, Partition, Loss, Pause, Freeze, ClockJump}

const (
	minFaults = 4
	maxFaults = 16
	faultHost = "fault" // Line.Host of the start and end of a fault
)

type fault struct {
	kind         Fault
	at, lasts    time.Duration
	hosts, peers []string      // the servers that it affects, and those from which a partition separates them
	jump         time.Duration // of the clock
	calls        int64         // host calls until a kill, so that it interrupts work
}

func (f *fault) String() string {
	text := fmt.Sprint(f.kind, " ", f.hosts)
	switch f.kind {
	case Partition:
		return fmt.Sprint(text, " from ", f.peers)
	case ClockJump:
		return fmt.Sprint(text, " by ", f.jump)
	}
	return text
}

func (f *fault) affects(m server) bool { return slices.Contains(f.hosts, m.Name) }

func (f *fault) separates(a, b server) bool {
	return f.kind == Partition && f.affects(a) && slices.Contains(f.peers, b.Name)
}

func (f *fault) kills() bool { return f.kind == Kill || f.kind == PowerCut }

// drawFaults returns a seed's faults in order. Half of the seeds use a single kind, which
// can then repeat on a system that is otherwise healthy. The others use several, so that these often occur together.
func (s *System) drawFaults(r *rand.Rand, hosts []string) (faults []*fault) {
	kinds := slices.DeleteFunc(slices.Clone(faultKinds), func(kind Fault) bool {
		return slices.Contains(s.Without, kind) || len(hosts) == 1 && (kind == Partition || kind == Loss)
	})
	if len(kinds) == 0 {
		return nil
	}
	used := 1
	if len(kinds) > 1 && r.IntN(2) == 0 {
		used = 2 + r.IntN(len(kinds)-1)
	}
	kinds = shuffled(r, kinds)[:used]
	brief := []int{1, 1, 3}[r.IntN(3)] // in four faults; a seed with mostly brief faults spends more time at work
	for range minFaults + r.IntN(maxFaults-minFaults+1) {
		f := &fault{kind: kinds[r.IntN(len(kinds))], calls: logUniform(r, 1, 200)}
		f.at = time.Duration(r.Int64N(int64(s.Duration))).Truncate(time.Millisecond)
		f.lasts = time.Duration(r.Int64N(int64(s.Duration / 4)))
		if r.IntN(4) < brief {
			f.lasts /= 50 // shorter than most timeouts
		}
		f.lasts = min(f.lasts, s.Duration-f.at).Truncate(time.Millisecond)
		f.jump = time.Duration(logUniform(r, 100, 100_000)*(1-2*r.Int64N(2))) * time.Millisecond
		f.hosts, f.peers = drawHosts(r, f.kind, hosts)
		faults = append(faults, f)
	}
	slices.SortStableFunc(faults, func(a, b *fault) int { return cmp.Compare(a.at, b.at) })
	return faults
}

func drawHosts(r *rand.Rand, kind Fault, hosts []string) (affected, peers []string) {
	hosts = shuffled(r, hosts)
	n := 1
	if r.IntN(3) == 0 {
		n += r.IntN(len(hosts))
	}
	if kind == Partition {
		n = min(n, len(hosts)/2)
	}
	peers = hosts[n:]
	if len(peers) > 1 && r.IntN(3) == 0 {
		peers = peers[1:] // one server still reaches both sides
	}
	return slices.Sorted(slices.Values(hosts[:n])), slices.Sorted(slices.Values(peers))
}

func shuffled[T any](r *rand.Rand, s []T) []T {
	s = slices.Clone(s)
	r.Shuffle(len(s), func(i, j int) { s[i], s[j] = s[j], s[i] })
	return s
}

// logUniform returns a number in [lo, hi) whose logarithm is uniformly distributed.
func logUniform(r *rand.Rand, lo, hi float64) int64 { return int64(lo * math.Pow(hi/lo, r.Float64())) }

func (c *cluster) begin(f *fault) {
	c.print(faultHost, f.String())
	for _, m := range c.servers {
		switch {
		case !f.affects(m):
		case f.kind == Kill && !c.isDown(m):
			m.KillAfter(f.calls, nil)
		case f.kind == PowerCut && !c.isDown(m):
			m.KillAfter(f.calls, func() { c.cutPower(m) })
		case f.kind == PowerCut:
			c.cutPower(m)
		case f.kind == Pause:
			m.Pause(int64(f.lasts))
		case f.kind == Freeze:
			m.Freeze(int64(f.lasts))
		case f.kind == ClockJump:
			m.StepClock(int64(f.jump))
		}
	}
	c.active = append(c.active, f)
	c.setLinks()
}

func (c *cluster) cutPower(m server) {
	loss := m.PowerCut(nil)
	c.strictLoss = c.strictLoss || !m.Disk.Ext4 && loss.Names+loss.Zeroed > 0
}

func (c *cluster) end(f *fault) {
	c.print(faultHost, fmt.Sprint("end of ", f))
	c.active = slices.DeleteFunc(c.active, func(other *fault) bool { return other == f })
	c.setLinks()
	for _, m := range c.servers {
		switch {
		case !f.affects(m):
		case f.kind == ClockJump:
			m.StepClock(-int64(f.jump))
		case f.kills() && !c.isDown(m):
			if p := m.Process(); p != nil {
				p.Kill() // the fault was shorter than the delay of the kill
			}
			c.startServer(m)
		}
	}
}

// isDown reports whether an active fault keeps a server from running.
func (c *cluster) isDown(m server) bool {
	return slices.ContainsFunc(c.active, func(f *fault) bool { return f.kills() && f.affects(m) })
}

// setLinks derives the condition of all links from the active faults, so that faults can overlap.
func (c *cluster) setLinks() {
	for i, a := range c.servers {
		for _, b := range c.servers[:i] {
			var link engine.Condition
			for _, f := range c.active {
				link.Cut = link.Cut || f.separates(a, b) || f.separates(b, a)
				if f.kind == Loss && (f.affects(a) || f.affects(b)) {
					link.LossPerMille = 200
				}
			}
			c.world.Network().SetCondition(a.Index, b.Index, link)
			c.world.Network().SetCondition(b.Index, a.Index, link)
		}
	}
}
