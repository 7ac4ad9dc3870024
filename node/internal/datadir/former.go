package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"holdfast/kernel"
	"holdfast/wal/durable"
)

// A server that has left a cluster keeps its data. When it joins a cluster again, the data is moved to a subdirectory,
// which a recovery can use as a data directory. It is deleted only after the server has received a newer copy from
// the same cluster.

// leftPrefix is the name prefix of the subdirectories that hold a former member's data.
const leftPrefix = "left-"

// retiredPrefix precedes the name of such a subdirectory once only an operator can use or delete it.
const retiredPrefix = "older-"

// formerPattern matches the names of these subdirectories.
var formerPattern = regexp.MustCompile("^" + leftPrefix + `[0-9a-f]{8}(-\d+)?$`)

func formerName(l kernel.Lineage) string { return leftPrefix + l.String()[:8] }

// FormerDirs returns the subdirectories of dir that hold a former member's data.
func FormerDirs(dir string) ([]string, error) { return formerDirs(dir, leftPrefix) }

// IsFormerDirOf reports whether a subdirectory that [SetAside] returned is named after the given lineage.
func IsFormerDirOf(path string, l kernel.Lineage) bool {
	return strings.HasPrefix(filepath.Base(path), formerName(l))
}

// RemoveFormerDirs deletes the old copies of the data of the cluster with the given lineage.
func RemoveFormerDirs(dir string, lineage kernel.Lineage) error {
	copies, err := formerDirs(dir, formerName(lineage))
	for _, path := range copies {
		// A missing identity indicates an interrupted deletion. Keep copies that were recovered into a new lineage.
		old, readErr := readIdentity(filepath.Join(RaftPath(path), idFile))
		partlyDeleted := errors.Is(readErr, fs.ErrNotExist)
		if readErr != nil && !partlyDeleted {
			err = errors.Join(err, readErr)
		} else if partlyDeleted || old.Lineage == lineage {
			data := RaftPath(path) // may be on another disk
			err = errors.Join(err, removeAll(data))
			err = errors.Join(err, removeAll(path))
		}
	}
	return err
}

// formerDirs returns the subdirectories of dir whose names start with prefix.
func formerDirs(dir, prefix string) (former []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), prefix) && formerPattern.MatchString(e.Name()) && !e.Type().IsRegular() {
			former = append(former, filepath.Join(dir, e.Name()))
		}
	}
	return former, err
}

// SetAside prepares member/ for a new member, keeping the --bootstrap-expect state. It returns the subdirectory to
// which a former member's data was moved, or "" if there was none.
func SetAside(dir string) (former string, err error) {
	link := MemberPath(dir)
	current := linkTarget(link)
	old, hasLog, err := LoadIdentity(dir)
	if err != nil {
		return "", err
	}
	if !hasLog {
		// Remove what an interrupted first start has left, but not the files of other programs.
		for _, name := range []string{idFile, markerFile, ownerFile, "snapshots", "stable"} {
			err = errors.Join(err, removeAll(filepath.Join(current, name)))
		}
		return "", errors.Join(err, durable.MkdirAll(current))
	}
	former = unusedFormerDir(dir, old.Lineage)
	if err := durable.MkdirAll(former); err != nil {
		return "", err
	}
	destination := MemberPath(former)
	if current != link {
		// member/ links to another file system, so the data is renamed there. Link to its new name first, so that a crash
		// cannot leave it unreferenced.
		sibling := current + strings.TrimPrefix(filepath.Base(former), "left")
		if err := writeLink(destination, sibling); err != nil {
			return "", err
		}
		destination = sibling
	}
	if err := durable.Rename(current, destination); err != nil {
		return "", err
	}
	return former, errors.Join(durable.SyncDir(former), durable.MkdirAll(current))
}

// SetAsideStopped locks dir and applies [SetAside] to the stopped member in it. It changes nothing and returns "" if dir holds
// no member. The error may wrap ErrInUse or ErrDamaged.
func SetAsideStopped(dir string) (former string, err error) {
	if _, err := Check(dir); err != nil {
		return "", err
	}
	if _, err := os.Stat(dir); err != nil {
		return "", err
	}
	if HasEtcdData(dir) {
		return "", fmt.Errorf("%s: %w: it contains etcd data; rename the directory instead", dir, ErrNotDataDirectory)
	}
	if !HasMember(dir) {
		return "", nil
	}
	d := New(dir)
	if err := d.Lock(); err != nil {
		return "", err
	}
	if err = retireFormerDirs(dir); err == nil {
		former, err = SetAside(dir)
	}
	return former, errors.Join(err, d.Close())
}

// retireFormerDirs renames the subdirectories that a complete member in dir supersedes. Once that member is set aside too,
// [CompleteCopy] could not choose among them.
func retireFormerDirs(dir string) error {
	id, hasLog, err := LoadIdentity(dir)
	if err != nil || !hasLog || id.JoinAddr != "" {
		return err
	}
	copies, err := FormerDirs(dir)
	if err != nil {
		return err
	}
	for _, path := range copies {
		retired := filepath.Join(dir, retiredPrefix+filepath.Base(path))
		for exists(retired) {
			retired = filepath.Join(dir, retiredPrefix+filepath.Base(retired))
		}
		if err := durable.Rename(path, retired); err != nil {
			return err
		}
	}
	return durable.SyncDir(dir)
}

// unusedFormerDir returns a subdirectory of dir that is named after the lineage and holds no member's data. If
// necessary, it appends "-2", "-3" and so on to the name.
func unusedFormerDir(dir string, lineage kernel.Lineage) string {
	base := filepath.Join(dir, formerName(lineage))
	candidate := base
	for suffix := 2; !isEmpty(RaftPath(candidate)); suffix++ {
		candidate = fmt.Sprint(base, "-", suffix)
	}
	return candidate
}

// CompleteCopy returns the data directory to recover: dir itself, or the copy that was set aside by an unfinished join.
func CompleteCopy(dir string) string {
	id, hasLog, err := LoadIdentity(dir)
	if err != nil {
		return dir // the caller gets the same error when it reads dir
	}
	if hasLog && id.JoinAddr == "" {
		return dir
	}

	prefix := leftPrefix
	if id.JoinAddr != "" {
		prefix = formerName(id.Lineage)
	}
	copies, _ := formerDirs(dir, prefix) // the caller gets the same error when it reads dir
	copies = slices.DeleteFunc(copies, func(path string) bool {
		old, hasLog, err := LoadIdentity(path)
		complete := err == nil && hasLog && old.JoinAddr == ""
		return !complete
	})
	if len(copies) != 1 {
		return dir // there is no complete copy, or the choice is ambiguous
	}
	return copies[0]
}

// MoveBack sets the current data of dir aside, and replaces it with the data in the subdirectory former.
func MoveBack(former, dir string) error {
	if err := moveBack(former, dir); err != nil {
		return fmt.Errorf("move the recovered data from %s to %s: %w; check that the disk is writable and has free space",
			former, dir, err)
	}
	return nil
}

// moveBack implements [MoveBack], without adding advice to errors.
func moveBack(former, dir string) error {
	current := RaftPath(dir)
	if _, err := SetAside(dir); err != nil {
		return err
	}
	if err := removeAll(current); err != nil {
		return err
	}

	recovered := RaftPath(former)
	if err := durable.Rename(recovered, current); err != nil {
		return err
	}
	return errors.Join(durable.SyncDir(filepath.Dir(current)), removeAll(former))
}
