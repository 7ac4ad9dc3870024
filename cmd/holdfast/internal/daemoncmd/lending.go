package daemoncmd

import (
	"context"
	"sync/atomic"

	"holdfast/cmd/holdfast/internal/limits"
	"holdfast/httpd"
)

// lender adapts the limits of the client port to the size of the store, whose keys can borrow the clients' memory.
type lender struct {
	options *Options
	limits  limits.Limits
	size    atomic.Int64
	clients atomic.Uint64 // the memory that size leaves for clients
	changed chan struct{}
}

func newLender(o *Options, l limits.Limits) *lender {
	return &lender{options: o, limits: l, changed: make(chan struct{}, 1)}
}

// onResize records the size of the store. It never blocks, because the state machine calls it after every change.
func (l *lender) onResize(size int64) {
	l.size.Store(size)
	clients := l.limits.WithStore(size).Clients
	if l.clients.Swap(clients) == clients {
		return
	}
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

// run calls resize whenever the limits have changed, until ctx is canceled.
func (l *lender) run(ctx context.Context, resize func(httpd.Limits)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.changed:
			_, current := l.options.clientLimits(l.limits.WithStore(l.size.Load()))
			resize(current)
		}
	}
}
