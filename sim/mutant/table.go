package mutant

import (
	"fmt"
	"io"
	"strings"
	"time"

	"holdfast/jepsen/figures"
)

// WriteTable writes the page in Markdown. The same report gives the same bytes.
func WriteTable(w io.Writer, r *Report) error {
	var b strings.Builder
	fmt.Fprintf(&b, "# Planted faults\n\n")
	fmt.Fprintf(&b, "Each row is a build of a member with one fault. Similar stores have had such faults, or, from M50 on, they break a\n")
	fmt.Fprintf(&b, "promise that few checkers look at. %s\n", campaigns(r.Campaigns))
	fmt.Fprintf(&b, "played against each until a run failed, for at most %s of CPU time.\n", seconds(r.Budget))
	fmt.Fprintf(&b, "Written by `%s`.\n\n", r.Command)
	fmt.Fprintf(&b, "Caught: %d of %d.", r.Caught(), len(r.Rows))
	if n := r.Missed(); n > 0 {
		fmt.Fprintf(&b, " Missed: %d; each of them is a gap in the simulator.", n)
	}
	fmt.Fprintf(&b, " The median mutant takes %s of CPU time.", r.cpu().text("%.1f s"))
	b.WriteString("\n\n")
	table := figures.Table{Heads: []string{"mutant", "fault", "known from", "caught", "checkers", "seeds", "CPU", "seed"}}
	for i := range r.Rows {
		row := &r.Rows[i]
		seed := ""
		if s := row.first(); s != nil {
			seed = fmt.Sprintf("`0x%x`", s.Seed)
		}
		table.Add(row.ID, oneLine(row.Fault), oneLine(row.Known), fmt.Sprintf("%d of %d", row.Caught(), len(row.Scores)),
			row.fired(), row.seeds().text("%g"), row.cpu().text("%.1f s"), seed)
	}
	if err := table.WriteMarkdown(&b); err != nil {
		return err
	}
	fmt.Fprintf(&b, "\nSeeds is the number of runs including the failed one, CPU their CPU time, both the median of the campaigns. With `>`\n")
	fmt.Fprintf(&b, "most campaigns spent that much and caught nothing. The last column is the seed of a failed run.\n")
	r.writeSurvivors(&b)
	fmt.Fprintf(&b, "\n## The clean build\n\n")
	if r.Clean.Caught {
		fmt.Fprintf(&b, "Red with seed `0x%x`: %s, %s: %s\n", r.Clean.Seed, r.Clean.Outcome.Verdict, r.Clean.Outcome.Checker, r.Clean.Outcome.Detail)
	} else {
		fmt.Fprintf(&b, "%d seeds, all that were spent above, none red, in %s of CPU time.\n", r.Clean.Seeds, seconds(r.Clean.CPU))
	}
	if undecided := r.undecided(); undecided > 0 {
		fmt.Fprintf(&b, "\nRuns without a conclusion, mutants' included: %d.\n", undecided)
	}
	if _, err := io.WriteString(w, b.String()); err != nil {
		return fmt.Errorf("write the table of mutants: %w", err)
	}
	return nil
}

func campaigns(n int) string {
	if n == 1 {
		return "New seeds were"
	}
	return fmt.Sprintf("In each of %d campaigns new seeds were", n)
}

// writeSurvivors explains for each missed mutant why it was missed, as far as that is known.
func (r *Report) writeSurvivors(b *strings.Builder) {
	list := r.missedSomewhere()
	if len(list) == 0 {
		return
	}
	fmt.Fprintf(b, "\n## Missed\n\n")
	for _, row := range list {
		why := row.Hard
		if why == "" {
			why = "The reason is not known. More seeds may catch it."
		}
		fmt.Fprintf(b, "- **%s**, in %d of %d campaigns: %s\n", row.ID, len(row.Scores)-row.Caught(), len(row.Scores), why)
	}
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
