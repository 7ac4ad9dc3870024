package sim

import (
	"encoding/binary"
	"slices"
)

// FrameKind is the type of a message between members. See docs/formats.md and package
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
	FrameRefused     FrameKind = "error response"
	FramePropose     FrameKind = "forwarded write"
	FrameReadIndex   FrameKind = "read index"
	FrameForwarded   FrameKind = "forwarding response"
	FrameHello       FrameKind = "preamble"
	FrameUnknown     FrameKind = "unknown"
)

// Frame is what a recording decodes of a message: its type and, for Raft messages, the important
// numbers.
type Frame struct {
	Kind    FrameKind
	Term    uint64
	Index   uint64 // the index before the entries, or the last one of a log or a snapshot
	Entries uint64 // of AppendEntries
	Commit  uint64 // of AppendEntries: the leader's
	OK      bool   // of an answer: success, or the vote was granted
	// More counts the frames that begin in the same message after this one.
	More int
}

// The layout that is decoded here. Anything else is FrameUnknown. Only reports of runs depend on
// it.
const (
	helloBytes      = 8
	identityBytes   = 24 // both ends send a preamble
	helloMagic      = "HFST"
	speaksRaft      = 1
	speaksForward   = 2
	raftHeadBytes   = 16
	forwardHead     = 13
	maxFrameBytes   = 64 << 20
	answerBit       = 0x80
	firstAnswerKind = 16 // of forwarding
)

// frameReader decodes one direction of a connection between members.
type frameReader struct {
	speaks byte   // the protocol; 0: not known yet
	begun  bool   // the preamble was read, or there is none
	skip   int    // bytes of the present frame that are still to come
	head   []byte // the incomplete head of a frame
	lost   bool   // the stream could not be decoded
}

// read decodes the next data and returns the first frame that begins in it. Back reads the other direction.
func (s *frameReader) read(back *frameReader, data []byte) (first Frame) {
	if s.speaks == 0 {
		s.speaks = back.speaks
	}
	b := append(slices.Clip(s.head), data...)
	s.head = nil
	for len(b) > 0 && !s.lost {
		n := min(s.skip, len(b))
		if s.skip, b = s.skip-n, b[n:]; len(b) == 0 {
			break
		}
		f, size, ok := s.frame(b)
		if !ok {
			s.head = slices.Clone(b)
			break
		}
		if s.skip = size; first.Kind == "" || first.Kind == FrameHello {
			first = f
		} else {
			first.More++
		}
	}
	return first
}

// frame decodes the frame at the start of b as far as it is there. It returns the frame and its
// size, or false if its head is incomplete.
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
	need := map[byte]int{speaksRaft: raftHeadBytes, speaksForward: forwardHead}[s.speaks]
	if len(b) < need {
		return f, 0, false
	}
	switch s.speaks {
	case 0:
		s.lost = true
		return Frame{Kind: FrameUnknown}, 0, true
	case speaksRaft:
		size = int(binary.LittleEndian.Uint32(b[8:])) + raftHeadBytes
		f = raftFrame(b[1], b[raftHeadBytes:min(size, len(b))])
	default:
		size = int(binary.BigEndian.Uint32(b)) + 4
		f.Kind = forwardKind(b[4])
	}
	s.lost = size > maxFrameBytes
	return f, size, true
}

// hello decodes a preamble. The one of the end that was dialled names no protocol.
func (s *frameReader) hello(b []byte) (f Frame, size int, ok bool) {
	if s.speaks == 0 {
		s.speaks = b[4]
	}
	if s.lost = s.speaks != speaksRaft && s.speaks != speaksForward; s.lost {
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
	case k >= firstAnswerKind:
		return FrameForwarded
	}
	return FrameUnknown
}

var raftKinds = map[byte]FrameKind{ // read by key only
	1: FrameAppend, 2: FrameVote, 3: FramePreVote, 4: FrameInstall, 5: FrameTimeoutNow, 6: FrameChunk, answerBit: FrameRefused,
	answerBit | 1: FrameAppended, answerBit | 2: FrameVoted, answerBit | 3: FramePreVoted, answerBit | 4: FrameInstalled,
	answerBit | 5: FrameTimeoutSeen,
}

// raftFrame decodes the numbers of a payload as far as it is there.
func raftFrame(k byte, payload []byte) Frame {
	f, p := Frame{Kind: raftKinds[k]}, payloadReader{payload}
	switch {
	case f.Kind == "":
		return Frame{Kind: FrameUnknown}
	case k == 6 || k == answerBit:
		return f
	case k&answerBit == 0:
		p.text() // the member that it is sent to
		p.number()
	}
	p.number() // raft's header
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
		f.Commit, f.Entries = p.number(), p.number()
	case FrameAppended:
		f.Term, f.Index = p.number(), p.number()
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
		f.Term, f.Index = p.number(), p.number()
	case FramePreVoted, FrameInstalled:
		f.Term = p.number()
		f.OK = p.flag()
	}
	return f
}

// payloadReader reads a payload. Beyond its end all values are zero.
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
