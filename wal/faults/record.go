//go:build unix

package faults

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// A record is a directory. The file f<inode> holds a file's contents as of its last sync. The file d<inode> holds a
// directory's entries, as a JSON map from names to inodes. The file acts has one line per injected fault.
// Symbolic links are not recorded.
const (
	filePrefix = "f"
	dirPrefix  = "d"
	actsFile   = "acts"
)

// recorder writes a record. It replaces each file atomically, so that a kill never leaves a partial file. The files
// need not be synced, because the page cache outlives the process.
type recorder struct {
	dir string
	// files keeps all recorded files open, so that their inode numbers are not reused after deletion.
	files map[uint64]*os.File
	// captures counts the captures, and saved holds the number of the newest one that was recorded for each inode.
	captures int
	saved    map[uint64]int
}

// newRecorder starts a new record in dir, replacing any old one. Everything that already exists under root is recorded
// as durable. root need not exist.
func newRecorder(root, dir string) (*recorder, error) {
	r := &recorder{dir: dir, files: map[uint64]*os.File{}, saved: map[uint64]int{}}
	if err := os.RemoveAll(dir); err != nil {
		return nil, fmt.Errorf("begin record: %w", err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("begin record: %w", err)
	}

	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Type() == fs.ModeSymlink {
			return err
		}
		capture := r.captureFile
		if entry.IsDir() {
			capture = r.captureDirectory
		}
		save, err := capture(path)
		if err != nil {
			return err
		}
		return save()
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("begin record: %w", err)
	}
	return r, nil
}

// open opens a file, keeps it open until the process ends, and returns its inode. If that inode is already open, it
// returns the existing file.
func (r *recorder) open(path string) (inode uint64, f *os.File, err error) {
	if f, err = os.Open(path); err != nil {
		return 0, nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return 0, nil, errors.Join(err, f.Close())
	}
	inode = Inode(info)
	if old := r.files[inode]; old != nil {
		return inode, old, f.Close()
	}
	r.files[inode] = f
	return inode, f, nil
}

// Inode returns a file's inode number.
func Inode(info fs.FileInfo) uint64 { return info.Sys().(*syscall.Stat_t).Ino }

// captureFile reads the file at path, and returns a function that records its contents as durable.
func (r *recorder) captureFile(path string) (save func() error, err error) {
	inode, f, err := r.open(path)
	if err != nil {
		return nil, fmt.Errorf("record: %w", err)
	}
	// f may have been read before, so read it from the start regardless of its offset.
	const maxFileBytes = 1 << 40
	content, err := io.ReadAll(io.NewSectionReader(f, 0, maxFileBytes))
	if err != nil {
		return nil, fmt.Errorf("record: %w", err)
	}
	return r.saveFunc(filePrefix, inode, content), nil
}

// captureDirectory reads the directory at path, and returns a function that records its entries as durable.
func (r *recorder) captureDirectory(path string) (save func() error, err error) {
	inode, _, err := r.open(path)
	if err != nil {
		return nil, fmt.Errorf("record: %w", err)
	}
	list, err := os.ReadDir(path)
	if err != nil {
		return nil, fmt.Errorf("record: %w", err)
	}
	entries := map[string]uint64{}
	for _, e := range list {
		if e.Type() == fs.ModeSymlink {
			continue
		}
		child, _, err := r.open(filepath.Join(path, e.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue // removed in the meantime
		}
		if err != nil {
			return nil, fmt.Errorf("record: %w", err)
		}
		entries[e.Name()] = child
	}
	content, err := json.Marshal(entries)
	if err != nil {
		return nil, fmt.Errorf("record: %w", err)
	}
	return r.saveFunc(dirPrefix, inode, content), nil
}

// saveFunc returns a function that records content that has just been captured. Syncs can finish in any order, so the
// function does nothing if a later capture of the inode has already been recorded.
func (r *recorder) saveFunc(prefix string, inode uint64, content []byte) func() error {
	r.captures++
	number := r.captures
	return func() error {
		if number < r.saved[inode] {
			return nil
		}
		r.saved[inode] = number
		return r.put(prefix, inode, content)
	}
}

// put atomically replaces the recorded content of an inode. prefix is filePrefix or dirPrefix.
func (r *recorder) put(prefix string, inode uint64, content []byte) error {
	path := filepath.Join(r.dir, prefix+strconv.FormatUint(inode, 10))
	err := os.WriteFile(path+".tmp", content, 0o600)
	if err == nil {
		err = os.Rename(path+".tmp", path)
	}
	if err != nil {
		return fmt.Errorf("record: %w", err)
	}
	return nil
}

// logAction appends a line to actsFile. It is called before the fault is injected.
func (r *recorder) logAction(line string) {
	f, err := os.OpenFile(filepath.Join(r.dir, actsFile), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err == nil {
		_, err = f.WriteString(line + "\n")
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		panic(fmt.Errorf("record: %w", err)) // an unrecorded fault would invalidate the test
	}
}

// Record holds the data that is guaranteed to survive a power failure.
type Record struct {
	// Files maps inodes to the content that the file had when it was last synced. Files that were
	// never synced are missing.
	Files map[uint64][]byte
	// Directories maps inodes to the entries that the directory had when it was last synced. The
	// entries map names to inodes.
	Directories map[uint64]map[string]uint64
	// Acts lists the rules that were applied, in order, as "action: operation path".
	Acts []string
}

// ReadRecord reads the record in dir. The process that wrote it must have exited.
func ReadRecord(dir string) (*Record, error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("read record: %w", err)
	}
	record := &Record{Files: map[uint64][]byte{}, Directories: map[uint64]map[string]uint64{}}
	for _, file := range files {
		content, err := os.ReadFile(filepath.Join(dir, file.Name()))
		if err != nil {
			return nil, fmt.Errorf("read record: %w", err)
		}
		if file.Name() == actsFile {
			record.Acts = strings.Split(strings.TrimSpace(string(content)), "\n")
			continue
		}
		// Every other name is a one-letter prefix, for a file or a directory, followed by an inode number.
		inode, err := strconv.ParseUint(file.Name()[1:], 10, 64)
		if err != nil {
			continue // a leftover temporary file
		}
		if strings.HasPrefix(file.Name(), filePrefix) {
			record.Files[inode] = content
			continue
		}
		var entries map[string]uint64
		if err := json.Unmarshal(content, &entries); err != nil {
			return nil, fmt.Errorf("read record: %s: %w", file.Name(), err)
		}
		record.Directories[inode] = entries
	}
	return record, nil
}
