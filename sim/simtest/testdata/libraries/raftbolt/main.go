// Command raftbolt replicates keys with hashicorp/raft, and stores its log with raft-boltdb.
package main

import (
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"libraries/kv"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// fsm needs no snapshots, because a run is too short for one.
type fsm map[string]string

func (f fsm) Apply(entry *raft.Log) any {
	key, value, _ := strings.Cut(string(entry.Data), "=")
	if value != "" {
		f[key] = value
	}
	return f[key]
}

func (fsm) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.ErrUnsupported }
func (fsm) Restore(io.ReadCloser) error         { return errors.ErrUnsupported }

func main() {
	self := kv.Must(os.Hostname())
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(self)
	var members raft.Configuration
	for _, host := range os.Args[2:] {
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(host), Address: raft.ServerAddress(host + ":7000")})
	}
	store := kv.Must(raftboltdb.NewBoltStore("raft.db"))
	snapshots := raft.NewDiscardSnapshotStore()
	transport := kv.Must(raft.NewTCPTransport(":7000", kv.Must(net.ResolveTCPAddr("tcp", self+":7000")), 3, time.Second, os.Stderr))
	node := kv.Must(raft.NewRaft(config, fsm{}, store, store, snapshots, transport))
	if err := node.BootstrapCluster(members).Error(); !errors.Is(err, raft.ErrCantBootstrap) {
		kv.Check(err)
	}
	kv.Serve(func(key, value string) (string, error) {
		applied := node.Apply([]byte(key+"="+value), time.Second)
		switch err := applied.Error(); {
		case errors.Is(err, raft.ErrNotLeader):
			return "", kv.ErrNoEffect
		case err != nil:
			return "", err
		}
		return applied.Response().(string), nil
	})
}
