//go:build linux

package campaign

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/process"

	"golang.org/x/sync/errgroup"
)

var datasetTables = []string{"data0", "data1", "data2"}

const datasetKeys = 20 // per table

// abandonedRestoreTimeout is how long a snapshot restore blocks other restores after the member that ran it has
// crashed; see docs/guides/backup.md.
const abandonedRestoreTimeout = 2 * time.Minute

// dataset is a set of tables that is modified only by restores. It has two versions, 0 and 1. Each value starts with
// its version, so that a partial restore can be detected.
type dataset struct {
	mu        sync.Mutex // held during a restore
	version   int        // the version currently in the store
	index     uint64     // the store index at which both versions had been written
	snapshots [2][]byte  // indexed by version
	backups   [2]string  // backup IDs, indexed by version
}

// createDataset writes both versions, and saves a snapshot and a backup of each.
func (in *injection) createDataset(ctx context.Context) error {
	for version := range 2 {
		for _, table := range datasetTables {
			for key := range datasetKeys {
				path := fmt.Sprintf("/%s/%d", table, key)
				o, err := in.mustDo(ctx, in.nodes[0], jepsen.Operation{
					Op:  jepsen.Write,
					Key: path,
					Arg: fmt.Sprint(version, path),
				})
				if err != nil {
					return err
				}
				in.dataset.version = version
				in.dataset.index = o.ModifiedIndex
			}
		}
		err := retry(ctx, func(ctx context.Context) error {
			return errors.Join(in.saveSnapshot(ctx, version), in.backUpTables(ctx, version))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// versionOf returns the version of a listed table, or an error if the table is incomplete or mixes both versions.
func versionOf(list *jepsen.Operation) (int, error) {
	var count [2]int
	for _, n := range list.Nodes {
		for version := range count {
			if n.Value == fmt.Sprint(version, n.Key) {
				count[version]++
			}
		}
	}
	if version := slices.Index(count[:], datasetKeys); version >= 0 && len(list.Nodes) == datasetKeys {
		return version, nil
	}
	return 0, fmt.Errorf("%s returned a partially restored %s at index %d: %d keys, of which %v belong to the two versions",
		list.Member, list.Key, list.EtcdIndex, len(list.Nodes), count)
}

// switchDataset saves the current version and restores the other one, retrying each step until it succeeds. Meanwhile
// it reads the tables from all nodes, and may kill the leader.
func (in *injection) switchDataset(ctx context.Context, save, restore func(ctx context.Context, version int) error) error {
	d := &in.dataset
	d.mu.Lock()
	defer d.mu.Unlock()
	in.describe("save version %d of the dataset and restore version %d", d.version, 1-d.version)
	var victim *node
	if leader := in.leader(ctx); in.rng.IntN(2) == 0 && slices.Contains(in.restartable(in.members()), leader) &&
		in.tryClaim(leader) {
		victim = leader
		in.describe("SIGKILL to the leader %s", victim.Name)
	}
	killSave := in.rng.IntN(4) == 0
	delay := time.Duration(in.rng.Int64N(int64(30 * time.Millisecond)))
	// step retries f until it succeeds. If kill is set, the victim is killed and restarted concurrently.
	step := func(f func(context.Context, int) error, version int, kill bool, limit time.Duration) error {
		var killer errgroup.Group
		if kill && victim != nil {
			killer.Go(func() error {
				process.Sleep(ctx, delay)
				if err := victim.kill(); err != nil {
					return err
				}
				return in.start(ctx, victim)
			})
		}
		return errors.Join(retryFor(ctx, limit, func(ctx context.Context) error { return f(ctx, version) }), killer.Wait())
	}
	if err := step(save, d.version, killSave, recoveryTimeout); err != nil {
		return fmt.Errorf("save: %w", err)
	}

	// Save the event history for the checkers, because a restore clears it.
	in.do(ctx, in.anyMember(), jepsen.Operation{Op: jepsen.StaleSave, Key: "/"})
	reading, stopReading := context.WithCancel(ctx)
	var readers errgroup.Group
	readers.Go(func() error { return each(in.nodes, func(n *node) error { return in.pollDataset(reading, n) }) })
	d.version = 1 - d.version
	err := step(restore, d.version, !killSave, abandonedRestoreTimeout+recoveryTimeout)
	stopReading()
	if err := errors.Join(err, readers.Wait()); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	in.do(ctx, in.anyMember(), jepsen.Operation{Op: jepsen.StaleSave, Key: "/"})
	return in.verifyDataset(ctx)
}

// pollDataset reads a node's local copy of the tables until ctx is canceled, and fails on a partially restored table.
func (in *injection) pollDataset(ctx context.Context, n *node) error {
	s := in.session(n)
	defer s.close()
	for i := 0; process.Sleep(ctx, pollInterval/2); i++ {
		o := s.do(ctx, jepsen.Operation{Op: jepsen.LocalList, Key: "/" + datasetTables[i%len(datasetTables)]})
		if _, err := versionOf(&o); err != nil && o.Outcome == jepsen.OK && o.EtcdIndex >= in.dataset.index {
			return err
		}
	}
	return nil
}

// verifyDataset checks that a quorum read of each table returns the expected version.
func (in *injection) verifyDataset(ctx context.Context) error {
	for _, table := range datasetTables {
		var o jepsen.Operation
		err := retry(ctx, func(ctx context.Context) error {
			o = in.do(ctx, in.anyMember(), jepsen.Operation{Op: jepsen.List, Key: "/" + table})
			return failure(&o)
		})
		version, mixed := versionOf(&o)
		if err := cmp.Or(err, mixed); err != nil {
			return err
		}
		if version != in.dataset.version {
			return fmt.Errorf("%s returned version %d of %s after version %d was restored",
				o.Member, version, o.Key, in.dataset.version)
		}
	}
	return nil
}
