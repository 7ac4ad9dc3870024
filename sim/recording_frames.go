package sim

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"holdfast/transport"
	"holdfast/transport/link"
)

// FrameKind is the type of a message between members. See docs/internals/formats.md and packages
// transport/link and transport/raftrpc for the format.
type FrameKind string

// The types of messages that a recording distinguishes.
const (
	FrameAppend      FrameKind = "AppendEntries"
	FrameAppended    FrameKind = "AppendEntries response"
	FrameVote        FrameKind = "RequestVote"
	FrameVoted       FrameKind = "RequestVote response"
	FramePreVote     FrameKind = "RequestPreVote"
	FramePreVoted    FrameKind = "RequestPreVote response"
	FrameInstall     FrameKind = "InstallSnapshot"
	FrameInstalled   FrameKind = "InstallSnapshot response"
	FrameChunk       FrameKind = "snapshot chunk"
	FrameTimeoutNow  FrameKind = "TimeoutNow"
	FrameTimeoutSeen FrameKind = "TimeoutNow response"
	FrameRejected    FrameKind = "error response"
	FramePropose     FrameKind = "forwarded write"
	FrameReadIndex   FrameKind = "read index"
	FrameForwarded   FrameKind = "forwarding response"
	FrameTerm        FrameKind = "term request or response"
	FrameHello       FrameKind = "handshake or ping"
	FrameCall        FrameKind = "peer call"
	FrameCalled      FrameKind = "peer call response"
	FrameUnknown     FrameKind = "unknown"
)

// Frame holds the decoded type of a message and, for Raft messages, its main fields.
type Frame struct {
	Kind    FrameKind
	Term    uint64
	Index   uint64 // index preceding the entries, or the last index of a log or snapshot
	Entries uint64 // number of entries in an AppendEntries request
	Commit  uint64 // leader's commit index in an AppendEntries request
	OK      bool   // in a response: the request succeeded or the vote was granted
	// More is the number of additional frames that start in the same message.
	More int
}

// Wire format constants. Unrecognized data is decoded as FrameUnknown, which affects only reports.
const (
	preambleBytes = 36
	preambleMagic = "HFST"
	lengthOffset  = 5
	responseBit   = 0x80
	// These kinds are internal to package link.
	kindHello = 12
	kindPing  = 13
	kindEcho  = 14
)

// frameKinds maps the first byte of a frame to its type.
var frameKinds = map[link.Kind]FrameKind{ // never iterated
	link.KindAppend:                   FrameAppend,
	link.KindAppend | responseBit:     FrameAppended,
	link.KindHeartbeat:                FrameAppend,
	link.KindHeartbeat | responseBit:  FrameAppended,
	link.KindVote:                     FrameVote,
	link.KindVote | responseBit:       FrameVoted,
	link.KindPreVote:                  FramePreVote,
	link.KindPreVote | responseBit:    FramePreVoted,
	link.KindInstall:                  FrameInstall,
	link.KindInstall | responseBit:    FrameInstalled,
	link.KindTimeoutNow:               FrameTimeoutNow,
	link.KindTimeoutNow | responseBit: FrameTimeoutSeen,
	link.KindChunk:                    FrameChunk,
	link.KindChunk | responseBit:      FrameChunk,
	link.KindPropose:                  FramePropose,
	link.KindPropose | responseBit:    FrameForwarded,
	link.KindReadIndex:                FrameReadIndex,
	link.KindReadIndex | responseBit:  FrameForwarded,
	link.KindCommitNotice:             FrameForwarded,
	link.KindTerm:                     FrameTerm,
	link.KindTerm | responseBit:       FrameTerm,
	link.KindCall:                     FrameCall,
	link.KindCall | responseBit:       FrameCalled,
	responseBit:                       FrameRejected,
	kindHello:                         FrameHello,
	kindPing:                          FrameHello,
	kindEcho:                          FrameCall,
	kindEcho | responseBit:            FrameCalled,
}

// frameReader decodes one direction of a connection between members.
type frameReader struct {
	begun bool   // set once the preamble has been read
	skip  int    // remaining bytes of the current frame
	head  []byte // partial frame header
	lost  bool   // the stream could not be decoded
}

// read decodes data and returns the first frame that starts in it. It returns [FrameHello] only if there is nothing
// else. back is the reader for the opposite direction.
func (s *frameReader) read(back *frameReader, data []byte) (first Frame) {
	b := append(slices.Clip(s.head), data...)
	s.head = nil
	for !s.lost && !back.lost {
		n := min(s.skip, len(b))
		s.skip -= n
		b = b[n:]
		if len(b) < link.HeaderBytes {
			s.head = slices.Clone(b)
			break
		}
		switch f := s.begin(b); {
		case first.Kind == "" || first.Kind == FrameHello:
			first = f
		case f.Kind != FrameHello:
			first.More++
		}
	}
	return first
}

// begin decodes the possibly truncated preamble or frame at the start of b, and sets skip to its full size.
func (s *frameReader) begin(b []byte) Frame {
	if !s.begun {
		s.begun = true
		s.skip = preambleBytes
		rest, ok := bytes.CutPrefix(b, []byte(preambleMagic))
		s.lost = !ok || transport.Proto(rest[0]) == transport.ProtoGossip
		if s.lost {
			return Frame{Kind: FrameUnknown}
		}
		return Frame{Kind: FrameHello}
	}
	length := binary.LittleEndian.Uint32(b[lengthOffset:])
	if s.lost = length > link.MaxPayloadBytes; s.lost {
		return Frame{Kind: FrameUnknown}
	}
	s.skip = link.HeaderBytes + int(length)
	return decodeFrame(link.Kind(b[0]), b[link.HeaderBytes:min(s.skip, len(b))])
}

// decodeFrame decodes a frame's type and, for Raft's messages, the fields of its possibly truncated payload.
func decodeFrame(kind link.Kind, payload []byte) Frame {
	f := Frame{Kind: cmp.Or(frameKinds[kind], FrameUnknown)}
	p := payloadReader{b: payload}
	if kind == link.KindInstall {
		p.number() // transfer
	}
	if kind&responseBit == 0 {
		p.number() // timeout
	}
	p.number() // Raft RPC header
	p.text()
	p.text()
	switch f.Kind {
	case FrameInstall:
		p.number()
		f.Term = p.number()
		p.text()
		f.Index = p.number()
	case FrameAppend:
		f.Term = p.number()
		p.text()
		f.Index = p.number()
		p.number()
		f.Commit = p.number()
		f.Entries = p.number()
	case FrameAppended:
		f.Term = p.number()
		f.Index = p.number()
		f.OK = p.flag()
	case FrameVote:
		f.Term = p.number()
		p.text()
		f.Index = p.number()
	case FrameVoted:
		f.Term = p.number()
		p.text()
		f.OK = p.flag()
	case FramePreVote:
		f.Term = p.number()
		f.Index = p.number()
	case FramePreVoted, FrameInstalled:
		f.Term = p.number()
		f.OK = p.flag()
	}
	return f
}

// payloadReader decodes a payload. Reads past the end return zero values.
type payloadReader struct{ b []byte }

func (p *payloadReader) number() uint64 {
	v, n := binary.Uvarint(p.b)
	if n <= 0 {
		p.b = nil
		return 0
	}
	p.b = p.b[n:]
	return v
}

func (p *payloadReader) text() {
	n := p.number()
	p.b = p.b[min(n, uint64(len(p.b))):]
}

func (p *payloadReader) flag() bool {
	if len(p.b) == 0 {
		return false
	}
	v := p.b[0]
	p.b = p.b[1:]
	return v != 0
}
