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

// directory is a Storage on the local file system. Paths are relative to a root that symlinks cannot escape.
type directory struct {
	root   *os.Root
	path   string
	writer string
}

// openDirectory opens a directory at or under one of the allowed paths. If writer is set, a missing directory is
// created.
func openDirectory(allowed []string, name, writer string) (Storage, error) {
	name = filepath.Clean(name)
	if len(allowed) == 0 {
		return nil, reject(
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
				err = reject("location %.200s: %v; specify a directory under one of the --backup-dirs: %s",
					name, stripPath(err), strings.Join(allowed, ", "))
			} else {
				err = fmt.Errorf("location %s: %w", name, stripPath(err))
			}
			return nil, errors.Join(err, root.Close())
		}
		d := &directory{root: root, path: relative, writer: writer}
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
	return nil, reject("location %.200s: outside the allowed backup directories (%s); choose a location inside them, or add it to --backup-dirs",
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
		_ = root.Remove(temporaryName(writer)) // if it remains, Create fails
	}
	return &directory{root: root, path: ".", writer: writer}, nil
}

// stripPath strips the operation and path from an *fs.PathError.
func stripPath(err error) error {
	var path *fs.PathError
	if errors.As(err, &path) {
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
		return "", false, stripPath(err)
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

func temporaryName(writer string) string { return ".holdfast-" + writer + ".tmp" }

// Create implements Storage. The file has a temporary name until it is complete.
func (d *directory) Create(ctx context.Context, name string, write func(io.Writer) error) (err error) {
	if err := d.createParent(name); err != nil {
		return err
	}
	temporary := path.Join(d.path, temporaryName(d.writer))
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
func (d *directory) publish(temporary, name string) error {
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
func (d *directory) rename(temporary, name string) error {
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
func (d *directory) createParent(name string) error {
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
func (d *directory) syncParent(name string) error {
	return d.syncDir(path.Join(d.path, path.Dir(name)))
}

// syncAncestors syncs all ancestors of the directory, which this process or a crashed one may have just created.
func (d *directory) syncAncestors() error {
	for name := d.path; name != "."; {
		name = path.Dir(name)
		if err := d.syncDir(name); err != nil {
			return err
		}
	}
	return nil
}

func (d *directory) syncDir(dir string) error {
	f, err := d.root.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Open implements Storage.
func (d *directory) Open(_ context.Context, name string) (io.ReadCloser, error) {
	return d.root.Open(path.Join(d.path, name))
}

// Remove implements Storage.
func (d *directory) Remove(_ context.Context, name string) error {
	if err := d.root.Remove(path.Join(d.path, name)); err != nil {
		return err
	}
	return d.syncParent(name)
}

// Find implements Storage.
func (d *directory) Find(ctx context.Context, dir, suffix string, recursive bool) iter.Seq2[File, error] {
	return func(yield func(File, error) bool) {
		files, err := fs.Sub(d.root.FS(), d.path)
		if err != nil {
			yield(File{}, err)
			return
		}
		start := cmp.Or(dir, ".")
		err = fs.WalkDir(files, start, func(name string, entry fs.DirEntry, walkErr error) error {
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case name == dir && errors.Is(walkErr, fs.ErrNotExist):
				return nil
			case name == start: // an unreadable starting directory fails the whole search
				return walkErr
			case entry.IsDir() && entry.Name() == "lost+found":
				return fs.SkipDir
			case entry.IsDir() && !recursive:
				if strings.HasSuffix(name+"/", suffix) && !yield(File{Name: name + "/"}, nil) {
					return fs.SkipAll
				}
				return fs.SkipDir
			case walkErr == nil && (entry.IsDir() || !strings.HasSuffix(name, suffix)):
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
func (d *directory) Close() error { return d.root.Close() }

// backupBytes returns the size of the table backups under the allowed directory that contains d, because each backup may
// have a subdirectory of its own.
func (d *directory) backupBytes(ctx context.Context) (bytes int64) {
	top := directory{root: d.root, path: "."}
	shards, _ := FindAll(ctx, &top, shardSuffix, true /* recursive */) // an incomplete count must not prevent a backup
	for _, shard := range shards {
		bytes += shard.Size
	}
	return bytes
}

// limitedDirectory is a directory whose new files are limited by a Space.
type limitedDirectory struct {
	*directory
	space Space
}

// Create implements Storage.
func (d limitedDirectory) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	return d.directory.Create(ctx, name, func(file io.Writer) error {
		return write(d.space.Writer(file))
	})
}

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
