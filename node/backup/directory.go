package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"

	"holdfast/wal/durable"
)

// Directory is a Storage on the local file system. Paths are relative to a root that symlinks cannot escape.
type Directory struct {
	root   *os.Root
	path   string
	writer string
}

// openDirectory opens a directory at or under one of the allowed paths. If writer is set, a missing directory is
// created.
func openDirectory(allowed []string, name, writer string) (Storage, error) {
	name = filepath.Clean(name)
	if len(allowed) == 0 {
		return nil, Reject(
			"location %.200s: no backup directories are configured on this member; start it with --backup-dirs %.200s",
			name, name)
	}
	var resolveErr error // errors from resolving symlinks
	for _, dir := range allowed {
		relative, ok, err := relativePath(dir, name)
		if !ok {
			resolveErr = errors.Join(resolveErr, err)
			continue
		}
		root, err := os.OpenRoot(dir)
		if err != nil {
			return nil, fmt.Errorf(
				"location %s: %w; check that the directory in --backup-dirs exists and is accessible",
				name, err)
		}
		info, err := root.Stat(relative)
		switch {
		case err == nil && !info.IsDir():
			err = errors.New("not a directory")
		case writer != "" && errors.Is(err, fs.ErrNotExist):
			err = root.MkdirAll(relative, 0o700)
		}
		if err != nil {
			if isInvalidPath(err) {
				err = Reject("location %.200s: %v; specify a directory under one of the --backup-dirs: %s",
					name, StripPath(err), strings.Join(allowed, ", "))
			} else {
				err = fmt.Errorf("location %s: %w", name, StripPath(err))
			}
			return nil, errors.Join(err, root.Close())
		}
		d := &Directory{root: root, path: relative, writer: writer}
		if writer != "" {
			if err := d.syncAncestors(); err != nil {
				return nil, errors.Join(fmt.Errorf("location %s: %w", name, err), root.Close())
			}
		}
		return d, nil
	}
	if resolveErr != nil {
		return nil, fmt.Errorf("location %s: %w; check that the directories in --backup-dirs exist and are accessible",
			name, resolveErr)
	}
	return nil, Reject("location %.200s: outside the allowed backup directories (%s); choose a location inside them, or add it to --backup-dirs",
		name, strings.Join(allowed, ", "))
}

// OpenDirectory opens an existing directory by its absolute path. To create files, the caller must pass a writer ID
// that no other running process uses. Any incomplete file left by an earlier process with that ID is removed.
func OpenDirectory(name, writer string) (Storage, error) {
	root, err := os.OpenRoot(name)
	if err != nil {
		return nil, err
	}
	if writer != "" {
		_ = root.Remove(TemporaryName(writer)) // if it remains, Create fails
	}
	return &Directory{root: root, path: ".", writer: writer}, nil
}

// StripPath strips the operation and path from an *fs.PathError.
func StripPath(err error) error {
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		return path.Err
	}
	return err
}

// isInvalidPath reports whether an os.Root error means that the path itself is invalid. After other errors, such as I/O
// or permission errors, a retry or another member may succeed.
func isInvalidPath(err error) bool {
	var errno syscall.Errno
	if !errors.As(err, &errno) {
		return true // os.Root itself rejected the path
	}
	switch errno {
	case syscall.ENOENT, syscall.ENOTDIR, syscall.ENAMETOOLONG, syscall.ELOOP:
		return true
	}
	return false
}

// relativePath returns the path of name relative to dir, and whether name is at or under dir. It also tries dir with
// its symlinks resolved.
func relativePath(dir, name string) (relative string, ok bool, err error) {
	if relative, ok := pathWithin(dir, name); ok {
		return relative, true, nil
	}
	resolvedDir, err := filepath.EvalSymlinks(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return "", false, nil
	}
	if err != nil {
		return "", false, StripPath(err)
	}
	relative, ok = pathWithin(resolvedDir, name)
	return relative, ok, nil
}

// pathWithin is like relativePath, but only compares the text of the paths.
func pathWithin(dir, name string) (relative string, ok bool) {
	relative, err := filepath.Rel(dir, name)
	if err != nil || !filepath.IsLocal(relative) {
		return "", false
	}
	return relative, true
}

// TemporaryName returns the name under which a [Directory] keeps the incomplete file of a writer.
func TemporaryName(writer string) string { return ".holdfast-" + writer + ".tmp" }

// Create implements Storage. The file has a temporary name until it is complete.
func (d *Directory) Create(ctx context.Context, name string, write func(io.Writer) error) (err error) {
	if err := d.createParent(name); err != nil {
		return err
	}
	temporary := path.Join(d.path, TemporaryName(d.writer))
	f, err := d.root.OpenFile(temporary, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	w := &durable.LargeWriter{File: f}
	if err = write(contextWriter{ctx: ctx, w: w}); err == nil {
		err = w.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = d.publish(temporary, path.Join(d.path, name))
	}
	if err != nil {
		return errors.Join(err, d.root.Remove(temporary))
	}
	if err := d.syncParent(name); err != nil {
		return errors.Join(err, d.root.Remove(path.Join(d.path, name)))
	}
	return nil
}

// publish gives a temporary file its final name. It uses a hard link, which unlike a rename never replaces a file.
func (d *Directory) publish(temporary, name string) error {
	err := d.root.Link(temporary, name)
	switch {
	case err == nil:
		return d.root.Remove(temporary)
	case errors.Is(err, fs.ErrExist):
		return err
	}
	return d.rename(temporary, name)
}

// rename is the fallback for file systems without hard links. It first reserves the name with an empty file.
func (d *Directory) rename(temporary, name string) error {
	f, err := d.root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err = f.Close(); err == nil {
		err = d.root.Rename(temporary, name)
	}
	if err != nil {
		return errors.Join(err, d.root.Remove(name))
	}
	return nil
}

// createParent creates the subdirectory in the name of a file, if there is one.
func (d *Directory) createParent(name string) error {
	dir := path.Dir(name)
	if dir == "." {
		return nil
	}
	if err := d.root.MkdirAll(path.Join(d.path, dir), 0o700); err != nil {
		return err
	}
	return d.syncParent(dir) // even if it existed, because its creator may have crashed
}

// syncParent flushes the directory entry of a file to disk.
func (d *Directory) syncParent(name string) error {
	return d.syncDir(path.Join(d.path, path.Dir(name)))
}

// syncAncestors syncs all ancestors of the directory, which this process or a crashed one may have just created.
func (d *Directory) syncAncestors() error {
	for name := d.path; name != "."; {
		name = path.Dir(name)
		if err := d.syncDir(name); err != nil {
			return err
		}
	}
	return nil
}

func (d *Directory) syncDir(dir string) error {
	f, err := d.root.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Open implements Storage.
func (d *Directory) Open(_ context.Context, name string) (io.ReadCloser, error) {
	return d.root.Open(path.Join(d.path, name))
}

// Remove implements Storage.
func (d *Directory) Remove(_ context.Context, name string) error {
	if err := d.root.Remove(path.Join(d.path, name)); err != nil {
		return err
	}
	return d.syncParent(name)
}

// Find implements Storage.
func (d *Directory) Find(ctx context.Context, q Query) iter.Seq2[File, error] {
	return func(yield func(File, error) bool) {
		files, err := fs.Sub(d.root.FS(), d.path)
		if err != nil {
			yield(File{}, err)
			return
		}
		start := cmp.Or(q.Dir, ".")
		err = fs.WalkDir(files, start, func(name string, entry fs.DirEntry, walkErr error) error {
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case name == q.Dir && errors.Is(walkErr, fs.ErrNotExist):
				return nil
			case name == start: // an unreadable starting directory fails the whole search
				return walkErr
			case entry.IsDir() && entry.Name() == "lost+found":
				return fs.SkipDir
			case entry.IsDir() && !q.Recursive:
				if q.Matches(name+"/") && !yield(File{Name: name + "/"}, nil) {
					return fs.SkipAll
				}
				return fs.SkipDir
			case walkErr == nil && (entry.IsDir() || !q.Matches(name)):
				return nil
			case !yield(describeFile(files, name, walkErr), nil):
				return fs.SkipAll
			}
			return nil
		})
		if err != nil {
			yield(File{}, err)
		}
	}
}

// describeFile returns the File for an entry of a directory walk. Its Err is walkErr, or else the error from Stat.
func describeFile(files fs.FS, name string, walkErr error) File {
	if walkErr != nil {
		return File{Name: name, Err: walkErr}
	}
	info, err := fs.Stat(files, name)
	if err != nil {
		return File{Name: name, Err: err}
	}
	if !info.Mode().IsRegular() { // opening a FIFO would block
		return File{Name: name, Err: fmt.Errorf("not a regular file: %w", fs.ErrNotExist)}
	}
	return File{Name: name, Size: info.Size(), Modified: info.ModTime()}
}

// Close closes the root.
func (d *Directory) Close() error { return d.root.Close() }

// Path returns the directory's path in the file system.
func (d *Directory) Path() string { return filepath.Join(d.root.Name(), d.path) }

// Root returns the allowed directory that contains d. It is valid until d is closed, and must not be closed itself.
func (d *Directory) Root() Storage { return &Directory{root: d.root, path: "."} }

// contextWriter is a writer that fails once its context is done.
type contextWriter struct {
	ctx context.Context
	w   io.Writer
}

// Write implements io.Writer.
func (w contextWriter) Write(p []byte) (int, error) {
	if err := context.Cause(w.ctx); err != nil {
		return 0, err
	}
	return w.w.Write(p)
}
