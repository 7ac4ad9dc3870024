package etcdv3

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
)

// Outcomes of an operation, with the same values and meanings as jepsen.Outcome.
const (
	ok      = "ok"
	failed  = "fail"
	unknown = "unknown"
)

// Op is a request and its response, or a stream and all its messages.
type Op struct {
	// These fields are stored in the enclosing jepsen.Operation, which documents them.
	Process, Client              int    `json:"-"`
	Call, Return                 int64  `json:"-"`
	User, Member, Outcome, Error string `json:"-"`
	// SnapshotLoads lists the periods in which the member may have replaced its state with a snapshot.
	SnapshotLoads []Interval `json:"-"`
	// Started is the last jepsen.Start of Member before Call, or 0 if it is unknown.
	Started int64 `json:"-"`
	// Proxied reports whether Member may be a client agent.
	Proxied bool `json:"-"`

	Request  Request  `json:"request"`
	Response Response `json:"response,omitzero"`
	// Header comes from the last response. It has no Revision for a watch stream.
	Header
	// Code is the gRPC status that accompanied Error.
	Code codes.Code `json:"code,omitempty"`

	Messages []Message `json:"messages,omitempty"`
	// Slow marks a stream whose client paused between messages.
	Slow bool `json:"slow,omitempty"`
	// Mirror marks the lists and streams from which the checkers reconstruct the store.
	Mirror bool `json:"mirror,omitempty"`
	// Repair is set for the kinds Revert and Import.
	Repair *Repair `json:"repair,omitempty"`
}

// Reads reports whether the operation cannot change the store.
func (o *Op) Reads() bool {
	return o.Repair == nil && !o.Request.has(func(r *Request) bool { return r.Kind != Txn && methods[r.Kind].writes })
}

// leaseGone reports whether the response to a TimeToLive request or to a single renewal shows that the lease does not
// exist.
func (o *Op) leaseGone() bool {
	return o.Outcome == ok && (o.Request.Kind == TimeToLive && o.Response.GrantedTTL == 0 ||
		o.Request.Kind == KeepAlive && o.Request.Stream == nil && o.Response.TTL == 0)
}

func (o *Op) interval() Interval { return Interval{From: o.Call, To: o.Return} }

// readRevision returns the revision whose keys an acknowledged read has seen.
func (o *Op) readRevision() int64 { return cmp.Or(max(o.Request.Revision, 0), o.Revision) }

// linearizable reports whether o.Revision was the latest revision at some time during the operation.
func (o *Op) linearizable() bool {
	r := &o.Request
	return o.Outcome == ok && o.Revision != 0 && r.Kind.area() != adminArea && !r.readsLocally()
}

// server identifies the member that responded, even if a client agent proxied the request.
type server struct {
	endpoint string
	id       uint64
}

func (o *Op) server() server { return server{endpoint: o.Member, id: o.MemberID} }

// exchange is a request and its response, possibly within a transaction.
type exchange struct {
	*Request
	response *Response
}

// executed returns a request, followed by the requests within it that the response shows to have been executed.
func executed(r *Request, resp *Response) []exchange {
	list := []exchange{{Request: r, response: resp}}
	branch := r.branch(resp.Succeeded)
	for i := range min(len(branch), len(resp.Responses)) {
		list = append(list, executed(&branch[i], &resp.Responses[i])...)
	}
	return list
}

// createdRevision reports whether the response shows that the request created a revision.
func createdRevision(r *Request, resp *Response) bool {
	return slices.ContainsFunc(executed(r, resp), func(e exchange) bool {
		return e.Kind.is(Put, Proclaim) || e.Kind == Delete && e.response.Count > 0
	})
}

// CreatedRevision reports whether the response shows that the operation created the revision in its header.
func (o *Op) CreatedRevision() bool { return createdRevision(&o.Request, &o.Response) }

func sec(nanos int64) string { return fmt.Sprintf("%.6f s", float64(nanos)/1e9) }

// convert applies f to each element. It returns nil for an empty list.
func convert[A, B any](list []A, f func(A) B) (out []B) {
	for _, a := range list {
		out = append(out, f(a))
	}
	return out
}
