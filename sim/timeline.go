package sim

import (
	"fmt"
	"io"
)

// timeline writes a run as text in columns, one line per change of state.
type timeline struct {
	w   io.Writer  // nil: no output
	err error      // the first write error
	rec *Recording // nil: none
}

func (t *timeline) line(nanos int64, who, what, detail string) {
	t.rec.act(nanos, who, what, detail)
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
