package inspect

import (
	"cmp"
	"time"

	"holdfast/httpd"
	"holdfast/internal/render"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

// Limits on the responses of /v1/locks.
const (
	maxLocks = 100
	// listedWaiters is the number of waiters per lock in a list, and shownWaiters the number for a single lock.
	listedWaiters     = 5
	shownWaiters      = 500
	valueExcerptBytes = 100
)

// Locks is the response of GET /v1/locks.
type Locks struct {
	// Time is the member's clock.
	Time time.Time `json:"time"`
	// Locks starts with the locks that have waiters. More reports whether locks were omitted.
	Locks []Lock `json:"locks"`
	More  bool   `json:"more"`
}

// Lock is a lock that is held, or an election that has a leader. The two have the same keys.
type Lock struct {
	Name []byte `json:"name"`
	// Kind is "queue" for the keys NAME/* of etcd's clients, or "key" for the single leased key NAME.
	Kind   string    `json:"kind"`
	Holder Contender `json:"holder"`
	// Acquired is when the holder obtained the lock. It is zero if the history no longer shows that.
	Acquired time.Time `json:"acquired,omitzero"`
	// Waiters holds the first of WaiterCount waiters, in order.
	Waiters     []Contender `json:"waiters"`
	WaiterCount int         `json:"waiter_count"`
	// Incomplete is set if the lock has too many keys to examine, so that the actual holder may be missing.
	Incomplete bool `json:"incomplete,omitempty"`
}

// Contender is a key that holds a lock, or waits for it.
type Contender struct {
	Key   Excerpt `json:"key"`
	Value Excerpt `json:"value"`
	// Revision created the key, and is the fencing token.
	Revision int64 `json:"revision,string"`
	// Client is the author of the key or, if that is unknown, the owner of the lease.
	Client Author `json:"client"`
	// Requested is when the key was created. It is zero if the history no longer shows that.
	Requested time.Time `json:"requested,omitzero"`
	// Lease is nil for a key without a lease, which blocks the lock until it is deleted.
	Lease *LeaseStatus `json:"lease,omitempty"`
}

func (h *handler) serveLocks(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	p := httpd.ParametersOf(ctx.QueryArgs())
	name := p.Text("name")
	prefix := p.Text("prefix")
	if p.Has("name") && (name == "" || p.Has("prefix")) {
		p.Fail(`"name" must not be empty, or be combined with "prefix"`)
	}
	if err := p.End(); err != nil {
		httpd.SendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
		return
	}
	h.scanLeases(ctx, r, func(view *node.LeaseView, isRoot bool) (any, error) {
		found, more, err := findLocks(view, name, prefix)
		response := Locks{Time: time.Now().UTC(), Locks: []Lock{}, More: more}
		for _, status := range found {
			response.Locks = append(response.Locks, lockOf(status, isRoot))
		}
		return response, err
	})
}

func findLocks(view *node.LeaseView, name, prefix string) (found []node.LockStatus, more bool, _ error) {
	if name == "" {
		found, more = view.Locks(prefix, maxLocks, listedWaiters)
		return found, more, nil
	}
	status, held, err := view.Lock(name, shownWaiters)
	if held {
		found = append(found, status)
	}
	return found, false, err
}

func lockOf(status node.LockStatus, isRoot bool) Lock {
	lock := Lock{
		Name:        []byte(status.Name),
		Kind:        "queue",
		Holder:      contenderOf(status.Queue[0], isRoot),
		Acquired:    timeOf(status.Acquired),
		Waiters:     []Contender{},
		WaiterCount: status.Length - 1,
		Incomplete:  status.Incomplete,
	}
	if status.SingleKey {
		lock.Kind = "key"
	}
	for _, waiter := range status.Queue[1:] {
		lock.Waiters = append(lock.Waiters, contenderOf(waiter, isRoot))
	}
	return lock
}

func contenderOf(c node.Contender, isRoot bool) Contender {
	contender := Contender{
		Key:       excerptOf(c.Key, keyExcerptBytes),
		Revision:  c.Create,
		Client:    authorOf(cmp.Or(c.Stamp, c.LeaseStatus.Granted), isRoot),
		Requested: timeOf(c.Requested),
	}
	value := c.Value
	if start := value[:min(len(value), valueExcerptBytes)]; render.Value(c.Key, start, false).Hidden {
		value = ""
	}
	contender.Value = excerptOf(value, valueExcerptBytes)
	if c.Lease != 0 {
		contender.Lease = new(leaseStatusOf(c.LeaseStatus, isRoot))
	}
	return contender
}
