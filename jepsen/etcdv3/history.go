package etcdv3

import (
	"encoding/json"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Kind is the type of a request.
type Kind string

// Request kinds. Each is one gRPC call, except for CatchUp, which records the result of [ReadBack].
const (
	Range      Kind = "range"
	Put        Kind = "put"
	Delete     Kind = "delete"
	Txn        Kind = "txn"
	Compact    Kind = "compact"
	Grant      Kind = "grant"
	KeepAlive  Kind = "keepalive"
	Revoke     Kind = "revoke"
	TimeToLive Kind = "time-to-live"
	Login      Kind = "login"
	Stream     Kind = "watch"
	CatchUp    Kind = "catch-up"
)

// Outcomes of an operation, with the same values and meanings as jepsen.Outcome.
const (
	ok      = "ok"
	failed  = "fail"
	unknown = "unknown"
)

// Op is a request and its response, or a watch stream and all its messages.
type Op struct {
	// These fields are stored in the enclosing jepsen.Operation, which documents them.
	Process                      int    `json:"-"`
	Call, Return                 int64  `json:"-"`
	User, Member, Outcome, Error string `json:"-"`
	// SnapshotLoads lists the periods in which the member may have replaced its state with a snapshot.
	SnapshotLoads []Interval `json:"-"`

	Request  Request  `json:"request"`
	Response Response `json:"response,omitzero"`
	// Revision and Term come from the response header.
	Revision int64  `json:"revision,omitempty"`
	Term     uint64 `json:"term,omitempty"`

	// Watches lists the watches that the client creates on a stream. Their IDs start at 1.
	Watches  []Watch   `json:"watches,omitempty"`
	Messages []Message `json:"messages,omitempty"`
	// Slow marks a stream whose client paused between messages.
	Slow bool `json:"slow,omitempty"`
	// Mirror marks the lists and streams from which the checkers reconstruct the store.
	Mirror bool `json:"mirror,omitempty"`
}

// Span is a key, or the keys [Key, End) if End is set.
type Span struct {
	Key string `json:"key,omitempty"`
	End string `json:"end,omitempty"`
}

func (s Span) contains(key string) bool { return key == s.Key || key > s.Key && key < s.End }

// Request holds the fields of all request types, with etcd's meanings. Values are in the short form of package values.
type Request struct {
	Kind Kind `json:"kind"`
	Span
	Value        string    `json:"value,omitempty"`
	Lease        int64     `json:"lease,omitempty"`
	TTL          int64     `json:"ttl,omitempty"` // seconds
	Revision     int64     `json:"revision,omitempty"`
	Limit        int64     `json:"limit,omitempty"`
	PrevKV       bool      `json:"prev_kv,omitempty"`
	CountOnly    bool      `json:"count_only,omitempty"`
	Serializable bool      `json:"serializable,omitempty"`
	NewestFirst  bool      `json:"newest_first,omitempty"`
	Invalid      bool      `json:"invalid,omitempty"` // the member must reject the request
	If           []Compare `json:"if,omitempty"`
	Then         []Request `json:"then,omitempty"`
	Else         []Request `json:"else,omitempty"`
}

// branch returns the requests that a transaction executes.
func (r *Request) branch(succeeded bool) []Request {
	if succeeded {
		return r.Then
	}
	return r.Else
}

// mayPut reports whether the request has a put of a key in the span, in any branch.
func (r *Request) mayPut(span Span) bool {
	return r.Kind == Put && span.contains(r.Key) ||
		slices.ContainsFunc(slices.Concat(r.Then, r.Else), func(inner Request) bool { return inner.mayPut(span) })
}

// Compare is a condition of a transaction. It compares Target with the same field of With.
type Compare struct {
	Span
	Target pb.Compare_CompareTarget `json:"target"`
	Result pb.Compare_CompareResult `json:"result"`
	With   KV                       `json:"with"`
}

// Response holds the fields of all response types.
type Response struct {
	// KVs holds the result of a range, the previous versions for a put or delete, or the keys of a lease.
	KVs []KV `json:"kvs,omitempty"`
	// Count is the number of keys in the range, or of deleted keys.
	Count     int64      `json:"count,omitempty"`
	More      bool       `json:"more,omitempty"`
	Succeeded bool       `json:"succeeded,omitempty"`
	Responses []Response `json:"responses,omitempty"`
	Lease     int64      `json:"lease,omitempty"`
	// TTL is the lease's remaining time in seconds. Gone reports that the lease does not exist.
	TTL  int64 `json:"ttl,omitempty"`
	Gone bool  `json:"gone,omitempty"`
}

// KV is one version of a key. The zero value stands for a missing key.
type KV struct {
	Key     string `json:"key,omitempty"`
	Value   string `json:"value,omitempty"`
	Create  int64  `json:"create,omitempty"`
	Mod     int64  `json:"mod,omitempty"`
	Version int64  `json:"version,omitempty"`
	Lease   int64  `json:"lease,omitempty"`
}

// Event is a change to one key. A deletion has only Key and Mod.
type Event struct {
	KV
	Deleted bool `json:"deleted,omitempty"`
	Prev    KV   `json:"prev,omitzero"`
}

// Watch is a request to create a watch. A Start of 0 selects the next revision.
type Watch struct {
	Span
	Start    int64 `json:"start,omitempty"`
	PrevKV   bool  `json:"prev_kv,omitempty"`
	NoPut    bool  `json:"no_put,omitempty"`
	NoDelete bool  `json:"no_delete,omitempty"`
	Progress bool  `json:"progress,omitempty"`
	Fragment bool  `json:"fragment,omitempty"`
	// Cancel reports whether the client may cancel the watch before the stream ends.
	Cancel bool `json:"cancel,omitempty"`
}

// allWatches is the ID of a message that refers to no single watch.
const allWatches = -1

// Message is a response on a watch stream. At is its arrival time, on the same clock as Op.Call.
type Message struct {
	At        int64   `json:"at"`
	ID        int64   `json:"id"`
	Revision  int64   `json:"revision"`
	Created   bool    `json:"created,omitempty"`
	Canceled  bool    `json:"canceled,omitempty"`
	Denied    bool    `json:"denied,omitempty"` // canceled for lack of permission
	Compacted int64   `json:"compacted,omitempty"`
	Fragment  bool    `json:"fragment,omitempty"`
	Events    []Event `json:"events,omitempty"`
}

// Reads reports whether the operation cannot change the store.
func (o *Op) Reads() bool {
	return slices.Contains([]Kind{Range, TimeToLive, Login, Stream, CatchUp}, o.Request.Kind)
}

// linearizable reports whether o.Revision was the latest revision at some time during the operation.
func (o *Op) linearizable() bool {
	return o.Outcome == ok && o.Revision != 0 && !o.Request.Serializable
}

// createdRevision reports whether the response shows that the request created a revision.
func createdRevision(r *Request, resp *Response) bool {
	branch := r.branch(resp.Succeeded)
	for i := range min(len(branch), len(resp.Responses)) {
		if createdRevision(&branch[i], &resp.Responses[i]) {
			return true
		}
	}
	return r.Kind == Put || r.Kind == Delete && resp.Count > 0
}

// Summary describes the request in one line.
func (o *Op) Summary() string {
	if o.Request.Kind == Stream {
		return "watch stream"
	}
	return text(o.Request)
}

// String describes the request, its client, its member and its times.
func (o *Op) String() string {
	return fmt.Sprintf("p%d's %s via %s from %s to %s", o.Process, o.Summary(), o.Member, sec(o.Call), sec(o.Return))
}

func text(v any) string {
	b, _ := json.Marshal(v) // cannot fail: strings and numbers only
	return string(b)
}

func sec(nanos int64) string { return fmt.Sprintf("%.6f s", float64(nanos)/1e9) }
