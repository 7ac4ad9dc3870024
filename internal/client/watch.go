package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// pause is the delay between watch attempts. It limits the request rate if a server closes every watch immediately.
const pause = 100 * time.Millisecond

// Watcher watches a key by long polling. It returns each event once and in order, even across a failover. If the store
// has dropped an event from its history, Next returns error 401.
type Watcher struct {
	client    *Client
	key       string
	recursive bool
	waitIndex uint64 // 0 waits for the next event
	current   int    // index of the current endpoint
}

// Watch returns a watcher for key and, if recursive is true, its descendants. The watcher starts with the first event
// after afterIndex, or at the current index if afterIndex is 0. No request is sent until Next is called.
func (c *Client) Watch(key string, recursive bool, afterIndex uint64) *Watcher {
	if recursive {
		key += "/" // a permission such as "/app/*" covers /app/ but not /app
	}
	w := &Watcher{client: c, key: key, recursive: recursive}
	if afterIndex > 0 {
		w.waitIndex = afterIndex + 1
	}
	return w
}

// Next waits for the next event, failing over between endpoints. If no endpoint accepts the watch within the client's
// timeout, it returns an *UnreachableError.
func (w *Watcher) Next(ctx context.Context) (Result, error) {
	lastContact := time.Now()
	var failed []Attempt
	for {
		endpoint := w.client.endpoints[w.current]
		resp, connected, err := w.poll(ctx, endpoint)
		switch {
		case ctx.Err() != nil:
			return Result{}, ctx.Err()
		case err == nil && len(resp.Body) > 0:
			result, err := decodeResult(resp)
			if err == nil {
				w.waitIndex = result.Node.ModifiedIndex + 1
			}
			return result, err
		case err == nil: // the server closed the watch; resume after its index
			w.pinStart(resp.Index)
			err = errors.New("the server closed the watch")
		case !canTryNext(err):
			return Result{}, err
		}
		if connected {
			lastContact = time.Now()
			failed = nil
		}
		failed = append(failed, Attempt{Endpoint: endpoint, Err: err})
		triedAll := len(failed) >= len(w.client.endpoints)
		if triedAll && time.Since(lastContact) > w.client.timeout {
			lastRound := failed[len(failed)-len(w.client.endpoints):]
			return Result{}, &UnreachableError{Attempts: lastRound}
		}
		w.current = (w.current + 1) % len(w.client.endpoints)
		select {
		case <-ctx.Done():
			return Result{}, ctx.Err()
		case <-time.After(pause):
		}
	}
}

// poll performs one long poll. The headers must arrive within the client's timeout, because the store sends them
// immediately; the event itself has no deadline. connected reports whether the endpoint accepted the watch.
func (w *Watcher) poll(ctx context.Context, endpoint string) (resp Response, connected bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	query := url.Values{"wait": {"true"}}
	if w.recursive {
		query.Set("recursive", "true")
	}
	if w.waitIndex > 0 {
		query.Set("waitIndex", strconv.FormatUint(w.waitIndex, 10))
	}
	timeout := w.client.timeout
	timer := time.AfterFunc(timeout, func() {
		cancel(fmt.Errorf("no response to the watch request within %v: %w", timeout, context.DeadlineExceeded))
	})
	defer timer.Stop()
	response, err := w.client.start(ctx, http.MethodGet, endpoint+target(KeyPath(w.key), query), body{})
	if err != nil {
		return Response{}, false, cmp.Or(withoutURL(context.Cause(ctx)), err)
	}
	defer response.Body.Close()
	timer.Stop() // the headers have arrived, and the event has no deadline
	connected = response.StatusCode == http.StatusOK
	index := parseIndex(response.Header.Get("X-Etcd-Index"))
	resp, err = readResponse(response, endpoint)
	if err == nil {
		err = resp.err()
	}
	if connected && err != nil {
		w.pinStart(index)
	}
	return resp, connected, err
}

// pinStart makes a watcher without a wait index resume after storeIndex, the index at which an interrupted poll began.
// Otherwise it would miss the events between two polls. storeIndex is 0 if it is unknown.
func (w *Watcher) pinStart(storeIndex uint64) {
	if w.waitIndex == 0 && storeIndex > 0 {
		w.waitIndex = storeIndex + 1
	}
}
