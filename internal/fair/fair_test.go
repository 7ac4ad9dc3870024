package fair

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLargestShareBelongsToClientWithHighestUsage(t *testing.T) {
	var s Shares[string]
	items, lead := s.Largest(Client{Host: "a"})
	assert.Empty(t, slices.Collect(items))
	assert.Zero(t, lead)
	shares := []*Share[string]{
		s.Add(Client{Host: "a", Origin: ""}, "a1", 2), s.Add(Client{Host: "a", Origin: ""}, "a2", 2),
		s.Add(Client{Host: "proxy", Origin: "x"}, "x", 2), s.Add(Client{Host: "proxy", Origin: "y"}, "y", 3),
		s.Add(Client{Host: "b", Origin: ""}, "b", 5),
	}
	for _, row := range []struct {
		client Client
		item   string
		lead   int
	}{
		{Client{Host: "new", Origin: ""}, "y", 5},
		{Client{Host: "a", Origin: ""}, "y", 1},
		{Client{Host: "a", Origin: "forged"}, "y", 1},
		{Client{Host: "b", Origin: ""}, "b", 0},
		{Client{Host: "proxy", Origin: "x"}, "y", 1},
		{Client{Host: "proxy", Origin: "y"}, "y", 0},
		{Client{Host: "proxy", Origin: "new"}, "y", 3},
	} {
		items, lead := s.Largest(row.client)
		assert.Equal(t, []string{row.item}, slices.Collect(items), row.client)
		assert.Equal(t, row.lead, lead, row.client)
	}
	assert.Equal(t, []string{"a1", "a2", "x", "y", "b"}, slices.Collect(s.All()))
	for _, share := range shares {
		assert.True(t, s.Remove(share))
		assert.False(t, s.Remove(share))
	}
	assert.Zero(t, s.Total()+s.root.children.Len()+len(s.root.byName), "nothing is left of former clients")
}

// A client cannot starve others by sending many requests or claiming many origins.
func TestQueueDoesNotStarveClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &Queue{Running: 1, Waiting: 5, WaitingPerClient: 2}
		require.True(t, q.Acquire(Client{}))
		var admitted, rejected []string
		for _, c := range []Client{
			{Host: "a", Origin: "1"},
			{Host: "a", Origin: "1"},
			{Host: "a", Origin: "1"},
			{Host: "a", Origin: "2"},
			{Host: "a", Origin: "3"},
			{Host: "a", Origin: "4"},
			{Host: "b", Origin: ""},
		} {
			go func() {
				list := &rejected
				if q.Acquire(c) {
					list = &admitted
				}
				*list = append(*list, c.Host+c.Origin)
			}()
			synctest.Wait()
		}
		assert.Equal(t, []string{"a1", "a1"}, rejected, "one over the client's limit, one evicted for b")
		for range 6 {
			q.Release()
			synctest.Wait()
		}
		assert.Equal(t, []string{"a1", "b", "a2", "a3", "a4"}, admitted)
		waiting, n := q.Load()
		assert.Zero(t, waiting+q.running)
		assert.EqualValues(t, 2, n)
	})
}
