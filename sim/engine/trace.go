package engine

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"

	"holdfast/sim/disk"

	"github.com/cespare/xxhash/v2"
)

// opcode is the type of a step: a host call or a simulator action such as a kill.
type opcode uint8

const (
	opStart opcode = iota + 1
	opKill
	opExit
	opTurn
	opPoll
	opMonotonic
	opWall
	opRandom
	opStdio
	opNote
	opReadinessFile
	opEvents
	opListen
	opAccept
	opDial
	opConnected
	opAddr
	opSend
	opRecv
	opClose
	opShutdown
	opBind
	opSendTo
	opSyncTime
	opDisk // first disk opcode; each disk operation is opDisk + disk.Op
)

var opNames = map[opcode]string{ // never iterated
	opStart:         "start",
	opKill:          "kill",
	opExit:          "exit",
	opTurn:          "turn",
	opPoll:          "poll_oneoff",
	opMonotonic:     "clock monotonic",
	opWall:          "clock wall",
	opRandom:        "random_get",
	opStdio:         "stdio",
	opNote:          "note",
	opReadinessFile: "net_doorbell",
	opEvents:        "net_news",
	opListen:        "net_listen",
	opAccept:        "net_accept",
	opDial:          "net_dial",
	opConnected:     "net_connected",
	opAddr:          "net_addr",
	opSend:          "net_send",
	opRecv:          "net_recv",
	opClose:         "net_close",
	opShutdown:      "net_shutdown",
	opBind:          "net_bind",
	opSendTo:        "net_send_to",
	opSyncTime:      "sync_micros",
}

func (o opcode) String() string {
	if o >= opDisk {
		return "disk " + disk.Op(o-opDisk).String()
	}
	return opNames[o]
}

// Divergence is the first step at which a run differs from the reference trace.
type Divergence struct {
	Step    uint64 // 1-based, counted across all processes
	At      int64  // virtual nanoseconds
	Process string
	Call    string // description of this run's step
}

// String returns a one-line description of the divergence.
func (d Divergence) String() string {
	return fmt.Sprintf("step %d at %.9f s: %s: %s", d.Step, float64(d.At)/1e9, d.Process, d.Call)
}

// Trace records the hash after each step of a run, for comparison with another run.
type Trace struct{ steps []uint64 }

// Tracer computes a rolling hash over the arguments and results of all steps.
type Tracer struct {
	hash     uint64
	count    uint64
	log      *bufio.Writer // receives one line per step; may be nil
	logErr   error
	record   *Trace // trace being recorded, or nil
	against  *Trace // reference trace, or nil
	diverged *Divergence
	scratch  [72]byte
}

// NewTracer returns a tracer that writes one line per step to log, adds the steps to record, and compares them with
// against. Each argument may be nil.
func NewTracer(log io.Writer, record, against *Trace) *Tracer {
	t := &Tracer{record: record, against: against}
	if log != nil {
		t.log = bufio.NewWriterSize(log, 1<<20)
	}
	return t
}

// step hashes one step: the machine, its local time, the operation, and its arguments and results.
func (t *Tracer) step(at int64, m *Machine, op opcode, a, b, c uint64, data []byte) {
	s := t.scratch[:]
	binary.LittleEndian.PutUint64(s[0:], t.hash)
	binary.LittleEndian.PutUint64(s[8:], uint64(at))
	binary.LittleEndian.PutUint64(s[16:], uint64(m.Index)<<8|uint64(op))
	binary.LittleEndian.PutUint64(s[24:], a)
	binary.LittleEndian.PutUint64(s[32:], b)
	binary.LittleEndian.PutUint64(s[40:], c)
	binary.LittleEndian.PutUint64(s[48:], uint64(len(data)))
	k := 56
	if len(data) > 0 {
		binary.LittleEndian.PutUint64(s[56:], xxhash.Sum64(data))
		k = 64
	}
	t.hash = xxhash.Sum64(s[:k])
	t.count++
	if t.record != nil {
		t.record.steps = append(t.record.steps, t.hash)
	}
	if t.against != nil && t.diverged == nil && !t.against.has(t.count, t.hash) {
		t.diverged = &Divergence{Step: t.count, At: at, Process: m.Name, Call: describeStep(op, a, b, c, data)}
	}
	if t.log != nil && t.logErr == nil {
		_, t.logErr = fmt.Fprintf(t.log, "%d %d %s %016x %s\n",
			t.count, at, m.Name, t.hash, describeStep(op, a, b, c, data))
	}
}

func (t *Trace) has(step, hash uint64) bool {
	return step <= uint64(len(t.steps)) && t.steps[step-1] == hash
}

// Hash returns the hash of all steps so far.
func (t *Tracer) Hash() uint64 { return t.hash }

// Steps returns the number of steps so far.
func (t *Tracer) Steps() uint64 { return t.count }

// Diverged returns the first step that differed from the compared trace, or nil.
func (t *Tracer) Diverged() *Divergence { return t.diverged }

// Close flushes the log. It records a divergence if the run is shorter than the reference trace.
func (t *Tracer) Close() error {
	if t.against != nil && t.diverged == nil && uint64(len(t.against.steps)) != t.count {
		t.diverged = &Divergence{
			Step:    t.count + 1,
			Process: "the run",
			Call:    "ended before the run that it was compared with",
		}
	}
	if t.log == nil {
		return nil
	}
	if err := t.log.Flush(); t.logErr == nil {
		t.logErr = err
	}
	if t.logErr != nil {
		return fmt.Errorf("write hash log: %w", t.logErr)
	}
	return nil
}

const maxShownBytes = 48

func describeStep(op opcode, a, b, c uint64, data []byte) string {
	shown := data[:min(len(data), maxShownBytes)]
	return fmt.Sprintf("%s %d %d %d %q len=%d", op, int64(a), int64(b), int64(c), shown, len(data))
}
