package process

import (
	"context"
	"time"
)

const startTimeout = 30 * time.Second

// TB is the part of testing.TB that the helpers need.
type TB interface {
	Helper()
	Cleanup(func())
	Failed() bool
	TempDir() string
	Logf(format string, args ...any)
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// TestProgram builds the daemon for a test, with optional build tags.
func TestProgram(t TB, tags ...string) Program {
	t.Helper()
	p, err := BuildHoldfast(t.TempDir(), tags...)
	if err != nil {
		t.Fatalf("%v", err)
	}
	return p
}

// TestEtcd returns the installed etcd. If etcd is missing, the test fails with installation instructions, because a
// skipped comparison could be mistaken for a successful one.
func TestEtcd(t TB) Program {
	t.Helper()
	p, err := FromPath("etcd")
	if err != nil {
		t.Fatalf("%v", err)
	}
	return p
}

// TestCluster starts n members in a temporary directory and stops them with SIGTERM during test cleanup. The test fails
// if a member exits unexpectedly. On failure, the end of each member's log is printed.
func TestCluster(t TB, p Program, n int, extra ...string) *Cluster {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	c, err := StartCluster(ctx, p, t.TempDir(), n, extra...)
	if err != nil {
		t.Fatalf("%v", err)
	}
	t.Cleanup(func() {
		for _, m := range c.Members {
			if err := m.Unexpected(); err != nil {
				t.Errorf("%v", err)
			}
		}
		if err := c.StopAll(); err != nil {
			t.Errorf("%v", err)
		}
		if !t.Failed() {
			return
		}
		for _, m := range c.Members {
			t.Logf("last output of %s:\n%s", m.Name, m.LogTail())
		}
	})
	return c
}
