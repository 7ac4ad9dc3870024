package forward

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/metric"
	"holdfast/node/internal/request"
	"holdfast/transport/link"
)

// ErrConnectionLost is wrapped, together with request.ErrUnknown, if the link breaks after a command was sent.
var ErrConnectionLost = errors.New("lost the connection to the leader")

const (
	// maxLeaderRequests limits the outstanding requests.
	maxLeaderRequests = 65536
	// maxUnsentBytes limits the commands that are queued for the leader. Reads use another lane of the link.
	maxUnsentBytes = 64 << 20
)

// Follower is the member on whose behalf a [Client] sends requests.
type Follower interface {
	// LeaderAddr returns the address of the leader, or "" if there is none, and whether that is this member.
	LeaderAddr() (addr string, isSelf bool)
	// NextLeaderChange returns a channel that is closed when the result of LeaderAddr next changes.
	NextLeaderChange() <-chan struct{}
	// ElectionTimeout limits the wait for a response from a former leader.
	ElectionTimeout() time.Duration
	// AppliedIndex returns the index of the last applied log entry.
	AppliedIndex() uint64
	// Term returns the current raft term, or 0 if it is unknown.
	Term() uint64
}

// Client sends the requests of a follower to the leader. Its methods are safe for concurrent use.
type Client struct {
	follower    Follower
	links       *link.Manager
	notices     *CommitNotices
	bufferShift uint

	waiting                          atomic.Int64
	sent, rejected, rejectedForBytes atomic.Uint64
}

// NewClient returns a client that reports the entries that the leader has committed to notices. links must not have been
// started. bufferShift is how often the limit on unsent bytes is halved, for a member with little memory.
func NewClient(follower Follower, links *link.Manager, notices *CommitNotices, bufferShift uint) *Client {
	c := &Client{follower: follower, links: links, notices: notices, bufferShift: bufferShift}
	links.Handle(link.KindCommitNotice, c.receiveNotice)
	return c
}

// receiveNotice records a commit notice if it comes from the leader.
func (c *Client) receiveNotice(req *link.Request) {
	index, term, err := decodeIndex(req.Payload)
	if addr, _ := c.follower.LeaderAddr(); err == nil && req.Link.IsAt(addr) {
		c.notices.add(index, term)
	}
	req.Respond(nil)
}

// Propose sends an encoded command to the leader, and returns the leader's receipt. The follower may not have applied
// the command yet. After an error, the command may have had an effect only if the error wraps request.ErrUnknown.
func (c *Client) Propose(ctx context.Context, id request.ID, command []byte) (request.Receipt, error) {
	if _, l := c.leaderLink(); l != nil && request.CountedBytes(l.UnsentBytes(), command) > maxUnsentBytes>>c.bufferShift {
		c.rejectedForBytes.Add(1)
		return request.Receipt{}, request.ErrBusy
	}
	body, err := c.roundTrip(ctx, link.KindPropose, encodeProposal(id, command))
	if err != nil {
		return request.Receipt{}, err
	}
	receipt, err := decodeReceipt(body)
	if err != nil {
		return request.Receipt{}, fmt.Errorf("%w (cannot decode the leader's response: %w)", request.ErrUnknown, err)
	}
	c.notices.add(receipt.LogIndex, receipt.Term) // a receipt also serves as a commit notice
	return receipt, nil
}

// ReadIndex requests a read index from the leader. The request carries this member's term, which confirms the leader for
// the reads that have arrived before the call. It must not be shared with later reads.
func (c *Client) ReadIndex(ctx context.Context) (kernel.LogIndex, error) {
	body, err := c.roundTrip(ctx, link.KindReadIndex, EncodeTerm(c.follower.Term()))
	if errors.Is(err, request.ErrUnknown) {
		// Reads have no side effects, so replace ErrUnknown with an error that lets the caller retry.
		return 0, fmt.Errorf("%w (%v)", request.ErrNoLeader, err)
	}
	if err != nil {
		return 0, err
	}
	index, term, err := decodeIndex(body)
	if err != nil {
		return 0, fmt.Errorf("%w (cannot decode the leader's response: %w)", request.ErrNoLeader, err)
	}
	c.notices.add(index, term) // a read index is committed, so it also serves as a commit notice
	return index, nil
}

// leaderLink returns the address of the leader and the link to it. The link is nil if there is none, or if this member is
// the leader.
func (c *Client) leaderLink() (string, *link.Link) {
	addr, isSelf := c.follower.LeaderAddr()
	if isSelf {
		return addr, nil
	}
	return addr, c.links.Established(addr)
}

// roundTrip sends a request to the leader, and returns the body of a successful response.
func (c *Client) roundTrip(ctx context.Context, kind link.Kind, payload []byte) ([]byte, error) {
	changed := c.follower.NextLeaderChange()
	addr, l := c.leaderLink()
	if l == nil {
		return nil, request.ErrNoLeader
	}
	defer c.waiting.Add(-1)
	if c.waiting.Add(1) > maxLeaderRequests {
		c.rejected.Add(1)
		return nil, request.ErrBusy
	}

	call, err := l.Start(kind, payload)
	if err != nil {
		return nil, fmt.Errorf("%w (%w)", request.ErrNoLeader, err)
	}
	c.sent.Add(1)
	c.await(ctx, call, kind, addr, changed)

	response, err := call.Wait(ctx)
	switch {
	case err == nil:
		return decodeResponse(response)
	case errors.Is(err, link.ErrRemote): // the request did not reach the leader's Server
		return nil, fmt.Errorf("%w (%w)", request.ErrNoLeader, err)
	case ctx.Err() != nil:
		return nil, fmt.Errorf("%w (%w)", request.ErrUnknown, ctx.Err())
	}
	return nil, fmt.Errorf("%w (%w)", request.ErrUnknown, ErrConnectionLost)
}

// await waits until ctx or a call to the leader at addr is done. It cancels the call if there is a new leader.
//
// A follower can learn of a new leader before it has read the former leader's responses. They are worth waiting for:
// a leader rejects commands during a leadership transfer, and only a rejected command can be sent again. However, a
// failed leader never responds, so a command waits only until an election timeout has passed since it was sent. After a
// failure, the election has used up most or all of that time. A read need not wait, because it can be sent again.
func (c *Client) await(ctx context.Context, call *link.Call, kind link.Kind, addr string, changed <-chan struct{}) {
	sentAt := time.Now()
	var expired <-chan time.Time
	for {
		select {
		case <-call.Done():
			return
		case <-ctx.Done():
			return
		case <-expired:
			call.Cancel()
		case <-changed:
			changed = c.follower.NextLeaderChange()
			if current, _ := c.follower.LeaderAddr(); current == "" || current == addr {
				continue
			}
			changed = nil
			if kind == link.KindReadIndex {
				call.Cancel()
			} else {
				expired = time.After(c.follower.ElectionTimeout() - time.Since(sentAt))
			}
		}
	}
}

// ClientStats describes the load on a [Client].
type ClientStats struct {
	// Waiting counts the requests that await a response, and Unsent the bytes queued for the leader.
	Waiting, Unsent metric.Gauge
	// Sent is the total number of requests sent.
	Sent uint64
}

// Stats returns the client's current load.
func (c *Client) Stats() ClientStats {
	waiting := uint64(min(c.waiting.Load(), maxLeaderRequests)) // the counter briefly includes rejected requests
	stats := ClientStats{
		Waiting: metric.Gauge{Now: waiting, Limit: maxLeaderRequests, Rejected: c.rejected.Load()},
		Unsent:  metric.Gauge{Limit: maxUnsentBytes >> c.bufferShift, Rejected: c.rejectedForBytes.Load()},
		Sent:    c.sent.Load(),
	}
	if _, l := c.leaderLink(); l != nil {
		stats.Unsent.Now = uint64(l.UnsentBytes())
	}
	return stats
}
