package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"holdfast/internal/render"
)

// Contents describes what a start finds in a data directory.
type Contents struct {
	// HasLog is set if the directory holds a member. Identity is zero otherwise.
	HasLog   bool
	Identity Identity
	// CopyOf is the result of [CopyOf].
	CopyOf string
	// HadMember is set if a member has ever been in the directory, even if its data was removed since.
	HadMember bool
	// Former lists the subdirectories that hold the data of clusters that this server has left.
	Former []string
}

// Inspect returns the contents that dir has after [Dir.Open], or the error with which Open or [LoadIdentity] rejects
// them. It writes nothing, and dir need not exist.
func Inspect(dir string) (Contents, error) {
	plan, err := planOpen(dir)
	if err != nil {
		return Contents{}, err
	}
	former, err := FormerDirs(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Contents{}, errUnreadable(dir, err)
	}
	hasToken := exists(markerPath(plan.source)) && !HasEtcdData(plan.source)
	contents := Contents{HadMember: HadMember(dir) || hasToken, Former: former}
	if plan.discard {
		return contents, nil
	}
	id, hasLog, err := LoadIdentity(plan.source)
	if hasLog {
		contents.HasLog = true
		contents.Identity = id
		contents.CopyOf, err = CopyOf(plan.source)
	}
	return contents, err
}

// openPlan describes what [Dir.Open] does with member/.
type openPlan struct {
	source  string // the data directory, or the temporary directory from which an interrupted Install is completed
	discard bool   // raft/ was removed
}

// planOpen decides whether and how dir can be opened. It writes nothing.
func planOpen(dir string) (openPlan, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return openPlan{}, errUnreadable(dir, err)
	}
	staged, err := stagedMember(dir)
	if err != nil {
		return openPlan{}, errUnreadable(dir, err)
	}
	if staged != "" {
		return openPlan{source: staged}, nil
	}

	switch {
	case isMissing(MemberPath(dir)) && !HadMember(dir):
		err = checkNoOtherMember(dir, entries)
	case HasEtcdData(dir) && exists(filepath.Join(RaftPath(dir), idFile)):
		err = fmt.Errorf("data directory: %s: %w: it contains files of both holdfast and etcd; replace the whole directory instead of copying a restored directory into it",
			RaftPath(dir), ErrDamaged)
	default:
		err = cmp.Or(checkMemberLink(dir), checkNotMisplaced(dir))
	}
	if err != nil {
		return openPlan{}, err
	}
	discard, err := raftRemoved(dir)
	return openPlan{source: dir, discard: discard}, err
}

// checkNoOtherMember returns an error if a directory that has never had a member contains data that suggests a wrong
// --data-dir. Other files are ignored.
func checkNoOtherMember(dir string, entries []fs.DirEntry) error {
	reject := func(reason string) error {
		return fmt.Errorf("data directory: %s: %w: %s; to start without that data, set --data-dir to a new directory, or run %s",
			dir, ErrNotDataDirectory, reason, render.InlineCommand("mkdir %s", render.PathOperand(MemberPath(dir))))
	}
	if holdsRaftData(dir) || exists(filepath.Join(dir, raftMarkerFile)) {
		return reject("it is a part of a data directory; to use its data, set --data-dir to the directory that contains member/")
	}
	if holdsRaftData(filepath.Join(dir, raftDir)) {
		return reject("raft/ contains the data of another program, such as Consul")
	}
	for _, e := range entries {
		child := filepath.Join(dir, e.Name())
		isOwn := formerPattern.MatchString(e.Name()) || e.Name() == memberDir+stagingSuffix
		if !isOwn && holdsRaftData(RaftPath(child)) {
			return reject("a subdirectory contains a member's data; to use it, set --data-dir " + render.ShellWord(child))
		}
	}
	return nil
}

// checkNotMisplaced returns an error if dir has no member because a copy of member/ was put one level too high or too low.
func checkNotMisplaced(dir string) error {
	member := RaftPath(dir)
	if exists(filepath.Join(member, idFile)) {
		return nil
	}
	for _, path := range []string{dir, MemberPath(member)} {
		if holdsMemberFiles(path) {
			return fmt.Errorf("data directory: %s: %w: the files of a member are in %s; to use them, move them into %s; to start as a new member, move them elsewhere",
				dir, errAmbiguous, path, member)
		}
	}
	return nil
}

// holdsMemberFiles reports whether dir looks like member/ of Holdfast.
func holdsMemberFiles(dir string) bool {
	return exists(filepath.Join(dir, logDir)) && exists(filepath.Join(dir, idFile)) && exists(filepath.Join(dir, markerFile))
}

// holdsRaftData reports whether dir looks like member/ of Holdfast or etcd, or like raft/ of Consul.
func holdsRaftData(dir string) bool {
	has := func(name string) bool { return exists(filepath.Join(dir, name)) }
	etcd := has("snap/db") || has("snap") && has("wal")
	consul := has("raft.db") || has("wal/wal-meta.db")
	return holdsMemberFiles(dir) || etcd || consul
}

func errUnreadable(dir string, err error) error {
	return fmt.Errorf("data directory: %s: %w; set --data-dir to a directory that is readable and writable by this user", dir, err)
}
