package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"sync"
	"time"

	"holdfast/transport"
	"holdfast/transport/link"
	"holdfast/transport/raftrpc"
	"holdfast/wal"

	"github.com/hashicorp/raft"
)

const raftPort = ":7000"

// startRaft restores the state machine from the disk, and starts to replicate it.
func startRaft(self string, hosts []string, f *fsm) (*raft.Raft, error) {
	entries, errLog := wal.Open("data/log", wal.Options{SegmentBytes: 4096, Fatal: func(err error) { log.Fatal(err) }})
	votes, errVotes := wal.OpenStable("data/stable")
	snapshots, errSnapshots := wal.OpenSnapshots("data/snapshots", 2)
	if err := errors.Join(errLog, errVotes, errSnapshots); err != nil {
		return nil, err
	}
	// A power cut can occur between saving a snapshot and updating the log.
	if err := wal.Reconcile(entries, snapshots, f.load); err != nil {
		return nil, err
	}
	peers, err := connect(self, f)
	if err != nil {
		return nil, err
	}

	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(self)
	// Tiny segments and frequent snapshots make a short run compact the log, and send snapshots to followers.
	config.SnapshotThreshold = 20
	config.SnapshotInterval = time.Second
	config.TrailingLogs = 10
	node, err := raft.NewRaft(config, f, entries, votes, snapshots, peers)
	if err != nil {
		return nil, err
	}
	var members []raft.Server
	for _, host := range hosts {
		members = append(members, raft.Server{ID: raft.ServerID(host), Address: raft.ServerAddress(host + raftPort)})
	}
	err = node.BootstrapCluster(raft.Configuration{Servers: members}).Error()
	if errors.Is(err, raft.ErrCantBootstrap) { // this is a restart
		return node, nil
	}
	return node, err
}

// connect returns a transport for Raft, which keeps a link to each peer.
func connect(self string, f *fsm) (raft.Transport, error) {
	network := transport.TCP() // or transport.TLS; the simulator intercepts package net
	identity := transport.ClusterIdentity{Cluster: 1}
	listener, err := network.Listen(raftPort)
	if err != nil {
		return nil, err
	}
	links := link.NewManager(link.Config{
		MemberID: self,
		Addr:     func() string { return self + raftPort },
		Mux:      transport.NewMux(listener, identity),
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			conn, _, err := transport.DialProto(ctx, network, addr, transport.ProtoLink, identity)
			return conn, err
		},
	})
	rpc, err := raftrpc.New(raftrpc.Config{
		LocalID:      raft.ServerID(self),
		Links:        links,
		AppliedIndex: func() uint64 { return f.current().Index },
	})
	if err != nil {
		return nil, err
	}
	links.Start()
	return rpc.Raft(), nil
}

// fsm adapts the state machine to raft.FSM.
type fsm struct {
	mu    sync.Mutex
	state state
}

func (f *fsm) current() state {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state.clone()
}

func (f *fsm) Apply(entry *raft.Log) any {
	var c command
	if err := json.Unmarshal(entry.Data, &c); err != nil {
		log.Fatalf("decode entry %d: %v", entry.Index, err) // skipping it would make the members diverge
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state.apply(entry.Index, c)
}

func (f *fsm) Snapshot() (raft.FSMSnapshot, error) { return snapshot(f.current()), nil }

func (f *fsm) Restore(r io.ReadCloser) error { return f.load(r) }

func (f *fsm) load(r io.Reader) error {
	s := newState()
	if err := json.NewDecoder(r).Decode(&s); err != nil {
		return fmt.Errorf("decode snapshot: %w", err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state = s
	return nil
}

// snapshot is a copy of the state, which Raft saves in the background.
type snapshot state

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if err := json.NewEncoder(sink).Encode(s); err != nil {
		return err
	}
	return sink.Close()
}

func (snapshot) Release() {}
