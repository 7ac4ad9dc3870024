package sweep

import (
	"fmt"
	"io"
)

// probes maps each probe's name to how often a sweep reached it.
type probes map[string]*visits

// visits counts how often one probe was reached.
type visits struct {
	seeds, times int
	first        uint64 // the lowest seed that reached it
}

// add records the probes that one seed reached.
func (p probes) add(seed uint64, reached map[string]int) {
	for name, times := range reached { // iteration order does not matter
		v := p[name]
		if v == nil {
			v = &visits{first: seed}
			p[name] = v
		}
		v.seeds++
		v.times += times
		v.first = min(v.first, seed)
	}
}

// missing returns an error message for each named probe that no seed reached.
func (p probes) missing(names []string) []string {
	var out []string
	for _, name := range names {
		if p[name] == nil {
			out = append(out, fmt.Sprintf(
				"probe %q was never reached; run more seeds, or use options that make it more likely",
				name))
		}
	}
	return out
}

// write prints a table with the seed count, hit count and first seed of each probe.
func (p probes) write(w io.Writer, names []string) {
	fmt.Fprintf(w, "%-48s %8s %8s  %s\n", "probe", "seeds", "times", "first seed")
	for _, name := range names {
		v := p[name]
		if v == nil {
			fmt.Fprintf(w, "  %-46s %8d %8d  never reached\n", name, 0, 0)
			continue
		}
		fmt.Fprintf(w, "  %-46s %8d %8d  0x%x\n", name, v.seeds, v.times, v.first)
	}
}
