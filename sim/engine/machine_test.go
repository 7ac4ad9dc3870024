package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// A panic is remembered regardless of how much output follows it.
func TestGuestPanicIsRecorded(t *testing.T) {
	var l lines
	l.add([]byte("2031 [ERR] panic: not at the beginning\n"), func([]byte) {})
	assert.False(t, l.panicked)
	l.add([]byte("panic: index out of ra"), func([]byte) {})
	assert.False(t, l.panicked, "the line is not whole")
	l.add([]byte("nge\n"), func([]byte) {})
	assert.True(t, l.panicked)
	for range 2 * keptLines {
		l.add([]byte("goroutine 1 [running]:\n"), func([]byte) {})
	}
	assert.True(t, l.panicked)
	l = lines{}
	l.add([]byte("fatal error: all goroutines are asleep - deadlock!\n"), func([]byte) {})
	assert.True(t, l.panicked)
}

func TestCrashWithoutHooksStopsRun(t *testing.T) {
	p := newPlay(t, 7, nil, []string{"echo", "no port"})
	defer p.end()
	p.machines[0].Start(nil)
	err := p.Run(int64(time.Second), nil)
	assert.ErrorContains(t, err, "seed 7: the process on m1 failed")
	assert.ErrorContains(t, err, "missing port in address")
}

func TestStartRequiresModule(t *testing.T) {
	for _, runtime := range []*Runtime{nil, {}} {
		w := NewWorld(t.Context(), Config{Runtime: runtime})
		w.Add(&Machine{}).Start(nil)
		assert.ErrorIs(t, w.Run(1, nil), ErrModule)
		w.Close()
	}
}

func TestClosedWorldStartsNoProcess(t *testing.T) {
	p := newPlay(t, 1, nil, []string{"signals"})
	p.end()
	p.start(0)
	assert.ErrorContains(t, p.Run(1, nil), "the world is closed")
}

func TestSignalHandlerLetsTimeAdvance(t *testing.T) {
	p := newPlay(t, 1, nil, []string{"signals"})
	defer p.end()
	p.machines[0].Start(nil)
	p.until(time.Hour)
	assert.Nil(t, p.machines[0].Process())
}

func TestMachineServesAgainAfterPowerCut(t *testing.T) {
	p := newPlay(t, 3, nil, []string{"echo", ":7"}, []string{"bulk", "10.0.0.1:7"})
	defer p.end()
	server := p.machines[0]
	p.start(0)
	p.until(time.Second)
	assert.Panics(t, func() { server.Start(nil) })

	server.PowerCut(nil)
	assert.Nil(t, server.Process())
	p.start(0)
	p.until(2 * time.Second)
	p.start(1)
	p.until(30 * time.Second)
	assert.Nil(t, p.machines[1].Process(), "the client has not finished")
	assert.Empty(t, p.crashes)
}
