package mutant

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// CampaignStride is the distance between the first seeds of consecutive campaigns. It exceeds the length of any campaign.
const CampaignStride = 1 << 20

// Row is a mutant with the results of all campaigns against it.
type Row struct {
	Mutant
	Scores []Score
}

// Report holds the results that "holdfast-sim mutants" writes as a table.
type Report struct {
	// Rows holds one row per mutant, in display order.
	Rows []Row
	// Campaigns is the number of campaigns against each mutant.
	Campaigns int
	// Clean is the result of running the seeds of all campaigns without a mutant.
	Clean Score
	// Budget is the maximum CPU time of each campaign.
	Budget time.Duration
	// Command is the command that generates the page.
	Command string
}

// Caught counts the campaigns that caught the mutant.
func (r *Row) Caught() int {
	n := 0
	for i := range r.Scores {
		if r.Scores[i].Caught {
			n++
		}
	}
	return n
}

// first returns the score of the first campaign that caught the mutant, or nil.
func (r *Row) first() *Score {
	if i := slices.IndexFunc(r.Scores, func(s Score) bool { return s.Caught }); i >= 0 {
		return &r.Scores[i]
	}
	return nil
}

// fired lists the checkers that caught the mutant, most frequent first, with counts if there were several campaigns.
func (r *Row) fired() string {
	times := map[string]int{} // never iterated
	var names []string
	for i := range r.Scores {
		if s := &r.Scores[i]; s.Caught {
			times[s.Result.Checker]++
			if times[s.Result.Checker] == 1 {
				names = append(names, s.Result.Checker)
			}
		}
	}
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(times[b], times[a]) })
	for i, name := range names {
		if len(r.Scores) > 1 {
			names[i] = fmt.Sprintf("%s ×%d", name, times[name])
		}
	}
	return strings.Join(names, ", ")
}

// measured is a measurement. If open is set, value is only a lower bound.
type measured struct {
	value float64
	open  bool
}

// text formats the value, with a ">" prefix for a lower bound.
func (m measured) text(format string) string {
	text := fmt.Sprintf(format, m.value)
	if m.open {
		return "> " + text
	}
	return text
}

// median returns the median of list. Lower bounds sort after all exact values.
func median(list []measured) measured {
	if len(list) == 0 {
		return measured{}
	}
	sorted := slices.Clone(list)
	slices.SortFunc(sorted, func(a, b measured) int {
		switch {
		case a.open == b.open:
			return cmp.Compare(a.value, b.value)
		case a.open:
			return 1
		}
		return -1
	})
	lo, hi := sorted[(len(sorted)-1)/2], sorted[len(sorted)/2]
	return measured{value: (lo.value + hi.value) / 2, open: hi.open}
}

// seeds and cpu return the median number of runs and CPU seconds needed to catch the mutant.
func (r *Row) seeds() measured {
	return r.median(func(s *Score) float64 { return float64(s.Seeds) })
}

func (r *Row) cpu() measured {
	return r.median(func(s *Score) float64 { return s.CPU.Seconds() })
}

func (r *Row) median(of func(*Score) float64) measured {
	list := make([]measured, 0, len(r.Scores))
	for i := range r.Scores {
		list = append(list, measured{value: of(&r.Scores[i]), open: !r.Scores[i].Caught})
	}
	return median(list)
}

// cpu returns the median CPU time per mutant.
func (r *Report) cpu() measured {
	list := make([]measured, 0, len(r.Rows))
	for i := range r.Rows {
		list = append(list, r.Rows[i].cpu())
	}
	return median(list)
}

// Caught returns the number of mutants that were caught in at least half of their campaigns.
func (r *Report) Caught() int {
	n := 0
	for i := range r.Rows {
		if row := &r.Rows[i]; 2*row.Caught() >= len(row.Scores) {
			n++
		}
	}
	return n
}

// Missed returns the number of mutants that [Report.Caught] does not count.
func (r *Report) Missed() int { return len(r.Rows) - r.Caught() }

// missedSomewhere returns the mutants that survived at least one campaign.
func (r *Report) missedSomewhere() (list []*Row) {
	for i := range r.Rows {
		if row := &r.Rows[i]; row.Caught() < len(row.Scores) {
			list = append(list, row)
		}
	}
	return list
}

func (r *Report) undecided() int {
	n := r.Clean.Undecided
	for i := range r.Rows {
		for j := range r.Rows[i].Scores {
			n += r.Rows[i].Scores[j].Undecided
		}
	}
	return n
}
