package conform

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// historyTimeout bounds the wait for an event from the history.
	historyTimeout = 400 * time.Millisecond
	// Live watches are considered complete once their event counts match and are stable for quietTime, or after
	// settleTimeout.
	quietTime     = 40 * time.Millisecond
	settleTimeout = time.Second
	// maxShrinkRuns limits the number of runs spent shrinking a script.
	maxShrinkRuns = 400
)

// Mismatch is a script to which two servers respond differently.
type Mismatch struct {
	Script Script // after shrinking
	Call   int    // index in Script.Calls of the first differing call
	Detail string
}

// String describes the mismatch with curl commands that reproduce it.
func (m *Mismatch) String() string {
	return fmt.Sprintf("seed %d:\n%scall %d differs: %s", m.Script.Seed, m.Script, m.Script.Calls[m.Call].ID, m.Detail)
}

// Compare runs a script on the reference server a and on b. It returns nil if all responses and counters are equal.
// Because events can be delayed on a slow machine, a difference must be confirmed by a second run; transient is true if
// it was not.
func Compare(ctx context.Context, a, b *Client, script Script) (m *Mismatch, transient bool, err error) {
	m, err = compareOnce(ctx, a, b, script)
	if m == nil {
		return nil, false, err
	}
	m, err = compareOnce(ctx, a, b, script)
	if m == nil {
		return nil, true, err
	}
	// Shrink the script: first drop what follows the mismatch, then single calls and parameters.
	candidates := append([]Script{{Seed: script.Seed, Calls: script.Calls[:m.Call+1]}}, script.reductions()...)
	for runs := 0; runs < maxShrinkRuns && len(candidates) > 0; runs++ {
		smaller, err := compareOnce(ctx, a, b, candidates[0])
		if err != nil {
			return nil, false, err
		}
		candidates = candidates[1:]
		if smaller != nil {
			m = smaller
			candidates = smaller.Script.reductions()
		}
	}
	return m, false, nil
}

// compareOnce runs the script on both servers concurrently.
func compareOnce(ctx context.Context, a, b *Client, script Script) (*Mismatch, error) {
	root := a.newRoot()
	runs := [2]*scriptRun{{server: a, root: root}, {server: b, root: root}}
	var group errgroup.Group
	for _, r := range runs {
		group.Go(func() error { return r.execute(ctx, script) })
	}
	err := group.Wait()
	settle(runs[0], runs[1])
	for _, r := range runs {
		for i, watch := range r.live {
			r.responses[i] = watch.close()
		}
		r.server.removeRoot(ctx, root)
	}
	if err := errors.Join(err, ctx.Err()); err != nil {
		return nil, err
	}
	for i := range script.Calls {
		if d := difference(&script.Calls[i], runs[0].responses[i], runs[1].responses[i], runs[0].first,
			runs[1].first); d != "" {
			return &Mismatch{Script: script, Call: i, Detail: d}, nil
		}
	}
	if d := counterDifference(runs[0], runs[1]); d != "" {
		return &Mismatch{Script: script, Call: len(script.Calls) - 1, Detail: d}, nil
	}
	return nil, nil
}

// A scriptRun is one run of a script on one server.
type scriptRun struct {
	server    *Client
	root      string
	first     uint64            // X-Etcd-Index before the first call
	responses []*response       // indexed like Script.Calls
	live      map[int]*exchange // open watches, keyed by index in Script.Calls
	counted   map[string]int    // how much the script added to each counter
}

// errNoIndex is reported for a call that was skipped because its Ref could not be resolved.
var errNoIndex = errors.New("the referenced call did not return an index")

// execute sends all calls. Live watches stay open.
func (r *scriptRun) execute(ctx context.Context, script Script) (err error) {
	if r.first, err = r.server.index(ctx, nil); err != nil {
		return err
	}
	before, err := r.server.counters(ctx)
	if err != nil {
		return err
	}
	r.responses = make([]*response, len(script.Calls))
	r.live = map[int]*exchange{}
	indexes := map[int]uint64{} // the modifiedIndex of each change, by call ID
	for i, call := range script.Calls {
		req, ok := call.request(r.root, indexes)
		switch {
		case !ok:
			r.responses[i] = &response{err: errNoIndex}
		case call.Watch == LiveWatch:
			r.live[i] = r.server.start(ctx, req, requestTimeout)
		case call.Watch == HistoryWatch:
			watch := r.server.start(ctx, req, requestTimeout)
			watch.wait(historyTimeout)
			r.responses[i] = watch.close()
		default:
			r.responses[i] = r.server.do(ctx, req, requestTimeout)
			if e, ok := parseEvent(r.responses[i].body); ok && e.Action != "" && e.Action != "get" {
				indexes[call.ID] = e.Node.ModifiedIndex
			}
		}
	}
	r.counted, err = r.server.counters(ctx)
	for name := range r.counted {
		r.counted[name] -= before[name]
	}
	return err
}

// settle waits until the live watches of both runs have received the same number of events and are idle.
func settle(a, b *scriptRun) {
	events := func(r *scriptRun) map[int]int {
		counts := map[int]int{}
		for i, watch := range r.live {
			counts[i] = len(watch.current().lines)
		}
		return counts
	}
	for deadline := time.Now().Add(settleTimeout); len(a.live) > 0 && time.Now().Before(deadline); {
		beforeA := events(a)
		beforeB := events(b)
		time.Sleep(quietTime)
		if maps.Equal(beforeA, beforeB) && maps.Equal(beforeA, events(a)) && maps.Equal(beforeB, events(b)) {
			return
		}
	}
}

// counters returns the counters of /v2/stats/store.
func (s *Client) counters(ctx context.Context) (counters map[string]int, err error) {
	r := s.do(ctx, request{method: http.MethodGet, target: "/v2/stats/store"}, requestTimeout)
	if err := json.Unmarshal(r.body, &counters); err != nil || len(counters) == 0 {
		return nil, errors.Join(fmt.Errorf("read the counters of %s: status %d", s.base, r.status), r.err, err)
	}
	delete(counters, "watchers") // closed watches are removed asynchronously
	return counters, nil
}

// counterDifference describes the counters whose increase differs between the two runs.
func counterDifference(a, b *scriptRun) string {
	// etcd counts a failed get for every well-formed request, because it looks up v2 users.
	lookups := 0
	for _, r := range a.responses {
		if index := r.header.Get("X-Etcd-Index"); index != "" && index != "0" {
			lookups++
		}
	}
	var differences []string
	for _, name := range sortedKeys(a.counted) {
		if d := unequal("increase of "+name, a.counted[name], b.counted[name]); d != "" &&
			(name != "getsFail" || a.counted[name]-lookups != b.counted[name]) {
			differences = append(differences, d)
		}
	}
	return strings.Join(differences, "\n")
}
