package gossip_test

import (
	"context"
	"log"

	"holdfast/node"
	"holdfast/node/gossip"
	"holdfast/transport"
)

// A server finds the other servers through gossip, and creates a cluster once there are three of them.
func ExampleStart() {
	listen := []string{"10.0.0.1:2380"}
	n := node.New(node.Config{Config: node.ClusterConfig{
		Name:            "n1",
		DataDir:         "n1.holdfast",
		Network:         transport.TCP(),
		ListenPeer:      listen,
		PeerURLs:        []string{"http://10.0.0.1:2380"},
		ClientURLs:      []string{"http://10.0.0.1:2379"},
		Mode:            node.ModeServer,
		BootstrapExpect: 3,
		RetryJoin:       []string{"10.0.0.2:2380", "10.0.0.3:2380"},
		StartGossip: func(cfg node.GossipConfig) (node.Gossip, error) {
			return gossip.Start(cfg, gossip.Options{Listen: listen})
		},
	}})
	if err := n.Start(context.Background()); err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	select {
	case <-n.Joined():
		log.Printf("joined as member %x", n.Member().ID())
	case <-n.Done():
		log.Print(n.Err())
	}
}
