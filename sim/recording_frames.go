package sim

import (
	"encoding/binary"
	"slices"
)

// FrameKind is the type of a message between members. See docs/internals/formats.md and package
// transport/raftrpc for the format.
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
	FrameHello       FrameKind = "preamble"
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
	helloBytes        = 8
	identityBytes     = 24 // follows the preamble, in both directions
	helloMagic        = "HFST"
	protoRaft         = 1
	protoForward      = 2
	raftHeadBytes     = 16
	forwardHead       = 13
	maxFrameBytes     = 64 << 20
	responseBit       = 0x80
	firstResponseKind = 16 // in the forwarding protocol
)

// frameReader decodes one direction of a connection between members.
type frameReader struct {
	proto byte   // protocol, or 0 if not yet known
	begun bool   // set once the preamble has been read or found missing
	skip  int    // remaining bytes of the current frame
	head  []byte // partial frame header
	lost  bool   // the stream could not be decoded
}

// read decodes data and returns the first frame that starts in it. back is the reader for the opposite direction.
func (s *frameReader) read(back *frameReader, data []byte) (first Frame) {
	if s.proto == 0 {
		s.proto = back.proto
	}
	b := append(slices.Clip(s.head), data...)
	s.head = nil
	for len(b) > 0 && !s.lost {
		n := min(s.skip, len(b))
		s.skip = s.skip - n
		b = b[n:]
		if len(b) == 0 {
			break
		}
		f, size, ok := s.frame(b)
		if !ok {
			s.head = slices.Clone(b)
			break
		}
		s.skip = size
		if first.Kind == "" || first.Kind == FrameHello {
			first = f
		} else {
			first.More++
		}
	}
	return first
}

// frame decodes the possibly truncated frame at the start of b. It returns the frame and its full size, or false if the
// header is incomplete.
func (s *frameReader) frame(b []byte) (f Frame, size int, ok bool) {
	if !s.begun {
		if len(b) < helloBytes {
			return f, 0, false
		}
		s.begun = true
		if string(b[:4]) == helloMagic {
			return s.hello(b)
		}
	}
	need := map[byte]int{protoRaft: raftHeadBytes, protoForward: forwardHead}[s.proto]
	if len(b) < need {
		return f, 0, false
	}
	switch s.proto {
	case 0:
		s.lost = true
		return Frame{Kind: FrameUnknown}, 0, true
	case protoRaft:
		size = int(binary.LittleEndian.Uint32(b[8:])) + raftHeadBytes
		f = raftFrame(b[1], b[raftHeadBytes:min(size, len(b))])
	default:
		size = int(binary.BigEndian.Uint32(b)) + 4
		f.Kind = forwardKind(b[4])
	}
	s.lost = size > maxFrameBytes
	return f, size, true
}

// hello decodes a preamble. The listener's preamble does not specify a protocol.
func (s *frameReader) hello(b []byte) (f Frame, size int, ok bool) {
	if s.proto == 0 {
		s.proto = b[4]
	}
	if s.lost = s.proto != protoRaft && s.proto != protoForward; s.lost {
		return Frame{Kind: FrameUnknown}, 0, true
	}
	return Frame{Kind: FrameHello}, helloBytes + identityBytes, true
}

func forwardKind(k byte) FrameKind {
	switch {
	case k == 1:
		return FramePropose
	case k == 2:
		return FrameReadIndex
	case k >= firstResponseKind:
		return FrameForwarded
	}
	return FrameUnknown
}

var raftKinds = map[byte]FrameKind{ // never iterated
	1:               FrameAppend,
	2:               FrameVote,
	3:               FramePreVote,
	4:               FrameInstall,
	5:               FrameTimeoutNow,
	6:               FrameChunk,
	responseBit:     FrameRejected,
	responseBit | 1: FrameAppended,
	responseBit | 2: FrameVoted,
	responseBit | 3: FramePreVoted,
	responseBit | 4: FrameInstalled,
	responseBit | 5: FrameTimeoutSeen,
}

// raftFrame decodes the fields of a possibly truncated Raft payload.
func raftFrame(k byte, payload []byte) Frame {
	f := Frame{Kind: raftKinds[k]}
	p := payloadReader{b: payload}
	switch {
	case f.Kind == "":
		return Frame{Kind: FrameUnknown}
	case k == 6 || k == responseBit:
		return f
	case k&responseBit == 0:
		p.text() // destination member
		p.number()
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
