package sim

import (
	"fmt"
	"io"
)

// timeline writes a run's events as aligned text, one per line.
type timeline struct {
	w   io.Writer  // nil disables output
	err error      // the first write error
	rec *Recording // optional
}

func (t *timeline) line(nanos int64, who, what, detail string) {
	t.rec.addEvent(nanos, who, what, detail)
	if t.w == nil || t.err != nil {
		return
	}
	_, t.err = fmt.Fprintf(t.w, "%12.6f  %-4s  %-10s  %s\n", float64(nanos)/1e9, who, what, detail)
}

func (t *timeline) head() {
	if t.w != nil && t.err == nil {
		_, t.err = fmt.Fprintf(t.w, "%12s  %-4s  %-10s  %s\n", "seconds", "node", "event", "detail")
	}
}
