package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/kernel"
	"holdfast/wal/durable"
)

// A server that has left a cluster keeps its data. When it joins a cluster again, the data is moved to a subdirectory,
// which a [Recovery] can use as a data directory. It is deleted only after the server has received a newer copy from
// the same cluster.

// leftPrefix is the name prefix of the subdirectories that hold a former member's data.
const leftPrefix = "left-"

func keptName(l kernel.Lineage) string { return leftPrefix + l.String()[:8] }

// keptDirs returns the subdirectories of dir that hold a former member's data and whose names start with prefix.
func keptDirs(dir, prefix string) (kept []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), leftPrefix) && strings.HasPrefix(e.Name(), prefix) && !e.Type().IsRegular() {
			kept = append(kept, filepath.Join(dir, e.Name()))
		}
	}
	return kept, err
}

// setAside empties raft/ for a new member, keeping only the --bootstrap-expect state. It returns the subdirectory to
// which a former member's data was moved, or "" if there was none.
func setAside(dir string) (kept string, err error) {
	link := filepath.Join(dir, raftDir)
	current := linkTarget(link)
	old, hasLog, err := loadIdentity(dir)
	if err != nil {
		return "", err
	}
	if !hasLog {
		entries, _ := os.ReadDir(current) // durable.MkdirAll below reports any error
		for _, e := range entries {
			if e.Name() != acceptorFile {
				err = errors.Join(err, removeAll(filepath.Join(current, e.Name())))
			}
		}
		return "", errors.Join(err, durable.MkdirAll(current))
	}
	first := filepath.Join(dir, keptName(old.Lineage))
	kept = first
	for i := 2; !isEmpty(filepath.Join(kept, raftDir)); i++ {
		kept = fmt.Sprint(first, "-", i)
	}
	if err := durable.MkdirAll(kept); err != nil {
		return "", err
	}
	to := filepath.Join(kept, raftDir)
	err = durable.Do("rename", kept, func() error {
		if current == link {
			return os.Rename(current, to)
		}
		beside := current + strings.TrimPrefix(filepath.Base(kept), "left") // stay on the same file system
		return errors.Join(os.Rename(current, beside), os.Symlink(beside, to))
	})
	if err != nil {
		return "", err
	}
	return kept, errors.Join(durable.SyncDir(kept), durable.MkdirAll(current))
}

// completeCopy returns the data directory to recover: dir itself, or the copy that was set aside by an unfinished join.
func completeCopy(dir string) string {
	id, hasLog, err := loadIdentity(dir)
	if err != nil || hasLog && id.JoinAddr == "" {
		return dir
	}
	prefix := ""
	if id.JoinAddr != "" {
		prefix = keptName(id.Lineage)
	}
	kept, _ := keptDirs(dir, prefix) // the caller gets the same error when it reads dir
	kept = slices.DeleteFunc(kept, func(dir string) bool {
		old, hasLog, err := loadIdentity(dir)
		return err != nil || !hasLog || old.JoinAddr != ""
	})
	if len(kept) != 1 {
		return dir
	}
	return kept[0]
}

// moveBack sets the current data of dir aside, and replaces it with the data in the subdirectory kept.
func moveBack(kept, dir string) error {
	current := linkTarget(filepath.Join(dir, raftDir))
	_, err := setAside(dir)
	if err == nil {
		err = removeAll(current)
	}
	if err == nil {
		err = durable.Rename(linkTarget(filepath.Join(kept, raftDir)), current)
	}
	if err == nil {
		err = errors.Join(durable.SyncDir(filepath.Dir(current)), removeAll(kept))
	}
	if err != nil {
		return fmt.Errorf("move the recovered data from %s to %s: %w; start the member with --data-dir %s",
			kept, dir, err, kept)
	}
	return nil
}

// removeAll durably removes a file or directory, if it exists.
func removeAll(path string) error {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := durable.RemoveAll(path); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(path))
}
