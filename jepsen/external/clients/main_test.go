package clients

import (
	"log"
	"os"
	"testing"
	"time"

	"holdfast/jepsen/process"
)

// timeout limits how long a test waits for a condition.
const timeout = 10 * time.Second

// holdfast is the daemon under test.
var holdfast process.Program

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "holdfast-clients-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	// The daemon is built in its own module, with the dependency versions that users get.
	if err := os.Chdir("../../.."); err != nil {
		log.Panic(err)
	}
	if holdfast, err = process.BuildHoldfast(dir); err != nil {
		log.Panic(err)
	}
	m.Run()
}

// eachServer runs a test against a new cluster of etcd and then of Holdfast.
func eachServer(t *testing.T, members int, test func(t *testing.T, endpoint string)) {
	for _, program := range []process.Program{process.TestEtcd(t), holdfast} {
		t.Run("on "+program.Title, func(t *testing.T) {
			test(t, process.TestCluster(t, program, members).Members[0].ClientURL)
		})
	}
}
