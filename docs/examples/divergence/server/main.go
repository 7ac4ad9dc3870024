package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"time"

	"github.com/hashicorp/raft"
)

const (
	raftPort    = ":7000"
	requestPort = ":8000"
	poolSize    = 3
	timeout     = 10 * time.Second
)

type counter struct{ value int }

func (c *counter) Apply(entry *raft.Log) any {
	c.value++
	fmt.Printf("index %d: counter %d\n", entry.Index, c.value)
	return nil
}

func (*counter) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.ErrUnsupported }
func (*counter) Restore(io.ReadCloser) error         { return errors.ErrUnsupported }

func main() {
	node, err := start(os.Args[1], os.Args[2:])
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(serve(node))
}

func start(self string, hosts []string) (*raft.Raft, error) {
	transport, err := raft.NewTCPTransport(self+raftPort, nil, poolSize, timeout, os.Stderr)
	if err != nil {
		return nil, err
	}
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(self)
	store := raft.NewInmemStore()
	node, err := raft.NewRaft(config, &counter{}, store, store, raft.NewInmemSnapshotStore(), transport)
	if err != nil {
		return nil, err
	}
	var servers []raft.Server
	for _, host := range hosts {
		servers = append(servers, raft.Server{ID: raft.ServerID(host), Address: raft.ServerAddress(host + raftPort)})
	}
	return node, node.BootstrapCluster(raft.Configuration{Servers: servers}).Error()
}

func serve(node *raft.Raft) error {
	requests, err := net.ListenPacket("udp", requestPort)
	if err != nil {
		return err
	}
	for {
		request := make([]byte, 64)
		n, _, err := requests.ReadFrom(request)
		if err != nil {
			return err
		}
		node.Apply(request[:n], timeout) // the client expects no response
	}
}
