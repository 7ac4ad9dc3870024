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
	"time"

	"holdfast/sim"

	"github.com/shirou/gopsutil/v4/process"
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
	cpu       time.Duration // last result of cpuTime
	tasks     int
}

// run runs a scenario on a worker. It implements runner.
func (ws *workerPool) run(ctx context.Context, s Scenario) runResult {
	o := runResult{scenario: s}
	o.err = cmp.Or(ws.do(ctx, &o), context.Cause(ctx))
	switch {
	case errors.Is(o.err, errNoResponse):
		o.report = &Result{Seed: Hex(s.Seed), Nodes: s.Nodes, Verdict: sim.VerdictTimeout, Detail: o.err.Error()}
		o.err = nil
	case errors.Is(o.err, errCPULimit):
		o.report = &Result{Seed: Hex(s.Seed), Nodes: s.Nodes, Verdict: sim.VerdictLiveness, Fired: "cpu", Detail: o.err.Error()}
		o.err = nil
	case o.err != nil:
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
			done, sent = w.await(o.scenario)
		}
		o.cpu = done.CPU
		if sent != nil {
			ended := w.stop()
			o.output = w.stderr.kept
			return fmt.Errorf("the run did not write a report: %w", errors.Join(ended, sent))
		}
		o.report = done.Report
		o.output = done.Output
		o.log = done.Log
		o.diagnosis = done.Diagnosis
		if done.Report == nil {
			err = errors.New(done.Error)
		}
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

// errCPULimit indicates that a worker was killed because its run exceeded Scenario.cpuLimit.
var errCPULimit = errors.New("CPU time limit exceeded")

// superviseEvery is the interval at which the limits of a run are checked.
const superviseEvery = 250 * time.Millisecond

// await reads the worker's response, and kills the worker if it exceeds a limit of the scenario first. If there is no
// response, only its CPU time is set.
func (w *worker) await(s Scenario) (response, error) {
	var r response
	decoded := make(chan error)
	go func() { decoded <- w.responses.Decode(&r) }()
	ticker := time.NewTicker(superviseEvery)
	defer ticker.Stop()
	timeout := time.After(s.Timeout + responseGrace)
	start := w.cpuTime()
	var exceeded error
	for exceeded == nil {
		select {
		case err := <-decoded:
			if err != nil {
				r.CPU = w.cpuTime() - start
			}
			return r, err
		case <-timeout:
			exceeded = fmt.Errorf("%w (limit %v)", errNoResponse, s.Timeout+responseGrace)
		case <-ticker.C:
			if s.cpuLimit > 0 && w.cpuTime()-start > s.cpuLimit {
				exceeded = fmt.Errorf("%w (limit %v)", errCPULimit, s.cpuLimit)
			}
		}
	}
	used := w.cpuTime() - start
	_ = w.cmd.Process.Kill() // the process may have exited already
	<-decoded
	return response{CPU: used}, exceeded
}

// cpuTime returns the CPU time that the worker has used, or the last known value if the worker has exited.
func (w *worker) cpuTime() time.Duration {
	p := process.Process{Pid: int32(w.cmd.Process.Pid)}
	if times, err := p.Times(); err == nil {
		w.cpu = time.Duration((times.User + times.System) * float64(time.Second))
	}
	return w.cpu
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
