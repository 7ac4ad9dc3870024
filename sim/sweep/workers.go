package sweep

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/sim"
)

// workerTasks is the number of runs after which a worker is replaced, to contain resource leaks.
const workerTasks = 100

// workerPool runs scenarios in child processes. Workers are reused, because loading a compiled module takes as long as
// a short run. If a worker dies, only its current run is lost.
type workerPool struct {
	mu   sync.Mutex
	idle []*worker
}

// worker is a child process that runs [Serve].
type worker struct {
	modules   [2]string
	cmd       *exec.Cmd
	stdin     io.WriteCloser
	responses *json.Decoder
	stderr    *tailWriter
	cpu       time.Duration // total CPU time of completed tasks
	tasks     int
}

// run runs a scenario on a worker. It implements runner.
func (ws *workerPool) run(ctx context.Context, s Scenario) runResult {
	o := runResult{scenario: s}
	o.err = cmp.Or(ws.do(ctx, &o), context.Cause(ctx))
	if errors.Is(o.err, errNoResponse) {
		o.report = &Result{Seed: Hex(s.Seed), Nodes: s.Nodes, Verdict: sim.VerdictTimeout, Detail: o.err.Error()}
		o.err = nil
	}
	if o.err != nil {
		o.err = fmt.Errorf("seed 0x%x: %w", s.Seed, o.err)
	}
	return o
}

// do sends a task to a worker and stores the result in o. If an idle worker has died, it retries with another.
func (ws *workerPool) do(ctx context.Context, o *runResult) error {
	for {
		w, err := ws.take(ctx, [2]string{o.scenario.Module, o.scenario.Before})
		if err != nil {
			return err
		}
		sent := json.NewEncoder(w.stdin).Encode(o.scenario)
		if sent != nil && w.tasks > 0 && ctx.Err() == nil {
			_ = w.stop() // the worker is already dead
			continue
		}
		var done response
		if sent == nil {
			sent = w.await(o.scenario.Timeout+responseGrace, &done)
		}
		if sent != nil {
			ended := w.stop()
			o.output = w.stderr.kept
			if state := w.cmd.ProcessState; state != nil {
				o.cpu = state.UserTime() + state.SystemTime() - w.cpu
			}
			return fmt.Errorf("the run did not write a report: %w", errors.Join(ended, sent))
		}
		o.report = done.Report
		o.cpu = done.CPU
		o.output = done.Output
		o.log = done.Log
		if done.Report == nil {
			err = errors.New(done.Error)
		}
		w.cpu += done.CPU
		w.tasks++
		if done.Last || w.tasks >= workerTasks {
			return errors.Join(err, w.stop())
		}
		ws.mu.Lock()
		defer ws.mu.Unlock()
		ws.idle = append(ws.idle, w)
		return err
	}
}

// responseGrace is how long the pool waits for a response beyond the run's timeout. A guest that loops without host
// calls blocks the worker's only thread, so the worker cannot enforce the timeout itself.
var responseGrace = 30 * time.Second

// errNoResponse indicates that a worker was killed because it did not respond in time.
var errNoResponse = errors.New("timed out because a simulated process appears to be in an infinite loop")

// await reads the worker's response and kills the worker if limit expires first.
func (w *worker) await(limit time.Duration, done *response) error {
	var late atomic.Bool
	t := time.AfterFunc(limit, func() {
		late.Store(true)
		_ = w.cmd.Process.Kill() // the process may have exited already
	})
	defer t.Stop()
	err := w.responses.Decode(done)
	if err != nil && late.Load() {
		err = fmt.Errorf("%w (limit %v)", errNoResponse, limit)
	}
	return err
}

// take returns an idle worker that has loaded the given modules. If there is none, it starts a new worker and stops an
// idle one.
func (ws *workerPool) take(ctx context.Context, modules [2]string) (*worker, error) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for i, w := range ws.idle {
		if w.modules == modules {
			ws.idle = append(ws.idle[:i], ws.idle[i+1:]...)
			return w, nil
		}
	}
	if len(ws.idle) > 0 {
		w := ws.idle[0]
		ws.idle = ws.idle[1:]
		_ = w.stop() // all its runs have completed, so the exit status is irrelevant
	}
	return startWorker(ctx, modules)
}

func startWorker(ctx context.Context, modules [2]string) (*worker, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("locate the current executable: %w", err)
	}
	w := &worker{
		modules: modules,
		cmd:     exec.CommandContext(ctx, program, "worker"),
		stderr:  &tailWriter{max: maxKeptOutput},
	}
	w.cmd.Stderr = w.stderr
	if w.stdin, err = w.cmd.StdinPipe(); err != nil {
		return nil, fmt.Errorf("start a worker: %w", err)
	}
	stdout, err := w.cmd.StdoutPipe()
	if err == nil {
		err = w.cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("start a worker: %w", err)
	}
	w.responses = json.NewDecoder(stdout)
	return w, nil
}

// stop closes the worker's stdin and waits for it to exit.
func (w *worker) stop() error {
	err := w.stdin.Close()
	if errors.Is(err, os.ErrClosed) {
		err = nil
	}
	if ended := w.cmd.Wait(); ended != nil {
		err = errors.Join(err, fmt.Errorf("worker: %w: %s", ended, bytes.TrimSpace(w.stderr.kept)))
	}
	return err
}

// close stops all idle workers, ignoring their exit status.
func (ws *workerPool) close() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, w := range ws.idle {
		_ = w.stop()
	}
	ws.idle = nil
}
