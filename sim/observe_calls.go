package sim

import (
	"bytes"
	"encoding/binary"
	"encoding/json"

	"holdfast/transport"
	"holdfast/transport/link"
)

// An instant is a position in the order in which the host has observed events. Unlike the times of different processes,
// instants have no skew, and no two events share one.
type instant uint64

// nextInstant returns the instant of an event that is being observed.
func (lc *logChecker) nextInstant() instant {
	lc.lastInstant++
	return lc.lastInstant
}

// callKey identifies a request among those of one process.
type callKey struct {
	dialer *process
	link   uint64
	number uint32
}

// peerCall is a request between two members, as the host has seen it on the network.
type peerCall struct {
	kind           link.Kind
	caller, callee *process
	term           uint64 // the caller's term, if the request has one
	previous       uint64 // the index that precedes the entries of an AppendEntries
	last           uint64 // the last index that a success acknowledges
	sent           instant
	arrival        arrival // at the callee
}

// callReader decodes one direction of a link's connection, and passes the requests and responses to the checks. The checks
// thus depend on what members have sent and received, not on their own records of it.
type callReader struct {
	sender  *process // nil until the first data is sent
	ignored bool     // the connection is not part of a link
	key     callKey  // without a number
	partial []byte   // the start of the next frame
	// decoded and delivered are offsets in the stream.
	decoded, delivered int
	inFlight           []frameInFlight
}

// frameInFlight holds the action for the arrival of the frame that ends at an offset.
type frameInFlight struct {
	end     int
	arrived func()
}

// callNumberOffset is the position of the call number in a frame.
const callNumberOffset = 1

// sent decodes the frames that data completes. back is the reader of the opposite direction.
func (r *callReader) sent(p *process, back *callReader, data []byte) {
	if r.ignored || p == nil {
		return
	}
	r.sender = p
	b := append(r.partial, data...)
	if r.decoded == 0 && len(b) >= preambleBytes {
		if back.sender == nil {
			r.ignored = !bytes.HasPrefix(b, append([]byte(preambleMagic), byte(transport.ProtoLink)))
			back.ignored = r.ignored
			r.key.dialer = p
			back.key.dialer = p
		}
		r.decoded = preambleBytes
		b = b[preambleBytes:]
	}
	for !r.ignored && r.decoded > 0 && len(b) >= link.HeaderBytes {
		size := link.HeaderBytes + int(binary.LittleEndian.Uint32(b[lengthOffset:]))
		if len(b) < size {
			break
		}
		r.decoded += size
		if arrived := r.sentFrame(back.sender, b[:size]); arrived != nil {
			r.inFlight = append(r.inFlight, frameInFlight{end: r.decoded, arrived: arrived})
		}
		b = b[size:]
	}
	r.partial = b
}

// arrived records that n more bytes have reached the receiver.
func (r *callReader) arrived(n int) {
	r.delivered += n
	for len(r.inFlight) > 0 && r.inFlight[0].end <= r.delivered {
		r.inFlight[0].arrived()
		r.inFlight = r.inFlight[1:]
	}
}

// sentFrame handles a complete frame. It returns the action for the frame's arrival, or nil.
func (r *callReader) sentFrame(to *process, frame []byte) (arrived func()) {
	p := r.sender
	kind := link.Kind(frame[0])
	payload := frame[link.HeaderBytes:]
	key := r.key
	key.number = binary.LittleEndian.Uint32(frame[callNumberOffset:])
	switch {
	case kind == kindHello:
		r.sentHello(payload)
	case to == nil: // the handshake is not complete
	case kind&responseBit == 0:
		return p.sentRequest(to, key, kind, payload)
	default:
		c := to.calls[key]
		delete(to.calls, key)
		if c != nil && kind == c.kind|responseBit {
			return c.sentResponse(payload)
		}
	}
	return nil
}

// sentHello records the sender's member ID and the number of the link.
func (r *callReader) sentHello(payload []byte) {
	var hello struct {
		Member string
		Link   uint64
	}
	if json.Unmarshal(payload, &hello) == nil { // the dialer's second hello is empty
		r.sender.memberID = hello.Member
		r.key.link = hello.Link
	}
}

// sentRequest checks and records a request. It returns the action for the request's arrival, or nil.
func (p *process) sentRequest(to *process, key callKey, kind link.Kind, payload []byte) (arrived func()) {
	w := p.m.w
	c := &peerCall{kind: kind, caller: p, callee: to, sent: w.nextInstant()}
	switch kind {
	case link.KindAppend, link.KindHeartbeat, link.KindInstall, link.KindVote:
		f := decodeFrame(kind, payload)
		c.term = f.Term
		c.previous = f.Index
		c.last = f.Index + f.Entries
		p.checkTermSynced(f.Term)
		p.noteCommitted(f.Commit)
	case link.KindReadIndex:
		c.term, _ = binary.Uvarint(payload)
	case link.KindTerm:
	default:
		return nil
	}
	if p.calls == nil {
		p.calls = map[callKey]*peerCall{}
	}
	p.calls[key] = c
	return func() {
		c.arrival = to.newArrival()
		if kind == link.KindAppend {
			to.noteAppendArrived(c.previous, c.last)
		}
	}
}

// sentResponse checks a response. It returns the action for the response's arrival, or nil.
func (c *peerCall) sentResponse(payload []byte) (arrived func()) {
	p := c.callee
	from := p.memberID
	fields := payloadReader{b: payload}
	switch c.kind {
	case link.KindTerm:
		term := fields.number()
		p.checkReportedTerm(term, c.arrival)
		return func() { c.caller.noteConfirmation(from, term, c.sent) }
	case link.KindReadIndex:
		if failed := fields.flag(); failed {
			return nil
		}
		index := fields.number()
		p.checkReadIndex(index, c.arrival, c)
		p.noteCommitted(index)
		return func() {
			c.caller.readIndices = append(c.caller.readIndices, receivedIndex{index: index, requested: c.sent, term: c.term})
		}
	}

	if !decodeFrame(c.kind|responseBit, payload).OK {
		return nil
	}
	p.checkTermSynced(c.term)
	if c.kind == link.KindVote {
		p.checkVoteSynced(c.term)
		return nil
	}
	p.checkAcknowledged(c.last, c.term)
	return func() { c.caller.noteAcknowledgment(from, c) }
}
