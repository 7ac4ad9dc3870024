package sweep

import (
	"bytes"
	"os"
	"sync"

	"holdfast/sim"
)

// readFile is a cached module and its file metadata.
type readFile struct {
	info   os.FileInfo
	module []byte
}

// lastRead caches the two most recently read modules, because a worker uses the same modules for many runs.
var lastRead struct {
	sync.Mutex
	files [2]readFile
	next  int
}

// readModule reads a guest module, using the cache if the file is unchanged. The caller must not modify the result.
func readModule(name string) ([]byte, error) {
	lastRead.Lock()
	defer lastRead.Unlock()
	info, err := os.Stat(name)
	if err == nil {
		for _, f := range lastRead.files {
			if f.info != nil && os.SameFile(f.info, info) && f.info.Size() == info.Size() &&
				f.info.ModTime().Equal(info.ModTime()) {
				return f.module, nil
			}
		}
	}
	module, err := os.ReadFile(name)
	if err != nil {
		return nil, Usagef("module: %w; build it with make guest, or specify a different file with --module", err)
	}
	if !bytes.HasPrefix(module, []byte("\x00asm")) {
		return nil, Usagef("module: %s is not a WebAssembly module; build it with make guest", name)
	}
	if info != nil {
		lastRead.files[lastRead.next] = readFile{info: info, module: module}
		lastRead.next = (lastRead.next + 1) % len(lastRead.files)
	}
	return module, nil
}

// ReadLog reads a decision log from a file.
func ReadLog(name string) (*sim.Decisions, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, Usagef("log: %w; specify a file written by run --log", err)
	}
	defer f.Close()
	d, err := sim.ReadDecisions(f)
	if err != nil {
		return nil, Usagef("log: %s: %w", f.Name(), err)
	}
	return d, nil
}
