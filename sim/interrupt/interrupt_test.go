package interrupt

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const before = `package a // a comment

import "sync"

func (t *T) move() {
	t.mu.Lock()
	n := t.n
	t.mu.Unlock()
	if t.done.Load() {
		return
	}
	defer t.mu.Unlock()
	id := t.last.Add(1)
	due := now.Add(time.Second)
	if v := t.view.Load(); v != nil {}
	t.mu.Lock()
	switch t.done.Store(true); {
	case n > 0:
		t.all.Add(1) // why
	}
}

func plain() {}
`

const after = `package a; import interrupts "runtime" // a comment

import "sync"

func (t *T) move() {
	interrupts.Interrupt(N); t.mu.Lock()
	n := t.n
	t.mu.Unlock(); interrupts.Interrupt(N)
	if t.done.Load() { interrupts.Interrupt(N); 
		return
	}
	defer interrupts.Interrupt(N); defer t.mu.Unlock()
	id := t.last.Add(1); interrupts.Interrupt(N)
	due := now.Add(time.Second)
	if v := t.view.Load(); v != nil { interrupts.Interrupt(N); }
	interrupts.Interrupt(N); t.mu.Lock()
	switch t.done.Store(true); {
	case n > 0:
		t.all.Add(1); interrupts.Interrupt(N) // why
	}
}

func plain() {}
`

var number = regexp.MustCompile(`Interrupt\((\d+)\)`)

func abbreviate(source string) string {
	return strings.ReplaceAll(number.ReplaceAllString(source, "Interrupt(N)"), runtimeName, "interrupts")
}

// File inserts a uniquely numbered call at each synchronization point and preserves line numbers.
func TestRewriteInsertsPreemptionPoints(t *testing.T) {
	got, err := File("x", before)
	require.NoError(t, err)
	assert.Equal(t, after, abbreviate(got))
	seen := map[string]bool{}
	for _, m := range number.FindAllStringSubmatch(got, -1) {
		seen[m[1]] = true
	}
	assert.Len(t, seen, 8)
	same, err := File("x", "package a\n\nfunc plain() {}\n")
	require.NoError(t, err)
	assert.Equal(t, "package a\n\nfunc plain() {}\n", same)
	_, err = File("x", "package")
	require.ErrorIs(t, err, ErrSource)
}

func TestProgramFileInsertsMorePoints(t *testing.T) {
	for source, want := range map[string]string{
		"func f() { v := atomic.LoadInt64(&n) }":                    "func f() { P; v := atomic.LoadInt64(&n); P }",
		"func f() { if n.Load() > 9 { return }; return n.Add(-a) }": "func f() { P; if n.Load() > 9 { P;  return }; P; return n.Add(-a) }",
		"func f() { atomic.AddInt64(&n, 2) }":                       "func f() { P; atomic.AddInt64(&n, 2); P }",
		"func f() { done.Store(true) }":                             "func f() { P; done.Store(true); P }",
		"func f() { n.Store(n.Load() + 1) }":                        "func f() { func() { defer n.Store(n.Load() + 1); P }(); P }",
		"func f() { m.Store(n.Load(), recover()) }":                 "func f() { P; m.Store(n.Load(), recover()); P }",
		"var f = func() { m.Lock(); m.Unlock() }":                   "var f = func() { P; m.Lock(); m.Unlock(); P }",
	} {
		got, err := ProgramFile("x", "package a\n"+source)
		require.NoError(t, err)
		_, got, _ = strings.Cut(abbreviate(got), "\n")
		assert.Equal(t, want, strings.ReplaceAll(got, "interrupts.Interrupt(N)", "P"))
	}
}
