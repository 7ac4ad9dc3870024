package kernel

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// The encoding of commands, entries and members. An entry is what raft replicates; it contains a
// batch of commands, or opens a clock session. Integers are unsigned varints unless a comment says
// otherwise. Strings are a length and the bytes. docs/formats.md describes the format.

const entryVersion = 1

const (
	kindBatch   = 0
	kindSession = 1
)

const (
	flagDir = 1 << iota
	flagRecursive
	flagRefresh
	flagTTL
	flagPrevValue
	flagPrevIndex
	flagMember
	// flagAccess is the last flag that fits. A further field needs an operation of its own.
	flagAccess
)

// AppendCommand appends the encoding of c to dst. If limits.go does not allow the command, the
// error wraps ErrLimit or ErrMalformed.
func AppendCommand(dst []byte, c *Command) ([]byte, error) {
	if err := c.check(); err != nil {
		return dst, err
	}
	flags := byte(0)
	set := func(on bool, f byte) {
		if on {
			flags |= f
		}
	}
	set(c.Dir, flagDir)
	set(c.Recursive, flagRecursive)
	set(c.Refresh, flagRefresh)
	set(c.HasTTL, flagTTL)
	set(c.PrevValue != "", flagPrevValue)
	set(c.PrevIndex != 0, flagPrevIndex)
	set(c.Op.onMember(), flagMember)
	set(c.AccessRevision != 0, flagAccess)
	dst = append(dst, byte(c.Op), flags)
	dst = appendString(dst, c.Path)
	dst = appendString(dst, c.Value)
	if c.HasTTL {
		dst = binary.AppendUvarint(dst, c.TTLSeconds)
	}
	if c.PrevValue != "" {
		dst = appendString(dst, c.PrevValue)
	}
	if c.PrevIndex != 0 {
		dst = binary.AppendUvarint(dst, uint64(c.PrevIndex))
	}
	if c.Op.onMember() {
		dst = AppendMember(dst, &c.Member)
	}
	if c.AccessRevision != 0 {
		dst = binary.AppendUvarint(dst, c.AccessRevision)
	}
	return dst, nil
}

// ChangesMembers reports whether an encoded command adds or removes a member, or changes the peer
// URLs of one. Then raft's configuration has to follow.
func ChangesMembers(b []byte) bool {
	return len(b) > 0 && slices.Contains([]Op{OpMemberAdd, OpMemberUpdate, OpMemberRemove}, Op(b[0]))
}

// DecodeCommand decodes one command. Its strings are copies and do not point into b.
func DecodeCommand(b []byte) (Command, error) {
	var c Command
	if err := decodeCommand(b, &c, true); err != nil {
		return Command{}, err
	}
	return c, nil
}

// decodeCommand decodes into c. If own is false, the strings of c point into b, so that Apply
// copies only what the tree keeps.
func decodeCommand(b []byte, c *Command, own bool) error {
	r := reader{b: b}
	flags := byte(0)
	c.Op, flags = Op(r.byte()), r.byte()
	if r.err == nil && c.Op != 0 && !c.Op.known() {
		// Check this first: a newer build may encode the rest differently.
		return fmt.Errorf("command: operation %d: %w", c.Op, ErrNewerVersion)
	}
	c.Dir, c.Recursive, c.Refresh = flags&flagDir != 0, flags&flagRecursive != 0, flags&flagRefresh != 0
	c.Path = r.string(MaxPathBytes, own)
	c.Value = r.string(max(MaxValueBytes, c.Op.maxValueBytes()), own)
	if c.HasTTL = flags&flagTTL != 0; c.HasTTL {
		c.TTLSeconds = r.uvarint()
	}
	if flags&flagPrevValue != 0 {
		if c.PrevValue = r.string(MaxValueBytes, own); c.PrevValue == "" {
			r.fail("an empty value to compare with")
		}
	}
	if flags&flagPrevIndex != 0 {
		if c.PrevIndex = StoreIndex(r.uvarint()); c.PrevIndex == 0 {
			r.fail("an index 0 to compare with")
		}
	}
	if flags&flagMember != 0 {
		c.Member = r.member()
	}
	if c.Op.onMember() != (flags&flagMember != 0) {
		r.fail("a member")
	}
	if c.AccessRevision = 0; flags&flagAccess != 0 {
		if c.AccessRevision = r.uvarint(); c.AccessRevision == 0 || !c.Op.onKey() && !c.Op.Privileged() {
			r.fail("a revision of access")
		}
	}
	if err := r.end(); err != nil {
		return fmt.Errorf("command: %w", err)
	}
	return c.check()
}

const (
	// EntryOverheadBytes is the most that an entry adds to the encoded commands, beside
	// CommandOverheadBytes for each of them.
	EntryOverheadBytes = 2 + 4*binary.MaxVarintLen64
	// CommandOverheadBytes is the most that an entry adds to each encoded command.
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
		dst = binary.AppendUvarint(dst, uint64(len(c)))
		dst = append(dst, c...)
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
	commands []Command
}

// decodeEntry decodes an entry. It uses buffer for the commands if they fit.
func decodeEntry(b []byte, buffer []Command) (entry, error) {
	if len(b) > MaxBatchEntryBytes {
		return entry{}, fmt.Errorf("entry: %d bytes: %w of %d", len(b), ErrLimit, MaxBatchEntryBytes)
	}
	r := reader{b: b}
	version := r.byte()
	e := entry{kind: r.byte()}
	if r.err == nil && (version > entryVersion || e.kind > kindSession) {
		return e, fmt.Errorf("entry: version %d, kind %d: %w", version, e.kind, ErrNewerVersion)
	}
	if version == 0 {
		r.fail("version 0")
	}
	e.session = ClockSession{Term: r.uvarint(), ArchiveRestores: r.uvarint()}
	if e.kind == kindSession {
		if e.wall = r.varint(); e.session.Term == 0 {
			r.fail("a clock session of term 0")
		}
	} else {
		e.elapsed = r.time(maxTime)
		e.readCommands(&r, buffer)
	}
	if err := r.end(); err != nil {
		return e, fmt.Errorf("entry: %w", err)
	}
	return e, nil
}

func (e *entry) readCommands(r *reader, buffer []Command) {
	n := r.count(MaxCommandsPerEntry)
	e.commands = slices.Grow(buffer[:0], n)[:n]
	for i := range e.commands {
		b := r.bytes(MaxCommandBytes)
		if r.err != nil {
			return
		}
		if err := decodeCommand(b, &e.commands[i], false); err != nil {
			r.err, r.b = fmt.Errorf("command %d: %w", i, err), nil
			return
		}
	}
}

// AppendMember appends the encoding of a member. Commands, snapshots and the responses to
// forwarded requests use it.
func AppendMember(dst []byte, m *Member) []byte {
	dst = binary.BigEndian.AppendUint64(dst, m.ID)
	dst = binary.AppendUvarint(dst, m.UID)
	dst = appendString(dst, m.Name)
	return appendStrings(appendStrings(dst, m.PeerURLs), m.ClientURLs)
}

// DecodeMembers decodes members that AppendMember wrote one after another, at most MaxMembers.
// For anything else the error wraps ErrMalformed.
func DecodeMembers(b []byte) ([]Member, error) {
	r := reader{b: b}
	var list []Member
	for len(r.b) > 0 && len(list) <= MaxMembers {
		list = append(list, r.member())
	}
	if r.err == nil && len(list) > MaxMembers {
		r.fail("too many members")
	}
	if err := r.end(); err != nil {
		return nil, fmt.Errorf("members: %w", err)
	}
	return list, nil
}

func appendSession(dst []byte, s ClockSession) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, s.Term), s.ArchiveRestores)
}

func appendString(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

func appendStrings(dst []byte, list []string) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(list)))
	for _, s := range list {
		dst = appendString(dst, s)
	}
	return dst
}
