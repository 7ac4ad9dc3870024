package raftrpc

import (
	"context"
	"fmt"
	"sync"
	"time"

	"holdfast/transport/link"

	"github.com/hashicorp/raft"
)

// pipeline holds the AppendEntries requests that are in flight to one follower.
//
// raft sends one request at a time. While it waits for the response, the pipeline sends the entries that follow, as soon as
// they are in the log. raft's next call then continues with the oldest of these requests instead of sending another. After a
// failure or a rejection, the remaining requests are abandoned, and raft recovers as it does without a pipeline.
//
// A pipeline has no goroutine, and is used by one call at a time.
type pipeline struct {
	it    *instanceTransport
	class Class
	peer  raft.ServerID
	addr  raft.ServerAddress

	sendsAhead  bool
	withholding bool          // see withhold
	window      []*sentAppend // oldest first; each request starts after the last entry of the previous one
	bytes       int           // total size of the window
}

// sentAppend is an AppendEntries request that has been sent.
type sentAppend struct {
	sentRequest
	args   *raft.AppendEntriesRequest
	resp   raft.AppendEntriesResponse
	number uint64    // see Transport.LastRequestNumber
	began  time.Time // unlike sentAt, it precedes any wait for a link
}

// newPipeline returns a pipeline that sends only the requests that it is given.
func (it *instanceTransport) newPipeline(class Class, peer raft.ServerID, addr raft.ServerAddress) *pipeline {
	return &pipeline{it: it, class: class, peer: peer, addr: addr}
}

// replicate passes a request to the follower's pipeline; see [pipeline.exchange].
func (it *instanceTransport) replicate(
	peer raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	p := it.pipelines.take(peer)
	if p == nil || !p.continues(addr, args) {
		p = it.newPipeline(ClassAppend, peer, addr)
	}
	// While raft still searches for the end of the peer's matching entries, most requests are rejected.
	progress := it.t.Progress(peer)
	p.sendsAhead = progress.Term == args.Term && progress.Match == args.PrevLogEntry

	err := p.exchange(args, resp)
	if len(p.window) > 0 {
		it.pipelines.put(p)
	}
	return err
}

// continues reports whether the oldest request can take the place of args.
func (p *pipeline) continues(addr raft.ServerAddress, args *raft.AppendEntriesRequest) bool {
	oldest := p.window[0].args
	return p.addr == addr && oldest.Term == args.Term && oldest.PrevLogEntry == args.PrevLogEntry
}

// exchange sends args unless the window has a request in its place. It waits for the response, and sets args.Entries to the
// entries of that request.
//
// raft counts the leader toward a commit as soon as its log store returns, but needs a success from another voter too.
// exchange therefore withholds a success until the leader's own copy of the entries is durable.
func (p *pipeline) exchange(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if len(p.window) == 0 {
		if err := p.send(args); err != nil {
			return err
		}
	}
	oldest := p.window[0]
	if err := p.receive(oldest); err != nil {
		p.abandon()
		return err
	}
	args.Entries = oldest.args.Entries
	*resp = oldest.resp
	if !resp.Success || resp.Term > args.Term {
		p.abandon()
		return nil // raft handles the rejection
	}

	t := p.it.t
	if err := p.withhold(oldest); err != nil {
		p.abandon()
		return p.it.describe(oldest.outboundRequest, err)
	}
	t.progress.record(p.peer, p.addr, oldest.args, oldest.number, oldest.began)
	p.bytes -= oldest.bytes
	p.window[0] = nil
	p.window = p.window[1:]
	return nil
}

// withhold waits until the leader has synced the entries of the oldest request, which the follower has acknowledged.
func (p *pipeline) withhold(oldest *sentAppend) error {
	t := p.it.t
	p.withholding = p.class == ClassAppend
	err := p.sendUntil(p.it.ctx, t.cfg.Log.Synced(matchIndex(oldest.args)))
	if p.withholding {
		p.withholding = false
		t.progress.setWithheld(p.peer, nil)
	}
	return err
}

// send sends a request, and adds it to the window.
func (p *pipeline) send(args *raft.AppendEntriesRequest) error {
	t := p.it.t
	if err := t.cfg.CheckAppend(); err != nil {
		return fmt.Errorf("raftrpc: append to %s at %s: %w", p.peer, p.addr, err)
	}

	s := &sentAppend{args: args, number: t.lastNumber.Add(1), began: time.Now()}
	req := outboundRequest{class: p.class, kind: link.KindHeartbeat, target: p.peer, addr: p.addr, timeout: t.cfg.HeartbeatTimeout}
	if p.class == ClassAppend {
		req.kind = link.KindAppend
		req.timeout = t.cfg.AppendTimeout
	}
	req.encode = func(b []byte, timeout time.Duration) []byte { return appendAppendRequest(b, timeout, args) }
	req.decode = func(payload []byte) error { return decodeAppendResponse(payload, &s.resp) }

	var err error
	if s.sentRequest, err = p.it.start(req); err != nil {
		p.observe(0, err)
		return err
	}
	p.window = append(p.window, s)
	p.bytes += s.bytes
	return nil
}

// receive waits for the response to the oldest request. Its timeout starts only now, because it has been queued behind the
// requests before it.
func (p *pipeline) receive(oldest *sentAppend) error {
	ctx, cancel := context.WithTimeout(p.it.ctx, oldest.timeout)
	defer cancel()
	_ = p.sendUntil(ctx, oldest.call.Done()) // finish reports that ctx is done
	err := p.it.finish(ctx, oldest.sentRequest)
	p.observe(oldest.call.Ended().Sub(oldest.sentAt), err)
	return err
}

// observe records the outcome of a request.
func (p *pipeline) observe(took time.Duration, err error) {
	t := p.it.t
	if p.class == ClassAppend {
		t.peerStats.record(p.peer, took, err == nil)
	}
	t.cfg.OnAppend(p.peer, p.addr, p.class, took, err)
	if err != nil {
		t.progress.fail(p.peer)
	}
}

// sendUntil keeps the window filled until done is closed, or returns an error when ctx is done.
func (p *pipeline) sendUntil(ctx context.Context, done <-chan struct{}) error {
	for {
		var appended <-chan struct{}
		if p.sendsAhead {
			appended = p.it.t.cfg.Log.Appended() // before the log is read, so that no entry is missed
			// After an error, raft sends the entries itself once it has the responses to the window.
			p.sendsAhead = p.fill() == nil
		}
		if p.withholding {
			p.it.t.progress.setWithheld(p.peer, p.window)
		}
		select {
		case <-done:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-appended:
		}
	}
}

// fill sends the entries that follow the window, until the log ends or the window is full.
func (p *pipeline) fill() error {
	t := p.it.t
	for p.bytes < windowBytes>>t.cfg.WindowShift && len(p.window) < windowRequests {
		previous := p.window[len(p.window)-1].args
		entries := readEntries(t.cfg.Log, matchIndex(previous)+1)
		if len(entries) == 0 {
			return nil
		}

		next := *previous
		if n := len(previous.Entries); n > 0 {
			next.PrevLogEntry = previous.Entries[n-1].Index
			next.PrevLogTerm = previous.Entries[n-1].Term
		}
		next.Entries = entries
		next.LeaderCommitIndex = max(previous.LeaderCommitIndex, t.cfg.CommitIndex())
		if err := p.it.checkTerm(p.peer, next.Term); err != nil {
			return err
		}
		if err := p.send(&next); err != nil {
			return err
		}
		// raft needs only the indices, and never calls again if it has stopped replicating to the peer.
		for _, entry := range entries {
			entry.Data = nil
			entry.Extensions = nil
		}
	}
	return nil
}

// readEntries returns as many entries as fit in a request, starting at index.
func readEntries(log Log, index uint64) (entries []*raft.Log) {
	for size := 0; size < appendSoftBytes && len(entries) < maxEntries; index++ {
		entry := new(raft.Log)
		if err := log.GetLog(index, entry); err != nil {
			break // usually the end of the log; raft handles other errors when it reads the entry
		}
		entries = append(entries, entry)
		size += entrySize(entry)
	}
	return entries[:fitEntries(entries)]
}

// abandon empties the window. The follower may still receive the requests.
func (p *pipeline) abandon() {
	for _, s := range p.window {
		s.call.Cancel()
	}
	p.window = nil
	p.bytes = 0
}

// pipelineTable holds the pipelines that have requests in flight, between two calls from raft. The goroutines of two terms
// can call at the same time, so a call takes its pipeline out of the table. Dropping a pipeline is always safe: raft sends
// its entries again, and the link discards the responses.
type pipelineTable struct {
	mu     sync.Mutex
	byPeer map[raft.ServerID]*pipeline
}

// take removes and returns the pipeline of a peer, or nil.
func (t *pipelineTable) take(peer raft.ServerID) *pipeline {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.byPeer[peer]
	delete(t.byPeer, peer)
	return p
}

func (t *pipelineTable) put(p *pipeline) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byPeer == nil || len(t.byPeer) >= MaxProgress { // a full table holds peers that have left
		t.byPeer = map[raft.ServerID]*pipeline{}
	}
	t.byPeer[p.peer] = p
}
