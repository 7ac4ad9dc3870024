package replica

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/kernel"
)

// slowLog keeps raft's main loop waiting when it stores an entry.
type slowLog struct {
	witness
	release atomic.Pointer[chan struct{}]
	waits   chan struct{}
}

func (s *slowLog) Storing(uint64, uint64, uint64) {
	if release := s.release.Load(); release != nil {
		s.waits <- struct{}{}
		<-*release
	}
}

func (s *slowLog) Role(string, uint64)           {}
func (s *slowLog) Configured(ConfigurationState) {}
func (s *slowLog) Reached(Probe)                 {}
func (s *slowLog) Voted(uint64, string, bool)    {}

// AwaitProgress returns on a healthy member, and blocks while a component hangs.
func TestAwaitProgress(t *testing.T) {
	log := &slowLog{waits: make(chan struct{})}
	c := newCluster(t, 1, func(cfg *Config) { cfg.Observer = log })
	r := c.live[0]
	r.AwaitProgress()
	awaits := func(hang string, release func()) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			r.AwaitProgress()
		}()
		select {
		case <-done:
			t.Errorf("it does not wait for %s", hang)
		case <-time.After(50 * time.Millisecond): // expected: AwaitProgress is still blocked
		}
		release()
		<-done
	}
	r.state.mu.Lock()
	awaits("the state", r.state.mu.Unlock)

	hang := make(chan struct{})
	log.release.Store(&hang)
	command := &kernel.KeyCommand{Op: kernel.OpSet, Path: "/a", Value: "1"}
	answered := make(chan error)
	go func() {
		_, err := r.Propose(context.Background(), command)
		answered <- err
	}()
	<-log.waits
	awaits("raft", func() {
		log.release.Store(nil)
		close(hang)
	})
	require.NoError(t, <-answered)
}
