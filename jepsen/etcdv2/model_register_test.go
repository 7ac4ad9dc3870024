package etcdv2_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holdfast/jepsen"
	"holdfast/jepsen/suite"
)

func loadHistory(t testing.TB, file string) jepsen.History {
	f, err := os.Open(file)
	require.NoError(t, err)
	defer f.Close()
	h, err := jepsen.ReadHistory(f)
	require.NoError(t, err)
	return h
}

// linearizable runs the linearizability checker without member reports.
func linearizable(h jepsen.History) jepsen.Result {
	all := suite.Checkers()
	c := all[slices.IndexFunc(all, func(c jepsen.Checker) bool { return c.Name == "linearizable" })]
	return c.Check(&jepsen.Run{History: h}, jepsen.Limits{PerKey: time.Minute, Total: time.Minute, KeyOperations: len(h)})
}

// The checker accepts valid handwritten histories and rejects invalid ones. Each file name begins with the expected
// verdict.
func TestRegisterCheckerClassifiesSampleHistories(t *testing.T) {
	files, err := filepath.Glob("testdata/*.jsonl")
	require.NoError(t, err)
	seen := map[jepsen.Verdict]int{}
	for _, f := range files {
		name := filepath.Base(f)
		want := jepsen.Legal
		if strings.HasPrefix(name, "bad-") {
			want = jepsen.Illegal
		}
		t.Run(strings.TrimSuffix(name, ".jsonl"), func(t *testing.T) {
			rep := linearizable(loadHistory(t, f))
			require.Equal(t, want, rep.Verdict, rep.Findings)
			if want == jepsen.Illegal {
				assert.Equal(t, "/r/1", rep.Findings[0].Key)
				assert.Contains(t, rep.Findings[0].Detail, "can come next")
			}
			seen[rep.Verdict]++
		})
	}
	assert.GreaterOrEqual(t, seen[jepsen.Legal], 8)
	assert.GreaterOrEqual(t, seen[jepsen.Illegal], 10)
}

// drawHistory simulates a correct register. Each operation takes effect between its call and return; an unknown
// operation may take effect later or never.
func drawHistory(t *rapid.T) jepsen.History {
	type pending struct {
		op jepsen.Operation
		at int64
	}
	n := rapid.IntRange(1, 14).Draw(t, "operations")
	var todo []pending
	free := map[int]int64{}
	for i := range n {
		p := rapid.IntRange(0, 3).Draw(t, "process")
		call := free[p] + int64(rapid.IntRange(1, 10).Draw(t, "gap"))
		length := int64(rapid.IntRange(1, 30).Draw(t, "length"))
		o := jepsen.Operation{Process: p, Call: call, Return: call + length, Key: "/k"}
		o.Op = rapid.SampledFrom([]jepsen.Kind{jepsen.Read, jepsen.Write, jepsen.CAS, jepsen.Delete}).Draw(t, "op")
		if o.Op == jepsen.Write || o.Op == jepsen.CAS {
			o.Arg = fmt.Sprintf("v%d", i)
		}
		if o.Op == jepsen.CAS {
			o.Prev = fmt.Sprintf("v%d", rapid.IntRange(0, n).Draw(t, "prev"))
		}
		at := call + int64(rapid.IntRange(0, int(length)).Draw(t, "moment"))
		if o.Op != jepsen.Read && rapid.IntRange(0, 3).Draw(t, "lost response") == 0 {
			o.Outcome = jepsen.Unknown
			at += int64(rapid.IntRange(0, 200).Draw(t, "late"))
		}
		free[p] = o.Return + 1
		todo = append(todo, pending{op: o, at: at})
	}
	// Operations take effect in the order of these times; ties are decided at random.
	for i := range todo {
		for j := i; j > 0 && todo[j].at < todo[j-1].at; j-- {
			todo[j], todo[j-1] = todo[j-1], todo[j]
		}
	}
	value := ""
	exists := false
	index := uint64(3)
	var h jepsen.History
	for _, p := range todo {
		o := p.op
		lost := o.Outcome == jepsen.Unknown
		if lost && rapid.Bool().Draw(t, "never applied") {
			h = append(h, o)
			continue
		}
		o.Outcome = jepsen.OK
		switch {
		case o.Op == jepsen.Read:
			o.Missing = !exists
			o.Result = value
			if exists {
				o.ModifiedIndex = index
			}
		case o.Op == jepsen.Write, o.Op == jepsen.CAS && exists && value == o.Prev:
			index += uint64(rapid.IntRange(1, 3).Draw(t, "other keys' changes"))
			o.ModifiedIndex = index
			value = o.Arg
			exists = true
		case o.Op == jepsen.Delete && exists:
			index++
			o.ModifiedIndex = index
			o.Result = value
			value = ""
			exists = false
		default:
			o.Outcome = jepsen.Fail
			o.Result = value
			o.ErrorCode = 101
			o.Missing = false
			if !exists {
				o.ErrorCode = 100
				o.Missing = true
			}
		}
		if lost {
			o.Outcome = jepsen.Unknown
			o.Result = ""
			o.ErrorCode = 0
			o.Missing = false
			o.ModifiedIndex = 0
		}
		h = append(h, o)
	}
	return h
}

// All histories of a correct register are accepted.
func TestRegisterCheckerAcceptsValidHistories(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rep := linearizable(drawHistory(t))
		require.Equal(t, jepsen.Legal, rep.Verdict, rep.Findings)
	})
}

// A history survives a round trip through its encoding.
func TestHistoryRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := drawHistory(t)
		var b bytes.Buffer
		require.NoError(t, h.Encode(&b))
		back, err := jepsen.ReadHistory(&b)
		require.NoError(t, err)
		require.Equal(t, h, back)
	})
}
