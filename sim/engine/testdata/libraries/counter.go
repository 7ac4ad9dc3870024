//go:build wasip1

package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// counter is one server of a replicated counter on hashicorp/raft. Each new leader adds 5 and prints the value before
// and after. Arguments: its own address, followed by the addresses of all servers.
func counter(args []string) error {
	transport, err := raft.NewTCPTransport(args[0], nil, 2, time.Second, os.Stderr)
	if err != nil {
		return err
	}
	config := raft.DefaultConfig()
	store := raft.NewInmemStore()
	fsm := &counterFSM{}
	config.LocalID, config.LogOutput = raft.ServerID(args[0]), io.Discard
	r, err := raft.NewRaft(config, fsm, store, store, raft.NewDiscardSnapshotStore(), transport)
	if err != nil {
		return err
	}
	var cluster raft.Configuration
	for _, addr := range args[1:] {
		cluster.Servers = append(cluster.Servers, raft.Server{ID: raft.ServerID(addr), Address: raft.ServerAddress(addr)})
	}
	if err := r.BootstrapCluster(cluster).Error(); err != nil {
		return err
	}
	for leader := range r.LeaderCh() {
		if !leader || r.Barrier(0).Error() != nil {
			continue
		}
		before := fsm.value.Load()
		if r.Apply([]byte{5}, 0).Error() == nil {
			fmt.Printf("leader: counted from %d to %d\n", before, fsm.value.Load())
		}
	}
	return nil
}

type counterFSM struct{ value atomic.Int64 }

func (f *counterFSM) Apply(entry *raft.Log) any           { return f.value.Add(int64(entry.Data[0])) }
func (f *counterFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.ErrUnsupported }
func (f *counterFSM) Restore(io.ReadCloser) error         { return errors.ErrUnsupported }
