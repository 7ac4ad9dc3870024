package wal_test

import (
	"fmt"
	"io"
	"os"
	"path/filepath"

	"holdfast/wal"

	"github.com/hashicorp/raft"
)

// A member opens its three stores, lets Reconcile make log and snapshots agree, and passes the
// stores to raft.NewRaft.
func Example() {
	data, err := os.MkdirTemp("", "holdfast-example-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(data)

	log, err := wal.Open(filepath.Join(data, "member", "log"), wal.Options{
		Fatal: func(err error) { fmt.Fprintln(os.Stderr, err); os.Exit(1) },
	})
	if err != nil {
		panic(err)
	}
	defer log.Close()
	stable, err := wal.OpenStable(filepath.Join(data, "member", "stable"))
	if err != nil {
		panic(err)
	}
	snapshots, err := wal.OpenSnapshots(filepath.Join(data, "member", "snapshots"), 2)
	if err != nil {
		panic(err)
	}
	load := func(state io.Reader) error { return nil } // a state machine would restore itself here
	if err := wal.Reconcile(log, snapshots, load); err != nil {
		panic(err)
	}

	// From here on Raft uses the stores like this:
	if err := stable.SetUint64([]byte("CurrentTerm"), 1); err != nil {
		panic(err)
	}
	if err := log.Append([]*raft.Log{
		{Index: 1, Term: 1, Type: raft.LogCommand, Data: []byte("first")},
		{Index: 2, Term: 1, Type: raft.LogCommand, Data: []byte("second")},
	}); err != nil {
		panic(err)
	}
	if err := log.WaitSynced(2); err != nil {
		panic(err)
	}
	fmt.Println("durable up to entry 2")
	var entry raft.Log
	if err := log.GetLog(2, &entry); err != nil {
		panic(err)
	}
	fmt.Printf("entry %d: %s\n", entry.Index, entry.Data)

	// Output:
	// durable up to entry 2
	// entry 2: second
}
