package kernel

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/internal/wire"
)

// An entry is the unit that Raft replicates. It contains a batch of commands, or opens a clock session. docs/internals/formats.md
// describes the format.

// Lower values of entryVersion were used by development builds only.
const entryVersion = 5

const (
	kindBatch   = 0
	kindSession = 1
)

const (
	// EntryOverheadBytes is the maximum size of an entry without its commands.
	EntryOverheadBytes = 2 + 5*binary.MaxVarintLen64
	// CommandOverheadBytes is the maximum per-command overhead in an encoded entry.
	CommandOverheadBytes = 4
)

// AppendBatch appends the encoding of an entry with a batch of commands, each encoded by
// AppendCommand. elapsed is the leader's monotonic time since it opened the session, and unixMilli is its wall
// clock. The caller must read the clock after the last command has joined the batch.
func AppendBatch(dst []byte, session ClockSession, elapsed clustertime.Time, unixMilli int64, commands [][]byte) []byte {
	dst = append(dst, entryVersion, kindBatch)
	dst = appendSession(dst, session)
	dst = binary.AppendUvarint(dst, uint64(max(elapsed, 0)))
	dst = binary.AppendVarint(dst, unixMilli)
	dst = binary.AppendUvarint(dst, uint64(len(commands)))
	for _, c := range commands {
		family, payload := c[0], c[1:]
		dst = binary.AppendUvarint(append(dst, family), uint64(len(payload)))
		dst = append(dst, payload...)
	}
	return dst
}

// AppendOpening appends the encoding of an entry that opens a clock session. wallUnixNano is
// the leader's wall clock. It is only for display.
func AppendOpening(dst []byte, session ClockSession, wallUnixNano int64) []byte {
	dst = append(dst, entryVersion, kindSession)
	dst = appendSession(dst, session)
	return binary.AppendVarint(dst, wallUnixNano)
}

// entry is a decoded entry. Its commands point into the encoded bytes.
type entry struct {
	kind      byte
	session   ClockSession
	elapsed   clustertime.Time
	wall      int64 // of kindSession
	unixMilli int64 // of kindBatch
	commands  []decodedCommand
}

// EntryTime holds the leader's clock readings in an entry.
type EntryTime struct {
	Session ClockSession
	// Opens reports whether the entry opens the session. Otherwise it is a batch, and Elapsed is as in [AppendBatch].
	Opens   bool
	Elapsed clustertime.Time
	// UnixMilli is the leader's wall clock.
	UnixMilli int64
}

// DecodeEntryTime decodes the clock readings of a log entry, for diagnostics. It fails like [State.Apply], but does not
// decode the commands.
func DecodeEntryTime(b []byte) (EntryTime, error) {
	r := wire.Reader{Rest: b}
	e, err := readEntryHeader(&r)
	if err := cmp.Or(err, r.Err); err != nil {
		return EntryTime{}, err
	}
	if e.kind == kindSession {
		return EntryTime{Session: e.session, Opens: true, UnixMilli: e.wall / 1e6}, nil
	}
	return EntryTime{Session: e.session, Elapsed: e.elapsed, UnixMilli: e.unixMilli}, nil
}

// EntryCommands decodes the commands of a log entry, for diagnostics. Their strings may point into b.
func EntryCommands(b []byte) ([]Command, error) {
	decoded, err := decodeEntry(b, nil)
	if err != nil {
		return nil, err
	}
	commands := make([]Command, len(decoded.commands))
	for i := range decoded.commands {
		commands[i] = decoded.commands[i].command()
	}
	return commands, nil
}

// decodeEntry decodes an entry. It stores the commands in buffer, which must be zeroed, if they fit.
func decodeEntry(b []byte, buffer []decodedCommand) (entry, error) {
	if len(b) > MaxBatchEntryBytes {
		return entry{}, fmt.Errorf("entry: %d bytes: %w of %d", len(b), ErrLimit, MaxBatchEntryBytes)
	}

	r := wire.Reader{Rest: b}
	decoded, err := readEntryHeader(&r)
	if err != nil {
		return decoded, err
	}
	if decoded.kind == kindBatch {
		decoded.commands = readCommands(&r, buffer)
	}
	if err := r.End(); err != nil {
		return decoded, fmt.Errorf("entry: %w", err)
	}
	return decoded, nil
}

// readEntryHeader decodes the fields that precede an entry's commands. It returns an error if another build has written the
// entry, and reports all other errors through r.
func readEntryHeader(r *wire.Reader) (entry, error) {
	version := r.Byte()
	decoded := entry{kind: r.Byte()}
	isNewer := version > entryVersion || decoded.kind > kindSession
	if r.Err == nil && isNewer {
		return decoded, fmt.Errorf("entry: version %d, kind %d: %w", version, decoded.kind, ErrNewerVersion)
	}
	if r.Err == nil && version < entryVersion {
		return decoded, fmt.Errorf("entry: %w", olderVersion(version))
	}

	decoded.session = ClockSession{Term: r.Uvarint(), ArchiveRestores: r.Uvarint()}
	if decoded.kind == kindSession {
		decoded.wall = r.Varint()
		if decoded.session.Term == 0 {
			r.Fail("a clock session of term 0")
		}
	} else {
		decoded.elapsed = r.Time(clustertime.Max)
		decoded.unixMilli = r.Varint()
	}
	return decoded, nil
}

// readCommands decodes the commands of a batch, and reports errors through r. It stores them in buffer if they fit.
func readCommands(r *wire.Reader, buffer []decodedCommand) []decodedCommand {
	count := r.Count(MaxCommandsPerEntry)
	if count > len(buffer) {
		buffer = make([]decodedCommand, count)
	}
	for i := 0; i < count && r.Err == nil; i++ {
		family := r.Byte()
		payload := r.Bytes(MaxCommandBytes)
		if r.Err != nil {
			break
		}
		if err := buffer[i].decode(family, payload); err != nil {
			r.Err = fmt.Errorf("command %d: %w", i, err)
		}
	}
	return buffer[:count]
}

func appendSession(dst []byte, s ClockSession) []byte {
	dst = binary.AppendUvarint(dst, s.Term)
	return binary.AppendUvarint(dst, s.ArchiveRestores)
}

// LogIndex is the position of an entry in the Raft log.
type LogIndex uint64
