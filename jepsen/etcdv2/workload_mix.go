package etcdv2

import (
	"hash/crc32"
	"math/rand/v2"
	"slices"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/swarm"
)

// weightedKind is an operation kind with a selection weight.
type weightedKind struct {
	kind   jepsen.Kind
	weight int
}

// mix adjusts the weights of a workload's operations for swarm testing. With balanced weights, deletions keep undoing
// writes, so a directory is rarely large or empty for long. The zero value changes nothing.
type mix struct {
	omitted []jepsen.Kind
	favored jepsen.Kind
}

const (
	// omitOneIn is the inverse probability that a mix with omissions lacks a given kind.
	omitOneIn = 3
	// favorFactor multiplies the weight of the favored kind.
	favorFactor = 20
)

var (
	// requiredKinds are never omitted, so that every workload still creates and reads keys. Each list of weighted
	// kinds must contain one of them.
	requiredKinds = []jepsen.Kind{jepsen.Read, jepsen.Write, jepsen.Create}
	// optionalKinds may be omitted or favored.
	optionalKinds = []jepsen.Kind{
		jepsen.LocalRead, jepsen.Head, jepsen.List, jepsen.LocalList, jepsen.Update, jepsen.CAS, jepsen.Refresh,
		jepsen.Delete, jepsen.CAD, jepsen.InOrder, jepsen.MakeDir, jepsen.SetDir, jepsen.RemoveDir, jepsen.RemoveAll,
	}
	// slowKinds are never favored, because the clients would spend the run waiting for them.
	slowKinds = []jepsen.Kind{jepsen.Watch, jepsen.Stream, jepsen.Save, jepsen.StaleSave}
)

// drawMix returns the mix for all clients of a workload. Half of the mixes omit kinds, and half favor one.
func drawMix(seed uint64, workload string) mix {
	rng := rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(workload)))))
	var m mix
	if rng.IntN(2) == 0 {
		for _, kind := range slices.Concat(optionalKinds, slowKinds) {
			if rng.IntN(omitOneIn) == 0 {
				m.omitted = append(m.omitted, kind)
			}
		}
	}
	if rng.IntN(2) == 0 {
		candidates := slices.Concat(requiredKinds, optionalKinds)
		m.favored = candidates[rng.IntN(len(candidates))]
	}
	return m
}

// weight returns the adjusted weight of k.
func (m *mix) weight(k weightedKind) int {
	switch {
	case k.kind == m.favored:
		return k.weight * favorFactor
	case slices.Contains(m.omitted, k.kind):
		return 0
	}
	return k.weight
}

// choose returns a random kind, according to the weights in the session's mix.
func (s *Session) choose(among []weightedKind) jepsen.Kind {
	return swarm.Pick(s.rng, among, s.mix.weight).kind
}
