package plan

import (
	"math/bits"
	"math/rand/v2"

	"github.com/cespare/xxhash/v2"
)

// seed is the source of all choices. They use only integer arithmetic, which is the same on all platforms.
type seed uint64

// stream returns the random numbers for the named choice. Adding or changing a choice does not affect the others.
func (s seed) stream(name string) *rand.Rand {
	digest := xxhash.NewWithSeed(uint64(s))
	_, _ = digest.WriteString(name) // never fails
	return rand.New(rand.NewPCG(digest.Sum64(), uint64(s)))
}

// strata is the size of the blocks of consecutive seeds in which each feature is enabled about equally often.
const strata = 8

// enables reports whether the seed switches on the named feature, as the given percentage of all seeds do. The seeds of a
// block draw from different parts of the range, so that a short sweep does not miss a feature by bad luck (Latin hypercube
// sampling; McKay, Beckman and Conover, 1979).
func (s seed) enables(feature string, percent int) bool {
	stratum := (s / strata).stream("strata of " + feature).Perm(strata)[s%strata]
	return 100*stratum+s.stream("enable "+feature).IntN(100) < strata*percent
}

func chance(r *rand.Rand, percent int) bool { return r.IntN(100) < percent }

func oneOf[T any](r *rand.Rand, options ...T) T { return options[r.IntN(len(options))] }

// deck deals its cards in random order without replacement, and starts over when none is left.
type deck[T any] struct {
	cards     []T
	remaining []int
}

// startWith shuffles the deck, and moves the card with the given index, modulo the size of the deck, to the top.
func (d *deck[T]) startWith(r *rand.Rand, index int) {
	d.remaining = r.Perm(len(d.cards))
	for i, card := range d.remaining {
		if card == index%len(d.cards) {
			d.remaining[0], d.remaining[i] = card, d.remaining[0]
		}
	}
}

func (d *deck[T]) deal(r *rand.Rand) T {
	if len(d.remaining) == 0 {
		d.remaining = r.Perm(len(d.cards))
	}
	card := d.cards[d.remaining[0]]
	d.remaining = d.remaining[1:]
	return card
}

type integer interface{ ~int | ~int64 | ~uint64 }

// uniform returns a number from low to high, inclusive, or low if that range is empty.
func uniform[T integer](r *rand.Rand, low, high T) T {
	if high <= low {
		return low
	}
	return low + T(r.Int64N(int64(high-low)+1))
}

// logUniform is like uniform, but each doubling is about equally likely. low must not be negative.
func logUniform[T integer](r *rand.Rand, low, high T) T {
	if low == 0 {
		return logUniform(r, 1, high+1) - 1
	}
	doublings := bits.Len64(uint64((high - 1) / low))
	from := low << uniform(r, 0, doublings-1)
	return uniform(r, from, min(2*from, high))
}
