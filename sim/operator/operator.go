package operator

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/transport"

	"github.com/valyala/fasthttp"
)

const (
	// pause is the delay between attempts. eagerPause replaces it if Change.Eager is set.
	pause      = 200 * time.Millisecond
	eagerPause = 10 * time.Millisecond
	// responseTimeout bounds the wait for one response.
	responseTimeout = 2 * time.Second
	// maxResponseBytes is the maximum size of a response body.
	maxResponseBytes = 1 << 20
)

// Run applies the task's changes in order and reports the result of each. It stops at the first failed change, unless
// that change has Once set.
func Run(network transport.Network, t Task, report func(Report)) error {
	began := time.Now()
	time.Sleep(t.Wait)
	for i, c := range t.Changes {
		if t.StopAfter > 0 && time.Since(began) > t.StopAfter {
			break
		}
		o := &operator{
			ctx:     context.Background(),
			network: network,
			task:    &t,
			last:    i == len(t.Changes)-1,
			report:  Report{Change: c, Outcome: Unknown},
		}
		o.make(time.Now().Add(t.RetryFor))
		report(o.report)
		if o.report.Outcome != Done && !c.Once {
			break
		}
	}
	return nil
}

// operator applies one change.
type operator struct {
	ctx     context.Context // cancels the requests in progress
	network transport.Network
	task    *Task
	last    bool // whether this is the last change of the task
	report  Report
	// requested is set once a removal request has been sent, even if no response arrived.
	requested bool
}

// make tries the endpoints in turn until the change succeeds or the deadline passes.
func (o *operator) make(until time.Time) {
	for attempt := 0; ; attempt++ {
		endpoint := o.task.Endpoints[attempt%len(o.task.Endpoints)]
		done, err := o.try(endpoint)
		if err != nil {
			o.report.Detail = err.Error()
		}
		if done {
			o.report.Outcome = Done
			if o.last { // verify only the last change, so that consecutive changes are not delayed
				o.verify(o.task.Endpoints[(attempt+1)%len(o.task.Endpoints)])
			}
			return
		}
		if o.report.Once && o.report.Conflicts > 0 || !time.Now().Add(pause).Before(until) {
			if o.report.Conflicts > 0 {
				o.report.Outcome = Rejected
			}
			return
		}
		if o.report.Eager {
			time.Sleep(eagerPause)
		} else {
			time.Sleep(pause)
		}
	}
}

// try sends the change to one member and reports whether it has been applied.
func (o *operator) try(endpoint string) (done bool, err error) {
	if o.report.Op == Add {
		return o.add(endpoint)
	}
	if c := &o.report.Change; c.Op == Request {
		status, body, err := o.request(cmp.Or(c.Endpoint, endpoint), c.Method, c.Path, c.Body)
		o.report.Status = status
		if err != nil || status < fasthttp.StatusMultipleChoices || c.Also != "" && strings.Contains(body, c.Also) {
			return err == nil, err
		}
		return false, o.rejection(status, body)
	}
	id, err := o.find(endpoint)
	if err != nil {
		return false, err
	}
	if o.report.Op == Promote {
		return o.promote(endpoint, id)
	}
	if id == "" {
		return o.requested, fmt.Errorf("%s lists no member at %s", endpoint, o.report.Addr)
	}
	o.requested = true
	status, body, err := o.change(endpoint, "DELETE", id)
	switch {
	case err != nil:
		return false, err
	case status == fasthttp.StatusNoContent, status == fasthttp.StatusGone:
		o.report.ID = id
		return true, nil
	}
	return false, o.rejection(status, body)
}

// add adds the member. A "peerURL exists" error counts as success, because an earlier attempt may have been applied
// without a response.
func (o *operator) add(endpoint string) (done bool, err error) {
	status, body, err := o.change(endpoint, "POST", "")
	if err != nil {
		return false, err
	}
	if status != fasthttp.StatusCreated {
		err := o.rejection(status, body)
		return strings.Contains(body, "peerURL exists"), err
	}
	var added member
	if err := json.Unmarshal([]byte(body), &added); err != nil {
		return false, fmt.Errorf("response from %s: %w", endpoint, err)
	}
	o.report.ID = added.ID
	o.report.Requests[len(o.report.Requests)-1].ID = added.ID
	return true, nil
}

// promote promotes a learner. id is empty if the endpoint does not list the member yet.
func (o *operator) promote(endpoint, id string) (done bool, err error) {
	if id == "" {
		return false, fmt.Errorf("%s does not list a member at %s", endpoint, o.report.Addr)
	}
	status, body, err := o.change(endpoint, "POST", id)
	if err != nil {
		return false, err
	}
	if status != fasthttp.StatusNoContent {
		return false, o.rejection(status, body)
	}
	return true, nil
}

// verify repeats a completed change at another member, and updates the member's peer URL to its current value. Neither
// request should change anything. The checkers evaluate the responses and errors.
func (o *operator) verify(endpoint string) {
	completed := o.report
	switch {
	case completed.ID == "":
		return
	case completed.Op == Add:
		_, _ = o.add(endpoint)
	default:
		_, _, _ = o.change(endpoint, "DELETE", completed.ID)
	}
	_, _, _ = o.change(endpoint, "PUT", completed.ID)
	completed.Requests = o.report.Requests
	o.report = completed
}

// change sends a request to the members API and records it. A POST with an ID promotes that member.
func (o *operator) change(endpoint, method, id string) (status int, response string, err error) {
	q := jepsen.MemberRequest{
		Method:   method,
		ID:       id,
		Addr:     o.report.Addr,
		Call:     time.Now().UnixNano(),
		Learner:  method == "POST" && o.report.Learner,
		Promotes: method == "POST" && id != "",
	}
	status, response, err = o.send(endpoint, &q)
	if !errors.Is(err, errNotSent) {
		q.Return = time.Now().UnixNano()
		q.Status = status
		q.Body = strings.TrimSpace(response)
		o.report.Requests = append(o.report.Requests, q)
	}
	return status, response, err
}

var errNotSent = errors.New("cannot connect")

// rejection returns the error for an unsuccessful response, and counts 409 Conflict responses.
func (o *operator) rejection(status int, body string) error {
	if status == fasthttp.StatusConflict {
		o.report.Conflicts++
	}
	return fmt.Errorf("status %d: %s", status, strings.TrimSpace(body))
}

// member is an entry in a members API response.
type member struct {
	ID       string   `json:"id"`
	PeerURLs []string `json:"peerURLs"`
}

// find returns the ID of the member at the change's address, or "" if there is none.
func (o *operator) find(endpoint string) (id string, err error) {
	status, body, err := o.request(endpoint, "GET", "/v2/members", "")
	if err != nil {
		return "", err
	}
	var list struct {
		Members []member `json:"members"`
	}
	if err := json.Unmarshal([]byte(body), &list); err != nil || status != fasthttp.StatusOK {
		return "", fmt.Errorf("list of members from %s: status %d: %s", endpoint, status, strings.TrimSpace(body))
	}
	for _, m := range list.Members {
		if slices.Contains(m.PeerURLs, "http://"+o.report.Addr) {
			return m.ID, nil
		}
	}
	return "", nil
}

// request sends one request on a new connection.
func (o *operator) request(endpoint, method, path, body string) (status int, response string, err error) {
	ctx, cancel := context.WithTimeout(o.ctx, responseTimeout)
	defer cancel()
	conn, err := o.network.Dial(ctx, strings.TrimPrefix(endpoint, "http://"))
	if err != nil {
		return 0, "", fmt.Errorf("%w to %s: %w", errNotSent, endpoint, err)
	}
	defer conn.Close()
	stop := context.AfterFunc(o.ctx, func() { _ = conn.Close() }) // the request reports the error
	defer stop()
	if err := conn.SetDeadline(time.Now().Add(cmp.Or(o.task.ResponseTimeout, responseTimeout))); err != nil {
		return 0, "", fmt.Errorf("request to %s: %w", endpoint, err)
	}
	var req fasthttp.Request
	var resp fasthttp.Response
	req.SetRequestURI(endpoint + path)
	req.Header.SetMethod(method)
	req.Header.Set("Authorization", jepsen.Authorization(jepsen.Root))
	if body != "" {
		req.Header.SetContentType("application/json")
		req.SetBodyString(body)
	}
	out := bufio.NewWriter(conn)
	if err = req.Write(out); err == nil {
		err = out.Flush()
	}
	if err == nil {
		err = resp.ReadLimitBody(bufio.NewReader(conn), maxResponseBytes)
	}
	if err != nil {
		return 0, "", fmt.Errorf("request to %s: %w", endpoint, err)
	}
	return resp.StatusCode(), string(resp.Body()), nil
}
