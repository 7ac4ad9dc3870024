package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/internal/bubble"
	"holdfast/kernel"
)

// The Kubernetes controller manager lost its leadership because a third of its requests hung on such a member.
func TestCutOffMemberRejectsRequestsEarly(t *testing.T) {
	for name, send := range map[string]func(*testing.T, *Replica) error{
		"read": func(t *testing.T, r *Replica) error {
			_, err := r.Linearizable(t.Context())
			return err
		},
		"write": func(t *testing.T, r *Replica) error {
			_, err := r.Propose(t.Context(), Internal(), &kernel.KeyCommand{Op: kernel.OpSet, Path: "/k"})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				lead := c.leader()
				cutOff := (lead + 1) % 3
				r := c.live[cutOff]
				c.put(r, "/k", "v")
				timeout := r.RequestTimeout()
				rejectionTime := func() time.Duration {
					began := time.Now()
					require.ErrorIs(t, send(t, r), ErrNoLeader)
					return time.Since(began)
				}
				for range 2 { // the second outage must not be shortened by the first
					c.memory.Cut(fmt.Sprint("n", cutOff), fmt.Sprint("n", lead))
					c.memory.Cut(fmt.Sprint("n", cutOff), fmt.Sprint("n", (lead+2)%3))
					c.eventually("there is no leader", r.Leaderless)
					require.Equal(t, timeout, rejectionTime(), "the first request must outlast an election")
					require.Equal(t, timeout/6, rejectionTime())
					require.Equal(t, timeout/6, rejectionTime())

					c.memory.HealAll()
					c.eventually("requests succeed", func() bool { return send(t, r) == nil })
					time.Sleep(timeout)
				}
			})
		})
	}
}
