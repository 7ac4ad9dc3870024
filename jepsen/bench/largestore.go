package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/jepsen/process"
)

const (
	// compactionsPerPass is the number of compactions while every object of the large store is overwritten once.
	compactionsPerPass = 8
	overwritePasses    = 2
	// sampleInterval is the pause between the writes and fsyncs that look for stalls.
	sampleInterval = 10 * time.Millisecond
)

// largeStoreLimits holds the thresholds of largeStore.
type largeStoreLimits struct {
	usage       Threshold // CPU time, disk writes, and memory after the restart
	peak        Threshold // memory while overwriting
	restart     Threshold // the restart of all members
	replacement Threshold // the replacement of a member
	backup      Threshold // downloading, saving and restoring a snapshot
}

// largeStore overwrites a large store twice, restarts it, replaces a member if it has several, backs it up and restores it.
// The members share one machine, so several of them hold half as much data as a single one.
func largeStore(members int, limits largeStoreLimits) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		const memoryUnit = "bytes/retained byte" // of live data and history
		var (
			cpu            = r.row("overwriting an object", "CPU ms", limits.usage)
			disk           = r.row("disk writes", diskUnit, limits.usage)
			peak           = r.row("peak memory while overwriting", memoryUnit, limits.peak)
			restart        = r.row("restart to first write", "s", limits.restart)
			snapshot       = r.row("downloading a snapshot", "s", limits.backup)
			save           = r.row("saving a backup", "s", limits.backup)
			restore        = r.row("restore to first write", "s", limits.backup)
			files          = r.row("peak size of the data directory", memoryUnit, Threshold{})
			restartPeak    = r.row("peak memory after the restart", memoryUnit, limits.usage)
			stalls         = r.stallRows("while overwriting")
			downloadStalls = r.stallRows("during the download")
		)
		objects := r.Sizes.LargeObjects
		var replacement replacementRows
		if members > 1 {
			objects /= 2
			replacement = r.replacementRows(limits.replacement)
		}
		perCompaction := max(1, objects/compactionsPerPass)
		writes := overwritePasses * compactionsPerPass * perCompaction
		r.liveBytes = kubernetesValues.total(objects)
		// Just before a compaction, the history covers two intervals.
		retainedBytes := kubernetesValues.total(objects + 2*perCompaction)
		return r.runEach(ctx, members, func(s *store) error {
			d, err := newDataset(ctx, s, objects, kubernetesValues)
			if err != nil {
				return err
			}
			var peakFiles int64
			overwrite := func() error {
				for range writes / perCompaction {
					if err := d.overwrite(ctx, perCompaction); err != nil {
						return err
					}
					peakFiles = max(peakFiles, s.largestDataDir())
					if err := d.compact(ctx); err != nil {
						return err
					}
				}
				return nil
			}
			err = s.recordDiskWrites(disk, kubernetesValues.total(writes), func() error {
				return s.recordCPU(cpu, writes, func() error { return s.recordStalls(ctx, stalls, overwrite) })
			})
			if err != nil {
				return err
			}
			files.add(s.side, float64(peakFiles)/float64(retainedBytes))
			if err := errors.Join(s.recordPeak(peak, retainedBytes), s.KillAll()); err != nil {
				return err
			}
			if err := s.timeStart(ctx, restart, pollInterval); err != nil {
				return fmt.Errorf("restart: %w", err)
			}
			if members > 1 {
				if err := r.replaceFollower(ctx, s, d.retained, replacement); err != nil {
					return fmt.Errorf("replace a member: %w", err)
				}
			}
			if err := s.recordStalls(ctx, downloadStalls, func() error { return s.timeSnapshot(ctx, snapshot) }); err != nil {
				return err
			}
			if err := s.recordPeak(restartPeak, retainedBytes); err != nil {
				return err
			}
			if err := s.timeBackupAndRestore(ctx, save, restore); err != nil {
				return err
			}
			d.target = s.target(s.Members...)
			return d.list(ctx, 0)
		})
	}
}

// timeBackupAndRestore saves a backup with the store's own command. It then deletes the data of all members, restores them
// concurrently, and starts them.
func (s *store) timeBackupAndRestore(ctx context.Context, save, restore *Row) error {
	file := filepath.Join(s.dir, "backup.snap")
	defer os.Remove(file)
	start := time.Now()
	if err := s.runTool(ctx, "etcdctl", "snapshot", "save", "--endpoints", s.Members[0].ClientURL, file); err != nil {
		return err
	}
	save.add(s.side, time.Since(start).Seconds())

	err := s.KillAll()
	for _, m := range s.Members {
		err = errors.Join(err, os.RemoveAll(m.DataDir))
	}
	if err != nil {
		return err
	}
	start = time.Now()
	var group errgroup.Group
	for _, m := range s.Members {
		m.Formation = s.FormationFlags("new")
		group.Go(func() error { return s.runTool(ctx, "etcdutl", s.RestoreArgs(m, file)...) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	if err := s.timeStart(ctx, new(Row), pollInterval); err != nil {
		return fmt.Errorf("start after the restore: %w", err)
	}
	restore.add(s.side, time.Since(start).Seconds())
	return nil
}

// runTool runs a command of Holdfast, or of the given tool next to etcd's executable: etcdctl37 for etcd37.
func (s *store) runTool(ctx context.Context, etcdTool string, args ...string) error {
	path := s.Path
	if !isHoldfast(s.Program) {
		dir, name := filepath.Split(path)
		path = dir + strings.Replace(name, "etcd", etcdTool, 1)
	}
	cmd := exec.CommandContext(ctx, path, args...)
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, output)
	}
	return nil
}

// timeSnapshot downloads a snapshot and adds the duration to row. It discards the data, because a file would compete
// with the store for the disk.
func (s *store) timeSnapshot(ctx context.Context, row *Row) error {
	start := time.Now()
	err := s.target(s.Members...).call(ctx, 0, snapshotTimeout, func(c session) error {
		return c.(*grpcSession).snapshot(io.Discard)
	})
	if err != nil {
		return fmt.Errorf("download a snapshot: %w", err)
	}
	row.add(s.side, time.Since(start).Seconds())
	return nil
}

type stallRows struct{ write, fsync *Row }

func (r *runner) stallRows(phase string) stallRows {
	return stallRows{write: r.row("slowest write "+phase, "ms", Threshold{}), fsync: r.row("slowest fsync "+phase, "ms", Threshold{})}
}

// recordStalls records the slowest small write to the store while f runs. To tell the store's stalls from the disk's,
// it also records the slowest fsync of a separate file.
func (s *store) recordStalls(ctx context.Context, rows stallRows, f func() error) (err error) {
	file, err := os.Create(filepath.Join(s.dir, "fsync"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	writer := s.target(s.Members...).session(0, recoveryTimeout)
	defer writer.close()

	sampling, stop := context.WithCancel(ctx)
	var group errgroup.Group
	var write, fsync time.Duration
	group.Go(func() (err error) {
		write, err = slowestCall(sampling, func() error {
			writer.setDeadline(time.Now().Add(recoveryTimeout))
			return writer.put(readinessKey, nil)
		})
		return err
	})
	group.Go(func() (err error) {
		fsync, err = slowestCall(sampling, func() error {
			_, err := file.WriteString("x")
			return errors.Join(err, file.Sync())
		})
		return err
	})
	err = f()
	stop()
	if err := errors.Join(err, group.Wait()); err != nil {
		return err
	}
	rows.write.add(s.side, milliseconds(write))
	rows.fsync.add(s.side, milliseconds(fsync))
	return nil
}

// slowestCall calls f repeatedly until ctx is done, and at least once. It returns the duration of the slowest call.
func slowestCall(ctx context.Context, f func() error) (slowest time.Duration, err error) {
	for {
		start := time.Now()
		if err := f(); err != nil {
			return 0, err
		}
		slowest = max(slowest, time.Since(start))
		if !process.Sleep(ctx, sampleInterval) {
			return slowest, nil
		}
	}
}

// largeValues measures puts of 1 MB on three members.
func largeValues(limit Threshold) func(context.Context, *runner) error {
	const keys = 20
	values := valueSizes{min: 1e6, max: 1e6}
	return func(ctx context.Context, r *runner) error {
		cpu := r.row("put of 1 MB", "CPU ms", limit)
		puts := r.Sizes.LargePuts
		r.liveBytes = values.total(keys)
		stores, err := r.startAll(ctx, 3)
		if err != nil {
			return err
		}
		return alternate(stores, r.Sizes.Repeats, func(s *store, _ int) error {
			leader, _, err := s.roles(ctx)
			if err != nil {
				return err
			}
			return s.recordCPU(cpu, puts, func() error {
				return s.target(leader).callEach(ctx, bulkCallers, puts, 0, func(c *grpcSession, n int) error {
					return c.put(objectKey(n%keys), values.random())
				})
			})
		})
	}
}
