package kernel

import (
	"encoding/binary"
	"fmt"
)

// An entry is the unit that Raft replicates. It contains a batch of commands, or opens a clock session. docs/formats.md
// describes the format.

// entryVersion 1 was used by development builds only.
const entryVersion = 2

const (
	kindBatch   = 0
	kindSession = 1
)

const (
	// EntryOverheadBytes is the maximum size of an entry without its commands.
	EntryOverheadBytes = 2 + 4*binary.MaxVarintLen64
	// CommandOverheadBytes is the maximum per-command overhead in an encoded entry.
	CommandOverheadBytes = 4
)

// AppendBatch appends the encoding of an entry with a batch of commands, each encoded by
// AppendCommand. elapsed is the leader's monotonic time since it opened the session.
// The caller must read the clock after the last command has joined the batch.
func AppendBatch(dst []byte, session ClockSession, elapsed Time, commands [][]byte) []byte {
	dst = append(dst, entryVersion, kindBatch)
	dst = appendSession(dst, session)
	dst = binary.AppendUvarint(dst, uint64(max(elapsed, 0)))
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
	kind     byte
	session  ClockSession
	elapsed  Time
	wall     int64
	commands []decodedCommand
}

// EntryCommands decodes the commands of a log entry, for diagnostics. Their strings may point into b.
func EntryCommands(b []byte) ([]Command, error) {
	e, err := decodeEntry(b, nil)
	if err != nil {
		return nil, err
	}
	commands := make([]Command, len(e.commands))
	for i := range e.commands {
		commands[i] = e.commands[i].other
		if commands[i] == nil {
			commands[i] = &e.commands[i].key
		}
	}
	return commands, nil
}

// decodeEntry decodes an entry. It stores the commands in buffer, which must be zeroed, if they fit.
func decodeEntry(b []byte, buffer []decodedCommand) (entry, error) {
	if len(b) > MaxBatchEntryBytes {
		return entry{}, fmt.Errorf("entry: %d bytes: %w of %d", len(b), ErrLimit, MaxBatchEntryBytes)
	}
	r := reader{b: b}
	version := r.byte()
	e := entry{kind: r.byte()}
	if r.err == nil && (version > entryVersion || e.kind > kindSession) {
		return e, fmt.Errorf("entry: version %d, kind %d: %w", version, e.kind, ErrNewerVersion)
	}
	if r.err == nil && version < entryVersion {
		return e, fmt.Errorf("entry: %w", olderVersion(version))
	}
	e.session = ClockSession{Term: r.uvarint(), ArchiveRestores: r.uvarint()}
	if e.kind == kindSession {
		e.wall = r.varint()
		if e.session.Term == 0 {
			r.fail("a clock session of term 0")
		}
	} else {
		e.elapsed = r.time(maxTime)
		e.commands = r.commands(buffer)
	}
	if err := r.end(); err != nil {
		return e, fmt.Errorf("entry: %w", err)
	}
	return e, nil
}

func (r *reader) commands(buffer []decodedCommand) []decodedCommand {
	n := r.count(MaxCommandsPerEntry)
	if n > len(buffer) {
		buffer = make([]decodedCommand, n)
	}
	for i := 0; i < n && r.err == nil; i++ {
		family := r.byte()
		payload := r.bytes(MaxCommandBytes)
		if r.err != nil {
			break
		}
		if err := buffer[i].decode(family, payload); err != nil {
			r.err = fmt.Errorf("command %d: %w", i, err)
		}
	}
	return buffer[:n]
}

func appendSession(dst []byte, s ClockSession) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, s.Term), s.ArchiveRestores)
}
