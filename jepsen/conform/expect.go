package conform

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
)

// decodeJSON decodes exactly one value, representing numbers as json.Number.
func decodeJSON(b []byte) (any, error) {
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.UseNumber()
	var v any
	if err := dec.Decode(&v); err != nil {
		return nil, err
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("more than one value")
	}
	return v, nil
}

// check compares a step's response, if any, with the recording and captures values from it.
func (s *scope) check(st *Step, a *response) (differences []string) {
	if a == nil {
		return nil
	}
	s.at = a.at
	if st.Expect != nil {
		differences = s.compare(st.Expect, a)
	}
	if a.err == nil && a.ended {
		if err := s.capture(st.Capture, a); err != nil {
			differences = append(differences, err.Error())
		}
	}
	return differences
}

func (s *scope) compare(x *Expect, a *response) []string {
	if a.err != nil {
		return []string{a.err.Error()}
	}
	c := &comparison{scope: s, ordered: x.Ordered}
	if a.lateHeader {
		c.add("headers", errors.New("they did not arrive immediately"))
	}
	pending := !a.ended && len(a.body) == 0 && x.Events == nil
	if pending != x.Pending {
		if x.Pending {
			return append(c.diffs,
				fmt.Sprintf("response: want none yet, got status %d: %s", a.status, show(string(a.body))))
		}
		return append(c.diffs, "response: timed out")
	}
	if x.Status != 0 && x.Status != a.status {
		c.add("status", fmt.Errorf("want %d, got %d", x.Status, a.status))
	}
	c.checkHead(x, a)
	if !pending {
		c.checkBody(x, a)
	}
	return c.diffs
}

func (c *comparison) checkHead(x *Expect, a *response) {
	for _, name := range sortedKeys(x.Headers) {
		var got any = missing{}
		if v := a.header.Get(name); v != "" {
			got = v
		}
		c.match(x.Headers[name], got, name)
	}
	if x.Transfer != "" && x.Transfer != a.transfer {
		c.add("transfer", fmt.Errorf("want %s, got %s", x.Transfer, a.transfer))
	}
}

func (c *comparison) checkBody(x *Expect, a *response) {
	if x.Events != nil {
		c.checkEvents(x, a)
	}
	if x.JSON != nil {
		c.matchJSON(x.JSON, string(a.body), "body")
	}
	if x.Text != nil {
		c.match(*x.Text, string(a.body), "text")
	}
	if x.Raw != nil {
		c.match(*x.Raw, string(a.body), "raw body")
	}
}

// checkEvents compares a stream's events with the recording. Time tokens are relative to each event's arrival.
func (c *comparison) checkEvents(x *Expect, a *response) {
	if len(x.Events) != len(a.lines) {
		c.add("events", fmt.Errorf("want %d, got %d: %s", len(x.Events), len(a.lines), show(string(a.body))))
		return
	}
	for i, l := range a.lines {
		c.at = l.at
		c.matchJSON(x.Events[i], l.text, fmt.Sprintf("event %d", i))
	}
}

func (c *comparison) matchJSON(want any, text, at string) {
	got, err := decodeJSON([]byte(text))
	if err != nil {
		c.add(at, fmt.Errorf("want JSON, got %s (%w)", show(text), err))
		return
	}
	before := len(c.diffs)
	c.match(want, got, at)
	if len(c.diffs) > before {
		c.diffs[len(c.diffs)-1] += "; the body was " + show(got)
	}
}

// capture stores the parts of a response that later steps use.
func (s *scope) capture(what map[string]string, a *response) error {
	for _, name := range sortedKeys(what) {
		path := what[name]
		if h, ok := strings.CutPrefix(path, "header:"); ok {
			s.vars[name] = a.header.Get(h)
			continue
		}
		v, err := decodeJSON(a.body)
		if err != nil {
			return fmt.Errorf("capture %s: body: %w", name, err)
		}
		part, ok := lookup(v, path)
		if !ok {
			return fmt.Errorf("capture %s: no %s in %s", name, path, show(v))
		}
		s.vars[name] = part
	}
	return nil
}
