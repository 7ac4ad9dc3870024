//go:build wasip1

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"

	"holdfast/node"
	"holdfast/node/backup"
	"holdfast/node/backup/replay"
	"holdfast/node/backup/schedule"
	"holdfast/sim/internal/note"
	"holdfast/sim/internal/objects"
)

// enableBackup gives a node the snapshot location, if the run has one.
func enableBackup(cfg *node.Config, s note.Schedule, roundTrip func(context.Context, []byte) ([]byte, error)) {
	if !s.Enabled() {
		return
	}
	client := &objects.Client{ID: fmt.Sprintf("%s/%x", os.Args[0], rand.Uint64()), RoundTrip: roundTrip}
	cfg.Schedule = schedule.Config{
		Location:    "s3://simulated",
		Open:        func(context.Context, string) (backup.Storage, error) { return client, nil },
		Interval:    s.Interval,
		LogInterval: s.LogInterval,
		Retain:      s.Retain,
		Log:         cfg.Log.Module("schedule"),
	}
	if s.Encrypted {
		cfg.Schedule.Keys = backupKeys
	}
	if o, ok := cfg.Replica.Observer.(*observer); ok {
		client.LogStart = o.backup.logStart
	}
}

// backupKeys returns the key of all simulated backups. It protects nothing.
var backupKeys = sync.OnceValues(func() (replay.Keys, error) {
	return replay.ParseKeys("AGE-SECRET-KEY-15L8WUU8QKSJDEN0QTCVL6LKJWSWJMG6A8RTM7JD2LDZV9QJGVNGS48UHNT")
})

// callLocation sends a request to the process that runs serveLocation.
func callLocation(ctx context.Context, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, note.StallTimeout)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", objects.Addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = c.Close() }) // the result is already determined
	if err := writeFrame(c, request); err != nil {
		return nil, err
	}
	return readFrame(c)
}

// serveLocation relays requests from the network to the host, which keeps the objects and injects the faults.
func serveLocation() error {
	l, err := net.Listen("tcp", objects.Addr)
	if err != nil {
		return err
	}
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			if err := errors.Join(relay(c), c.Close()); err != nil {
				fmt.Fprintln(os.Stderr, err)
			}
		}()
	}
}

func relay(c net.Conn) error {
	request, err := readFrame(c)
	if err != nil {
		return err
	}
	response, err := callHost(context.Background(), request)
	if err != nil || len(response) == 0 {
		return err
	}
	return writeFrame(c, response)
}

// hostCalls serializes the use of standard input.
var hostCalls sync.Mutex

// callHost sends a request directly to the host.
func callHost(_ context.Context, request []byte) ([]byte, error) {
	hostCalls.Lock()
	defer hostCalls.Unlock()
	note.SendBytes(note.ObjectRequest, request)
	return io.ReadAll(os.Stdin)
}

func writeFrame(w io.Writer, data []byte) error {
	_, err := w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...))
	return err
}

func readFrame(r io.Reader) ([]byte, error) {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	data := make([]byte, size)
	_, err := io.ReadFull(r, data)
	return data, err
}

// backupReporter reports the states with which a backup must agree.
type backupReporter struct {
	node      *node.Node // nil if it has no snapshot location
	restoreID string
	installed atomic.Uint64 // the index of the last Raft snapshot that was loaded
}

// logStart implements objects.Client.LogStart, independently of how the uploader reads the log.
func (r *backupReporter) logStart() uint64 {
	if r.node == nil || r.node.Member() == nil {
		return 0
	}
	first := r.node.Member().Metrics().Log.FirstIndex
	if first == 0 {
		return 0
	}
	return max(first, r.installed.Load()+1) // the entries before a leader's snapshot may never have been committed
}

// applied must be called after each entry. It sometimes requests a snapshot when a restore begins, as an operator might,
// because the schedule would rarely save one before the restore is over.
func (r *backupReporter) applied(a node.AppliedState) {
	if r.node == nil {
		return
	}
	sendJSON(note.Reached, note.PositionOf(a.State))
	if a.Restored {
		r.installed.Store(uint64(a.Index))
	}
	previous := r.restoreID
	r.restoreID = a.State.View().Restoring.ID
	if r.restoreID != "" && r.restoreID != previous && rand.IntN(4) == 0 {
		go r.requestSnapshot()
	}
}

func (r *backupReporter) requestSnapshot() {
	if m := r.node.Member(); m != nil {
		_, err := m.SaveSnapshot(context.Background(), rand.IntN(4) == 0 /* beforeRestore */)
		fmt.Fprintln(os.Stderr, "requested a snapshot during a restore; error:", err)
	}
}
