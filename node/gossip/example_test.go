package gossip_test

import (
	"context"
	"log"

	"holdfast/node/cluster"
	"holdfast/node/gossip"
	"holdfast/transport"
)

// A server finds the other servers through gossip, and creates a cluster once there are three of them.
func ExampleStart() {
	listen := []string{"10.0.0.1:2380"}
	manager, err := cluster.StartManager(context.Background(), cluster.Config{
		Name:            "n1",
		DataDir:         "n1.holdfast",
		Network:         transport.TCP(),
		ListenPeer:      listen,
		PeerURLs:        []string{"http://10.0.0.1:2380"},
		ClientURLs:      []string{"http://10.0.0.1:2379"},
		Mode:            cluster.Server,
		BootstrapExpect: 3,
		RetryJoin:       []string{"10.0.0.2:2380", "10.0.0.3:2380"},
		StartGossip: func(cfg cluster.GossipConfig) (cluster.Gossip, error) {
			return gossip.Start(cfg, gossip.Options{Listen: listen})
		},
		Fatal: func(err error) { log.Fatal(err) },
	})
	if err != nil {
		log.Fatal(err)
	}
	defer manager.Close()
	if _, err := manager.Wait(context.Background()); err != nil {
		log.Print(err)
	}
}
