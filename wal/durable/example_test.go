package durable_test

import (
	"fmt"
	"log"
	"os"
	"path/filepath"

	"holdfast/wal/durable"
)

func ExampleReplaceFile() {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	path := filepath.Join(dir, "term")
	if err := durable.ReplaceFile(path, []byte("7")); err != nil {
		log.Fatal(err)
	}
	data, err := os.ReadFile(path)
	fmt.Println(string(data), err)
	// Output: 7 <nil>
}
