package fair

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPoolLeavesRoomForOtherClients(t *testing.T) {
	const capacity = 1024
	// many returns the clients that one sender can pose as.
	many := func(vary func(name string) Client) (clients []Client) {
		for i := range capacity {
			clients = append(clients, vary(strconv.Itoa(i)))
		}
		return clients
	}
	for name, test := range map[string]struct {
		greedy    []Client
		other     Client
		got, left int
	}{
		"another host":           {greedy: []Client{{Host: "a"}}, other: Client{Host: "b"}, got: 896, left: 64},
		"another user of a host": {greedy: []Client{{User: "u", Host: "a"}}, other: Client{User: "v", Host: "a"}, got: 896, left: 64},
		"another client of a proxy": {
			greedy: []Client{{Host: "a", Origin: "x"}},
			other:  Client{Host: "a", Origin: "y"},
			got:    896,
			left:   64,
		},
		"forged origins": {
			greedy: many(func(name string) Client { return Client{Host: "a", Origin: name} }),
			other:  Client{Host: "b", Origin: "0"},
			got:    992,
			left:   16,
		},
		"a user with many hosts": {
			greedy: many(func(name string) Client { return Client{User: "b", Host: name} }),
			other:  Client{Host: "b"},
			got:    992,
			left:   16,
		},
	} {
		p := NewPool(capacity)
		held := map[Client]int{}
		fill := func(clients ...Client) (total int) {
			for _, c := range clients {
				for p.TryAcquire(c, 1) {
					held[c]++
					total++
				}
			}
			return total
		}
		assert.Equal(t, test.got, fill(test.greedy...), name)
		assert.Equal(t, test.left, fill(test.other), name)
		for c, amount := range held {
			p.Release(c, amount)
		}
		assert.Equal(t, NewPool(capacity), p, name)
	}
}

func TestPoolLimitsOneLargeAmountLikeManySmallOnes(t *testing.T) {
	p := NewPool(1024)
	assert.False(t, p.TryAcquire(Client{Host: "a"}, 897))
	assert.True(t, p.TryAcquire(Client{Host: "a"}, 896))
	assert.False(t, p.TryAcquire(Client{Host: "b"}, 65))
	assert.True(t, p.TryAcquire(Client{Host: "b"}, 64))
}
