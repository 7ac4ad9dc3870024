package script

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/etcdv2"
	"holdfast/jepsen/process"
)

// errLost indicates that a node's response lacked an acknowledged write. This error is never retried.
var errLost = errors.New("acknowledged writes are lost")

// keySet tracks the acknowledged writes below one directory. Each key is written only once, because the outcome of
// a failed write is unknown.
type keySet struct {
	dir   string
	last  atomic.Int64
	mu    sync.Mutex
	acked map[string]string
}

func (s *state) keySet(name string) *keySet {
	if s.keySets[name] == nil {
		s.keySets[name] = &keySet{dir: "/" + name, acked: map[string]string{}}
	}
	return s.keySets[name]
}

// keyClient returns a client that the caller must close.
func (s *state) keyClient() *etcdv2.Client {
	return &etcdv2.Client{
		User:         s.ts.Getenv("HOLDFAST_USERNAME"),
		Timeout:      timeout,
		WatchTimeout: time.Second,
		Now:          func() int64 { return 0 },
	}
}

// send performs an operation, and returns an error unless it succeeds.
func send(ctx context.Context, c *etcdv2.Client, endpoint string, o jepsen.Operation) (jepsen.Operation, error) {
	c.Endpoint = endpoint
	o = c.Do(ctx, o)
	if o.Outcome != jepsen.OK {
		return o, fmt.Errorf("%s of %s via %s: %s", o.Op, o.Key, endpoint, o.Error)
	}
	return o, nil
}

// put writes a new key and records it if acknowledged. Value lengths vary, to produce log records of different sizes.
func (k *keySet) put(ctx context.Context, c *etcdv2.Client, endpoint string) (key, value string, err error) {
	n := int(k.last.Add(1))
	key = fmt.Sprintf("%s/%06d", k.dir, n)
	value = strconv.Itoa(n) + strings.Repeat("v", n%100)
	if _, err := send(ctx, c, endpoint, jepsen.Operation{Op: jepsen.Write, Key: key, Arg: value}); err != nil {
		return "", "", err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.acked[key] = value
	return key, value, nil
}

// missing returns the acknowledged keys that are absent from found or have a different value.
func (k *keySet) missing(found map[string]string) (keys []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for key, value := range k.acked {
		if found[key] != value {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

func (s *state) write(args []string) error {
	k := s.keySet(args[0])
	count := s.number(args[1])
	names := args[2:]
	i := slices.IndexFunc(names, func(name string) bool { return s.node(name).Running() })
	if i < 0 {
		return process.ErrNotRunning
	}
	c := s.keyClient()
	defer c.Close()
	for range count {
		if _, _, err := k.put(s.ctx, c, s.node(names[i]).ClientURL); err != nil {
			return err
		}
	}
	return nil
}

func (s *state) verify(args []string) error {
	k := s.keySets[args[0]]
	if k == nil {
		s.ts.Fatalf("unknown key set %q", args[0])
	}
	c := s.keyClient()
	defer c.Close()
	return s.eachNode(args[1:], func(ctx context.Context, n *node) error {
		dir, err := send(ctx, c, n.ClientURL, jepsen.Operation{Op: jepsen.List, Key: k.dir})
		if err != nil {
			return err
		}
		found := map[string]string{}
		for _, child := range dir.Nodes {
			found[child.Key] = child.Value
		}
		if lost := k.missing(found); len(lost) > 0 {
			return fmt.Errorf("%w: %s is missing %d keys, starting with %s", errLost, n.Name, len(lost), lost[0])
		}
		return nil
	})
}

// loadPause is the pause between the requests of a background client.
const loadPause = 20 * time.Millisecond

// workload is a set of background clients. They tolerate failed requests, but not wrong responses.
type workload struct {
	keys      *keySet
	endpoints []string
	stopping  atomic.Bool // signals the writers to stop

	mu      sync.Mutex
	watched map[string]string
	err     error
}

func (s *state) load(args []string) error {
	const writerCount = 4
	w := &workload{keys: s.keySet(args[0]), watched: map[string]string{}}
	for _, name := range args[1:] {
		w.endpoints = append(w.endpoints, s.node(name).ClientURL)
	}
	// Write once before returning, so that the workload always has something to check.
	if err := s.write([]string{args[0], "1", args[1]}); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(s.ctx)
	var writers sync.WaitGroup
	for i := range writerCount {
		c := s.keyClient()
		writers.Go(func() { w.writeAndRead(ctx, c, i) })
	}
	watcher := s.keyClient()
	s.background.Go(func() { w.watch(ctx, watcher) })
	s.background.Go(writers.Wait)
	s.pending = append(s.pending, func() (string, error) {
		defer cancel()
		w.stopping.Store(true)
		writers.Wait()
		return "", w.awaitWatch()
	})
	return nil
}

func (w *workload) endpoint(i int) string { return w.endpoints[i%len(w.endpoints)] }

func (w *workload) fail(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = errors.Join(w.err, fmt.Errorf(format, args...))
}

// writeAndRead writes through each node in turn, and reads every acknowledged key from the next node.
func (w *workload) writeAndRead(ctx context.Context, c *etcdv2.Client, first int) {
	defer c.Close()
	for i := first; !w.stopping.Load() && process.Sleep(ctx, loadPause); i++ {
		if key, value, err := w.keys.put(ctx, c, w.endpoint(i)); err == nil {
			if got, err := send(ctx, c, w.endpoint(i+1), jepsen.Operation{Op: jepsen.Read, Key: key}); err == nil &&
				got.Result != value {
				w.fail("%w: stale read of %s from %s", errLost, key, w.endpoint(i+1))
			}
		}
	}
}

// watch records all events. Every second, it resumes on the next node.
func (w *workload) watch(ctx context.Context, c *etcdv2.Client) {
	defer c.Close()
	const unavailable = 300 // the error code of a node that cannot serve requests now
	for i, next := 0, uint64(1); process.Sleep(ctx, loadPause); i++ {
		o, err := send(ctx, c, w.endpoint(i), jepsen.Operation{
			Op:           jepsen.Stream,
			Key:          w.keys.dir,
			WatchOptions: jepsen.WatchOptions{Recursive: true, WaitIndex: next},
		})
		if o.ErrorCode != 0 && o.ErrorCode != unavailable {
			w.fail("watch from index %d: %w", next, err)
			return
		}
		w.mu.Lock()
		for _, e := range o.Events {
			w.watched[e.Key] = e.Value
			next = e.Index + 1
		}
		w.mu.Unlock()
	}
}

// awaitWatch waits until the watch has seen every acknowledged write, and returns all violations.
func (w *workload) awaitWatch() error {
	for deadline := time.Now().Add(timeout); ; time.Sleep(loadPause) {
		w.mu.Lock()
		missed := w.keys.missing(w.watched)
		err := w.err
		w.mu.Unlock()
		if err != nil || len(missed) == 0 {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("the watch missed %d writes, starting with %s", len(missed), missed[0])
		}
	}
}
