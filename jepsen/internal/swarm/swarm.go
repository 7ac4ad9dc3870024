package swarm

import (
	"hash/crc32"
	"math/rand/v2"
)

// Choose returns one of the choices for a setting. The result depends only on the seed and the setting's name.
func Choose[T any](seed uint64, setting string, choices ...T) T {
	source := rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(setting))))
	return choices[source.Uint64()%uint64(len(choices))]
}

// Factor returns the factor by which a seed multiplies the weight of an operation. It is 0 if the seed omits it.
func Factor(seed uint64, operation string) int {
	return Choose(seed, operation, 0, 1, 1, 1, 1, 2, 8)
}

// Pick returns a random element, with a probability proportional to its weight. If all weights are 0, the elements are
// equally likely.
func Pick[T any](rng *rand.Rand, from []T, weight func(T) int) T {
	total := 0
	for _, element := range from {
		total += weight(element)
	}
	remaining := rng.IntN(max(total, 1))
	for _, element := range from {
		remaining -= weight(element)
		if remaining < 0 {
			return element
		}
	}
	return from[rng.IntN(len(from))]
}
