package main

import (
	"bytes"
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

// workers plays scenarios in processes of this program that each play many, one after the other,
// because loading a compiled module takes as long as a short run. If a process dies only its
// current run is lost.
type workers struct {
	mu   sync.Mutex
	idle []*worker
}

// worker is such a process.
type worker struct {
	modules [2]string
	cmd     *exec.Cmd
	stdin   io.WriteCloser
	answers *json.Decoder
	stderr  *tail
	cpu     time.Duration // of the tasks that it has finished
	tasks   int
}

// play is a player.
func (ws *workers) play(ctx context.Context, s scenario, extra ...string) outcome {
	o := outcome{scenario: s, code: -1}
	o.err = o.collect(ctx, s.command(), extra, ws.do)
	if errors.Is(o.err, errNoAnswer) {
		o.report = &runResult{Seed: hex(s.seed), Nodes: s.nodes, Verdict: sim.VerdictTimeout, Detail: o.err.Error()}
		o.code, o.err = sim.VerdictTimeout.ExitCode(), nil
	}
	if o.err != nil {
		o.err = fmt.Errorf("seed 0x%x: %w", s.seed, o.err)
	}
	return o
}

// do gives a task to a worker and records the result in the outcome. If an idle worker has died
// another one takes the task.
func (ws *workers) do(ctx context.Context, o *outcome, args []string) error {
	for {
		w, err := ws.take(ctx, [2]string{o.scenario.module, o.scenario.before})
		if err != nil {
			return err
		}
		sent := json.NewEncoder(w.stdin).Encode(task{Args: args})
		if sent != nil && w.tasks > 0 && ctx.Err() == nil {
			_ = w.end() // it is dead already
			continue
		}
		var done taskResult
		if sent == nil {
			sent = w.answer(o.scenario.wall+answerSlack, &done)
		}
		if sent != nil {
			ended := w.end()
			o.output = w.stderr.kept
			if state := w.cmd.ProcessState; state != nil {
				o.code, o.cpu = state.ExitCode(), state.UserTime()+state.SystemTime()-w.cpu
			}
			return errors.Join(ended, sent)
		}
		o.code, o.cpu, o.output = done.Code, done.CPU, []byte(done.Output)
		w.cpu += done.CPU
		if w.tasks++; done.Last || w.tasks >= workerTasks {
			return w.end()
		}
		ws.mu.Lock()
		defer ws.mu.Unlock()
		ws.idle = append(ws.idle, w)
		return nil
	}
}

// answerSlack is how much longer than the run's limit the program waits for the answer of its
// worker. A guest that computes without host calls blocks the only thread, so that the limit inside
// the worker has no effect.
var answerSlack = 30 * time.Second

// errNoAnswer is the error about a worker that was killed because it did not answer.
var errNoAnswer = errors.New("timed out because a simulated process appears to be in an infinite loop")

// answer waits for the worker's answer.
func (w *worker) answer(limit time.Duration, done *taskResult) error {
	var late atomic.Bool
	t := time.AfterFunc(limit, func() {
		late.Store(true)
		_ = w.cmd.Process.Kill() // it may have ended already
	})
	defer t.Stop()
	err := w.answers.Decode(done)
	if err != nil && late.Load() {
		err = fmt.Errorf("%w (limit %v)", errNoAnswer, limit)
	}
	return err
}

// take returns an idle worker with the modules, or a new one that replaces an idle one with others.
func (ws *workers) take(ctx context.Context, modules [2]string) (*worker, error) {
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
	w := &worker{modules: modules, cmd: exec.CommandContext(ctx, program, "worker"), stderr: &tail{max: maxKeptOutput}}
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
	w.answers = json.NewDecoder(stdout)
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
func (ws *workers) close() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, w := range ws.idle {
		_ = w.end()
	}
	ws.idle = nil
}
