package sweep

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"holdfast/sim/engine"
	"holdfast/sim/internal/cputime"
)

// response is a worker's result for one scenario.
type response struct {
	Report    *Result       // nil if the run could not start
	Error     string        // reason that the run could not start
	CPU       time.Duration // user and system CPU time, excluding the time to load the modules
	Output    []byte
	Log       []byte // the decision log
	Diagnosis string // result of Diagnose
	Last      bool   // the worker exits because a guest cannot be interrupted
}

// Serve implements the worker process: it reads scenarios as JSON lines and writes one response for each. It returns at
// the end of the input. Programs that use this package must call it when their only argument is "worker".
func Serve(ctx context.Context, stdin io.Reader, stdout io.Writer) (err error) {
	cache := &runtimeCache{}
	defer func() { err = errors.Join(err, cache.clear(ctx)) }()
	in := json.NewDecoder(stdin)
	out := json.NewEncoder(stdout)
	for {
		var s Scenario
		if err := in.Decode(&s); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return Usagef("task: %w; send one JSON value per line", err)
		}
		r, err := cache.run(ctx, s)
		if err != nil {
			r.Error = err.Error()
		}
		if err := out.Encode(r); err != nil {
			return fmt.Errorf("write response: %w", err)
		}
		if r.Last {
			return nil
		}
	}
}

// runtimeCache keeps the last run's compiled modules for reuse by the next run.
type runtimeCache struct{ runtime *engine.Runtime }

func (c *runtimeCache) run(ctx context.Context, s Scenario) (response, error) {
	o, err := s.Load()
	if err == nil && (c.runtime == nil || !c.runtime.Has(o.Modules()...)) {
		if err = c.clear(ctx); err == nil {
			c.runtime, err = engine.NewRuntime(ctx, o.CacheDir, o.Modules()...)
		}
	}
	if err != nil {
		return response{}, err
	}
	before := cputime.Used()
	var output, log bytes.Buffer
	o.Runtime = c.runtime
	if s.UntilStep == 0 {
		o.Log = &log
	}
	simulate := RunOnce
	if s.Twice {
		simulate = RunTwice
	}
	rep, err := simulate(ctx, o, s.Timeout, &output)
	diagnosis := ""
	if err != nil {
		fmt.Fprintln(&output, err)
	} else {
		fmt.Fprintln(&output, rep.Line())
		diagnosis = Diagnose(rep, o.Recording)
	}
	return response{
		Report:    NewResult(s, o, rep, err),
		CPU:       cputime.Used() - before,
		Output:    output.Bytes(),
		Log:       log.Bytes(),
		Diagnosis: diagnosis,
		Last:      c.runtime.Lost(),
	}, nil
}

func (c *runtimeCache) clear(ctx context.Context) error {
	e := c.runtime
	c.runtime = nil
	if e == nil {
		return nil
	}
	return e.Close(ctx)
}
