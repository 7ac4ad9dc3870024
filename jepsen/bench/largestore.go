package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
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
	usage    Threshold // CPU time, disk writes, and memory after the restart
	peak     Threshold // memory while overwriting
	restart  Threshold
	download Threshold
}

// largeStore overwrites a large store on one member twice, restarts the member and downloads a snapshot.
func largeStore(limits largeStoreLimits) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		const memoryUnit = "bytes/retained byte" // of live data and history
		var (
			cpu         = r.row("overwriting an object", "CPU ms", limits.usage)
			disk        = r.row("disk writes", diskUnit, limits.usage)
			peak        = r.row("peak memory while overwriting", memoryUnit, limits.peak)
			restart     = r.row("restart to first write", "s", limits.restart)
			snapshot    = r.row("downloading a snapshot", "s", limits.download)
			restartPeak = r.row("peak memory after the restart", memoryUnit, limits.usage)
			stalls      = stallRows{
				write:  r.row("slowest write", "ms", Threshold{}),
				fsync:  r.row("slowest fsync", "ms", Threshold{}),
				excess: r.row("slowest write beyond slowest fsync", "ms", Threshold{}),
			}
		)
		objects := r.Sizes.LargeObjects
		perCompaction := max(1, objects/compactionsPerPass)
		writes := overwritePasses * compactionsPerPass * perCompaction
		r.liveBytes = kubernetesValues.total(objects)
		// Just before a compaction, the history covers two intervals.
		retainedBytes := kubernetesValues.total(objects + 2*perCompaction)
		return r.runEach(ctx, 1, func(s *store) error {
			d, err := newDataset(ctx, s, objects, kubernetesValues)
			if err != nil {
				return err
			}
			overwrite := func() error {
				for range writes / perCompaction {
					if err := d.overwrite(ctx, perCompaction); err != nil {
						return err
					}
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
			if err := errors.Join(s.recordPeak(peak, retainedBytes), s.KillAll()); err != nil {
				return err
			}
			if err := s.timeStart(ctx, restart, pollInterval); err != nil {
				return fmt.Errorf("restart: %w", err)
			}
			if err := s.recordStalls(ctx, stalls, func() error { return s.timeSnapshot(ctx, snapshot) }); err != nil {
				return err
			}
			return s.recordPeak(restartPeak, retainedBytes)
		})
	}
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

type stallRows struct{ write, fsync, excess *Row }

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
	rows.excess.add(s.side, milliseconds(max(0, write-fsync)))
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
