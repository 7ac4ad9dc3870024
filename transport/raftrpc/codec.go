//lint:file-ignore SA1019 raft v1.8.0 itself still sends and reads the fields Leader and Candidate.

package raftrpc

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Payloads encode numbers as unsigned varints, flags as one byte, and byte strings with a varint length prefix.
// Appending cannot fail. The decoder and the callers enforce size limits.

func appendBytes(b, v []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(v))), v...)
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// decoder reads the fields of a payload. It keeps the first error, and returns zero values after
// it, so that callers need to check for an error only at the end.
type decoder struct {
	b   []byte
	err error
}

func (d *decoder) fail(what string, args ...any) {
	if d.err == nil {
		d.err = fmt.Errorf("%s: %w", fmt.Sprintf(what, args...), ErrFrame)
		d.b = nil
	}
}

func (d *decoder) uvarint(field string) uint64 {
	v, n := binary.Uvarint(d.b)
	if n <= 0 {
		d.fail("%s: bad varint", field)
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *decoder) varint(field string) int64 {
	v, n := binary.Varint(d.b)
	if n <= 0 {
		d.fail("%s: bad varint", field)
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *decoder) byte(field string) byte {
	if len(d.b) == 0 {
		d.fail("%s: missing", field)
		return 0
	}
	v := d.b[0]
	d.b = d.b[1:]
	return v
}

func (d *decoder) bool(field string) bool {
	v := d.byte(field)
	if v > 1 {
		d.fail("%s: invalid boolean value %d", field, v)
	}
	return v == 1
}

// bytes reads a length-prefixed byte string and returns it without copying, or nil if it is empty. The
// slice's capacity is clipped, so that appending to it cannot overwrite the rest of the payload.
func (d *decoder) bytes(field string, limit int) []byte {
	n := d.uvarint(field)
	if n > uint64(limit) || n > uint64(len(d.b)) {
		d.fail("%s: invalid length %d (limit %d, %d bytes remaining)", field, n, limit, len(d.b))
		return nil
	}
	if n == 0 {
		return nil
	}
	v := d.b[:n:n]
	d.b = d.b[n:]
	return v
}

// version reads one of raft's version numbers, at most 255.
func (d *decoder) version(field string) int {
	v := d.uvarint(field)
	if v > 255 {
		d.fail("%s: %d", field, v)
		return 0
	}
	return int(v)
}

// done returns the first decoding error, or an error if unread bytes remain.
func (d *decoder) done() error {
	if len(d.b) > 0 {
		d.fail("%d trailing bytes", len(d.b))
	}
	return d.err
}

func appendHeader(b []byte, h raft.RPCHeader) []byte {
	b = binary.AppendUvarint(b, uint64(h.ProtocolVersion))
	b = appendBytes(b, h.ID)
	return appendBytes(b, h.Addr)
}

func (d *decoder) header() raft.RPCHeader {
	return raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersion(d.version("protocol version")),
		ID:              d.bytes("sender's ID", maxNameBytes),
		Addr:            d.bytes("sender's address", maxNameBytes),
	}
}

// envelope is the common prefix of every request.
type envelope struct {
	target  raft.ServerID // any other server rejects the request
	timeout time.Duration // the sender's timeout, truncated to milliseconds
}

func (e envelope) append(b []byte) []byte {
	b = appendBytes(b, []byte(e.target))
	return binary.AppendUvarint(b, uint64(e.timeout.Milliseconds()))
}

func (d *decoder) envelope() envelope {
	target := raft.ServerID(d.bytes("target", maxNameBytes))
	millis := min(d.uvarint("timeout"), uint64(maxRaftWait.Milliseconds()))
	return envelope{target: target, timeout: time.Duration(millis) * time.Millisecond}
}

// checkConfiguration returns an error if b is not a valid configuration, because raft would panic when decoding it.
func checkConfiguration(b []byte) (err error) {
	if len(b) > maxConfigurationBytes {
		return fmt.Errorf("configuration is too large (%d bytes, limit %d): %w", len(b), maxConfigurationBytes, ErrFrame)
	}
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("configuration: %v: %w", p, ErrFrame)
		}
	}()
	raft.DecodeConfiguration(b)
	return nil
}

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

func appendVoteRequest(b []byte, e envelope, r *raft.RequestVoteRequest) []byte {
	b = appendHeader(e.append(b), r.RPCHeader)
	b = binary.AppendUvarint(b, r.Term)
	b = appendBytes(b, r.Candidate)
	b = binary.AppendUvarint(b, r.LastLogIndex)
	b = binary.AppendUvarint(b, r.LastLogTerm)
	return appendBool(b, r.LeadershipTransfer)
}

func decodeVoteRequest(payload []byte) (envelope, *raft.RequestVoteRequest, error) {
	d := &decoder{b: payload}
	e := d.envelope()
	r := &raft.RequestVoteRequest{
		RPCHeader:          d.header(),
		Term:               d.uvarint("term"),
		Candidate:          d.bytes("candidate", maxNameBytes),
		LastLogIndex:       d.uvarint("last index"),
		LastLogTerm:        d.uvarint("last term"),
		LeadershipTransfer: d.bool("leadership transfer"),
	}
	if err := d.done(); err != nil {
		return envelope{}, nil, err
	}
	return e, r, nil
}

func appendVoteResponse(b []byte, r *raft.RequestVoteResponse) []byte {
	b = appendHeader(b, r.RPCHeader)
	b = binary.AppendUvarint(b, r.Term)
	b = appendBytes(b, r.Peers)
	return appendBool(b, r.Granted)
}

func decodeVoteResponse(payload []byte, r *raft.RequestVoteResponse) error {
	d := &decoder{b: payload}
	v := raft.RequestVoteResponse{
		RPCHeader: d.header(),
		Term:      d.uvarint("term"),
		Peers:     d.bytes("peers", maxPeersBytes),
		Granted:   d.bool("granted"),
	}
	if err := d.done(); err != nil {
		return err
	}
	*r = v
	return nil
}

func appendPreVoteRequest(b []byte, e envelope, r *raft.RequestPreVoteRequest) []byte {
	b = appendHeader(e.append(b), r.RPCHeader)
	b = binary.AppendUvarint(b, r.Term)
	b = binary.AppendUvarint(b, r.LastLogIndex)
	return binary.AppendUvarint(b, r.LastLogTerm)
}

func decodePreVoteRequest(payload []byte) (envelope, *raft.RequestPreVoteRequest, error) {
	d := &decoder{b: payload}
	e := d.envelope()
	r := &raft.RequestPreVoteRequest{
		RPCHeader:    d.header(),
		Term:         d.uvarint("term"),
		LastLogIndex: d.uvarint("last index"),
		LastLogTerm:  d.uvarint("last term"),
	}
	if err := d.done(); err != nil {
		return envelope{}, nil, err
	}
	return e, r, nil
}

func appendPreVoteResponse(b []byte, r *raft.RequestPreVoteResponse) []byte {
	b = appendHeader(b, r.RPCHeader)
	b = binary.AppendUvarint(b, r.Term)
	return appendBool(b, r.Granted)
}

func decodePreVoteResponse(payload []byte, r *raft.RequestPreVoteResponse) error {
	d := &decoder{b: payload}
	v := raft.RequestPreVoteResponse{
		RPCHeader: d.header(),
		Term:      d.uvarint("term"),
		Granted:   d.bool("granted"),
	}
	if err := d.done(); err != nil {
		return err
	}
	*r = v
	return nil
}

func appendTimeoutNowRequest(b []byte, e envelope, r *raft.TimeoutNowRequest) []byte {
	return appendHeader(e.append(b), r.RPCHeader)
}

func decodeTimeoutNowRequest(payload []byte) (envelope, *raft.TimeoutNowRequest, error) {
	d := &decoder{b: payload}
	e := d.envelope()
	r := &raft.TimeoutNowRequest{RPCHeader: d.header()}
	if err := d.done(); err != nil {
		return envelope{}, nil, err
	}
	return e, r, nil
}

func appendTimeoutNowResponse(b []byte, r *raft.TimeoutNowResponse) []byte {
	return appendHeader(b, r.RPCHeader)
}

func decodeTimeoutNowResponse(payload []byte, r *raft.TimeoutNowResponse) error {
	d := &decoder{b: payload}
	v := raft.TimeoutNowResponse{RPCHeader: d.header()}
	if err := d.done(); err != nil {
		return err
	}
	*r = v
	return nil
}

func appendInstallRequest(b []byte, e envelope, r *raft.InstallSnapshotRequest) []byte {
	b = appendHeader(e.append(b), r.RPCHeader)
	b = binary.AppendUvarint(b, uint64(r.SnapshotVersion))
	b = binary.AppendUvarint(b, r.Term)
	b = appendBytes(b, r.Leader)
	b = binary.AppendUvarint(b, r.LastLogIndex)
	b = binary.AppendUvarint(b, r.LastLogTerm)
	b = appendBytes(b, r.Peers)
	b = appendBytes(b, r.Configuration)
	b = binary.AppendUvarint(b, r.ConfigurationIndex)
	return binary.AppendUvarint(b, uint64(r.Size))
}

func decodeInstallRequest(payload []byte) (envelope, *raft.InstallSnapshotRequest, error) {
	d := &decoder{b: payload}
	e := d.envelope()
	r := &raft.InstallSnapshotRequest{
		RPCHeader:          d.header(),
		SnapshotVersion:    raft.SnapshotVersion(d.version("snapshot version")),
		Term:               d.uvarint("term"),
		Leader:             d.bytes("leader", maxNameBytes),
		LastLogIndex:       d.uvarint("last index"),
		LastLogTerm:        d.uvarint("last term"),
		Peers:              d.bytes("peers", maxPeersBytes),
		Configuration:      d.bytes("configuration", maxConfigurationBytes),
		ConfigurationIndex: d.uvarint("configuration index"),
	}
	size := d.uvarint("size")
	if size > MaxSnapshotBytes {
		d.fail("snapshot size %d exceeds the limit of %d bytes", size, int64(MaxSnapshotBytes))
	}
	r.Size = int64(size)
	if d.err == nil && r.SnapshotVersion > 0 {
		d.err = checkConfiguration(r.Configuration)
	}
	if err := d.done(); err != nil {
		return envelope{}, nil, err
	}
	return e, r, nil
}

func appendInstallResponse(b []byte, r *raft.InstallSnapshotResponse) []byte {
	b = appendHeader(b, r.RPCHeader)
	b = binary.AppendUvarint(b, r.Term)
	return appendBool(b, r.Success)
}

func decodeInstallResponse(payload []byte, r *raft.InstallSnapshotResponse) error {
	d := &decoder{b: payload}
	v := raft.InstallSnapshotResponse{
		RPCHeader: d.header(),
		Term:      d.uvarint("term"),
		Success:   d.bool("success"),
	}
	if err := d.done(); err != nil {
		return err
	}
	*r = v
	return nil
}
