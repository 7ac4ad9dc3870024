package sim

import (
	"context"
	"errors"
	"fmt"

	"github.com/tetratelabs/wazero"
)

// Engine is a compiled guest module together with the host functions that it calls, and maybe the
// module of an earlier version. To make one costs as much as a short run. So an Engine is used for
// several runs, one after the other. Runs do not influence each other: each process is an instance
// of its own.
type Engine struct {
	runtime wazero.Runtime
	module  readyModule
	before  readyModule // the earlier version; the zero value: none
	cache   wazero.CompilationCache
	world   *world // of the current run, whose processes make the host calls
	lost    bool   // a process of a run did not yield
}

// readyModule is a compiled module without its data, and the memory for its processes, which has
// the data.
type readyModule struct {
	hash     string // ModuleHash of the module
	compiled wazero.CompiledModule
	memory   memories
}

func (r *readyModule) ready(ctx context.Context, runtime wazero.Runtime, module []byte) (err error) {
	r.hash = ModuleHash(module)
	code, image := splitImage(module)
	r.memory.image = image
	r.compiled, err = runtime.CompileModule(ctx, directJumps(code))
	return err
}

// NewEngine compiles Module and, if set, Before of the options. Compiled modules are kept in
// CacheDir if that is set.
func NewEngine(ctx context.Context, o *Options) (*Engine, error) {
	e := &Engine{}
	if o.CacheDir != "" {
		cache, err := wazero.NewCompilationCacheWithDir(o.CacheDir)
		if err != nil {
			return nil, fmt.Errorf("compilation cache: %s: %w; specify a different directory", o.CacheDir, err)
		}
		e.cache = cache
	}
	e.runtime = wazero.NewRuntimeWithConfig(ctx, runtimeConfig(e.cache))
	if err := e.module.ready(ctx, e.runtime, o.Module); err != nil {
		return nil, errors.Join(fmt.Errorf("%w: compile: %w; build it with make guest", ErrModule, err), e.Close(ctx))
	}
	if len(o.Before) > 0 {
		if err := e.before.ready(ctx, e.runtime, o.Before); err != nil {
			return nil, errors.Join(fmt.Errorf("%w: compile the earlier version: %w; build it with .ci/guest-before", ErrModule, err), e.Close(ctx))
		}
	}
	if err := errors.Join(e.exportWASI(ctx), e.exportHostCalls(ctx)); err != nil {
		return nil, errors.Join(fmt.Errorf("host functions: %w", err), e.Close(ctx))
	}
	return e, nil
}

// Runs reports whether the engine was made for the modules of the options.
func (e *Engine) Runs(o *Options) bool {
	return e.module.hash == ModuleHash(o.Module) && (len(o.Before) == 0 || e.before.hash == ModuleHash(o.Before))
}

// Lost reports whether a run was given up while one of its processes computed without a host call.
// Nothing can interrupt that, and it goes on. The engine cannot run anything else, and the host
// process should end.
func (e *Engine) Lost() bool { return e.lost }

// Close frees the resources of the engine. Call it after the last run.
func (e *Engine) Close(ctx context.Context) error {
	if e.lost {
		return nil // the lost process still runs the code that Close would free
	}
	ctx = context.WithoutCancel(ctx)
	err := errors.Join(e.runtime.Close(ctx), e.module.memory.close(), e.before.memory.close())
	if e.cache != nil {
		err = errors.Join(err, e.cache.Close(ctx))
	}
	return err
}
