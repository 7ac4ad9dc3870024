package sim

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func drawn(seed uint64, nodes int) Decisions {
	o := Options{Options: plan.Options{Seed: seed, Nodes: nodes, Duration: time.Minute}}
	return o.Decide()
}

// A log survives a round trip, and an edited line is detected.
func TestDecisionLogRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := drawn(rapid.Uint64().Draw(t, "seed"), rapid.SampledFrom([]int{3, 5}).Draw(t, "nodes"))
		d.Module = "m"
		d.Hash = rapid.Uint64().Draw(t, "hash")
		d.Verdict = VerdictSafety
		var b bytes.Buffer
		require.NoError(t, d.Write(&b))
		got, err := ReadDecisions(bytes.NewReader(b.Bytes()))
		require.NoError(t, err)
		d.Unmodified = true
		assert.Equal(t, &d, got)
		if len(d.Faults) < 2 {
			return
		}
		lines := strings.SplitAfter(b.String(), "\n")
		edited := strings.Join(append(lines[:1:1], lines[2:]...), "")
		got, err = ReadDecisions(strings.NewReader(edited))
		require.NoError(t, err)
		assert.False(t, got.Unmodified)
		assert.Equal(t, d.Faults[1:], got.Faults[:len(got.Faults):len(got.Faults)])
	})
}

// Decisions without a verdict have no end record and count as edited.
func TestDecisionLogWithoutEndRecordIsMarkedEdited(t *testing.T) {
	d := drawn(1, 3)
	var b bytes.Buffer
	require.NoError(t, d.Write(&b))
	assert.NotContains(t, b.String(), `"end"`)
	got, err := ReadDecisions(&b)
	require.NoError(t, err)
	assert.False(t, got.Unmodified)
	assert.Empty(t, got.Verdict)
}

const killLine = `{"id":5000,"action":"kill","trigger":{"at":3},"target":{"role":"all","member":1}}` + "\n"

// The error for an invalid log identifies the line or fault, and the reason.
func TestInvalidDecisionLogErrorHasLocation(t *testing.T) {
	d := drawn(1, 3)
	d.Plan.Spares = 0
	d.Faults = nil
	d.Verdict = VerdictOK
	var b bytes.Buffer
	require.NoError(t, d.Write(&b))
	good := b.String()
	head, rest, _ := strings.Cut(good, "\n")
	withFault := func(from, to string) string { return head + "\n" + strings.Replace(killLine, from, to, 1) }
	for want, text := range map[string]string{
		"the file is empty":                   "",
		"line 1":                              "not json\n",
		"format is \"x\"":                     `{"format":"x","seed":"1","module":"","plan":{}}` + "\n",
		"seed \"one\"":                        strings.Replace(good, `"seed":"0x1"`, `"seed":"one"`, 1),
		"line 2":                              head + "\n{}garbage\n",
		"unknown field":                       withFault(`"id"`, `"what"`),
		`unknown action "hit"`:                withFault("kill", "hit"),
		`unknown variant "" of partition`:     withFault("kill", "partition"),
		`unknown event "dawn"`:                withFault(`"at":3`, `"event":"dawn"`),
		`unknown role "king"`:                 withFault("all", "king"),
		"stop applies to one":                 withFault("kill", "stop"),
		"before the quiet period":             withFault(`"at":3`, `"at":999000000000`),
		"target.member: 4 is out of range":    withFault(`"member":1`, `"member":4`),
		"trigger.after: 5000 is out of range": withFault(`"at":3`, `"after":5000`),
		"fault 5000: duplicate ID":            head + "\n" + killLine + killLine,
		"unexpected data after the end":       good + "{}\n",
		"plan: nodes: 9": strings.Replace(head, `"nodes":3`, `"nodes":9`, 1) +
			"\n" + rest,
	} {
		_, err := ReadDecisions(strings.NewReader(text))
		require.ErrorIs(t, err, ErrDecisions, want)
		assert.ErrorContains(t, err, want)
	}
}

// Any edit to a log is detected, even in its last line.
func TestEditedDecisionLogIsDetected(t *testing.T) {
	d := drawn(1, 3)
	d.Module = "m"
	d.Commit = "c"
	d.Hash = 0x1234
	d.Verdict = VerdictOK
	var b bytes.Buffer
	require.NoError(t, d.Write(&b))
	for from, to := range map[string]string{
		`"seed":"0x1"`:         `"seed":"0x2"`,
		`"module":"m"`:         `"module":"n"`,
		`"commit":"c"`:         `"commit":"d"`,
		`"nodes":3`:            `"nodes":5`,
		`{"id":1,`:             `{"id":10001,`,
		`"0x0000000000001234"`: `"0x0000000000001235"`,
		`"verdict":"ok"`:       `"verdict":"safety"`,
		`"hash":`:              `"hash" :`, // whitespace only
		"\n" + `{"end"`:        "\n" + killLine + `{"end"`,
		`,"sum":"0x`:           `,"sum":"0xf`,
	} {
		text := strings.Replace(b.String(), from, to, 1)
		require.NotEqual(t, b.String(), text, from)
		got, err := ReadDecisions(strings.NewReader(text))
		require.NoError(t, err, from)
		assert.Equal(t, from == `"hash":`, got.Unmodified, from)
	}
}

// FuzzReadDecisions checks that the reader never panics and that accepted logs survive a round trip.
func FuzzReadDecisions(f *testing.F) {
	d := drawn(7, 5)
	var b bytes.Buffer
	require.NoError(f, d.Write(&b))
	f.Add(b.Bytes())
	f.Fuzz(func(t *testing.T, text []byte) {
		d, err := ReadDecisions(bytes.NewReader(text))
		if err != nil {
			require.ErrorIs(t, err, ErrDecisions)
			return
		}
		var b bytes.Buffer
		require.NoError(t, d.Write(&b))
		again, err := ReadDecisions(&b)
		require.NoError(t, err)
		again.Unmodified = d.Unmodified
		assert.Equal(t, d.Faults, again.Faults)
	})
}
