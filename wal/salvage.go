package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"holdfast/wal/durable"

	"github.com/hashicorp/raft"
)

// IsDamage reports whether err is due to damaged or missing data, as opposed to a failed disk operation.
func IsDamage(err error) bool { return errors.Is(err, ErrCorrupt) || errors.Is(err, ErrEntriesLost) }

// FindDamage returns the error that prevents a member from starting on the directories log, stable and snapshots under
// root, without modifying them. Unlike [Verify], it ignores damage that a start repairs.
func FindDamage(root string) error {
	logDir := filepath.Join(root, "log")
	if _, err := os.Stat(logDir); errors.Is(err, fs.ErrNotExist) {
		return &CorruptionError{File: logDir, Cause: "the directory is missing"}
	}
	scan, err := scanLog(logDir)
	if errors.Is(err, fs.ErrNotExist) { // a start creates an empty log
		scan = &logScan{segments: []*segment{{first: 1}}}
	} else if err != nil {
		return err
	}
	log := &logFiles{dir: logDir, scan: scan}
	plan, err := planReconcile(filepath.Join(root, "snapshots"), log, ignoreState)
	if err != nil {
		return err
	}

	stableDir := filepath.Join(root, "stable")
	term, err := readTerm(stableDir)
	_, next := log.bounds()
	hasEntries := next > 1 || plan.base != nil
	if err == nil && term == 0 && hasEntries {
		return &CorruptionError{File: stableDir, Cause: "the term and vote are missing"}
	}
	return err
}

// readTerm returns the current term in the stable store, or 0 if there is none.
func readTerm(dir string) (uint64, error) {
	record, _, err := readStable(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	if term := record.values["CurrentTerm"]; len(term) == uint64Bytes {
		return be64(term), nil
	}
	return 0, nil
}

// Salvage reads what remains of a damaged member: the newest intact snapshot, and the entries that follow it without a
// gap. It modifies nothing. Its fields are complete once [Salvage.Replay] has returned.
//
// The result must never rejoin its cluster, because it may lack entries and votes that the member has acknowledged.
type Salvage struct {
	// KeptIndex and KeptTerm identify the last entry that is kept, or are 0 if there is none. Committed is the last of
	// the kept entries that is known to be committed.
	KeptIndex, KeptTerm, Committed uint64
	// MaxIndex and MaxTerm are the highest index and term of which any file has a trace.
	MaxIndex, MaxTerm uint64
	// Configuration is the latest one that is readable, even if it follows the damage.
	Configuration      raft.Configuration
	ConfigurationIndex uint64

	logDir string
	// diverged is set if the log conflicts with the snapshot, which makes the log obsolete.
	diverged bool
}

// OpenSalvage passes the newest intact snapshot under root to load, as [Reconcile] does. If KeptIndex is 0 afterward,
// there is no such snapshot, and the caller must discard what it has loaded.
func OpenSalvage(root string, load func(state io.Reader) error) (*Salvage, error) {
	var plan reconcilePlan
	if err := plan.loadNewestIntact(filepath.Join(root, "snapshots"), load); err != nil {
		return nil, err
	}
	term, err := readTerm(filepath.Join(root, "stable"))
	if err != nil && !IsDamage(err) {
		return nil, err
	}

	s := &Salvage{MaxTerm: term, logDir: filepath.Join(root, "log")}
	snapshots := plan.damaged
	if plan.base != nil {
		s.KeptIndex = plan.base.id.index
		s.KeptTerm = plan.base.id.term
		s.Committed = s.KeptIndex
		snapshots = append(snapshots, *plan.base)
	}
	for _, snapshot := range snapshots {
		s.notePosition(snapshot.id.index, snapshot.id.term)
		s.noteConfiguration(snapshot.meta.Configuration, snapshot.meta.ConfigurationIndex) // zero if it is damaged
	}
	return s, nil
}

func (s *Salvage) notePosition(index, term uint64) {
	s.MaxIndex = max(s.MaxIndex, index)
	s.MaxTerm = max(s.MaxTerm, term)
}

func (s *Salvage) noteConfiguration(configuration raft.Configuration, index uint64) {
	if index > s.ConfigurationIndex {
		s.Configuration = configuration
		s.ConfigurationIndex = index
	}
}

// Replay passes the entries that follow the snapshot to apply, up to the first one that is damaged or missing. Damage
// to entries that the snapshot covers loses nothing.
func (s *Salvage) Replay(apply func(*raft.Log) error) error {
	firsts, err := salvageableSegments(s.logDir)
	if err != nil {
		return err
	}
	header, err := readLogHeader(s.logDir)
	key := newFrameKey(header.salt)
	if errors.Is(err, fs.ErrNotExist) || IsDamage(err) {
		key, err = deriveFrameKey(s.logDir, firsts)
	}
	if err != nil {
		return err
	}
	if header.resetTo != 0 { // all other files are obsolete
		s.notePosition(header.resetTo-1, 0)
		return nil
	}

	synced, _, _, err := readWatermark(s.logDir, key)
	if err != nil {
		return err
	}
	s.notePosition(synced.index, 0)
	for _, first := range firsts {
		s.notePosition(first-1, 0)
		if err := s.replaySegment(key, first, apply); err != nil {
			return err
		}
	}
	s.Committed = min(s.Committed, s.KeptIndex)
	return nil
}

// replaySegment finds the frames by their magic string, because record boundaries are unknown after any damage. The
// checksum of a frame header proves that this log wrote it at this position.
func (s *Salvage) replaySegment(key frameKey, first uint64, apply func(*raft.Log) error) error {
	data, err := readSegmentStart(s.logDir, first, MaxSegmentBytes+maxPrefixBytes+maxFrameBytes)
	if err != nil {
		return err
	}
	for pos := 0; ; {
		distance := bytes.Index(data[pos:], []byte(frameMagic))
		if distance < 0 {
			return nil
		}
		pos += distance
		header, cause := decodeFrameHeader(data[pos:], key, first, int64(pos))
		if cause != "" {
			pos++
			continue
		}
		s.notePosition(header.index, header.term)
		if header.index == s.KeptIndex && header.term != s.KeptTerm {
			s.diverged = true
		}

		frame := data[pos:min(pos+header.frameLen(), len(data))]
		if _, cause := decodeFrame(frame, key, first, int64(pos), header.index); cause == "" && !s.diverged {
			if err := s.replayEntry(header, frame, apply); err != nil {
				return err
			}
		}
		pos += len(frame)
	}
}

func (s *Salvage) replayEntry(header frameHeader, frame []byte, apply func(*raft.Log) error) error {
	entry := header.entry(frame)
	s.Committed = max(s.Committed, header.committed())
	if entry.Type == raft.LogConfiguration {
		s.noteConfiguration(raft.DecodeConfiguration(entry.Data), entry.Index)
	}
	if entry.Index != s.KeptIndex+1 || entry.Term < s.KeptTerm {
		return nil
	}
	if err := apply(&entry); err != nil {
		return fmt.Errorf("log entry %d: %w", entry.Index, err)
	}
	s.KeptIndex = entry.Index
	s.KeptTerm = entry.Term
	return nil
}

// salvageableSegments is like listSegments, but ignores unexpected files and a missing directory.
func salvageableSegments(dir string) (firsts []uint64, _ error) {
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list segments: %w", err)
	}
	const indexBits = 63 // leaves room for the indices of the next log
	for _, f := range files {
		first, err := strconv.ParseUint(f.Name(), 10, indexBits)
		if err == nil && first != 0 && f.Name() == segmentName(first) && !f.IsDir() {
			firsts = append(firsts, first)
		}
	}
	return firsts, nil
}

// readSegmentStart returns up to limit bytes of a segment file.
func readSegmentStart(dir string, first uint64, limit int64) ([]byte, error) {
	f, err := os.Open(segmentPath(dir, first))
	if err != nil {
		return nil, fmt.Errorf("read segment: %w", err)
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, limit))
}

// deriveFrameKey returns the key of a log whose header file is lost. It solves the body checksum of a segment's first
// record for the key, and confirms the result with the header checksum. If no segment allows that, it returns 0, with
// which no record is valid.
func deriveFrameKey(dir string, firsts []uint64) (frameKey, error) {
	for _, first := range firsts {
		data, err := readSegmentStart(dir, first, maxPrefixBytes+maxFrameBytes)
		if err != nil {
			return 0, err
		}
		length, width, cause := decodePrefix(data)
		if cause != "" || width+length > len(data) {
			continue
		}
		frame := data[width : width+length]
		bodySum := binary.LittleEndian.Uint32(frame[checksumEnd:])
		key := frameKey(checksumSeed(bodySum, frame[frameHeaderBytes:]))
		if _, cause := decodeFrame(frame, key, first, int64(width), first); cause == "" {
			return key, nil
		}
	}
	return 0, nil
}

// checksumSeed returns the value from which crc32.Update computes sum for data. It runs the CRC backward, bit by bit.
func checksumSeed(sum uint32, data []byte) uint32 {
	state := ^sum
	for i := len(data) - 1; i >= 0; i-- {
		for range 8 {
			if state&(1<<31) != 0 {
				state = (state^crc32.Castagnoli)<<1 | 1
			} else {
				state <<= 1
			}
		}
		state ^= uint32(data[i])
	}
	return ^state
}

// MoveDamaged moves the log, the stable store and all snapshots but the newest from root to the directory to, which must
// be on the same file system. It can be repeated after an interruption: a file whose predecessor has already been moved
// stays in place.
func MoveDamaged(root, to string) error {
	found, err := scanSnapshots(filepath.Join(root, "snapshots"))
	if err != nil {
		return err
	}
	if err := durable.MkdirAll(to); err != nil {
		return err
	}
	if err := durable.MkdirAll(filepath.Join(to, "snapshots")); err != nil {
		return err
	}
	names := []string{"log", "stable"}
	for _, snapshot := range found[min(1, len(found)):] {
		names = append(names, filepath.Join("snapshots", snapshot.id.String()))
	}
	for _, name := range names {
		if err := moveOnce(filepath.Join(root, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	return nil
}

// moveOnce durably renames a file, unless it is missing or the new name exists.
func moveOnce(from, to string) error {
	_, err := os.Lstat(to)
	if errors.Is(err, fs.ErrNotExist) {
		err = durable.Rename(from, to)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := durable.SyncDir(filepath.Dir(to)); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(from))
}
