package archive_test

import (
	"bytes"
	"fmt"
	"io"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup/archive"
)

// The example writes a state as an archive, verifies it, and reads it into a new state.
func Example() {
	state := kernel.New()
	session := kernel.ClockSession{Term: 1}
	if _, err := state.Apply(1, kernel.AppendOpening(nil, session, 0)); err != nil {
		panic(err)
	}
	command, err := kernel.AppendCommand(nil, &kernel.KeyCommand{Op: kernel.OpSet, Path: "/leader", Value: "n1"})
	if err != nil {
		panic(err)
	}
	if _, err := state.Apply(2, kernel.AppendBatch(nil, session, 0, 0, [][]byte{command})); err != nil {
		panic(err)
	}

	// A member copies its state with Replica.Copy and writes the archive to a connection.
	var file bytes.Buffer
	snapshot := state.Snapshot()
	meta := archive.NewMeta(snapshot, session.Term, 0xc1, time.UnixMilli(1_477_944_140_022))
	if err := archive.Write(&file, snapshot, meta, nil); err != nil {
		panic(err)
	}

	meta, info, err := archive.Verify(bytes.NewReader(file.Bytes()))
	if err != nil {
		panic(err)
	}
	fmt.Printf("%s: %d key\n", meta.ID, info.Keys.Count)

	var restored *kernel.State
	if _, err := archive.Read(&file, func(_ archive.Meta, state io.Reader) (err error) {
		restored, err = kernel.LoadSnapshot(state)
		return err
	}); err != nil {
		panic(err)
	}
	node, failure := restored.View().Get("/leader")
	if failure != nil {
		panic(failure)
	}
	fmt.Println(node.Value)

	// Output:
	// 1-2-1477944140022: 1 key
	// n1
}
