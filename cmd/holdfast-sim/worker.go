package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"holdfast/cmd/internal/program"
	"holdfast/sim"

	"github.com/urfave/cli/v3"
)

// task is a command line for a worker, without the name of the program.
type task struct {
	Args []string `json:"args"`
}

// taskResult is the answer of a worker. All files of the command have been written by then.
type taskResult struct {
	Code   int           `json:"code"`      // exit status
	CPU    time.Duration `json:"cpu_nanos"` // user and system, for this task
	Output string        `json:"output"`    // the last of it
	Last   bool          `json:"last"`      // the worker ends because it cannot continue
}

// work reads command lines, one line of JSON each, runs them one after the other, and answers each
// with a line. It ends with its input, or when it cannot continue.
func work(ctx context.Context, c *cli.Command, stdout, _ io.Writer) (code int, err error) {
	if _, err := program.Arguments(c, 0, 0); err != nil {
		return 0, err
	}
	cache := &engineCache{}
	defer func() { err = errors.Join(err, cache.clear(ctx)) }()
	in, out := json.NewDecoder(c.Root().Reader), json.NewEncoder(stdout)
	for {
		var e task
		if err := in.Decode(&e); errors.Is(err, io.EOF) {
			return 0, nil
		} else if err != nil {
			return 0, usagef("task: %w; send one JSON value per line", err)
		}
		before, said := cpuTime(), &tail{max: maxKeptOutput}
		code := run(context.WithValue(ctx, engineCacheKey{}, cache), append([]string{c.Root().Name}, e.Args...), said, said)
		lost := cache.engine != nil && cache.engine.Lost()
		if err := out.Encode(taskResult{Code: code, CPU: cpuTime() - before, Output: string(said.kept), Last: lost}); err != nil {
			return 0, fmt.Errorf("write response: %w", err)
		}
		if lost {
			return 0, nil
		}
	}
}

// engineCache keeps the engine for the last modules, because the next run most likely uses the
// same.
type engineCache struct{ engine *sim.Engine }

type engineCacheKey struct{}

// cachedEngine returns the worker's engine for o; nil if this process is not a worker.
func cachedEngine(ctx context.Context, o *sim.Options) (*sim.Engine, error) {
	s, ok := ctx.Value(engineCacheKey{}).(*engineCache)
	if !ok {
		return nil, nil
	}
	if s.engine != nil && s.engine.Runs(o) {
		return s.engine, nil
	}
	err := s.clear(ctx)
	if err == nil {
		s.engine, err = sim.NewEngine(ctx, o)
	}
	return s.engine, err
}

func (s *engineCache) clear(ctx context.Context) error {
	e := s.engine
	if s.engine = nil; e == nil {
		return nil
	}
	return e.Close(ctx)
}
