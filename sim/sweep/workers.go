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

// workerTasks is the number of runs after which a worker is replaced, in case it does not release
// everything.
const workerTasks = 100

// workerPool plays scenarios in processes of this program that each play many, one after the other,
// because loading a compiled module takes as long as a short run. If a process dies only its
// current run is lost.
type workerPool struct {
	mu   sync.Mutex
	idle []*worker
}

// worker is such a process.
type worker struct {
	modules   [2]string
	cmd       *exec.Cmd
	stdin     io.WriteCloser
	responses *json.Decoder
	stderr    *tailWriter
	cpu       time.Duration // of the tasks that it has finished
	tasks     int
}

// run is a player.
func (ws *workerPool) run(ctx context.Context, s Scenario) outcome {
	o := outcome{scenario: s}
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

// do gives a task to a worker and records the result in the outcome. If an idle worker has died
// another one takes the task.
func (ws *workerPool) do(ctx context.Context, o *outcome) error {
	for {
		w, err := ws.take(ctx, [2]string{o.scenario.Module, o.scenario.Before})
		if err != nil {
			return err
		}
		sent := json.NewEncoder(w.stdin).Encode(o.scenario)
		if sent != nil && w.tasks > 0 && ctx.Err() == nil {
			_ = w.end() // it is dead already
			continue
		}
		var done response
		if sent == nil {
			sent = w.await(o.scenario.Timeout+responseGrace, &done)
		}
		if sent != nil {
			ended := w.end()
			o.output = w.stderr.kept
			if state := w.cmd.ProcessState; state != nil {
				o.cpu = state.UserTime() + state.SystemTime() - w.cpu
			}
			return fmt.Errorf("the run did not write a report: %w", errors.Join(ended, sent))
		}
		o.report, o.cpu, o.output, o.log = done.Report, done.CPU, done.Output, done.Log
		if done.Report == nil {
			err = errors.New(done.Error)
		}
		w.cpu += done.CPU
		if w.tasks++; done.Last || w.tasks >= workerTasks {
			return errors.Join(err, w.end())
		}
		ws.mu.Lock()
		defer ws.mu.Unlock()
		ws.idle = append(ws.idle, w)
		return err
	}
}

// responseGrace is how much longer than the run's limit the program waits for the answer of its
// worker. A guest that computes without host calls blocks the only thread, so that the limit inside
// the worker has no effect.
var responseGrace = 30 * time.Second

// errNoResponse is the error about a worker that was killed because it did not answer.
var errNoResponse = errors.New("timed out because a simulated process appears to be in an infinite loop")

// await waits for the worker's answer.
func (w *worker) await(limit time.Duration, done *response) error {
	var late atomic.Bool
	t := time.AfterFunc(limit, func() {
		late.Store(true)
		_ = w.cmd.Process.Kill() // it may have ended already
	})
	defer t.Stop()
	err := w.responses.Decode(done)
	if err != nil && late.Load() {
		err = fmt.Errorf("%w (limit %v)", errNoResponse, limit)
	}
	return err
}

// take returns an idle worker with the modules, or a new one that replaces an idle one with others.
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
		_ = w.end() // how it ends says nothing about the runs, which have been answered for
	}
	return startWorker(ctx, modules)
}

func startWorker(ctx context.Context, modules [2]string) (*worker, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("locate the current executable: %w", err)
	}
	w := &worker{modules: modules, cmd: exec.CommandContext(ctx, program, "worker"), stderr: &tailWriter{max: maxKeptOutput}}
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

// end tells the worker to end and waits for it.
func (w *worker) end() error {
	err := w.stdin.Close()
	if errors.Is(err, os.ErrClosed) {
		err = nil
	}
	if ended := w.cmd.Wait(); ended != nil {
		err = errors.Join(err, fmt.Errorf("worker: %w: %s", ended, bytes.TrimSpace(w.stderr.kept)))
	}
	return err
}

// close ends the idle workers. When no scenario is being played these are all. Their exit status
// does not matter.
func (ws *workerPool) close() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, w := range ws.idle {
		_ = w.end()
	}
	ws.idle = nil
}
