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

	storeclient "holdfast/internal/client"
	"holdfast/jepsen"
	"holdfast/jepsen/etcdv2"
	"holdfast/jepsen/process"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// keySet tracks the writes below one directory, which is also a v3 prefix.
type keySet struct {
	dir    string
	last   atomic.Int64
	v2, v3 process.Ledger
}

func (s *state) keySet(name string) *keySet {
	if s.keySets[name] == nil {
		s.keySets[name] = &keySet{dir: "/" + name}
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

// v3Client returns a client that the caller must close. user is USER:PASSWORD, or empty.
func v3Client(endpoint, user string) (*storeclient.Client, error) {
	c, err := storeclient.New([]string{endpoint}, timeout)
	if err != nil {
		return nil, err
	}
	if name, password, ok := strings.Cut(user, ":"); ok {
		c.Authenticate(name, password)
	}
	return c, nil
}

// put writes a new key with both APIs, and records each write that is acknowledged. Value lengths vary, to produce log
// records of different sizes.
func (k *keySet) put(ctx context.Context, c *etcdv2.Client, endpoint string) (key, value string, err error) {
	n := int(k.last.Add(1))
	key = fmt.Sprintf("%s/%06d", k.dir, n)
	value = strconv.Itoa(n) + strings.Repeat("v", n%100)
	if _, err := send(ctx, c, endpoint, jepsen.Operation{Op: jepsen.Write, Key: key, Arg: value}); err != nil {
		return "", "", err
	}
	k.v2.Add(key, value)

	v3, err := v3Client(endpoint, c.User)
	if err != nil {
		return "", "", err
	}
	defer v3.Close()
	request := &pb.PutRequest{Key: []byte(key), Value: []byte(value)}
	if err := v3.WriteV3(ctx, "kv/put", request, new(pb.PutResponse)); err != nil {
		return "", "", fmt.Errorf("v3 put of %s via %s: %w", key, endpoint, err)
	}
	k.v3.Add(key, value)
	return key, value, nil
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
	return s.eachNode(args[1:], func(ctx context.Context, n *process.Node) error {
		return errors.Join(k.verifyV2(ctx, c, n), k.verifyV3(ctx, c.User, n))
	})
}

func (k *keySet) verifyV2(ctx context.Context, c *etcdv2.Client, n *process.Node) error {
	dir, err := send(ctx, c, n.ClientURL, jepsen.Operation{Op: jepsen.List, Key: k.dir})
	if err != nil {
		return err
	}
	found := map[string]string{}
	for _, child := range dir.Nodes {
		found[child.Key] = child.Value
	}
	return k.v2.Check(n.Name+" (v2)", k.dir, found)
}

func (k *keySet) verifyV3(ctx context.Context, user string, n *process.Node) error {
	c, err := v3Client(n.ClientURL, user)
	if err != nil {
		return err
	}
	defer c.Close()
	key, end := storeclient.PrefixRange(k.dir + "/")
	response := new(pb.RangeResponse)
	if err := c.ReadV3(ctx, "kv/range", &pb.RangeRequest{Key: key, RangeEnd: end}, response); err != nil {
		return fmt.Errorf("v3 range of %s via %s: %w", key, n.ClientURL, err)
	}
	return k.v3.CheckV3(n.Name, k.dir, response.Kvs)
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

// writeAndRead writes through each node in turn, and reads every acknowledged v2 key from the next node.
func (w *workload) writeAndRead(ctx context.Context, c *etcdv2.Client, first int) {
	defer c.Close()
	for i := first; !w.stopping.Load() && process.Sleep(ctx, loadPause); i++ {
		if key, value, err := w.keys.put(ctx, c, w.endpoint(i)); err == nil {
			if got, err := send(ctx, c, w.endpoint(i+1), jepsen.Operation{Op: jepsen.Read, Key: key}); err == nil &&
				got.Result != value {
				w.fail("%w: stale read of %s from %s", process.ErrLost, key, w.endpoint(i+1))
			}
		}
	}
}

// watch records all v2 events. Every second, it resumes on the next node.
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

// awaitWatch waits until the watch has seen every acknowledged v2 write, and returns all violations.
func (w *workload) awaitWatch() error {
	for deadline := time.Now().Add(timeout); ; time.Sleep(loadPause) {
		w.mu.Lock()
		missed := w.keys.v2.Check("the watch", w.keys.dir, w.watched)
		err := w.err
		w.mu.Unlock()
		if err != nil || missed == nil {
			return err
		}
		if time.Now().After(deadline) {
			return missed
		}
	}
}
