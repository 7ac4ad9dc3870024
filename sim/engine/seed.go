package engine

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

// Seed is the source of all random numbers of a run. Each number is a function of the seed, a purpose of at most 40
// bytes, an entity such as a machine or link, and a counter. Removing one fault from a run therefore changes no other
// decision.
type Seed uint64

// Purposes for which the engine draws random numbers.
const (
	forRandom      = "random"
	forWallClock   = "wall-clock"
	forBootTime    = "boot-time"
	forSync        = "sync"
	forPowerCut    = "power-cut"
	forLink        = "link"
	forLatency     = "latency"
	forTail        = "tail"
	forHeavyTail   = "heavy-tail"
	forLoss        = "loss"
	forDuplicate   = "duplicate"
	forReorder     = "reorder"
	forFlaky       = "flaky"
	forResend      = "resend"
	forKeepAlive   = "keep-alive"
	forConnTimeout = "give-up"
)

// Uint64 returns 64 uniformly distributed bits.
func (s Seed) Uint64(purpose string, entity, n uint64) uint64 {
	var b [64]byte
	binary.LittleEndian.PutUint64(b[0:], uint64(s))
	binary.LittleEndian.PutUint64(b[8:], entity)
	binary.LittleEndian.PutUint64(b[16:], n)
	k := 24 + copy(b[24:], purpose)
	return xxhash.Sum64(b[:k])
}

// Between returns a number in [lo, hi), or lo if that range is empty.
func (s Seed) Between(purpose string, entity, n uint64, lo, hi int64) int64 {
	if hi <= lo {
		return lo
	}
	return lo + int64(s.Uint64(purpose, entity, n)%uint64(hi-lo))
}
