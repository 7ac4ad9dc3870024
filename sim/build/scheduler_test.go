//go:build gate

package build

import (
	"bytes"
	"context"
	"fmt"
	"math/rand"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"holdfast/sim/patch"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tetratelabs/wazero"
	wasi "github.com/tetratelabs/wazero/imports/wasi_snapshot_preview1"
)

// turns prints the order in which goroutines acquired a mutex, and then how nonblocking goroutines interleaved while
// reading the clock or syncing a file.
const turns = `package main

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
)

func main() {
	var mu sync.Mutex
	var wg sync.WaitGroup
	var order strings.Builder
	mu.Lock()
	for i := range 10 {
		wg.Go(func() {
			mu.Lock()
			fmt.Fprint(&order, i)
			mu.Unlock()
		})
	}
	mu.Unlock()
	wg.Wait()
	fmt.Println(order.String(), share(func(int) { time.Now() }), share(syncs()))
}

func syncs() func(int) {
	var files [2]*os.File
	for i := range files {
		f, err := os.Create(fmt.Sprint("/f", i))
		if err != nil {
			panic(err)
		}
		files[i] = f
	}
	return func(i int) {
		if err := files[i].Sync(); err != nil {
			panic(err)
		}
	}
}

func share(what func(int)) string {
	var wg sync.WaitGroup
	var order strings.Builder
	for i := range 2 {
		wg.Go(func() {
			for range 64 {
				what(i)
				fmt.Fprint(&order, i)
			}
		})
	}
	wg.Wait()
	return order.String()
}
`

// buildTurns builds the program above and returns a function that runs it with a seed.
func buildTurns(t *testing.T, plain bool) func(seed int64) []string {
	run := buildPrinting(t, turns, plain)
	return func(seed int64) []string { return run(seed, "", "") }
}

// programs are linked into one guest, because each build takes seconds. Only the first works with the unmodified
// runtime.
var programs = []string{turns, updates, overtakes, collected, orders, pays, frames}

// guests caches the compiled guests for the duration of the tests, by PlainScheduler.
var guests = map[bool]wazero.CompiledModule{}

var testRuntime = sync.OnceValue(func() wazero.Runtime {
	r := wazero.NewRuntime(context.Background())
	wasi.MustInstantiate(context.Background(), r)
	_, err := r.NewHostModuleBuilder("sim").
		NewFunctionBuilder().WithFunc(func() int32 { return 0 }).Export("sync_micros").
		Instantiate(context.Background())
	if err != nil {
		panic(err)
	}
	return r
})

// compileGuest builds a guest that runs the program whose index is its name.
func compileGuest(t *testing.T, plain bool) wazero.CompiledModule {
	dir := t.TempDir()
	imports := ""
	calls := ""
	write := func(name, text string) {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	for i, program := range programs {
		if i == 0 || !plain {
			write(fmt.Sprintf("p%d/p.go", i),
				strings.NewReplacer("package main", "package p", "func main()", "func Main()").Replace(program))
			imports += fmt.Sprintf("import p%d \"guest/p%[1]d\"\n", i)
			calls += fmt.Sprintf("case \"%d\": p%[1]d.Main()\n", i)
		}
	}
	write("go.mod", "module guest\n\ngo 1.27.0\n")
	write("main.go", "package main\nimport \"os\"\n"+imports+"func main() {\nswitch os.Args[0] {\n"+calls+"}\n}\n")
	out := filepath.Join(dir, "guest.wasm")
	require.NoError(t, Compile(t.Context(), Options{Package: ".", Sources: patch.Sources{Dir: dir}, Out: out, PlainScheduler: plain}))
	module, err := os.ReadFile(out)
	require.NoError(t, err)
	compiled, err := testRuntime().CompileModule(t.Context(), module)
	require.NoError(t, err)
	return compiled
}

// buildPrinting builds a program that prints three words. The returned function runs it with a seed and an optional
// environment variable.
func buildPrinting(t *testing.T, program string, plain bool) func(seed int64, variable, value string) []string {
	if guests[plain] == nil {
		guests[plain] = compileGuest(t, plain)
	}
	r := testRuntime()
	compiled := guests[plain]
	return func(seed int64, variable, value string) []string {
		var stdout bytes.Buffer
		c := wazero.NewModuleConfig().WithName("").WithArgs(fmt.Sprint(slices.Index(programs, program))).WithStdout(&stdout).WithStderr(os.Stderr).
			WithRandSource(rand.New(rand.NewSource(seed))).
			WithFSConfig(wazero.NewFSConfig().WithDirMount(t.TempDir(), "/"))
		if value != "" {
			c = c.WithEnv(variable, value)
		}
		m, err := r.InstantiateModule(t.Context(), compiled, c)
		require.NoError(t, err)
		require.NoError(t, m.Close(t.Context()))
		said := strings.Fields(stdout.String())
		require.Len(t, said, 3)
		return said
	}
}

// The seed determines the order of runnable goroutines, which also yield where a thread could be descheduled.
func TestSeedDeterminesSchedule(t *testing.T) {
	run := buildTurns(t, false)
	seen := [3]map[string]bool{{}, {}, {}}
	const seeds = 8
	for seed := range int64(seeds) {
		said := run(seed)
		assert.Equal(t, said, run(seed), "one seed, two schedules")
		for i, order := range said {
			seen[i][order] = true
		}
	}
	for i, what := range []string{"a mutex", "the clock", "fsync"} {
		assert.Greater(t, len(seen[i]), seeds/2, "different schedules around %s", what)
	}
}

// The build fails if the patches do not apply to the Go runtime.
func TestRuntimePatchesMustApply(t *testing.T) {
	require.NoError(t, patch.Check(t.Context(), patch.Sources{}, scheduler))
}
