package engine

import (
	"fmt"
	"strings"
	"time"

	"holdfast/sim/disk"

	"github.com/tetratelabs/wazero/experimental/sys"
)

// Hooks observes one process and injects faults into it. Byte slices are valid only during the call. Embed [NopHooks]
// to implement only some methods.
type Hooks interface {
	// Exited is called after the process has exited and its sockets are closed.
	Exited(Exit)
	// Printed receives each line of standard output and standard error.
	Printed(line []byte)
	// Note receives a report that the guest sent with the host function sim.note.
	Note(kind int32, data []byte)
	// Covered receives the name of a code block that the guest has executed. The call does not count as a host call, so
	// coverage does not change the timing of faults.
	Covered(block []byte)
	// Mutant is called when the guest executes the site of an injected bug, and returns whether to activate the bug.
	// Like Covered, it does not count as a host call.
	Mutant(name string) bool
	// LookupHost resolves a host name other than localhost and the names of the machines. If the name server does
	// not respond, the guest repeats the lookup until it times out.
	LookupHost(name string) (ips []string, responds bool)
	// Listening is called when the process opens or closes a listener.
	Listening(port int, open bool)
	// SyncNanos returns the duration of an fsync, given the duration drawn from [Config].
	SyncNanos(drawn int64) int64
	// BeforeDisk is called before a disk operation is counted as a host call, so a kill that it schedules can interrupt
	// that operation.
	BeforeDisk(op disk.Op, path string)
	// DiskFault decides whether a disk operation fails.
	DiskFault(op disk.Op, path string) disk.Fault
	// AfterDisk receives the result of a disk operation.
	AfterDisk(op disk.Op, path string, errno sys.Errno)
}

// NopHooks implements [Hooks] and does nothing.
type NopHooks struct{}

// Exited does nothing.
func (NopHooks) Exited(Exit) {}

// Printed does nothing.
func (NopHooks) Printed([]byte) {}

// Note does nothing.
func (NopHooks) Note(int32, []byte) {}

// Covered does nothing.
func (NopHooks) Covered([]byte) {}

// Mutant activates no bug.
func (NopHooks) Mutant(string) bool { return false }

// LookupHost returns no addresses.
func (NopHooks) LookupHost(string) ([]string, bool) { return nil, true }

// Listening does nothing.
func (NopHooks) Listening(int, bool) {}

// SyncNanos returns drawn.
func (NopHooks) SyncNanos(drawn int64) int64 { return drawn }

// BeforeDisk does nothing.
func (NopHooks) BeforeDisk(disk.Op, string) {}

// DiskFault injects no fault.
func (NopHooks) DiskFault(disk.Op, string) disk.Fault { return disk.Fault{} }

// AfterDisk does nothing.
func (NopHooks) AfterDisk(disk.Op, string, sys.Errno) {}

// defaultHooks stops the run when a process fails, so that a crash cannot go unnoticed.
type defaultHooks struct {
	NopHooks
	m *Machine
}

func (h defaultHooks) Exited(e Exit) {
	w := h.m.w
	if e.Code != 0 && w.failed == nil {
		w.failed = fmt.Errorf("seed %d: the process on %s failed at %v: %s; its last output:\n%s",
			w.cfg.Seed, h.m.Name, time.Duration(w.now), e.Text, strings.Join(h.m.Output(), "\n"))
	}
}

// Tap observes one direction of a connection.
type Tap interface {
	// Sent is called when data is sent at time at. due is the expected arrival time, including the retransmission delay
	// if lost is set. The returned tag is passed to Arrived. Changes to data reach the receiver.
	Sent(data []byte, at, due int64, lost bool) (tag int)
	// Arrived reports data that reached the receiver. Unread is true if earlier data is still buffered there.
	Arrived(tag int, data []byte, unread bool)
	// Read is called when the receiver reads data.
	Read(at int64)
	// Blocked reports that a send failed because the receiver's window is full.
	Blocked()
}
