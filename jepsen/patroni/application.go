//go:build linux

package patroni

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"holdfast/jepsen/process"
)

// Store describes a store with TLS and authentication that Patroni uses through the v3 API.
type Store struct {
	// Namespace is the network namespace in which Patroni runs, and URLs are the members' client URLs.
	Namespace *process.Namespace
	URLs      []string
	// CertDir contains ca.crt, patroni.crt and patroni.key.
	CertDir string
	// User can read and write the keys with the prefix "/service/".
	User, Password string
}

// Start starts three PostgreSQL servers with Patroni in dir, which the postgres user must be able to access, and waits
// for a primary. It then monitors the primary until stop is called, which stops all processes. Progress receives a line
// for each change.
func Start(ctx context.Context, dir string, store Store, progress io.Writer) (stop func() (*Report, error), err error) {
	r := &run{Config: Config{Dir: dir, V3: true, Progress: progress}, begin: time.Now(), namespace: store.Namespace}
	keys := &credentials{dir: store.CertDir, user: store.User, password: store.Password}
	if err := r.start(ctx, store.URLs, keys); err != nil {
		return nil, errors.Join(err, r.end())
	}
	stopping := make(chan struct{})
	done := make(chan error)
	go func() {
		done <- r.observe(func() error {
			for {
				select {
				case <-stopping:
					return r.checkRunning(ctx)
				default:
				}
				if err := r.watch(ctx, pollInterval); err != nil {
					return err
				}
			}
		})
	}()
	return func() (*Report, error) {
		close(stopping)
		return r.report, errors.Join(<-done, r.end())
	}, nil
}

// checkRunning records the primary's current status, and returns an error unless all nodes are running.
func (r *run) checkRunning(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return process.Retry(ctx, func() error {
		for _, n := range r.nodes {
			status, err := n.status(ctx)
			if err != nil {
				return errors.Join(n.Unexpected(), err)
			}
			if n == r.primary {
				r.report.look(status)
			}
			if status.State != "running" {
				return fmt.Errorf("%s is %v", n.Name, status)
			}
		}
		return nil
	})
}
