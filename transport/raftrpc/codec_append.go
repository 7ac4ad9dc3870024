//lint:file-ignore SA1019 raft v1.8.0 itself still sends and reads the fields Leader and Candidate.

package raftrpc

import (
	"encoding/binary"
	"time"

	"github.com/hashicorp/raft"
)

// entryOverhead is the maximum encoded size of an entry, excluding data and extensions: seven varints and two bytes.
const entryOverhead = 7*binary.MaxVarintLen64 + 2

// minEntryBytes is the minimum encoded size of an entry. It bounds the number of entries in a payload.
const minEntryBytes = 6

func entrySize(l *raft.Log) int { return len(l.Data) + len(l.Extensions) + entryOverhead }

// fitEntries returns how many entries fit within appendSoftBytes and maxEntries. The first entry is always included.
func fitEntries(entries []*raft.Log) int {
	total := 0
	for i, l := range entries {
		total += entrySize(l)
		if i > 0 && (total > appendSoftBytes || i == maxEntries) {
			return i
		}
	}
	return len(entries)
}

func appendAppendRequest(b []byte, e envelope, r *raft.AppendEntriesRequest) []byte {
	b = appendHeader(e.append(b), r.RPCHeader)
	b = binary.AppendUvarint(b, r.Term)
	b = appendBytes(b, r.Leader)
	b = binary.AppendUvarint(b, r.PrevLogEntry)
	b = binary.AppendUvarint(b, r.PrevLogTerm)
	b = binary.AppendUvarint(b, r.LeaderCommitIndex)
	b = binary.AppendUvarint(b, uint64(len(r.Entries)))
	for _, l := range r.Entries {
		b = appendEntry(b, l)
	}
	return b
}

func appendEntry(b []byte, l *raft.Log) []byte {
	b = binary.AppendUvarint(b, l.Index)
	b = binary.AppendUvarint(b, l.Term)
	b = append(b, byte(l.Type))
	if l.AppendedAt.IsZero() {
		b = append(b, 0)
	} else {
		b = binary.AppendVarint(append(b, 1), l.AppendedAt.Unix())
		b = binary.AppendUvarint(b, uint64(l.AppendedAt.Nanosecond()))
	}
	b = appendBytes(b, l.Extensions)
	return appendBytes(b, l.Data)
}

// decodeAppendRequest decodes a request without copying: the entries refer to the payload. raft
// keeps them, so the payload must not be reused.
func decodeAppendRequest(payload []byte) (envelope, *raft.AppendEntriesRequest, error) {
	d := &decoder{b: payload}
	e := d.envelope()
	r := &raft.AppendEntriesRequest{
		RPCHeader:         d.header(),
		Term:              d.uvarint("term"),
		Leader:            d.bytes("leader", maxNameBytes),
		PrevLogEntry:      d.uvarint("previous index"),
		PrevLogTerm:       d.uvarint("previous term"),
		LeaderCommitIndex: d.uvarint("commit index"),
	}
	r.Entries = d.entries(r)
	if err := d.done(); err != nil {
		return envelope{}, nil, err
	}
	return e, r, nil
}

// entries decodes and validates the entries of r. Indexes must be consecutive from the previous index, and terms must
// neither decrease nor exceed r.Term. Without this check, raft would store invalid entries or panic.
func (d *decoder) entries(r *raft.AppendEntriesRequest) []*raft.Log {
	n := d.uvarint("entries")
	if n > maxEntries || n > uint64(len(d.b)/minEntryBytes) {
		d.fail("invalid entry count %d for a payload of %d bytes", n, len(d.b))
	}
	if d.err != nil || n == 0 {
		return nil
	}
	logs := make([]raft.Log, n)
	entries := make([]*raft.Log, n)
	index, term := r.PrevLogEntry, r.PrevLogTerm
	for i := range logs {
		l := &logs[i]
		d.entry(l)
		switch {
		case d.err != nil:
			return nil
		case l.Index != index+1 || l.Index == 0:
			d.fail("entry %d is out of sequence (previous index %d)", l.Index, index)
			return nil
		case l.Term < term || l.Term > r.Term:
			d.fail("entry %d: term %d is not between the previous entry's term %d and the leader's term %d",
				l.Index, l.Term, term, r.Term)
			return nil
		}
		index, term = l.Index, l.Term
		entries[i] = l
	}
	return entries
}

func (d *decoder) entry(l *raft.Log) {
	l.Index = d.uvarint("entry's index")
	l.Term = d.uvarint("entry's term")
	l.Type = raft.LogType(d.byte("entry's type"))
	if d.bool("entry's time") {
		sec := d.varint("entry's seconds")
		nsec := d.uvarint("entry's nanoseconds")
		if nsec >= uint64(time.Second) {
			d.fail("entry's nanoseconds: %d", nsec)
			return
		}
		l.AppendedAt = time.Unix(sec, int64(nsec)).UTC()
	}
	l.Extensions = d.bytes("entry's extensions", MaxReplicatedEntryBytes)
	l.Data = d.bytes("entry's data", MaxReplicatedEntryBytes)
	switch l.Type {
	case raft.LogCommand, raft.LogNoop, raft.LogBarrier:
	case raft.LogConfiguration:
		if d.err == nil {
			d.err = checkConfiguration(l.Data)
		}
	default: // raft panics when it commits an entry of unknown type
		d.fail("entry %d: invalid type %d", l.Index, l.Type)
	}
}

func appendAppendResponse(b []byte, r *raft.AppendEntriesResponse) []byte {
	b = appendHeader(b, r.RPCHeader)
	b = binary.AppendUvarint(b, r.Term)
	b = binary.AppendUvarint(b, r.LastLog)
	b = appendBool(b, r.Success)
	return appendBool(b, r.NoRetryBackoff)
}

func decodeAppendResponse(payload []byte, r *raft.AppendEntriesResponse) error {
	d := &decoder{b: payload}
	v := raft.AppendEntriesResponse{
		RPCHeader:      d.header(),
		Term:           d.uvarint("term"),
		LastLog:        d.uvarint("last index"),
		Success:        d.bool("success"),
		NoRetryBackoff: d.bool("no backoff"),
	}
	if err := d.done(); err != nil {
		return err
	}
	*r = v
	return nil
}
