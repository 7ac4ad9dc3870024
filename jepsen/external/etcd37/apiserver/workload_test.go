//go:build linux

package apiserver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/time/rate"
)

const (
	// requestTimeout is short, because kube-apiserver keeps sending every third request to a frozen member.
	requestTimeout = 500 * time.Millisecond
	pageSize       = 10
)

// client is a client of the Kubernetes API that never retries, so that each success is exactly one write.
type client struct {
	url, token string
	http       http.Client
}

// open sends a request and returns the body of a successful response.
func (c *client) open(ctx context.Context, method, path string, body any) (io.ReadCloser, error) {
	var encoded bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&encoded).Encode(body); err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, c.url+path, &encoded)
	if err != nil {
		return nil, err
	}
	request.Header = http.Header{"Authorization": {"Bearer " + c.token}, "Content-Type": {"application/json"}}
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		defer response.Body.Close()
		message, err := io.ReadAll(response.Body)
		return nil, errors.Join(fmt.Errorf("%s %s: %s: %s", method, path, response.Status, message), err)
	}
	return response.Body, nil
}

// call is like request, but with a short timeout.
func (c *client) call(ctx context.Context, method, path string, body, result any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return c.request(ctx, method, path, body, result)
}

// request sends a request and decodes the response into result, unless result is nil.
func (c *client) request(ctx context.Context, method, path string, body, result any) error {
	response, err := c.open(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer response.Close()
	if result == nil {
		return nil
	}
	return json.NewDecoder(response).Decode(result)
}

type metadata struct {
	Name     string            `json:"name"`
	Revision int64             `json:"resourceVersion,string,omitempty"`
	Labels   map[string]string `json:"labels,omitempty"`
	Continue string            `json:"continue,omitempty"`
}

// object is an object, a list, or the status that describes an error.
type object struct {
	Metadata metadata `json:"metadata"`
	Items    []object `json:"items,omitempty"`
	Message  string   `json:"message,omitempty"`
}

// event is a watch event, or the one that an acknowledged write must cause.
type event struct {
	kind, name string
	revision   int64 // zero for an acknowledged deletion, whose response has no revision
}

// objects maps names to resource versions, which are the revisions of the last writes.
type objects map[string]int64

type list struct {
	revision int64
	objects  objects
	items    int // including any duplicates
}

// workload records the writes, lists and events of one resource.
type workload struct {
	api            *client
	resource, path string
	start          int64 // a revision before the first write
	limiter        *rate.Limiter

	mu           sync.Mutex
	acknowledged []event
	events       []event
	lists        []list // only those with several pages
}

func newWorkload(t *testing.T, api *client, resource string) *workload {
	w := &workload{
		api:      api,
		resource: resource,
		path:     "/api/v1/namespaces/default/" + resource,
		limiter:  rate.NewLimiter(30, 1),
	}
	var empty object
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.NoError(c, api.call(t.Context(), http.MethodGet, w.path, nil, &empty))
	}, timeout, poll)
	w.start = empty.Metadata.Revision
	return w
}

func record[T any](w *workload, all *[]T, item T) {
	w.mu.Lock()
	defer w.mu.Unlock()
	*all = append(*all, item)
}

func (w *workload) counts() (writes, lists int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acknowledged), len(w.lists)
}

// write creates and updates objects, and deletes most of them. It abandons an object after an error.
func (w *workload) write(ctx context.Context, writer int) {
	for i := 0; ctx.Err() == nil; i++ {
		o := object{Metadata: metadata{Name: fmt.Sprintf("o-%d-%d", i, writer)}}
		path := w.path + "/" + o.Metadata.Name
		send := func(kind, method, path string, body any) bool {
			var result object
			if w.limiter.Wait(ctx) != nil || w.api.call(ctx, method, path, body, &result) != nil {
				return false
			}
			record(w, &w.acknowledged, event{kind: kind, name: o.Metadata.Name, revision: result.Metadata.Revision})
			o.Metadata.Revision = result.Metadata.Revision
			o.Metadata.Labels = map[string]string{"updated": "true"}
			return true
		}
		if send("ADDED", http.MethodPost, w.path, &o) && send("MODIFIED", http.MethodPut, path, &o) && i%8 != 0 {
			send("DELETED", http.MethodDelete, path, nil)
		}
	}
}

// list lists all objects in pages. It repeats a page that fails, so that lists continue across failures.
func (w *workload) list(ctx context.Context) (l list, err error) {
	l.objects = objects{}
	for next, failures := "", 0; failures < 10; {
		var page object
		if err = w.api.call(ctx, http.MethodGet,
			fmt.Sprintf("%s?limit=%d&continue=%s", w.path, pageSize, url.QueryEscape(next)), nil, &page); err != nil {
			failures++
			continue
		}
		if next == "" {
			l.revision = page.Metadata.Revision
		}
		for _, o := range page.Items {
			l.objects[o.Metadata.Name] = o.Metadata.Revision
			l.items++
		}
		next, failures = page.Metadata.Continue, 0
		if next == "" {
			break
		}
	}
	return l, err
}

func (w *workload) listRepeatedly(ctx context.Context) {
	for limiter := rate.NewLimiter(1, 1); limiter.Wait(ctx) == nil; {
		if l, err := w.list(ctx); err == nil && l.items > pageSize {
			record(w, &w.lists, l)
		}
	}
}

// watch records events until ctx is canceled. It resumes a watch that ends, but fails if a new list is required.
func (w *workload) watch(ctx context.Context) error {
	for revision := w.start; w.limiter.Wait(ctx) == nil; {
		body, err := w.api.open(ctx, http.MethodGet, fmt.Sprintf("%s?watch=true&resourceVersion=%d", w.path, revision), nil)
		if err != nil {
			continue
		}
		for decoder := json.NewDecoder(body); ; {
			var e struct {
				Type   string
				Object object
			}
			if decoder.Decode(&e) != nil {
				break
			}
			if e.Type == "ERROR" {
				return errors.Join(fmt.Errorf("after revision %d: %s", revision, e.Object.Message), body.Close())
			}
			revision = e.Object.Metadata.Revision
			record(w, &w.events, event{kind: e.Type, name: e.Object.Metadata.Name, revision: revision})
		}
		body.Close()
	}
	return nil
}

// objectsAt returns the objects that exist at a revision according to the watch.
func (w *workload) objectsAt(revision int64) objects {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := objects{}
	for _, e := range w.events {
		if e.revision > revision {
			break
		}
		all[e.name] = e.revision
		if e.kind == "DELETED" {
			delete(all, e.name)
		}
	}
	return all
}

// verify checks the events, and compares them with the acknowledged writes and the lists. It returns a revision that
// follows all of those.
func (w *workload) verify(t *testing.T) int64 {
	w.mu.Lock()
	acknowledged, lists := w.acknowledged, w.lists
	w.mu.Unlock()
	var last object
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.NoError(c, w.api.call(t.Context(), http.MethodPost, w.path,
			json.RawMessage(`{"metadata":{"generateName":"last-"}}`), &last))
	}, timeout, poll)
	end := last.Metadata.Revision
	require.Eventually(t, func() bool { return w.objectsAt(end)[last.Metadata.Name] == end }, timeout, poll,
		"the watch is stuck")
	w.mu.Lock()
	events := w.events
	w.mu.Unlock()

	successor := map[string]string{"": "ADDED", "ADDED": "MODIFIED", "MODIFIED": "DELETED"}
	seen := map[event]bool{}
	kinds := map[string]string{}
	previous := w.start
	for _, e := range events {
		require.Greater(t, e.revision, previous, "%s: %v is out of order", w.resource, e)
		require.Equal(t, successor[kinds[e.name]], e.kind, "%s: %v follows a missing event", w.resource, e)
		previous = e.revision
		kinds[e.name] = e.kind
		if e.kind == "DELETED" {
			e.revision = 0
		}
		seen[e] = true
	}
	for _, e := range acknowledged {
		require.True(t, seen[e], "%s: no event for the acknowledged write %v", w.resource, e)
	}
	for _, l := range lists {
		require.Equal(t, w.objectsAt(l.revision), l.objects, "%s: the list at revision %d", w.resource, l.revision)
		require.Len(t, l.objects, l.items, "%s: the list at revision %d has duplicates", w.resource, l.revision)
	}
	t.Logf("%s: %d acknowledged writes, %d events, %d lists with several pages",
		w.resource, len(acknowledged), len(events), len(lists))
	return end
}
