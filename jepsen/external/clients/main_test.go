//go:build gate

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

// alsoOnEtcd is set by the build tag "nightly". A test that passes on etcd shows that its expectations are correct.
var alsoOnEtcd bool

// eachServer runs a test against a new cluster of Holdfast and, with alsoOnEtcd, of etcd.
func eachServer(t *testing.T, members int, test func(t *testing.T, endpoint string)) {
	programs := []process.Program{holdfast}
	if alsoOnEtcd {
		programs = append(programs, process.TestEtcd(t))
	}
	for _, program := range programs {
		t.Run("on "+program.Title, func(t *testing.T) {
			test(t, process.TestCluster(t, program, members).Members[0].ClientURL)
		})
	}
}
