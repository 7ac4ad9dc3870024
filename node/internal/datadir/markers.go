package datadir

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"holdfast/internal/logs"
	"holdfast/internal/render"
	"holdfast/wal/durable"
)

// To discard a member's data, etcd's users remove member/, and Consul's users remove raft/. The data is in member/, because
// etcd's users also move that directory to keep it.
//
// raft/ is missing both after it was removed and after member/ was moved into a new data directory. To distinguish these,
// each member has a random token, which is stored in member/, in raft/ and next to them. All three are regular, visible,
// non-empty files, which every tool copies. [raftRemoved] compares them.

// The texts that precede the token in member/ and in raft/.
const (
	markerText = "This directory holds the data of a Holdfast member. This file keeps etcd from starting on it.\n" +
		"There is no database file to copy. To back up the data, run \"etcdctl snapshot save\".\n"
	raftMarkerText = "The data of this Holdfast member is in ../member. Copy or move the whole data directory.\n" +
		"If this file is removed, the next start sets that data aside and creates a new member.\n"
)

// lastMember is the content of lastMemberFile. It describes member/ as of the last [Dir.RecordMember].
type lastMember struct {
	Token string `json:"token"`
	// Symlink is the target of member/ if the operator has made it a symbolic link.
	Symlink string `json:"symlink,omitempty"`
}

// markers holds the tokens in a data directory. An empty token stands for no member.
type markers struct {
	member  string
	raft    string
	hasRaft bool // the file in raft/ exists
	last    lastMember
}

func markerPath(dir string) string { return filepath.Join(RaftPath(dir), markerFile) }

func raftMarkerPath(dir string) string { return filepath.Join(dir, raftDir, raftMarkerFile) }

// readMarkers reads the tokens in dir. Missing files are not an error.
func readMarkers(dir string) (m markers, err error) {
	read := func(path string) string {
		content, readErr := os.ReadFile(path)
		if err == nil && !errors.Is(readErr, fs.ErrNotExist) {
			err = readErr
		}
		return string(content)
	}
	if !HasEtcdData(dir) {
		m.member = lastLine(read(markerPath(dir)))
	}
	m.raft = lastLine(read(raftMarkerPath(dir)))
	m.hasRaft = !isMissing(raftMarkerPath(dir))
	last := read(filepath.Join(dir, lastMemberFile))
	_ = json.Unmarshal([]byte(last), &m.last) // a missing or damaged record matches no member, so it discards none
	return m, err
}

func lastLine(text string) string {
	text = strings.TrimSuffix(text, "\n")
	return text[strings.LastIndexByte(text, '\n')+1:]
}

// HadMember reports whether a member has ever been in dir, even if member/ was removed since.
func HadMember(dir string) bool { return exists(filepath.Join(dir, lastMemberFile)) }

// raftRemoved reports whether an operator has removed raft/ to discard the member in dir. It returns an error if the
// operator may expect data that the node would start without.
func raftRemoved(dir string) (bool, error) {
	m, err := readMarkers(dir)
	if err != nil {
		return false, errUnreadable(dir, err)
	}
	member := render.PathOperand(MemberPath(dir))
	record := render.PathOperand(filepath.Join(dir, lastMemberFile))
	removed := !m.hasRaft && m.member != "" && m.member == m.last.Token
	switch {
	case removed && copiedAfterRemoval(dir):
		return false, fmt.Errorf("data directory: %s: %w: raft/ is missing, but member/ seems to be a recent copy; to use the data in member/, run %s; to start as a new member, run %s",
			dir, errAmbiguous, render.InlineCommand("rm %s", record),
			render.InlineCommand("mv %s %s", member, render.PathOperand(unusedRemovedDir(dir))))
	case m.raft != "" && m.raft != m.member && m.raft != m.last.Token:
		return false, fmt.Errorf("data directory: %s: %w: raft/ holds no data, and does not belong to the current member/; to use the member to which raft/ belongs, replace %s with its copy or its %s directory; to use member/ as it is, even if it is empty, run %s",
			dir, errAmbiguous, member, removedDir, render.InlineCommand("rm -f %s %s", record, render.PathOperand(raftMarkerPath(dir))))
	case m.hasRaft && m.last.Symlink != "" && isMissing(member):
		return false, fmt.Errorf("data directory: %s: %w: member/ was a symbolic link, which a copy may have skipped; to start with its data, run %s; to start as a new member, run %s",
			dir, errAmbiguous, render.InlineCommand("ln -s %s %s", render.PathOperand(m.last.Symlink), member),
			render.InlineCommand("mkdir %s", member))
	}
	return removed, nil
}

// copiedAfterRemoval reports whether member/ is a copy that arrived after raft/ was removed. Such a copy has the same
// contents as the original, so only the change times can show it. They are a reason to stop, and never to discard data.
func copiedAfterRemoval(dir string) bool {
	removal := changeTime(dir)
	if emptied := filepath.Join(dir, raftDir); exists(emptied) {
		removal = changeTime(emptied)
	}
	written := changeTime(markerPath(dir))
	isCopy := written > changeTime(filepath.Join(dir, lastMemberFile))
	return isCopy && max(written, changeTime(RaftPath(dir))) >= removal
}

// unusedRemovedDir returns the path to which a discarded member/ is moved.
func unusedRemovedDir(dir string) string {
	path := filepath.Join(dir, removedDir)
	for suffix := 2; exists(path); suffix++ {
		path = filepath.Join(dir, fmt.Sprint(removedDir, "-", suffix))
	}
	return path
}

// discardMember sets member/ aside. The data is not deleted, because the operator may have moved raft/ in order to keep it.
func (d *Dir) discardMember(log *logs.Logger) error {
	removed := unusedRemovedDir(d.path)
	if err := durable.Rename(MemberPath(d.path), removed); err != nil {
		return err
	}
	log.Warnf("data directory: raft/ was removed, so this node starts without its data, which is now in %s; delete it when it is no longer needed; to undo this, stop the node, move the new member/ elsewhere, and rename %s to member",
		linkTarget(removed), filepath.Base(removed))
	return durable.SyncDir(d.path)
}

// RecordMember ties raft/ to the member that is now in the directory, so that removing raft/ discards that member. Call
// it whenever the member has changed.
func (d *Dir) RecordMember() error {
	if err := recordMember(d.path); err != nil {
		return fmt.Errorf("data directory: %w; check that the disk is writable and has free space", err)
	}
	return nil
}

// recordMember implements [Dir.RecordMember], without adding advice to errors.
func recordMember(dir string) error {
	m, err := readMarkers(dir)
	if err != nil {
		return err
	}
	current := lastMember{Token: m.member}
	hasRecord := m.member != "" || HadMember(dir)
	if hasRecord {
		current.Symlink, _ = os.Readlink(MemberPath(dir)) // fails unless it is a symbolic link
	}
	if m.hasRaft && m.raft == m.member && m.last == current {
		return nil
	}

	// raft/ exists without a token while the record changes, so that after a crash it looks neither removed nor put back.
	if err := writeRaftMarker(dir, ""); err != nil || !hasRecord {
		return err
	}
	record, err := json.Marshal(current)
	if err != nil {
		return err
	}
	if err := durable.ReplaceFile(filepath.Join(dir, lastMemberFile), append(record, '\n')); err != nil {
		return err
	}
	return writeRaftMarker(dir, m.member)
}

// writeMarker creates the token of the member in dir, unless it exists.
func writeMarker(dir string) error {
	path := markerPath(dir)
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.ReplaceFile(path, []byte(markerText+rand.Text()+"\n"))
}

// writeRaftMarker durably creates raft/ in dir, with the given token.
func writeRaftMarker(dir, token string) error {
	if err := durable.MkdirAll(filepath.Join(dir, raftDir)); err != nil {
		return err
	}
	return durable.ReplaceFile(raftMarkerPath(dir), []byte(raftMarkerText+token+"\n"))
}
