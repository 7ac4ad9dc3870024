package sweep

import (
	"bytes"
	"testing"

	"holdfast/sim"

	"github.com/stretchr/testify/assert"
)

// The table has every probe, reached or not. With --every-probe a sweep fails if no seed reached
// one of them.
func TestSweepReportsUnreachedCoverageProbes(t *testing.T) {
	names := sim.Probes()
	p := probes{}
	for seed := range uint64(3) {
		reached := map[string]int{}
		for i, name := range names[1:] {
			if uint64(i)%3 >= seed {
				reached[name] = 2
			}
		}
		p.add(0x10+2-seed, reached)
	}
	assert.Equal(t, &visits{seeds: 1, times: 2, first: 0x12}, p[names[1]])
	assert.Equal(t, &visits{seeds: 3, times: 6, first: 0x10}, p[names[3]])
	var out bytes.Buffer
	p.write(&out, names)
	assert.Equal(t, 1+len(names), bytes.Count(out.Bytes(), []byte("\n")))
	assert.Contains(t, out.String(), names[0])
	assert.Contains(t, out.String(), "never reached\n")

	all := totals{}
	for i := range uint64(requiredFrom) {
		o := passedRun(i)
		o.report.Probes = map[string]int{names[1]: 1}
		all.add(&o)
	}
	sw := &sweep{totals: all, Options: Options{EveryProbe: true}, stdout: &out}
	lacking := sw.unmetRequirements()
	assert.Len(t, lacking, len(names)-1+len(sim.LimitProbes())+len(sim.RequestProbes())+len(variants())-len(all.faults))
	assert.Contains(t, lacking, "fault partition/ring never happened; run more seeds")
	assert.Contains(t, lacking[0], names[0])
	sw.EveryProbe = false
	assert.Empty(t, sw.unmetRequirements())
	sw.Scenario.Before = "before.wasm"
	assert.Len(t, sw.unmetRequirements(), len(sim.MixedProbes()), "versions that have nothing to do with each other show nothing")
}
