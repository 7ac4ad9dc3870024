package sweep

import (
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/sim"
	"holdfast/sim/plan"
)

// corpusText is the corpus: one line per seed (see corpusSeed.String), with # comments. Regenerate it with "make
// corpus" when the guest, plan generation or the set of fault kinds changes.
//
//go:embed corpus.txt
var corpusText string

// regenerateCommand is the command that regenerates the corpus, for use in messages.
const regenerateCommand = "holdfast-sim corpus"

// corpusSeed is a seed that is known to reach certain probes.
type corpusSeed struct {
	seed     uint64
	nodes    int
	duration time.Duration
	probes   []string // probes for which the seed was selected
}

// String returns the seed's line in the corpus.
func (k corpusSeed) String() string {
	return fmt.Sprintf("seed=0x%x nodes=%d duration=%v: %s", k.seed, k.nodes, k.duration, strings.Join(k.probes, "; "))
}

// readCorpus reads the lines of a corpus. It ignores probes that no longer exist.
func readCorpus(text string) ([]corpusSeed, error) {
	var out []corpusSeed
	for i, line := range strings.Split(text, "\n") {
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		k := corpusSeed{}
		duration := ""
		head, probes, found := strings.Cut(line, ": ")
		_, err := fmt.Sscanf(head, "seed=%v nodes=%d duration=%s", &k.seed, &k.nodes, &duration)
		if err == nil {
			k.duration, err = time.ParseDuration(duration)
		}
		switch {
		case err != nil:
		case !found:
			err = errors.New("no probe is listed")
		case k.nodes < plan.MinNodes || k.nodes > plan.MaxNodes || k.duration < plan.MinDuration ||
			k.duration > plan.MaxDuration:
			err = errors.New("the number of members or the duration is out of range")
		}
		if err != nil {
			return nil, fmt.Errorf("corpus: line %d: %w; use the format \"seed=0x1 nodes=3 duration=20s: PROBE; PROBE\", or regenerate the file with %s",
				i+1, err, regenerateCommand)
		}
		known := sim.Probes()
		k.probes = slices.DeleteFunc(strings.Split(probes, "; "), func(p string) bool { return !slices.Contains(known, p) })
		out = append(out, k)
	}
	return out, nil
}

// scenario returns a copy of the template scenario with this seed's settings.
func (k corpusSeed) scenario(of Scenario) Scenario {
	of.Seed = k.seed
	of.Nodes = k.nodes
	of.Duration = k.duration
	of.probes = k.probes
	return of
}

// lost returns the probes that a corpus seed was expected to reach but did not.
func (o *runResult) lost() []string {
	if o.report == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(o.scenario.probes), func(p string) bool { return o.report.Probes[p] > 0 })
}

// printLost prints the probes that a corpus seed no longer reaches.
func (sw *sweep) printLost(o *runResult) {
	if lost := o.lost(); len(lost) > 0 {
		sw.bar.clear()
		fmt.Fprintf(sw.stdout,
			"corpus: seed=0x%x nodes=%d duration=%v no longer reaches %q; regenerate the corpus with %s\n",
			o.scenario.Seed, o.scenario.Nodes, o.scenario.Duration, lost, regenerateCommand)
	}
}

// seedsPerProbe is the number of corpus seeds that should reach each probe.
const seedsPerProbe = 2

// chooseCorpus selects a small set of passing seeds that reaches each probe coverings times, sorted by cost. It also
// returns the probes that no seed reaches.
func chooseCorpus(of []entry) (chosen []corpusSeed, missing []string) {
	need := map[string]int{} // never iterated
	for _, p := range sim.Probes() {
		need[p] = min(countReaching(of, p), seedsPerProbe)
		if need[p] == 0 {
			missing = append(missing, p)
		}
	}
	picked := prune(pick(of, need))
	slices.SortStableFunc(picked, cheaper)
	given := map[string]int{} // never iterated
	for _, e := range picked {
		k := corpusSeed{seed: uint64(e.Report.Seed), nodes: e.Report.Nodes, duration: e.Duration}
		for _, p := range sim.Probes() {
			if e.Report.Probes[p] > 0 && given[p] < seedsPerProbe {
				given[p]++
				k.probes = append(k.probes, p)
			}
		}
		chosen = append(chosen, k)
	}
	return chosen, missing
}

func countReaching(of []entry, probe string) int {
	n := 0
	for _, e := range of {
		if e.Report.Probes[probe] > 0 {
			n++
		}
	}
	return n
}

// cost returns the virtual time multiplied by the number of members. Unlike CPU time, it is independent of machine
// load.
func (e *entry) cost() float64 { return float64(e.Report.VirtualNanos) * float64(e.Report.Nodes) }

func cheaper(a, b entry) int {
	switch ca, cb := a.cost(), b.cost(); {
	case ca < cb || ca == cb && a.Report.Seed < b.Report.Seed:
		return -1
	case ca == cb && a.Report.Seed == b.Report.Seed:
		return 0
	}
	return 1
}

// pick greedily selects the seeds with the best ratio of needed probes to cost.
func pick(of []entry, need map[string]int) []entry {
	left := slices.Clone(of)
	slices.SortStableFunc(left, cheaper)
	var chosen []entry
	for {
		best, value := -1, 0.0
		for i := range left {
			gain := 0
			for p, n := range left[i].Report.Probes { // iteration order does not matter
				if n > 0 && need[p] > 0 {
					gain++
				}
			}
			if v := float64(gain) / left[i].cost(); v > value {
				best, value = i, v
			}
		}
		if best < 0 {
			return chosen
		}
		for p, n := range left[best].Report.Probes { // iteration order does not matter
			if n > 0 {
				need[p]--
			}
		}
		chosen = append(chosen, left[best])
		left = slices.Delete(left, best, best+1)
	}
}

// prune removes redundant seeds, starting with the most expensive.
func prune(chosen []entry) []entry {
	slices.SortStableFunc(chosen, func(a, b entry) int { return cheaper(b, a) })
	for i := 0; i < len(chosen); {
		needed := false
		for p, n := range chosen[i].Report.Probes { // iteration order does not matter
			needed = needed || n > 0 && countReaching(chosen, p) <= seedsPerProbe && slices.Contains(sim.Probes(), p)
		}
		if needed {
			i++
			continue
		}
		chosen = slices.Delete(chosen, i, i+1)
	}
	return chosen
}
