package node_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"holdfast/kernel"
	"holdfast/node"
	"holdfast/transport/transporttest"
)

// Example embeds a single-member cluster, writes a key and reads it back.
func Example() {
	dir, err := os.MkdirTemp("", "holdfast")
	check(err)
	defer os.RemoveAll(dir)

	n := node.New(node.Config{Config: node.ClusterConfig{
		Name:       "one",
		DataDir:    dir,
		ListenPeer: []string{"one:2380"},
		PeerURLs:   []string{"http://one:2380"},
		ClientURLs: []string{"http://one:2379"},
		Network:    transporttest.NewMemory().Host("one"), // use transport.TCP() for real sockets
	}})
	ctx := context.Background()
	check(n.Start(ctx))
	defer n.Close()
	m := n.Member()
	m.WaitReady(ctx)

	_, err = m.Write(ctx, node.Embedder(), &kernel.KeyCommand{Op: kernel.OpSet, Path: "/greeting", Value: "hello"}, false)
	fmt.Println(node.OutcomeOf(err))
	_, err = m.Write(ctx, node.Embedder(), &kernel.KeyCommand{Op: kernel.OpCreate, Path: "/greeting", Value: "again"},
		false)
	fmt.Println(node.OutcomeOf(err))
	found, err := m.Get(ctx, node.Embedder(), node.Query{Path: "/greeting"}, true)
	check(err)
	fmt.Println(found.Node.Value)
	// Output:
	// applied
	// rejected
	// hello
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
