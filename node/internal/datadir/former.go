package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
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

func formerName(l kernel.Lineage) string { return leftPrefix + l.String()[:8] }

// FormerDirs returns the subdirectories of dir that hold a former member's data.
func FormerDirs(dir string) ([]string, error) { return formerDirs(dir, leftPrefix) }

// IsFormerDirOf reports whether a subdirectory that [SetAside] returned is named after the given lineage.
func IsFormerDirOf(path string, l kernel.Lineage) bool {
	return strings.HasPrefix(filepath.Base(path), formerName(l))
}

// RemoveFormerDirs deletes the old copies of the data of the cluster with the given lineage.
func RemoveFormerDirs(dir string, l kernel.Lineage) error {
	copies, err := formerDirs(dir, formerName(l))
	for _, path := range copies {
		// An unreadable identity indicates an interrupted deletion. Keep copies that were recovered into a new lineage.
		old, _, loadErr := LoadIdentity(path)
		partlyDeleted := loadErr != nil || old.Member == 0
		if partlyDeleted || old.Lineage == l {
			data := linkTarget(RaftPath(path)) // may be on another disk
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
		if strings.HasPrefix(e.Name(), prefix) && !e.Type().IsRegular() {
			former = append(former, filepath.Join(dir, e.Name()))
		}
	}
	return former, err
}

// SetAside empties raft/ for a new member, keeping only the --bootstrap-expect state. It returns the subdirectory to
// which a former member's data was moved, or "" if there was none.
func SetAside(dir string) (former string, err error) {
	link := filepath.Join(dir, raftDir)
	current := linkTarget(link)
	old, hasLog, err := LoadIdentity(dir)
	if err != nil {
		return "", err
	}
	if !hasLog {
		entries, _ := os.ReadDir(current) // durable.MkdirAll below reports any error
		for _, e := range entries {
			if e.Name() != bootstrapFile {
				err = errors.Join(err, removeAll(filepath.Join(current, e.Name())))
			}
		}
		return "", errors.Join(err, durable.MkdirAll(current))
	}
	first := filepath.Join(dir, formerName(old.Lineage))
	former = first
	for i := 2; !isEmpty(filepath.Join(former, raftDir)); i++ {
		former = fmt.Sprint(first, "-", i)
	}
	if err := durable.MkdirAll(former); err != nil {
		return "", err
	}
	to := filepath.Join(former, raftDir)
	err = durable.Do("rename", former, func() error {
		if current == link {
			return os.Rename(current, to)
		}
		sibling := current + strings.TrimPrefix(filepath.Base(former), "left") // stay on the same file system
		return errors.Join(os.Rename(current, sibling), os.Symlink(sibling, to))
	})
	if err != nil {
		return "", err
	}
	return former, errors.Join(durable.SyncDir(former), durable.MkdirAll(current))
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
	former, _ := formerDirs(dir, prefix) // the caller gets the same error when it reads dir
	former = slices.DeleteFunc(former, func(dir string) bool {
		old, hasLog, err := LoadIdentity(dir)
		complete := err == nil && hasLog && old.JoinAddr == ""
		return !complete
	})
	if len(former) != 1 {
		return dir
	}
	return former[0]
}

// MoveBack sets the current data of dir aside, and replaces it with the data in the subdirectory former.
func MoveBack(former, dir string) error {
	current := linkTarget(filepath.Join(dir, raftDir))
	_, err := SetAside(dir)
	if err == nil {
		err = removeAll(current)
	}
	if err == nil {
		recovered := linkTarget(RaftPath(former))
		err = durable.Rename(recovered, current)
	}
	if err == nil {
		err = errors.Join(durable.SyncDir(filepath.Dir(current)), removeAll(former))
	}
	if err != nil {
		return fmt.Errorf("move the recovered data from %s to %s: %w; start the member with --data-dir %s",
			former, dir, err, former)
	}
	return nil
}
