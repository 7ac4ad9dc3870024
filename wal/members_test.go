//go:build gate

package wal_test

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/clustertest"
	"holdfast/internal/clustertest/apis"
	"holdfast/jepsen"
	"holdfast/jepsen/suite"
	"holdfast/transport/transporttest"
	"holdfast/wal"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var seed = flag.Uint64("seed", 1, "of the faults that three members live through")

// Three members run in this process, on disks and a network with random faults, while clients
// write, compare, read and watch. No acknowledged write may be lost, the members' histories must be
// the same, and all other checkers must agree. This test exists for the race detector, and because
// only a test of this package can give a member a faulty disk.
func TestClusterLosesNoWritesUnderRandomFaults(t *testing.T) {
	w := newWorld(t, *seed)
	defer w.end()
	w.work(func() {
		for range 2 {
			w.cut()
			w.pause()
			w.memory.HealAll()
			w.progress()
			w.slowDown()
			w.failSync(w.any())
			w.progress()
			w.kill(w.any())
			w.speedUp()
			w.progress()
			w.kill(0, 1, 2)
			w.progress()
		}
	})
	run := w.check()
	confirmed := map[jepsen.Kind]int{}
	for _, o := range run.History {
		if o.Outcome == jepsen.OK {
			confirmed[o.Op]++
		}
	}
	t.Logf("seed %d: confirmed %v; %d commits; torn tails %d", *seed, confirmed, len(run.Commits), w.torn)
	for _, kind := range []jepsen.Kind{jepsen.Write, jepsen.CAS, jepsen.Read, jepsen.LocalRead, jepsen.Watch} {
		assert.NotZero(t, confirmed[kind], kind)
	}
	assert.NotZero(t, w.torn)
	assert.Empty(t, w.wrong)
}

// If disks report syncs that they have not done, a power failure of all members loses acknowledged
// writes. The checkers find that.
func TestSkippedSyncsAreDetected(t *testing.T) {
	w := newWorld(t, *seed)
	defer w.end()
	for _, m := range w.machines {
		m.disk.lies.Store(true)
	}
	w.work(func() {
		w.progress()
		w.kill(0, 1, 2)
	})
	if w.sound() {
		w.check()
	}
	assert.NotEmpty(t, w.wrong)
}

// world consists of three members, their clients, and their history.
type world struct {
	t        *testing.T
	rng      *rand.Rand
	memory   *transporttest.Memory
	delay    atomic.Int64 // of each message of a member, in nanoseconds
	machines []*machine
	began    time.Time
	env      jepsen.Env
	history  bytes.Buffer
	torn     int

	mu    sync.Mutex
	run   jepsen.Run // history of the run
	wrong []string   // what went wrong
}

var workloads = []string{"register", "cas", "watch", "queue"}

func newWorld(t *testing.T, seed uint64) *world {
	// Virtual time would stop while a slow disk or connection sleeps with a mutex held.
	c := clustertest.New(t, clustertest.Config{Members: 3, NewServer: apis.All, RealTime: true})
	w := &world{t: t, rng: rand.New(rand.NewPCG(seed, 0)), memory: c.Network, began: time.Now()}
	for _, n := range c.Nodes {
		w.machines = append(w.machines, &machine{w: w, name: n.Config.Name, dir: n.Config.DataDir, disk: newDisk(), node: n})
	}
	wal.SetDisk(t, func(op, path string, do func() error) error {
		for _, m := range w.machines {
			if rest, ours := strings.CutPrefix(path, m.dir+"/"); ours && strings.HasPrefix(rest, "member/log") {
				return m.disk.do(op, path, do)
			}
		}
		return do()
	})
	w.run.Addrs = map[string]string{}
	w.env = jepsen.Env{
		Clients: 2, Dial: w.memory.Host("client").Dial, Now: w.now, Seed: seed, Timeout: 300 * time.Millisecond,
		Pause: jepsen.PauseFor(2, 60), Recorder: jepsen.NewRecorder(&w.history),
	}
	for _, m := range w.machines {
		require.NoError(t, m.start())
		w.env.Endpoints = append(w.env.Endpoints, m.node.Endpoint())
		w.run.Addrs[m.node.Endpoint()] = m.name
		w.run.Addrs[m.name+":2380"] = m.name
	}
	return w
}

func (w *world) fail(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wrong = append(w.wrong, fmt.Sprintf(format, args...))
}

func (w *world) sound() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.wrong) == 0
}

// now returns the time in the history.
func (w *world) now() int64 { return int64(time.Since(w.began)) }

// work runs the clients while the faults happen, and for a moment longer.
func (w *world) work(faults func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	var clients sync.WaitGroup
	for i, name := range workloads {
		env := w.env
		env.Process = i * env.Clients
		clients.Go(func() { assert.NoError(w.t, suite.RunWorkload(ctx, name, env)) })
	}
	faults()
	w.memory.HealAll()
	w.speedUp()
	w.run.QuietAt = w.now()
	if w.sound() {
		w.pause()
	}
	cancel()
	clients.Wait()
	if w.sound() {
		w.env.Process = len(workloads) * w.env.Clients
		require.NoError(w.t, suite.ReadBack(w.t.Context(), workloads, w.env))
	}
	w.run.End = w.now()
	w.run.Complete = true
}

// check runs all checkers and adds their findings to wrong.
func (w *world) check() *jepsen.Run {
	w.stop(0, 1, 2)
	history, err := jepsen.ReadHistory(&w.history)
	require.NoError(w.t, err)
	w.run.History = history
	for _, c := range suite.Checkers() {
		r := c.Check(&w.run, jepsen.Limits{Total: 10 * time.Second, PerKey: 5 * time.Second})
		if r.Verdict != jepsen.Legal {
			w.fail("%s: %s: %v", r.Checker, r.Verdict, r.Findings)
		}
	}
	return &w.run
}

func (w *world) end() { w.stop(0, 1, 2) }

func (w *world) any() int { return w.rng.IntN(len(w.machines)) }

// pause waits for a while.
func (w *world) pause() {
	time.Sleep(100*time.Millisecond + time.Duration(w.rng.IntN(300))*time.Millisecond)
}

// progress waits until the members have confirmed some more writes.
func (w *world) progress() {
	const writes = 25
	index := func() (highest uint64) {
		w.mu.Lock()
		defer w.mu.Unlock()
		for i := range w.run.Commits {
			highest = max(highest, w.run.Commits[i].StoreIndex)
		}
		return highest
	}
	from := index()
	deadline := time.Now().Add(waitTimeout)
	for index() < from+writes {
		if time.Now().After(deadline) {
			w.fail("no %d writes were confirmed within %v", writes, waitTimeout)
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// waitTimeout is the timeout for everything a test waits for.
const waitTimeout = 20 * time.Second

// cut cuts a link, one direction of a link, or all links of a member.
func (w *world) cut() {
	a := w.any()
	b := (a + 1 + w.rng.IntN(2)) % 3
	name := func(i int) string { return w.machines[i].name }
	switch w.rng.IntN(3) {
	case 0:
		w.memory.Cut(name(a), name(b))
	case 1:
		w.memory.CutOneWay(name(a), name(b))
	case 2:
		w.memory.Cut(name(a), name((a+1)%3))
		w.memory.Cut(name(a), name((a+2)%3))
	}
}

// slowDown delays the syncs of one disk and all messages.
func (w *world) slowDown() {
	w.machines[w.any()].disk.slow.Store(int64(20 * time.Millisecond))
	w.delay.Store(int64(5 * time.Millisecond))
}

func (w *world) speedUp() {
	w.delay.Store(0)
	for _, m := range w.machines {
		m.disk.slow.Store(0)
	}
}

// failSync makes a sync of a member's log fail. That stops the member, and the test starts it
// again.
func (w *world) failSync(i int) {
	m := w.machines[i]
	defer w.outage(w.now(), i)
	m.disk.failSync.Store(true)
	select {
	case <-m.failed:
	case <-time.After(waitTimeout):
		w.fail("%s: a failed sync was not reported, or the member stopped writing", m.name)
	}
	w.kill(i)
}

// kill stops members like a power failure, and starts them again. A part of what was not synced may be
// lost.
func (w *world) kill(which ...int) {
	off := w.now()
	for _, i := range which {
		w.machines[i].disk.off.Store(true)
	}
	w.stop(which...)
	w.outage(off, which...)
	for _, i := range which {
		m := w.machines[i]
		m.disk.failSync.Store(false)
		torn, err := m.disk.tear(w.rng, filepath.Join(m.dir, "member", "log"))
		require.NoError(w.t, err)
		if torn {
			w.torn++
		}
		m.disk.off.Store(false)
		if err := m.start(); err != nil {
			w.fail("%s does not start: %v", m.name, err)
		}
	}
}

// outage records that members may have closed client connections without a response since the given time.
func (w *world) outage(from int64, which ...int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, i := range which {
		w.run.Outages = append(w.run.Outages, jepsen.Outage{Member: w.machines[i].name, From: from, To: w.now()})
	}
}

// stop stops members. If their power is off they write nothing any more.
func (w *world) stop(which ...int) {
	for _, i := range which {
		w.machines[i].node.Abort()
	}
}
