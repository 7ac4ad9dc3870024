package bench

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"holdfast/jepsen/process"
	"holdfast/node/backup/replay"
)

const (
	// backupRounds is the number of times that each object is written, and so the number of samples.
	backupRounds = 10
	// shortLogRounds is the length of the log with which the memory of a rebuild is compared.
	shortLogRounds = backupRounds / 5
	// turnWrites is the number of writes after which the other cluster gets its turn.
	turnWrites = 10_000
)

// backupLimits holds the thresholds of [continuousBackup].
type backupLimits struct{ efficiency, speed, peak Threshold }

// continuousBackup compares a cluster that backs up its log with one that does not, and then rebuilds the store from the
// backup. Both clusters run the measured build.
func continuousBackup(limits backupLimits) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		var (
			efficiency = &Row{Name: "efficiency", Unit: "writes/CPU s", Against: "no log backup", Threshold: limits.efficiency}
			speed      = &Row{Name: "rebuild", Unit: "writes/s", Against: "three members", Threshold: limits.speed}
			peak       = &Row{Name: "rebuild's peak memory", Unit: "MB", Against: "1/5 of the log", Threshold: limits.peak}
		)
		r.addRows(efficiency, speed, peak)
		r.programs = []process.Program{r.Program, r.Program}
		backups, err := r.newDir("backups")
		if err != nil {
			return err
		}
		defer os.RemoveAll(backups)
		with, err := r.startWithBackup(ctx, ours, backups)
		if err != nil {
			return err
		}
		without, err := r.startWithBackup(ctx, theirs, backups, "--snapshot-log-interval=0")
		if err != nil {
			return err
		}

		var revisions []int64
		for range backupRounds {
			if err := writeRound(ctx, efficiency, with, without); err != nil {
				return err
			}
			revisions = append(revisions, with.data.retained)
		}
		if err := with.finishBackup(ctx); err != nil {
			return err
		}
		if err := r.stop(); err != nil {
			return err
		}

		writes := float64(backupRounds * r.Sizes.Objects)
		for range r.Sizes.Repeats {
			elapsed, long, err := with.rebuild(ctx, revisions[backupRounds-1])
			if err != nil {
				return err
			}
			_, short, err := with.rebuild(ctx, revisions[shortLogRounds-1])
			if err != nil {
				return err
			}
			speed.add(ours, writes/elapsed.Seconds())
			speed.add(theirs, writes/with.writing.Seconds())
			peak.add(ours, megabytes(long))
			peak.add(theirs, megabytes(short))
		}
		return nil
	}
}

// A backedUpStore is a three-member cluster with a snapshot location.
type backedUpStore struct {
	*store
	location string
	keyFile  string
	data     *dataset
	writing  time.Duration // total time of the puts
}

// startWithBackup starts a cluster whose encrypted backup is under dir, waits for its first snapshot, and creates the objects.
func (r *runner) startWithBackup(ctx context.Context, side int, dir string, flags ...string) (*backedUpStore, error) {
	location := filepath.Join(dir, strconv.Itoa(side))
	keyFile := location + ".key"
	key, err := replay.GenerateKey()
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(keyFile, []byte(key), 0o600); err != nil {
		return nil, err
	}
	flags = append(flags, "--snapshot-location", location, "--snapshot-key-file", keyFile, "--snapshot-interval=24h")
	s, err := r.start(ctx, side, 3, flags...)
	if err != nil {
		return nil, err
	}
	b := &backedUpStore{store: s, location: location, keyFile: keyFile}
	err = poll(ctx, func() (bool, error) {
		snapshots, err := b.snapshots()
		return len(snapshots) > 0, err
	})
	if err != nil {
		return nil, fmt.Errorf("wait for the first snapshot: %w", err)
	}
	b.data, err = newDataset(ctx, s, r.Sizes.Objects, smallValues)
	return b, err
}

func (b *backedUpStore) snapshots() ([]string, error) {
	return filepath.Glob(filepath.Join(b.location, "*.snap"))
}

// writeRound writes every object once in both clusters, and adds their writes per CPU second to row. The CPU time of
// each cluster covers the whole round, because it also uploads during the other cluster's turns.
func writeRound(ctx context.Context, row *Row, a, b *backedUpStore) error {
	objects := len(a.data.order)
	record := func(s *backedUpStore, f func() error) error {
		cpu, err := s.cpuDuring(f)
		if err == nil {
			row.add(s.side, float64(objects)/cpu.Seconds())
		}
		return err
	}
	takeTurns := func() error {
		for left := objects; left > 0; left -= turnWrites {
			for _, s := range []*backedUpStore{a, b} {
				if err := s.write(ctx, min(left, turnWrites)); err != nil {
					return err
				}
			}
		}
		return nil
	}
	return record(a, func() error { return record(b, takeTurns) })
}

// write sends count puts, and compacts the history so that the size of the store stays the same.
func (b *backedUpStore) write(ctx context.Context, count int) error {
	objects := b.data.next(count)
	start := time.Now()
	err := b.data.target.callEach(ctx, updateCallers, count, 0, func(s *grpcSession, n int) error {
		// The values of valueSizes.random overlap, so a log file with many of them would compress.
		value := make([]byte, b.data.values.max)
		_, _ = rand.Read(value) // never fails
		return s.put(objectKey(objects[n]), value)
	})
	if err != nil {
		return fmt.Errorf("put: %w", err)
	}
	b.writing += time.Since(start)
	return b.data.compact(ctx)
}

// finishBackup waits until the last write is recoverable. It stops the leader, which triggers an upload.
func (b *backedUpStore) finishBackup(ctx context.Context) error {
	leader, _, err := b.roles(ctx)
	if err != nil {
		return err
	}
	if err := leader.Stop(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	err = process.Retry(ctx, func() error {
		_, _, err := b.rebuild(ctx, b.data.retained)
		return err
	})
	if err != nil {
		return err
	}
	snapshots, err := b.snapshots()
	if len(snapshots) > 1 {
		return fmt.Errorf("the backup has %d snapshots, so a rebuild would not replay every write", len(snapshots))
	}
	return err
}

// rebuild saves a revision from the backup as a snapshot, and returns the command's duration and peak resident bytes.
// Linux reports at least the peak of the benchmark's own process, so the peak is meaningful only for a large store.
func (b *backedUpStore) rebuild(ctx context.Context, revision int64) (elapsed time.Duration, peak int64, err error) {
	file := filepath.Join(b.dir, "rebuilt.snap")
	cmd := exec.CommandContext(ctx, b.Path, "snapshot", "save", "--from", b.location, "--snapshot-key-file", b.keyFile,
		"--at", strconv.FormatInt(revision, 10), file)
	start := time.Now()
	if output, err := cmd.CombinedOutput(); err != nil {
		return 0, 0, fmt.Errorf("rebuild revision %d: %w: %s", revision, err, output)
	}
	elapsed = time.Since(start)
	peak = int64(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss) << 10
	return elapsed, peak, os.Remove(file)
}
