package engine

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"holdfast/sim/build"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var testConfig = Config{
	Seed:            5,
	LatencyMinNanos: 200_000,
	LatencyMaxNanos: 2_000_000,
	SyncMinNanos:    100_000,
	SyncMaxNanos:    1_000_000,
}

func memberName(i int) string { return fmt.Sprint("m", i+1) }

// testGuest returns the module built from testdata/guest.
var testGuest = sync.OnceValues(func() ([]byte, error) {
	return build.Program(context.Background(), "./testdata/guest")
})

// sharedRuntime saves loading the guest for each test. It lives until the tests end.
var sharedRuntime = sync.OnceValues(func() (*Runtime, error) {
	guest, err := testGuest()
	if err != nil {
		return nil, err
	}
	return NewRuntime(context.Background(), "", guest)
})

// play is a world whose machines run parts of the test guest.
type play struct {
	*World
	t       *testing.T
	output  bytes.Buffer
	crashes []string
}

// newPlay creates one machine per argument list, with addresses starting at 10.0.0.1.
func newPlay(t *testing.T, seed uint64, tr *Tracer, parts ...[]string) *play {
	t.Helper()
	runtime, err := sharedRuntime()
	require.NoError(t, err)
	cfg := testConfig
	cfg.Runtime = runtime
	cfg.Seed = Seed(seed)
	cfg.Tracer = tr
	p := &play{t: t, World: NewWorld(t.Context(), cfg)}
	for _, args := range parts {
		p.Add(&Machine{Args: args})
	}
	return p
}

type playHooks struct {
	NopHooks
	*play
	name string
}

func (h playHooks) Printed(line []byte) { fmt.Fprintf(&h.output, "%s\n", line) }

func (h playHooks) Exited(e Exit) {
	if !e.Killed && e.Code != 0 {
		h.crashes = append(h.crashes, h.name+": "+e.Text)
	}
}

func (p *play) start(machines ...int) {
	for _, i := range machines {
		p.machines[i].Start(playHooks{play: p, name: memberName(i)})
	}
}

// until advances virtual time.
func (p *play) until(d time.Duration) {
	require.NoError(p.t, p.Run(int64(d), nil))
}

func (p *play) end() {
	p.Close()
	require.NoError(p.t, p.tracer.Close())
}

func plain() *Tracer { return NewTracer(nil, nil, nil) }

// Every guest test that exits must succeed. Background servers keep running.
func TestGuestProgramsExitSuccessfully(t *testing.T) {
	defer goleak.VerifyNone(t)
	for name, parts := range map[string][][]string{
		"bulk through a window":     {{"echo", ":7"}, {"bulk", "10.0.0.1:7"}},
		"a peer that never reads":   {{"accept-only", ":7"}, {"silence", "10.0.0.1:7"}},
		"no listener":               {{"echo", ":7"}, {"refused", "10.0.0.1:8"}},
		"deadlines and closing":     {{"echo", "10.0.0.1:7"}, {"deadline", "10.0.0.1:7"}},
		"datagrams":                 {{"udp-echo", ":7"}, {"udp-ping", "m1:7"}},
		"socket descriptors":        {{"echo", ":7"}, {"raw-write", "m1:7"}},
		"package os":                {{"echo", ":7"}, {"files"}},
		"timers":                    {{"echo", ":7"}, {"sleepers"}},
		"source address":            {{"peer", ":80"}, {"source", "10.0.0.1:80", "10.0.0.2"}},
		"a limit on sockets":        {{"accept-only", ":7"}, {"flood", "10.0.0.1:7"}},
		"a machine talks to itself": {{"echo", ":7"}, {"refused", "127.0.0.1:7"}},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPlay(t, 7, plain(), parts...)
			p.start(0)
			p.until(100 * time.Millisecond)
			p.start(1)
			p.until(100 * time.Second)
			assert.Nil(t, p.machines[1].proc, "it has not ended")
			assert.NotNil(t, p.machines[0].proc)
			assert.Empty(t, p.crashes)
			assert.NotContains(t, p.output.String(), "FAILED")
			p.end()
		})
	}
}

// A killed process loses its memory and keeps its files. Its peers get a reset and reconnect after
// the restart.
func TestKilledProcessLosesMemoryButKeepsFiles(t *testing.T) {
	defer goleak.VerifyNone(t)
	p := newPlay(t, 3, plain(), []string{"count"}, []string{"echo", ":7"}, []string{"ping", "10.0.0.2:7", "6s"})
	p.start(0, 1, 2)
	for life := range 3 {
		p.until(time.Duration(1+life) * time.Second)
		for _, m := range p.machines[:2] {
			m.KillAfter(int64(life)*3, nil)
		}
		p.until(time.Duration(1+life)*time.Second + 500*time.Millisecond)
		assert.Nil(t, p.machines[0].proc)
		assert.Nil(t, p.machines[1].proc)
		p.start(0, 1)
	}
	p.until(10 * time.Second)
	for _, want := range []string{"life 0", "life 1", "life 2", "life 3", "pinged rounds=true breaks=true"} {
		assert.Contains(t, p.output.String(), want)
	}
	assert.Empty(t, p.crashes)
	p.end()
}

// A cut link delivers nothing. Once it is restored, all data arrives exactly once.
func TestPartitionHoldsDataUntilHealed(t *testing.T) {
	p := newPlay(t, 3, plain(), []string{"echo", ":7"}, []string{"bulk", "10.0.0.1:7"})
	p.start(0)
	p.until(50 * time.Millisecond)
	p.start(1)
	p.until(60 * time.Millisecond)
	p.Partition(p.machines[0])
	p.until(20 * time.Second)
	assert.NotNil(t, p.machines[1].proc, "it has ended across the cut")
	p.Heal()
	p.until(30 * time.Second)
	assert.Nil(t, p.machines[1].proc)
	assert.Empty(t, p.crashes)
	p.end()
}

// A process that exits with an error is a crash, with its status.
func TestErrorExitIsRecordedAsCrash(t *testing.T) {
	p := newPlay(t, 3, plain(), []string{"exit"})
	p.start(0)
	p.until(time.Second)
	assert.Equal(t, []string{"m1: exit status 3"}, p.crashes)
	p.end()
}

// playMixed runs a simulation with every type of event, and compares it with against if that is not nil.
func playMixed(t *testing.T, seed uint64, log *bytes.Buffer, against *Trace, leak func(int, uint64) int64) *Tracer {
	var tr *Tracer
	if log != nil {
		tr = NewTracer(log, &Trace{}, against)
	} else {
		tr = NewTracer(nil, &Trace{}, against)
	}
	p := newPlay(t, seed, tr, []string{"echo", ":7"}, []string{"ping", "10.0.0.1:7", "3s"}, []string{"sleepers"},
		[]string{"count"}, []string{"recovered"})
	p.leak = leak
	p.start(0, 1, 2, 3, 4)
	p.until(time.Second)
	p.machines[0].KillAfter(5, nil)
	p.machines[3].KillAfter(0, nil)
	p.until(1500 * time.Millisecond)
	p.start(0, 3)
	p.until(4 * time.Second)
	assert.Empty(t, p.crashes)
	p.end()
	return tr
}

// The same seed produces the same steps, and a different seed does not.
func TestSameSeedProducesSameSteps(t *testing.T) {
	var logs [2]bytes.Buffer
	first := playMixed(t, 11, &logs[0], nil, nil)
	second := playMixed(t, 11, &logs[1], first.record, nil)
	assert.Nil(t, second.diverged)
	assert.Equal(t, first.hash, second.hash)
	assert.Equal(t, first.count, second.count)
	assert.True(t, bytes.Equal(logs[0].Bytes(), logs[1].Bytes()), "the hash logs differ")
	assert.Greater(t, first.count, uint64(1000))
	assert.NotEqual(t, first.hash, playMixed(t, 12, nil, nil, nil).hash)
}

// A single clock reading that is off by a few nanoseconds is detected, and its step is reported.
func TestDependenceOnRealTimeIsDetected(t *testing.T) {
	first := playMixed(t, 11, nil, nil, nil)
	const victim, reading = 1, 300
	began := time.Now()
	var leaked int64
	second := playMixed(t, 11, nil, first.record, func(machine int, n uint64) int64 {
		if machine != victim || n != reading {
			return 0
		}
		leaked = int64(time.Since(began))%1000 + 1
		return leaked
	})
	require.NotZero(t, leaked)
	require.NotNil(t, second.diverged)
	assert.Equal(t, memberName(victim), second.diverged.Process)
	assert.Contains(t, second.diverged.Call, "clock")
	assert.NotEqual(t, first.hash, second.hash)
}
