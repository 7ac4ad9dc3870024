package conform

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// headerTimeout bounds the wait for the response header of a watch, which must not wait for an event.
const headerTimeout = 2 * time.Second

// A replay is a scenario in progress.
type replay struct {
	scope
	server     *Client
	background map[string]*exchange // keyed by Step.ID
}

// Replay replays a scenario and returns a line for each difference from the recording.
func (s *Client) Replay(ctx context.Context, sc *Scenario) (failures []string) {
	root := s.newRoot()
	r := &replay{
		server:     s,
		background: map[string]*exchange{},
		scope: scope{vars: map[string]any{}, names: map[string]string{
			"rname": root, "root": "/" + root, "hroot": "/_" + root,
			// An otherwise unused loopback address for peer URLs.
			"loop": fmt.Sprintf("127.%d.%d.%d", 1+s.roots>>16%250, s.roots>>8&255, 1+s.roots%250),
		}},
	}
	defer func() {
		for _, e := range r.background {
			e.close()
		}
		for i := range sc.Finally {
			r.send(ctx, &sc.Finally[i]) // unchecked, because there may be nothing to clean up
		}
		s.removeRoot(ctx, root)
	}()
	if _, err := r.step(ctx, &Step{Rebase: true}); err != nil {
		return []string{err.Error()}
	}
	for i := range sc.Steps {
		st := &sc.Steps[i]
		label := fmt.Sprintf("step %d (%s %s%s): ", i+1, st.Method, st.Path, st.Await)
		resp, err := r.step(ctx, st)
		if err != nil { // the remaining steps depend on this one
			return append(failures, label+err.Error())
		}
		for _, difference := range r.check(st, resp) {
			failures = append(failures, label+difference)
		}
	}
	return failures
}

// step executes a step and returns its response, if any.
func (r *replay) step(ctx context.Context, st *Step) (*response, error) {
	if st.SleepMS > 0 {
		r.sleep(ctx, milliseconds(st.SleepMS))
	}
	switch id := cmp.Or(st.Close, st.Await); {
	case id != "" && r.background[id] == nil:
		return nil, fmt.Errorf("no background request has the ID %q", id)
	case st.Close != "":
		r.background[id].close()
	case st.Await != "":
		return await(r.background[id], st), nil
	case st.Rebase:
		req, _ := r.request(&Step{Auth: st.Auth}) // nothing is expanded, so it cannot fail
		index, err := r.server.index(ctx, req.header)
		r.base = int64(index)
		return nil, err
	case st.Background:
		req, err := r.request(st)
		if err != nil {
			return nil, err
		}
		r.background[st.ID] = r.server.start(ctx, req, headerTimeout)
	case st.Method != "":
		return r.send(ctx, st), nil
	}
	return nil, nil
}

// sleep lets time pass on the server. Holdfast computes TTLs from the time in its log, which lags while the disk is
// slow, so sleep then commits an entry that leaves the v2 store unchanged. The response is unchecked, because a server
// that uses its own clock need not support the request.
func (r *replay) sleep(ctx context.Context, d time.Duration) {
	time.Sleep(d)
	unusedKey := base64.StdEncoding.EncodeToString([]byte(r.names["root"]))
	r.send(ctx, &Step{Method: http.MethodPost, Path: "/v3/kv/deleterange", Body: new(`{"key":"` + unusedKey + `"}`)})
}

// await waits for a stream's expected events or for a complete response. If the request is expected to remain pending,
// it waits for the quiet period.
func await(e *exchange, st *Step) *response {
	expect := cmp.Or(st.Expect, &Expect{})
	timeout := milliseconds(cmp.Or(st.TimeoutMS, 5000))
	if st.Stream {
		return e.waitStream(len(expect.Events), timeout, milliseconds(cmp.Or(st.QuietMS, 400)))
	}
	if expect.Pending {
		timeout = milliseconds(cmp.Or(st.QuietMS, 300))
	}
	resp := e.wait(timeout)
	if resp.err == nil && !resp.ended && len(resp.body) > 0 {
		resp.err = errors.New("an event arrived, but the response did not end")
	}
	return resp
}

func milliseconds(n int) time.Duration { return time.Duration(n) * time.Millisecond }

// send sends a step's request st.Repeat times (at least once) and returns the last response.
func (r *replay) send(ctx context.Context, st *Step) (resp *response) {
	for i := range max(1, st.Repeat) {
		r.names["i"] = strconv.Itoa(i)
		req, err := r.request(st)
		if err != nil {
			return &response{err: err}
		}
		resp = r.server.do(ctx, req, cmp.Or(milliseconds(st.TimeoutMS), requestTimeout))
		if resp.err != nil {
			break
		}
	}
	return resp
}

// request builds the request of a step and expands its placeholders.
func (r *replay) request(st *Step) (req request, err error) {
	expand := func(text string) string {
		expanded, expandErr := r.expand(text)
		err = errors.Join(err, expandErr)
		return expanded
	}
	req = request{method: st.Method, target: expand(st.Path), header: http.Header{}}
	switch {
	case st.Body != nil:
		req.body = strings.NewReader(expand(*st.Body))
	case st.Form != nil:
		var pairs []string
		for _, f := range st.Form {
			pairs = append(pairs, url.QueryEscape(f[0])+"="+url.QueryEscape(expand(f[1])))
		}
		req.body = strings.NewReader(strings.Join(pairs, "&"))
		req.header.Set("Content-Type", formType)
	}
	for name, value := range st.Headers {
		req.header.Set(name, expand(value))
	}
	if st.Auth != "" {
		req.header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(st.Auth)))
	}
	return req, err
}
