package etcdv2

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/values"
	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node/backup/archive"

	"github.com/valyala/fasthttp"
)

// ErrResponse indicates a response that does not conform to the API.
var ErrResponse = errors.New("invalid response")

// errDenied indicates an error response that guarantees that the request had no effect.
var errDenied = errors.New("nothing done")

// denied returns the error for an unsuccessful response. The error wraps errDenied if the request definitely had no
// effect, and [ErrResponse] if the outcome is unknown, as after a panic in the handler.
func denied(status, code int, text string) error {
	kind := errDenied
	if strings.Contains(text, outcomeUnknown) ||
		code == 0 && (status < 400 || status == fasthttp.StatusInternalServerError) {
		kind = ErrResponse
	}
	return fmt.Errorf("%w: status %d, code %d, %s", kind, status, code, text)
}

// reply is the decoded body of a keys API response.
type reply struct {
	Action    string     `json:"action"`
	Node      *replyNode `json:"node"`
	PrevNode  *replyNode `json:"prevNode"`
	ErrorCode int        `json:"errorCode"`
	Message   string     `json:"message"`
	Cause     string     `json:"cause"`
	Index     uint64     `json:"index"`
}

type replyNode struct {
	Key           string      `json:"key"`
	Value         string      `json:"value"`
	Dir           bool        `json:"dir"`
	TTL           int64       `json:"ttl"`
	Expiration    time.Time   `json:"expiration"`
	ModifiedIndex uint64      `json:"modifiedIndex"`
	CreatedIndex  uint64      `json:"createdIndex"`
	Nodes         []replyNode `json:"nodes"`
}

// status returns the HTTP status that the v2 API documentation specifies for the response.
func (r *reply) status() int {
	switch r.ErrorCode {
	case 0:
		if r.Action == jepsen.ActionCreate || r.Action == jepsen.ActionSet && r.PrevNode == nil {
			return fasthttp.StatusCreated
		}
		return fasthttp.StatusOK
	case jepsen.CodeKeyNotFound:
		return fasthttp.StatusNotFound
	case jepsen.CodeNotFile, jepsen.CodeDirNotEmpty, jepsen.CodeQuota:
		return fasthttp.StatusForbidden
	case jepsen.CodeUnauthorized:
		return fasthttp.StatusUnauthorized
	case jepsen.CodeTestFailed, jepsen.CodeNodeExist:
		return fasthttp.StatusPreconditionFailed
	}
	if internal(r.ErrorCode) {
		return fasthttp.StatusInternalServerError
	}
	return fasthttp.StatusBadRequest
}

// internal reports whether code denotes a server-side failure (300 to 399, such as no leader or a timeout) rather than
// a rejection.
func internal(code int) bool { return code >= 300 && code < 400 }

// parseIndexes copies the index and term headers of the response into o. Missing headers yield zero.
func parseIndexes(o *jepsen.Operation, h *fasthttp.ResponseHeader) {
	for _, x := range [...]struct {
		name string
		to   *uint64
	}{
		{name: "X-Etcd-Index", to: &o.EtcdIndex},
		{name: "X-Raft-Index", to: &o.RaftIndex},
		{name: "X-Raft-Term", to: &o.RaftTerm},
	} {
		*x.to, _ = strconv.ParseUint(string(h.Peek(x.name)), 10, 64)
	}
	switch kind := h.ContentType(); {
	case o.EtcdIndex == 0 || o.Op.Saves(): // not from the keys API
	case string(kind) != "application/json":
		o.Malformed = fmt.Sprintf("the content type is %q", kind)
	case len(h.Peek("X-Etcd-Cluster-Id")) == 0:
		o.Malformed = "the cluster ID is missing"
	}
}

// parseResponse fills in o from a complete response. It returns an error if the response is neither a success nor a
// rejection.
func parseResponse(o *jepsen.Operation, status int, body []byte) error {
	var r reply
	if err := r.decode(body); err != nil {
		o.Status = status
		return denied(status, 0, string(body))
	}
	r.shorten()
	o.ErrorCode = r.ErrorCode
	if omitsNode(o) && r.ErrorCode == 0 && status < 300 {
		parseNoValueResponse(o, &r, status)
		if r.Node != nil || r.PrevNode != nil {
			o.Malformed = "the response contains an unexpected node"
		}
		return nil
	}
	if status != r.status() && !(restricted(o) && r.Action == jepsen.ActionSet && status == fasthttp.StatusOK) {
		o.Status = status
	}
	switch {
	case r.ErrorCode == 0 && (status == fasthttp.StatusOK || status == fasthttp.StatusCreated):
		if r.Node == nil {
			o.Status = status
			return fmt.Errorf("%w: status %d without a node", ErrResponse, status)
		}
		o.Malformed = cmp.Or(o.Malformed, r.validate(o, o.EtcdIndex))
		parseSuccess(o, &r)
		return nil
	case r.ErrorCode != 0:
		o.Malformed = cmp.Or(o.Malformed, r.validate(o, o.EtcdIndex))
		if status >= 400 && status < 500 {
			parseRejection(o, &r)
			return nil
		}
	}
	return denied(status, r.ErrorCode, fmt.Sprintf("%s (%s)", r.Message, r.Cause))
}

func parseSuccess(o *jepsen.Operation, r *reply) {
	n := r.Node
	if n.Key == "" {
		n.Key = "/" // responses omit the key of the root
	}
	o.Outcome = jepsen.OK
	o.Action = r.Action
	o.Dir = n.Dir
	o.ModifiedIndex = n.ModifiedIndex
	o.CreatedIndex = n.CreatedIndex
	o.TTLLeft = n.TTL
	o.Details = r.details()
	if n.Key != o.Key {
		o.Node = n.Key
	}
	if r.PrevNode != nil {
		o.PrevModified = r.PrevNode.ModifiedIndex
	}
	switch {
	case o.Op == jepsen.List || o.Op == jepsen.LocalList:
		o.Result = n.Value
		o.Nodes = n.flatten(nil)
		o.Unsorted = !hasVariant(o, unsortedList) && !n.sorted()
		slices.SortFunc(o.Nodes, func(a, b jepsen.ListedNode) int { return strings.Compare(a.Key, b.Key) })
	case o.Op.Reads():
		o.Result = n.Value
		o.Nodes = n.flatten(nil)
	default:
		if r.PrevNode != nil {
			o.Result = r.PrevNode.Value
		}
		if n.Value != writtenValue(o) {
			o.Echoed = &n.Value
		}
	}
}

// writtenValue returns the node value expected in the response to a write.
func writtenValue(o *jepsen.Operation) string {
	switch {
	case writes(o.Op):
		return o.Arg
	case o.Op == jepsen.Refresh:
		return o.Result
	}
	return ""
}

// shorten replaces all values with their short forms and returns the number of bytes saved.
func (r *reply) shorten() (saved int) { return r.Node.shorten() + r.PrevNode.shorten() }

func (n *replyNode) shorten() (saved int) {
	if n == nil {
		return 0
	}
	short := values.Shorten(n.Value)
	saved = len(n.Value) - len(short)
	n.Value = short
	for i := range n.Nodes {
		saved += n.Nodes[i].shorten()
	}
	return saved
}

// flatten appends all descendants of n to the slice.
func (n *replyNode) flatten(to []jepsen.ListedNode) []jepsen.ListedNode {
	for i := range n.Nodes {
		m := &n.Nodes[i]
		to = append(to, jepsen.ListedNode{
			Key:           m.Key,
			Value:         m.Value,
			Dir:           m.Dir,
			ModifiedIndex: m.ModifiedIndex,
			CreatedIndex:  m.CreatedIndex,
			TTLLeft:       m.TTL,
			Expires:       m.expires(),
		})
		to = m.flatten(to)
	}
	return to
}

// sorted reports whether the children of n are sorted by key at every level.
func (n *replyNode) sorted() bool {
	return slices.IsSortedFunc(n.Nodes, func(a, b replyNode) int { return strings.Compare(a.Key, b.Key) }) &&
		!slices.ContainsFunc(n.Nodes, func(m replyNode) bool { return !m.sorted() })
}

// parseRejection fills in o from an API error. A read of a nonexistent key counts as a success.
func parseRejection(o *jepsen.Operation, r *reply) {
	o.Outcome = jepsen.Fail
	o.Error = r.Message
	if o.EtcdIndex == 0 {
		o.EtcdIndex = r.Index
	}
	if r.ErrorCode == jepsen.CodeKeyNotFound {
		o.Missing = true
		if o.Op.Reads() && !o.Op.Watches() {
			o.Outcome = jepsen.OK
			o.Error = ""
		}
	}
	switch {
	case r.ErrorCode == jepsen.CodeTestFailed:
		parseCompareCause(o, r.Cause)
	case r.ErrorCode == jepsen.CodeEventCleared:
		_, first, _ := strings.Cut(r.Cause, "[")
		first, _, _ = strings.Cut(first, "/")
		o.PrevModified, _ = strconv.ParseUint(first, 10, 64) // treat a malformed index as missing
	case rejectedByState(r.ErrorCode) && r.Cause != o.Key:
		o.Node = r.Cause
	}
}

// parseCompareCause parses the cause of a failed comparison, storing the actual value in Result and the actual index in
// PrevModified. The cause has the form "[expected != actual]" for the value, the index, or both.
func parseCompareCause(o *jepsen.Operation, cause string) {
	expected := strconv.FormatUint(o.PrevIndex, 10)
	if rest, value := strings.CutPrefix(cause, "["+values.Expand(o.Prev)+" != "); value && o.Prev != "" {
		// Workload values never contain this separator, so it marks the start of the index comparison.
		at := len(rest)
		if i := strings.LastIndex(rest, "] ["+expected+" != "); i >= 0 && o.PrevIndex != 0 {
			at = i + 1
		}
		o.Result = values.ShortenQuoted(strings.TrimSuffix(rest[:at], "]"))
		cause = strings.TrimPrefix(rest[at:], " ")
	}
	if actual, index := strings.CutPrefix(cause, "["+expected+" != "); index && o.PrevIndex != 0 {
		o.PrevModified, _ = strconv.ParseUint(strings.TrimSuffix(actual, "]"), 10, 64) // treat a malformed index as missing
	}
}

// watch reads the events in a watch response into o as they arrive. complete reports whether the body ended cleanly.
func (c *Client) watch(l *clientConn, o *jepsen.Operation) (complete bool, err error) {
	stream := c.resp.BodyStream()
	if stream == nil {
		o.Status = c.resp.StatusCode()
		return false, fmt.Errorf("%w: status %d without a body", ErrResponse, c.resp.StatusCode())
	}
	body := &io.LimitedReader{R: stream, N: maxResponseBytes}
	if c.resp.StatusCode() != fasthttp.StatusOK {
		b, err := io.ReadAll(body)
		if err != nil {
			o.EtcdIndex = 0 // the index belongs to an unread error response, not to the start of a watch
			return false, fmt.Errorf("read response: %w", err)
		}
		return true, parseResponse(o, c.resp.StatusCode(), b)
	}
	chunked := c.resp.Header.ContentLength() == -1 // an unchunked body may be delimited by closing the connection
	saved := 0
	events := json.NewDecoder(body)
	events.DisallowUnknownFields()
	for {
		var r reply
		err := events.Decode(&r)
		switch {
		case err == nil && r.Node == nil:
			o.Status = c.resp.StatusCode()
			return false, fmt.Errorf("%w: an event without a node", ErrResponse)
		case err == nil:
			saved += r.shorten()
			if o.Malformed == "" {
				o.Malformed = r.validate(o, 0)
			}
			o.Events = append(o.Events, r.event())
			if o.Op == jepsen.Stream {
				o.EventsAt = append(o.EventsAt, c.Now())
			}
			if events.InputOffset()-int64(saved) > maxStreamBytes {
				o.Outcome = jepsen.OK
				return false, nil
			}
		case isMalformedJSON(err), !l.failed && !errors.Is(err, io.EOF) && body.N > 0: // not caused by a connection error
			o.Status = c.resp.StatusCode()
			return false, fmt.Errorf("%w: %w", ErrResponse, err)
		case l.expired && time.Since(l.resumed) < afterPause: // events sent during the pause may not have arrived yet
			return false, errHungUp
		case l.expired, body.N == 0: // the client reached its time or size limit
			o.Outcome = jepsen.OK
			return false, nil
		case errors.Is(err, io.EOF) && l.ended && chunked:
			return false, fmt.Errorf("read events: %w", io.ErrUnexpectedEOF)
		case errors.Is(err, io.EOF):
			o.Outcome = jepsen.OK
			return true, nil
		default:
			return false, fmt.Errorf("read events: %w", err)
		}
	}
}

// isMalformedJSON reports whether err indicates malformed JSON, as opposed to truncated input.
func isMalformedJSON(err error) bool {
	var syntax *json.SyntaxError
	var kind *json.UnmarshalTypeError
	return errors.As(err, &syntax) || errors.As(err, &kind)
}

// details returns the node's expiration time and the metadata of the previous node.
func (r *reply) details() jepsen.Details {
	out := jepsen.Details{Expires: r.Node.expires()}
	if n := r.PrevNode; n != nil {
		out.PrevExpires = n.expires()
		out.PrevTTL = n.TTL
		out.PrevDir = n.Dir
		out.PrevCreated = n.CreatedIndex
	}
	return out
}

func (n *replyNode) expires() int64 {
	if n.Expiration.IsZero() {
		return 0
	}
	return n.Expiration.UnixNano()
}

func (r *reply) event() jepsen.Event {
	e := jepsen.Event{
		Index: r.Node.ModifiedIndex, Action: r.Action, Key: r.Node.Key, Dir: r.Node.Dir, Value: r.Node.Value,
		CreatedIndex: r.Node.CreatedIndex, TTLLeft: r.Node.TTL, Details: r.details(),
	}
	if r.PrevNode != nil {
		e.PrevIndex = r.PrevNode.ModifiedIndex
		e.PrevValue = r.PrevNode.Value
	}
	return e
}

// parseRestoreResponse fills in o from the response to a Restore. It returns an error if the restore was not acknowledged.
func parseRestoreResponse(o *jepsen.Operation, resp *fasthttp.Response) error {
	if status := resp.StatusCode(); status != fasthttp.StatusOK {
		o.Status = status
		return denied(status, 0, string(resp.Body()))
	}
	o.Outcome = jepsen.OK
	return nil
}

// parseSnapshotResponse fills in o from a complete response to a Save. It verifies the archive, as "holdfast snapshot
// inspect" does, and loads its contents. Errors about invalid responses wrap [ErrResponse].
func parseSnapshotResponse(o *jepsen.Operation, resp *fasthttp.Response) error {
	o.Status = resp.StatusCode()
	if o.Status != fasthttp.StatusOK {
		return fmt.Errorf("%w: status %d: %s", ErrResponse, o.Status, resp.Body())
	}
	about, found, err := archive.Verify(bytes.NewReader(resp.Body()))
	if err != nil {
		return fmt.Errorf("%w: %w", ErrResponse, err)
	}
	if shown := string(resp.Header.Peek("X-Consul-Index")); shown != uintString(uint64(about.Index)) {
		return fmt.Errorf("%w: X-Consul-Index is %q, and the archive has log index %d", ErrResponse, shown, about.Index)
	}
	var state *kernel.State
	if _, err = archive.Read(bytes.NewReader(resp.Body()), func(_ archive.Meta, from io.Reader) (err error) {
		state, err = kernel.LoadSnapshot(from)
		return err
	}); err != nil {
		return fmt.Errorf("%w: %w", ErrResponse, err)
	}
	o.Status = 0
	if o.User != jepsen.Root {
		o.SavedAccess = state.Access()
	}
	if string(resp.Header.Peek("X-Consul-KnownLeader")) == "false" {
		return errNoLeader
	}
	o.Outcome = jepsen.OK
	o.Action = actionGet
	o.Dir = true
	o.EtcdIndex = uint64(about.StoreIndex)
	o.RaftIndex = uint64(about.Index)
	o.RaftTerm = about.Term
	o.Nodes = allNodes(state.View(), "/", nil)
	first := about.StoreIndex + 1 - tree.Index(found.Events.Count)
	if replayErr := state.Replay(first, func(e *tree.Event) bool {
		o.Events = append(o.Events, jepsen.EventOf(e))
		return true
	}); replayErr != nil {
		return fmt.Errorf("%w: %w", ErrResponse, replayErr)
	}
	return nil
}
