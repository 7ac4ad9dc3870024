package script

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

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

type keyNode struct {
	Key, Value    string
	ModifiedIndex uint64
	Nodes         []keyNode
}

func (s *state) keySet(name string) *keySet {
	if s.keySets[name] == nil {
		s.keySets[name] = &keySet{dir: "/" + name, acked: map[string]string{}}
	}
	return s.keySets[name]
}

func (s *state) keyClient() *client { return newClient(s.ts.Getenv("HOLDFAST_USERNAME")) }

// put writes a new key and records it if acknowledged. Value lengths vary, to produce log records of different sizes.
func (k *keySet) put(ctx context.Context, c *client, endpoint string) (key, value string, err error) {
	n := int(k.last.Add(1))
	key, value = fmt.Sprintf("%s/%06d", k.dir, n), strconv.Itoa(n)+strings.Repeat("v", n%100)
	status, body, err := c.fetch(ctx, http.MethodPut, endpoint+"/v2/keys"+key+"?value="+value)
	if err != nil {
		return "", "", fmt.Errorf("write %s: %w", key, err)
	}
	if status/100 != 2 {
		return "", "", fmt.Errorf("write %s: status %d: %s", key, status, body)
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

// get performs a linearizable read. It returns an empty node if the key does not exist.
func get(ctx context.Context, c *client, endpoint, key string) (keyNode, error) {
	var response struct{ Node keyNode }
	status, body, err := c.fetch(ctx, http.MethodGet, endpoint+"/v2/keys"+key+"?quorum=true")
	if err == nil && status != http.StatusOK && status != http.StatusNotFound {
		err = fmt.Errorf("status %d: %s", status, body)
	}
	if err == nil {
		err = json.Unmarshal(body, &response)
	}
	if err != nil {
		return keyNode{}, fmt.Errorf("read %s from %s: %w", key, endpoint, err)
	}
	return response.Node, nil
}

func (s *state) write(args []string) error {
	k, count, names := s.keySet(args[0]), s.number(args[1]), args[2:]
	i := slices.IndexFunc(names, func(name string) bool { return s.node(name).Running() })
	if i < 0 {
		return process.ErrNotRunning
	}
	c := s.keyClient()
	defer c.transport.CloseIdleConnections()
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
	defer c.transport.CloseIdleConnections()
	return s.eachNode(args[1:], func(ctx context.Context, n *node) error {
		dir, err := get(ctx, c, n.ClientURL, k.dir)
		if err != nil {
			return err
		}
		found := map[string]string{}
		for _, child := range dir.Nodes {
			found[child.Key] = child.Value
		}
		if lost := k.missing(found); len(lost) > 0 {
			return fmt.Errorf("%w: %s lacks %d keys, starting with %s", errLost, n.Name, len(lost), lost[0])
		}
		return nil
	})
}

// loadPause is the pause between the requests of a background client.
const loadPause = 20 * time.Millisecond

// workload is a set of background clients. They tolerate failed requests, but not wrong responses.
type workload struct {
	keys      *keySet
	client    *client
	endpoints []string
	stopping  atomic.Bool // signals the writers to stop

	mu      sync.Mutex
	watched map[string]string
	err     error
}

func (s *state) load(args []string) error {
	const writerCount = 4
	w := &workload{keys: s.keySet(args[0]), client: s.keyClient(), watched: map[string]string{}}
	for _, name := range args[1:] {
		w.endpoints = append(w.endpoints, s.node(name).ClientURL)
	}
	// Write once before returning, so that the workload always has something to check.
	if _, _, err := w.keys.put(s.ctx, w.client, w.endpoints[0]); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(s.ctx)
	var writers sync.WaitGroup
	for i := range writerCount {
		writers.Go(func() { w.writeAndRead(ctx, i) })
	}
	s.background.Go(func() {
		w.watch(ctx)
		writers.Wait()
		w.client.transport.CloseIdleConnections()
	})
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
func (w *workload) writeAndRead(ctx context.Context, first int) {
	for i := first; ctx.Err() == nil && !w.stopping.Load(); i++ {
		if key, value, err := w.keys.put(ctx, w.client, w.endpoint(i)); err == nil {
			if got, err := get(ctx, w.client, w.endpoint(i+1), key); err == nil && got.Value != value {
				w.fail("%w: stale read of %s from %s", errLost, key, w.endpoint(i+1))
			}
		}
		time.Sleep(loadPause)
	}
}

// watch records all events. Every second, it resumes on the next node.
func (w *workload) watch(ctx context.Context) {
	for i, next := 0, uint64(1); ctx.Err() == nil; i++ {
		next = w.stream(ctx, w.endpoint(i), next)
		time.Sleep(loadPause)
	}
}

// stream records the events of one watch from an index, and returns the index to resume from.
func (w *workload) stream(ctx context.Context, endpoint string, next uint64) uint64 {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	response, err := w.client.open(ctx, http.MethodGet,
		fmt.Sprintf("%s/v2/keys%s?wait=true&stream=true&recursive=true&waitIndex=%d", endpoint, w.keys.dir, next))
	if err != nil {
		return next
	}
	defer response.Body.Close()
	for events := json.NewDecoder(response.Body); ; {
		var event struct {
			Node      keyNode
			ErrorCode int
		}
		if events.Decode(&event) != nil || response.StatusCode >= http.StatusInternalServerError {
			return next
		}
		if event.ErrorCode != 0 {
			w.fail("watch from index %d on %s: error code %d", next, endpoint, event.ErrorCode)
			return 0
		}
		w.mu.Lock()
		w.watched[event.Node.Key], next = event.Node.Value, event.Node.ModifiedIndex+1
		w.mu.Unlock()
	}
}

// awaitWatch waits until the watch has seen every acknowledged write, and returns all violations.
func (w *workload) awaitWatch() error {
	for deadline := time.Now().Add(timeout); ; time.Sleep(loadPause) {
		w.mu.Lock()
		missed, err := w.keys.missing(w.watched), w.err
		w.mu.Unlock()
		if err != nil || len(missed) == 0 {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("the watch missed %d writes, starting with %s", len(missed), missed[0])
		}
	}
}
