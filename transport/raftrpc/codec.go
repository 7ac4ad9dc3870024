//lint:file-ignore SA1019 raft v1.8.0 itself still sends and reads the fields Leader and Candidate.

package raftrpc

import (
	"encoding/binary"
	"fmt"
	"slices"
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
		d.err = fmt.Errorf("%s: %w", fmt.Sprintf(what, args...), ErrMalformed)
		d.b = nil
	}
}

// uvarint reads an unsigned varint. field names it in the error message.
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
	length := d.uvarint(field)
	if length > uint64(limit) || length > uint64(len(d.b)) {
		d.fail("%s: invalid length %d (limit %d, %d bytes remaining)", field, length, limit, len(d.b))
		return nil
	}
	if length == 0 {
		return nil
	}
	value := d.b[:length:length]
	d.b = d.b[length:]
	return value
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

// appendTimeout appends the sender's timeout, which starts every request, in whole milliseconds.
func appendTimeout(b []byte, d time.Duration) []byte {
	return binary.AppendUvarint(b, uint64(d.Milliseconds()))
}

// timeout reads the sender's timeout, and limits it to maxRaftWait.
func (d *decoder) timeout() time.Duration {
	return time.Duration(min(d.uvarint("timeout"), uint64(maxRaftWait.Milliseconds()))) * time.Millisecond
}

// checkConfiguration returns an error if b is not a valid configuration, because raft would panic when decoding it.
func checkConfiguration(b []byte) (err error) {
	if len(b) > maxConfigurationBytes {
		return fmt.Errorf("configuration is too large (%d bytes, limit %d): %w", len(b), maxConfigurationBytes, ErrMalformed)
	}
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("configuration: %v: %w", p, ErrMalformed)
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
	totalBytes := 0
	for i, entry := range entries {
		totalBytes += entrySize(entry)
		if i > 0 && (totalBytes > appendSoftBytes || i == maxEntries) {
			return i
		}
	}
	return len(entries)
}

// appendAppendRequest appends the encoding of an AppendEntries request to b.
func appendAppendRequest(b []byte, timeout time.Duration, req *raft.AppendEntriesRequest) []byte {
	b = appendHeader(appendTimeout(b, timeout), req.RPCHeader)
	b = binary.AppendUvarint(b, req.Term)
	b = appendBytes(b, req.Leader)
	b = binary.AppendUvarint(b, req.PrevLogEntry)
	b = binary.AppendUvarint(b, req.PrevLogTerm)
	b = binary.AppendUvarint(b, req.LeaderCommitIndex)
	b = binary.AppendUvarint(b, uint64(len(req.Entries)))

	// Grow the buffer once, so that large entries are not copied again for each one that follows.
	size := 0
	for _, l := range req.Entries {
		size += entrySize(l)
	}
	b = slices.Grow(b, size)
	for _, l := range req.Entries {
		b = appendEntry(b, l)
	}
	return b
}

// appendEntry appends the encoding of a log entry to b. Its timestamp is optional, and is preceded by a flag.
func appendEntry(b []byte, entry *raft.Log) []byte {
	b = binary.AppendUvarint(b, entry.Index)
	b = binary.AppendUvarint(b, entry.Term)
	b = append(b, byte(entry.Type))

	hasTime := !entry.AppendedAt.IsZero()
	b = appendBool(b, hasTime)
	if hasTime {
		b = binary.AppendVarint(b, entry.AppendedAt.Unix())
		b = binary.AppendUvarint(b, uint64(entry.AppendedAt.Nanosecond()))
	}

	b = appendBytes(b, entry.Extensions)
	return appendBytes(b, entry.Data)
}

// decodeAppendRequest decodes a request without copying: the entries refer to the payload. raft
// keeps them, so the payload must not be reused.
func decodeAppendRequest(payload []byte) (time.Duration, *raft.AppendEntriesRequest, error) {
	d := &decoder{b: payload}
	timeout := d.timeout()
	req := &raft.AppendEntriesRequest{
		RPCHeader:         d.header(),
		Term:              d.uvarint("term"),
		Leader:            d.bytes("leader", maxNameBytes),
		PrevLogEntry:      d.uvarint("previous index"),
		PrevLogTerm:       d.uvarint("previous term"),
		LeaderCommitIndex: d.uvarint("commit index"),
	}
	req.Entries = d.entries(req)
	if err := d.done(); err != nil {
		return 0, nil, err
	}
	return timeout, req, nil
}

// entries decodes and validates the entries of r. Indexes must be consecutive from the previous index, and terms must
// neither decrease nor exceed r.Term. Without this check, raft would store invalid entries or panic.
func (d *decoder) entries(r *raft.AppendEntriesRequest) []*raft.Log {
	count := d.uvarint("entries")
	if count > maxEntries || count > uint64(len(d.b)/minEntryBytes) {
		d.fail("invalid entry count %d for a payload of %d bytes", count, len(d.b))
	}
	if d.err != nil || count == 0 {
		return nil
	}

	logs := make([]raft.Log, count) // one allocation for all entries
	entries := make([]*raft.Log, count)
	prevIndex, prevTerm := r.PrevLogEntry, r.PrevLogTerm
	for i := range logs {
		entry := &logs[i]
		d.entry(entry)
		switch {
		case d.err != nil:
			return nil
		case entry.Index != prevIndex+1 || entry.Index == 0: // 0 means that the index has overflowed
			d.fail("entry %d is out of sequence (previous index %d)", entry.Index, prevIndex)
			return nil
		case entry.Term < prevTerm || entry.Term > r.Term:
			d.fail("entry %d: term %d is not between the previous entry's term %d and the leader's term %d",
				entry.Index, entry.Term, prevTerm, r.Term)
			return nil
		}
		prevIndex, prevTerm = entry.Index, entry.Term
		entries[i] = entry
	}
	return entries
}

// entry decodes and validates one log entry. A failure is recorded in d.err.
func (d *decoder) entry(entry *raft.Log) {
	entry.Index = d.uvarint("entry's index")
	entry.Term = d.uvarint("entry's term")
	entry.Type = raft.LogType(d.byte("entry's type"))
	hasTime := d.bool("entry's time")
	if hasTime {
		sec := d.varint("entry's seconds")
		nsec := d.uvarint("entry's nanoseconds")
		if nsec >= uint64(time.Second) {
			d.fail("entry's nanoseconds: %d", nsec)
			return
		}
		entry.AppendedAt = time.Unix(sec, int64(nsec)).UTC()
	}
	entry.Extensions = d.bytes("entry's extensions", MaxReplicatedEntryBytes)
	entry.Data = d.bytes("entry's data", MaxReplicatedEntryBytes)
	switch entry.Type {
	case raft.LogCommand, raft.LogNoop, raft.LogBarrier:
		// raft does not interpret their data.
	case raft.LogConfiguration:
		if d.err == nil {
			d.err = checkConfiguration(entry.Data)
		}
	default: // raft panics when it commits an entry of unknown type
		d.fail("entry %d: invalid type %d", entry.Index, entry.Type)
	}
}

// appendAppendResponse appends the encoding of an AppendEntries response to b.
func appendAppendResponse(b []byte, resp *raft.AppendEntriesResponse) []byte {
	b = appendHeader(b, resp.RPCHeader)
	b = binary.AppendUvarint(b, resp.Term)
	b = binary.AppendUvarint(b, resp.LastLog)
	b = appendBool(b, resp.Success)
	return appendBool(b, resp.NoRetryBackoff)
}

// decodeAppendResponse decodes the payload of an AppendEntries response into resp. On error, resp is unchanged.
func decodeAppendResponse(payload []byte, resp *raft.AppendEntriesResponse) error {
	d := &decoder{b: payload}
	decoded := raft.AppendEntriesResponse{
		RPCHeader:      d.header(),
		Term:           d.uvarint("term"),
		LastLog:        d.uvarint("last index"),
		Success:        d.bool("success"),
		NoRetryBackoff: d.bool("no backoff"),
	}
	if err := d.done(); err != nil {
		return err
	}
	*resp = decoded
	return nil
}

// appendVoteRequest appends the encoding of a RequestVote request to b.
func appendVoteRequest(b []byte, timeout time.Duration, req *raft.RequestVoteRequest) []byte {
	b = appendHeader(appendTimeout(b, timeout), req.RPCHeader)
	b = binary.AppendUvarint(b, req.Term)
	b = appendBytes(b, req.Candidate)
	b = binary.AppendUvarint(b, req.LastLogIndex)
	b = binary.AppendUvarint(b, req.LastLogTerm)
	return appendBool(b, req.LeadershipTransfer)
}

// decodeVoteRequest decodes the payload of a RequestVote request.
func decodeVoteRequest(payload []byte) (time.Duration, *raft.RequestVoteRequest, error) {
	d := &decoder{b: payload}
	timeout := d.timeout()
	req := &raft.RequestVoteRequest{
		RPCHeader:          d.header(),
		Term:               d.uvarint("term"),
		Candidate:          d.bytes("candidate", maxNameBytes),
		LastLogIndex:       d.uvarint("last index"),
		LastLogTerm:        d.uvarint("last term"),
		LeadershipTransfer: d.bool("leadership transfer"),
	}
	if err := d.done(); err != nil {
		return 0, nil, err
	}
	return timeout, req, nil
}

// appendVoteResponse appends the encoding of a RequestVote response to b.
func appendVoteResponse(b []byte, resp *raft.RequestVoteResponse) []byte {
	b = appendHeader(b, resp.RPCHeader)
	b = binary.AppendUvarint(b, resp.Term)
	b = appendBytes(b, resp.Peers)
	return appendBool(b, resp.Granted)
}

// decodeVoteResponse decodes the payload of a RequestVote response into resp. On error, resp is unchanged.
func decodeVoteResponse(payload []byte, resp *raft.RequestVoteResponse) error {
	d := &decoder{b: payload}
	decoded := raft.RequestVoteResponse{
		RPCHeader: d.header(),
		Term:      d.uvarint("term"),
		Peers:     d.bytes("peers", maxPeersBytes),
		Granted:   d.bool("granted"),
	}
	if err := d.done(); err != nil {
		return err
	}
	*resp = decoded
	return nil
}

// appendPreVoteRequest appends the encoding of a RequestPreVote request to b.
func appendPreVoteRequest(b []byte, timeout time.Duration, req *raft.RequestPreVoteRequest) []byte {
	b = appendHeader(appendTimeout(b, timeout), req.RPCHeader)
	b = binary.AppendUvarint(b, req.Term)
	b = binary.AppendUvarint(b, req.LastLogIndex)
	return binary.AppendUvarint(b, req.LastLogTerm)
}

// decodePreVoteRequest decodes the payload of a RequestPreVote request.
func decodePreVoteRequest(payload []byte) (time.Duration, *raft.RequestPreVoteRequest, error) {
	d := &decoder{b: payload}
	timeout := d.timeout()
	req := &raft.RequestPreVoteRequest{
		RPCHeader:    d.header(),
		Term:         d.uvarint("term"),
		LastLogIndex: d.uvarint("last index"),
		LastLogTerm:  d.uvarint("last term"),
	}
	if err := d.done(); err != nil {
		return 0, nil, err
	}
	return timeout, req, nil
}

// appendPreVoteResponse appends the encoding of a RequestPreVote response to b.
func appendPreVoteResponse(b []byte, resp *raft.RequestPreVoteResponse) []byte {
	b = appendHeader(b, resp.RPCHeader)
	b = binary.AppendUvarint(b, resp.Term)
	return appendBool(b, resp.Granted)
}

// decodePreVoteResponse decodes the payload of a RequestPreVote response into resp. On error, resp is unchanged.
func decodePreVoteResponse(payload []byte, resp *raft.RequestPreVoteResponse) error {
	d := &decoder{b: payload}
	decoded := raft.RequestPreVoteResponse{
		RPCHeader: d.header(),
		Term:      d.uvarint("term"),
		Granted:   d.bool("granted"),
	}
	if err := d.done(); err != nil {
		return err
	}
	*resp = decoded
	return nil
}

// appendTimeoutNowRequest appends the encoding of a TimeoutNow request to b.
func appendTimeoutNowRequest(b []byte, timeout time.Duration, req *raft.TimeoutNowRequest) []byte {
	return appendHeader(appendTimeout(b, timeout), req.RPCHeader)
}

// decodeTimeoutNowRequest decodes the payload of a TimeoutNow request.
func decodeTimeoutNowRequest(payload []byte) (time.Duration, *raft.TimeoutNowRequest, error) {
	d := &decoder{b: payload}
	timeout := d.timeout()
	req := &raft.TimeoutNowRequest{RPCHeader: d.header()}
	if err := d.done(); err != nil {
		return 0, nil, err
	}
	return timeout, req, nil
}

// appendTimeoutNowResponse appends the encoding of a TimeoutNow response to b.
func appendTimeoutNowResponse(b []byte, resp *raft.TimeoutNowResponse) []byte {
	return appendHeader(b, resp.RPCHeader)
}

// decodeTimeoutNowResponse decodes the payload of a TimeoutNow response into resp. On error, resp is unchanged.
func decodeTimeoutNowResponse(payload []byte, resp *raft.TimeoutNowResponse) error {
	d := &decoder{b: payload}
	decoded := raft.TimeoutNowResponse{RPCHeader: d.header()}
	if err := d.done(); err != nil {
		return err
	}
	*resp = decoded
	return nil
}

// appendInstallRequest appends the encoding of an InstallSnapshot request to b.
func appendInstallRequest(b []byte, timeout time.Duration, req *raft.InstallSnapshotRequest) []byte {
	b = appendHeader(appendTimeout(b, timeout), req.RPCHeader)
	b = binary.AppendUvarint(b, uint64(req.SnapshotVersion))
	b = binary.AppendUvarint(b, req.Term)
	b = appendBytes(b, req.Leader)
	b = binary.AppendUvarint(b, req.LastLogIndex)
	b = binary.AppendUvarint(b, req.LastLogTerm)
	b = appendBytes(b, req.Peers)
	b = appendBytes(b, req.Configuration)
	b = binary.AppendUvarint(b, req.ConfigurationIndex)
	return binary.AppendUvarint(b, uint64(req.Size))
}

// decodeInstallRequest decodes the payload of an InstallSnapshot request.
func decodeInstallRequest(payload []byte) (time.Duration, *raft.InstallSnapshotRequest, error) {
	d := &decoder{b: payload}
	timeout := d.timeout()
	req := &raft.InstallSnapshotRequest{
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
	req.Size = int64(size)
	// raft decodes the configuration only from snapshot version 1 on; version 0 uses the Peers field.
	if d.err == nil && req.SnapshotVersion > 0 {
		d.err = checkConfiguration(req.Configuration)
	}
	if err := d.done(); err != nil {
		return 0, nil, err
	}
	return timeout, req, nil
}

// appendInstallResponse appends the encoding of an InstallSnapshot response to b.
func appendInstallResponse(b []byte, resp *raft.InstallSnapshotResponse) []byte {
	b = appendHeader(b, resp.RPCHeader)
	b = binary.AppendUvarint(b, resp.Term)
	return appendBool(b, resp.Success)
}

// decodeInstallResponse decodes the payload of an InstallSnapshot response into resp. On error, resp is unchanged.
func decodeInstallResponse(payload []byte, resp *raft.InstallSnapshotResponse) error {
	d := &decoder{b: payload}
	decoded := raft.InstallSnapshotResponse{
		RPCHeader: d.header(),
		Term:      d.uvarint("term"),
		Success:   d.bool("success"),
	}
	if err := d.done(); err != nil {
		return err
	}
	*resp = decoded
	return nil
}
