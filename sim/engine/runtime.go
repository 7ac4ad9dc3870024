package engine

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"

	"holdfast/sim/engine/internal/wasm"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/experimental"
)

// ErrModule is wrapped by errors about a guest module that cannot be run.
var ErrModule = errors.New("invalid module")

// Runtime holds compiled guest modules and the host functions that they call. Creating one costs as much as a short
// run, so it can be reused. Any number of worlds can use it, even concurrently, and they do not affect each other.
type Runtime struct {
	runtime wazero.Runtime
	modules []*readyModule
	cache   wazero.CompilationCache
	lost    atomic.Bool // a guest was abandoned; see Lost
}

// readyModule is a compiled module with its data section moved into a pool of initialized memories.
type readyModule struct {
	hash     string // ModuleHash of the module
	compiled wazero.CompiledModule
	memory   memoryPool
}

func (r *readyModule) ready(ctx context.Context, compiler wazero.Runtime, module []byte) (err error) {
	r.hash = ModuleHash(module)
	code, image := wasm.SplitImage(module)
	r.memory.image = image
	ctx = experimental.WithCompilationWorkers(ctx, runtime.GOMAXPROCS(0))
	r.compiled, err = compiler.CompileModule(ctx, wasm.Optimize(code))
	return err
}

// NewRuntime compiles modules, which must not be modified afterward. If cacheDir is not empty, compiled code is cached
// there.
func NewRuntime(ctx context.Context, cacheDir string, modules ...[]byte) (*Runtime, error) {
	e := &Runtime{}
	if cacheDir != "" {
		cache, err := wazero.NewCompilationCacheWithDir(cacheDir)
		if err != nil {
			return nil, fmt.Errorf("compilation cache: %s: %w; specify a different directory", cacheDir, err)
		}
		e.cache = cache
	}
	e.runtime = wazero.NewRuntimeWithConfig(ctx, runtimeConfig(e.cache))
	for _, module := range modules {
		r := &readyModule{}
		if err := r.ready(ctx, e.runtime, module); err != nil {
			return nil, errors.Join(fmt.Errorf("%w: compile module %s: %w; rebuild it", ErrModule, r.hash, err),
				e.Close(ctx))
		}
		e.modules = append(e.modules, r)
	}
	moveCodeToLargePages()
	if err := errors.Join(e.exportWASI(ctx), e.exportHostCalls(ctx)); err != nil {
		return nil, errors.Join(fmt.Errorf("host functions: %w", err), e.Close(ctx))
	}
	return e, nil
}

// Has reports whether the runtime is usable and its first modules are the given ones.
func (e *Runtime) Has(modules ...[]byte) bool {
	return !e.Lost() && len(modules) <= len(e.modules) &&
		slices.EqualFunc(e.modules[:len(modules)], modules, func(r *readyModule, module []byte) bool {
			return r.hash == ModuleHash(module)
		})
}

// Lost reports whether a run was abandoned while a guest was looping without host calls. Such a guest cannot be
// interrupted, so the runtime is unusable and the host process should exit.
func (e *Runtime) Lost() bool { return e.lost.Load() }

// Close frees the resources of the runtime. Call it after the last run.
func (e *Runtime) Close(ctx context.Context) error {
	if e.Lost() {
		return nil // the abandoned guest is still executing the code that Close would free
	}
	ctx = context.WithoutCancel(ctx)
	err := e.runtime.Close(ctx)
	for _, r := range e.modules {
		err = errors.Join(err, r.memory.close())
	}
	if e.cache != nil {
		err = errors.Join(err, e.cache.Close(ctx))
	}
	return err
}
