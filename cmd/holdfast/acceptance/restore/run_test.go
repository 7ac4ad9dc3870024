//go:build gate

package restore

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

	"holdfast/jepsen/process"
	"holdfast/node/backup"
)

// MinKeys is the minimum number of keys, which ensures that some keys in each table are changed.
const MinKeys = 400

// Config describes a run.
type Config struct {
	Program process.Program
	// Dir is the directory for data, backups and logs.
	Dir string
	// Keys is the number of keys in all tables, at least MinKeys.
	Keys int
	// Stall is how long the S3 service holds some requests before it closes their connections.
	Stall time.Duration
	// SnapshotKills is the number of snapshot restores during which the leader is killed. Corrupted is the number of
	// corrupted archives.
	SnapshotKills, Corrupted int
	// Out receives one line per step.
	Out io.Writer
}

// Report counts the operations of a run.
type Report struct {
	Backups, Restores, Kills int
	// Reads is the number of concurrent table reads.
	Reads int
}

const (
	// readyTimeout bounds the wait for members to become ready and converge.
	readyTimeout = time.Minute
	pollInterval = 20 * time.Millisecond
)

type run struct {
	Config
	Report
	ctx     context.Context
	service *s3Service
	cluster *process.Cluster
	reader  *reader
	places  []backupLocation
	// old and changed are the two states that are backed up, under these names, to each location.
	old, changed state
}

// Run runs all steps. It returns an error if a guarantee is violated or a step cannot be run.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	r := &run{Config: cfg, ctx: ctx}
	service, err := startService(cfg.Stall)
	if err != nil {
		return nil, err
	}
	r.service = service
	err = errors.Join(r.run(), service.server.Close())
	return &r.Report, err
}

func (r *run) run() (err error) {
	dir := filepath.Join(r.Dir, "backups")
	made := filepath.Join(dir, "made")
	if err := os.MkdirAll(made, 0o700); err != nil {
		return err
	}
	r.places = []backupLocation{&directory{path: filepath.Join(dir, "may")}, &bucketPath{service: r.service, path: "may"}}
	program := r.Program
	program.Env = r.service.env()
	starting, cancel := context.WithTimeout(r.ctx, readyTimeout)
	defer cancel()
	if r.cluster, err = process.StartCluster(starting, program, r.Dir, 3, "--backup-dirs", dir); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.cluster.KillAll()) }()
	if err := r.fill(made); err != nil {
		return err
	}
	r.reader = &reader{members: r.cluster.Members}
	r.reader.allow(r.old)
	r.reader.allow(r.changed)
	reading, stop := context.WithCancel(r.ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		r.reader.run(reading)
	}()
	for _, part := range []func() error{
		r.restoreInEachMode, r.killDuringBackups, r.killDuringRestores, r.fullDisks, r.snapshots,
	} {
		if err = part(); err != nil {
			break
		}
	}
	stop()
	<-ended
	reads, wrong := r.reader.result()
	r.Reads = reads
	if err = errors.Join(err, wrong); err != nil {
		return err
	}
	for _, m := range r.cluster.Members {
		if err := r.expect(m, r.changed); err != nil {
			return err
		}
	}
	return r.cluster.StopAll()
}

func (r *run) logf(format string, args ...any) { fmt.Fprintf(r.Out, format+"\n", args...) }

// step runs a step, and prints its duration and each member's peak memory before and during it.
func (r *run) step(what string, do func() error) error {
	before := r.memory()
	began := time.Now()
	if err := do(); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	took := time.Since(began)
	var memory []string
	for i, now := range r.memory() {
		memory = append(memory, fmt.Sprintf("%d-%d", before[i].now>>20, now.peak>>20))
	}
	r.logf("%-62s %7.2f s, memory %s MiB", what, took.Seconds(), strings.Join(memory, ", "))
	return nil
}

type memory struct{ now, peak int64 }

// memory returns each member's current memory usage and its peak since the last call.
func (r *run) memory() []memory {
	all := make([]memory, len(r.cluster.Members))
	for i, m := range r.cluster.Members {
		// A stopped member reports zero usage.
		used, _ := m.Usage()
		all[i] = memory{now: used.Resident, peak: used.Peak}
		_ = m.ResetPeak()
	}
	return all
}

// fill creates both states and backs up each to both locations.
func (r *run) fill(made string) error {
	first := r.cluster.Members[0]
	if err := r.makeBackup(made); err != nil {
		return fmt.Errorf("make a backup: %w", err)
	}
	err := r.step(fmt.Sprintf("restore %d keys into an empty store", r.Keys), func() error {
		return r.restore(first, "made", "file://"+made, backup.FailIfExists)
	})
	if err != nil {
		return err
	}
	if r.old, err = readState(r.ctx, first); err != nil {
		return err
	}
	if err := r.saveAll("old"); err != nil {
		return err
	}
	if err := r.change(first); err != nil {
		return err
	}
	if r.changed, err = readState(r.ctx, first); err != nil {
		return err
	}
	for i := range r.old {
		if r.old[i] == r.changed[i] || r.old[i] == missing {
			return fmt.Errorf("table %s has state %s before and %s after its keys were changed",
				tableName(i), r.old[i], r.changed[i])
		}
	}
	return r.saveAll("changed")
}

func (r *run) saveAll(id string) error {
	for _, p := range r.places {
		err := r.step("save all tables "+p.String(), func() error { return r.save(r.cluster.Members[1], id, p) })
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *run) save(m *process.Node, id string, p backupLocation) error {
	_, err := r.holdfast(m, "backup", "create", "--backup-id", id, "--location", p.location())
	if err == nil {
		r.Backups++
	}
	return err
}

func (r *run) restore(m *process.Node, id, location, mode string) error {
	_, err := r.holdfast(m, "restore", "--backup-id", id, "--location", location, "--mode", mode)
	if err == nil {
		r.Restores++
	}
	return err
}

// holdfast runs a CLI command against a member. If that member is killed, the command can query the others for the
// restore's progress.
func (r *run) holdfast(m *process.Node, args ...string) (string, error) {
	endpoints := append([]string{m.ClientURL}, r.cluster.URLs()...)
	out, err := exec.CommandContext(r.ctx, r.Program.Path,
		append(args, "--endpoints", strings.Join(endpoints, ","))...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("holdfast %s, via %s: %w: %s", strings.Join(args, " "), m.Name, err, out)
	}
	return string(out), err
}

// expect waits until a member has the given state.
func (r *run) expect(m *process.Node, want state) error {
	for deadline := time.Now().Add(readyTimeout); ; {
		got, err := readState(r.ctx, m)
		if err == nil && got == want {
			return nil
		}
		if time.Now().After(deadline) || r.ctx.Err() != nil {
			for i := range got {
				if got[i] != want[i] {
					err = errors.Join(err, fmt.Errorf("%s: table %s has other nodes than expected", m.Name, tableName(i)))
				}
			}
			return err
		}
		r.pause()
	}
}

func (r *run) pause() {
	select {
	case <-r.ctx.Done():
	case <-time.After(pollInterval):
	}
}

func (r *run) start(m *process.Node) error {
	ctx, cancel := context.WithTimeout(r.ctx, readyTimeout)
	defer cancel()
	if err := m.Start(); err != nil {
		return err
	}
	return m.WaitReady(ctx)
}
