//go:build linux

package campaign

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// everySecond returns the times of acknowledgments during 100 seconds, except between each pair of gaps.
func everySecond(gaps ...int64) (times []int64) {
	for second := int64(0); second <= 100; second++ {
		times = append(times, second*int64(time.Second))
		if len(gaps) > 0 && second == gaps[0] {
			second = gaps[1] - 1
			gaps = gaps[2:]
		}
	}
	return times
}

func TestPausesAreAttributedToFaults(t *testing.T) {
	const s = int64(time.Second)
	result := Result{
		Faults: []Fault{
			{Nemesis: "kill", Role: "leader", Start: 10 * s, End: 20 * s},
			{Nemesis: "kill", Role: "follower", Start: 25 * s, End: 30 * s},
			{Nemesis: "mtu", Role: "leader", Start: 60 * s, End: 70 * s},
		},
		acknowledgments: map[string]acknowledgments{
			// One member's pause does not count, even if another member pauses at another time.
			storeClient: {everySecond(10, 20, 60, 66), everySecond(10, 13, 25, 30), everySecond(60, 68)},
			// The application pauses between two faults, and never recovers from the last.
			"app": {everySecond(50, 54, 65, 101)},
		},
	}
	result.Run.QuietAt = 100 * s
	var table strings.Builder
	require.NoError(t, result.WritePauses(&table))
	assert.Equal(t, `fault  victim    times  app   store
kill   follower  1      1.0   1.0
kill   leader    1      1.0   3.0
mtu    leader    1      35.0  6.0
none             2      15.0  1.0
`, table.String())

	assert.NoError(t, result.checkPauses())
	result.acknowledgments[storeClient] = acknowledgments{everySecond(50, 54), everySecond(50, 55), everySecond()}
	assert.ErrorContains(t, result.checkPauses(), "writes paused for 4s between faults")
}

func TestCompareKeysFindsDifferences(t *testing.T) {
	key := []byte("a")
	want := []*mvccpb.KeyValue{{Key: key}}
	assert.NoError(t, compareKeys(want, []*mvccpb.KeyValue{{Key: key}}))
	for name, got := range map[string][]*mvccpb.KeyValue{
		"missing key": nil,
		"extra key":   {{Key: key}, {Key: []byte("b")}},
		"value":       {{Key: key, Value: []byte("x")}},
		"revision":    {{Key: key, ModRevision: 1}},
		"lease":       {{Key: key, Lease: 1}},
	} {
		assert.Error(t, compareKeys(want, got), name)
	}
}

func TestPresetsAreValid(t *testing.T) {
	for name, cfg := range Presets() {
		cfg.Program.Ops = true
		assert.NoError(t, cfg.Validate(), name)
	}
}
