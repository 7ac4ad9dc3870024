package holdfast_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"holdfast"
	"holdfast/kernel/mvcc"
	"holdfast/node"
)

func ExampleStart() {
	dir, err := os.MkdirTemp("", "holdfast")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	d, err := holdfast.Start(holdfast.Config{DataDir: dir, ClientAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer d.Close()
	if err := d.WaitReady(time.Minute); err != nil {
		log.Fatal(err)
	}

	// etcd's clients connect to d.Endpoint(). This program can also call the member directly.
	store := d.Member().V3(node.Embedder())
	result, err := store.Do(context.Background(), &mvcc.Put{Key: "greeting", Value: "hello"}, false)
	fmt.Println(result.Revision, err)
}
