package sweep

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"
)

// Progress display settings.
const (
	barWidth = 20
	// plainEvery is the time between two lines if the output is not a terminal.
	plainEvery = time.Minute
	clearLine  = "\r\x1b[K"
)

// progress displays a status line. It redraws the line on a terminal and otherwise prints a new line periodically.
type progress struct {
	w        io.Writer
	terminal bool
	columns  int // width of the terminal, or 0 if unknown
	shown    time.Time
	drawn    bool
}

func newProgress(w io.Writer) *progress {
	p := &progress{w: w, shown: time.Now()}
	if f, ok := w.(*os.File); ok {
		columns, _, err := term.GetSize(int(f.Fd()))
		p.terminal = err == nil
		p.columns = columns
	}
	return p
}

// show displays line. Output that is not a terminal is rate-limited.
func (p *progress) show(line string) {
	switch now := time.Now(); {
	case p.terminal:
		if p.columns > 0 { // a line that wraps cannot be redrawn
			line = fmt.Sprintf("%.*s", p.columns-1, line)
		}
		fmt.Fprint(p.w, clearLine+line)
		p.drawn = true
	case now.Sub(p.shown) >= plainEvery:
		fmt.Fprintln(p.w, line)
		p.shown = now
	}
}

// start displays an activity and its elapsed time until stop is called. p must not be used in the meantime.
func (p *progress) start(activity string) (stop func()) {
	begun := time.Now()
	p.shown = begun
	done := make(chan struct{})
	go func() {
		ticks := time.Tick(tickEvery)
		for {
			select {
			case <-ticks:
				p.show(fmt.Sprintf("%s: %v", activity, since(begun)))
			case <-done:
				return
			}
		}
	}()
	return func() {
		done <- struct{}{}
		p.clear()
	}
}

// since returns the time since t, rounded for display.
func since(t time.Time) time.Duration { return time.Since(t).Round(time.Second) }

// ShowProgress displays an activity and its elapsed time on stderr until stop is called.
func ShowProgress(stderr io.Writer, activity string) (stop func()) {
	return newProgress(stderr).start(activity)
}

// clear erases the status line, so that other output can be printed.
func (p *progress) clear() {
	if p.drawn {
		fmt.Fprint(p.w, clearLine)
		p.drawn = false
	}
}

// progressBar draws the ratio of done to total.
func progressBar(done, total float64) string {
	filled := int(min(ratio(done, total), 1) * barWidth)
	return "[" + strings.Repeat("#", filled) + strings.Repeat(".", barWidth-filled) + "]"
}

// line returns the status line of a sweep.
func (t *totals) line(seeds uint64, elapsed time.Duration) string {
	return fmt.Sprintf("%s %d/%d seeds, %d failed, %d faults, %v", progressBar(float64(t.played()), float64(seeds)),
		t.played(), seeds, t.failing, sum(t.faults), elapsed.Round(time.Second))
}
