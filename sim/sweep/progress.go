package sweep

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"
)

// Progress display settings.
const (
	barWidth = 20
	// plainEvery is the time between two lines if the output is not a terminal.
	plainEvery = 10 * time.Second
	clearLine  = "\r\x1b[K"
)

// progress displays a status line. It redraws the line on a terminal and otherwise prints a new line periodically.
type progress struct {
	w        io.Writer
	terminal bool
	shown    time.Time
	drawn    bool
}

func newProgress(w io.Writer) *progress {
	p := &progress{w: w, shown: time.Now()}
	if f, ok := w.(*os.File); ok {
		info, err := f.Stat()
		p.terminal = err == nil && info.Mode()&os.ModeCharDevice != 0
	}
	return p
}

// show displays line. Output that is not a terminal is rate-limited.
func (p *progress) show(line string) {
	switch now := time.Now(); {
	case p.terminal:
		fmt.Fprint(p.w, clearLine+line)
		p.drawn = true
	case now.Sub(p.shown) >= plainEvery:
		fmt.Fprintln(p.w, line)
		p.shown = now
	}
}

// clear erases the status line, so that other output can be printed.
func (p *progress) clear() {
	if p.drawn {
		fmt.Fprint(p.w, clearLine)
		p.drawn = false
	}
}

// line returns the status line of a sweep.
func (t *totals) line(seeds uint64, elapsed time.Duration, first *runResult) string {
	done := uint64(t.played())
	filled := int(done * barWidth / max(seeds, 1))
	line := fmt.Sprintf("[%s%s] %d/%d seeds %.2f/s, %v virtual, %.1f virtual s/CPU s, %d faults",
		strings.Repeat("#", filled), strings.Repeat(".", barWidth-filled), done, seeds,
		ratio(float64(done), elapsed.Seconds()), t.virtual.Round(time.Second), t.speed(), sum(t.faults))
	if first != nil {
		line += fmt.Sprintf(", %d failed, first 0x%x %s", t.failing, first.scenario.Seed, first.verdict())
	}
	return line
}
