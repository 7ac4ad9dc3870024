package operator

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/jepsen"
	"holdfast/transport"
)

const (
	// pause is the time between two attempts, and eagerPause the same with Change.Eager.
	pause      = 200 * time.Millisecond
	eagerPause = 10 * time.Millisecond
	// answerTimeout is how long an operator waits for one answer.
	answerTimeout = 2 * time.Second
	// maxAnswerBytes is how much of an answer is read.
	maxAnswerBytes = 1 << 20
)

// Run makes the changes of a task, and reports each when it has ended. After a change that was not
// made it makes no other.
func Run(network transport.Network, t Task, report func(Report)) error {
	time.Sleep(t.Wait)
	for i, c := range t.Changes {
		o := &operator{network: network, task: &t, last: i == len(t.Changes)-1, report: Report{Change: c, Outcome: Unknown}}
		o.make(time.Now().Add(t.Patience))
		report(o.report)
		if o.report.Outcome != Done && !c.Once {
			break
		}
	}
	return nil
}

// operator makes one change.
type operator struct {
	network transport.Network
	task    *Task
	last    bool // it is the last change of the task
	report  Report
	// asked reports that a removal was requested, perhaps without an answer.
	asked bool
}

// make tries the change at one member after the other.
func (o *operator) make(until time.Time) {
	for attempt := 0; ; attempt++ {
		endpoint := o.task.Endpoints[attempt%len(o.task.Endpoints)]
		done, err := o.try(endpoint)
		if err != nil {
			o.report.Detail = err.Error()
		}
		if done {
			o.report.Outcome = Done
			if o.last { // the next change follows without delay
				o.verify(o.task.Endpoints[(attempt+1)%len(o.task.Endpoints)])
			}
			return
		}
		if o.report.Once && o.report.Refusals > 0 || !time.Now().Add(pause).Before(until) {
			if o.report.Refusals > 0 {
				o.report.Outcome = Refused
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

// try asks one member. It reports whether the change is made.
func (o *operator) try(endpoint string) (done bool, err error) {
	if o.report.Op == Add {
		return o.add(endpoint)
	}
	if c := &o.report.Change; c.Op == Request {
		status, body, err := o.request(endpoint, c.Method, c.Path, c.Body)
		if err != nil || status < fasthttp.StatusMultipleChoices || c.Also != "" && strings.Contains(body, c.Also) {
			return err == nil, err
		}
		return false, o.refusal(status, body)
	}
	id, err := o.find(endpoint)
	if err != nil {
		return false, err
	}
	if id == "" {
		return o.asked, fmt.Errorf("%s knows no member at %s", endpoint, o.report.Addr)
	}
	o.asked = true
	status, body, err := o.change(endpoint, "DELETE", id)
	switch {
	case err != nil:
		return false, err
	case status == fasthttp.StatusNoContent, status == fasthttp.StatusGone:
		o.report.ID = id
		return true, nil
	}
	return false, o.refusal(status, body)
}

// add adds the member. If an earlier request without an answer has done it, the address is in use.
func (o *operator) add(endpoint string) (done bool, err error) {
	status, body, err := o.change(endpoint, "POST", "")
	if err != nil {
		return false, err
	}
	if status != fasthttp.StatusCreated {
		err := o.refusal(status, body)
		return strings.Contains(body, "peerURL exists"), err
	}
	var added member
	if err := json.Unmarshal([]byte(body), &added); err != nil {
		return false, fmt.Errorf("answer of %s: %w", endpoint, err)
	}
	o.report.ID, o.report.Requests[len(o.report.Requests)-1].ID = added.ID, added.ID
	return true, nil
}

// verify repeats a completed change at another member, and updates the member's peer URL to its current value. Neither request
// should change anything. The checkers evaluate the responses and errors.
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

// change sends a request to the members API and records it.
func (o *operator) change(endpoint, method, id string) (status int, response string, err error) {
	body, call := "", time.Now().UnixNano()
	if method != "DELETE" {
		body = fmt.Sprintf(`{"peerURLs":["http://%s"]}`, o.report.Addr)
	}
	status, response, err = o.request(endpoint, method, path.Join("/v2/members", id), body)
	if !errors.Is(err, errNotSent) {
		o.report.Requests = append(o.report.Requests, jepsen.MemberRequest{
			Method: method, ID: id, Addr: o.report.Addr, Call: call, Return: time.Now().UnixNano(), Status: status, Body: strings.TrimSpace(response),
		})
	}
	return status, response, err
}

var errNotSent = errors.New("cannot connect")

// refusal returns the error for an answer that is no success. It counts those that say why the change
// was not made.
func (o *operator) refusal(status int, body string) error {
	if status == fasthttp.StatusConflict {
		o.report.Refusals++
	}
	return fmt.Errorf("status %d: %s", status, strings.TrimSpace(body))
}

// member is a member in an answer of the members API.
type member struct {
	ID       string   `json:"id"`
	PeerURLs []string `json:"peerURLs"`
}

// find returns the id of the member at the address of the change; "" if there is none.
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

// request sends one request on a connection of its own.
func (o *operator) request(endpoint, method, path, body string) (status int, answer string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), answerTimeout)
	defer cancel()
	conn, err := o.network.Dial(ctx, strings.TrimPrefix(endpoint, "http://"))
	if err != nil {
		return 0, "", fmt.Errorf("%w to %s: %w", errNotSent, endpoint, err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(answerTimeout)); err != nil {
		return 0, "", fmt.Errorf("ask %s: %w", endpoint, err)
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
		err = resp.ReadLimitBody(bufio.NewReader(conn), maxAnswerBytes)
	}
	if err != nil {
		return 0, "", fmt.Errorf("ask %s: %w", endpoint, err)
	}
	return resp.StatusCode(), string(resp.Body()), nil
}
