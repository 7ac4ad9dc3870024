package build

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// maxCacheBytes is enough for about ten builds of a large server.
const maxCacheBytes = 4 << 30

// CacheDir returns the directory in which compiled programs are cached, which also suits engine.NewRuntime. It is in the go
// command's build cache, so GOCACHE moves it. CacheDir first deletes the oldest files that exceed a total of 4 GiB.
func CacheDir(ctx context.Context) (string, error) {
	out, err := run(goCommand(ctx, "", "env", "GOCACHE"))
	if err != nil {
		return "", err
	}
	parent := strings.TrimSpace(string(out))
	if !filepath.IsAbs(parent) {
		return "", fmt.Errorf("the build cache is %q; set GOCACHE to an absolute path", parent)
	}
	dir := filepath.Join(parent, "holdfast-programs")
	if err := errors.Join(os.MkdirAll(dir, 0o777), trim(dir, maxCacheBytes)); err != nil {
		return "", fmt.Errorf("cache of compiled programs: %w", err)
	}
	return dir, nil
}

// trim keeps the newest files that fit in a limit. Other processes can add and delete files at the same time.
func trim(dir string, limit int64) error {
	type file struct {
		path string
		fs.FileInfo
	}
	var files []file
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			files = append(files, file{path: path, FileInfo: info})
		}
		return unlessMissing(err)
	})
	slices.SortFunc(files, func(a, b file) int { return b.ModTime().Compare(a.ModTime()) })
	for _, f := range files {
		if limit -= f.Size(); limit < 0 {
			err = errors.Join(err, unlessMissing(os.Remove(f.path)))
		}
	}
	return err
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// cached returns the content of a file. If the file is missing, it is created with the result of build.
func cached(name string, build func() ([]byte, error)) ([]byte, error) {
	if content, err := os.ReadFile(name); !errors.Is(err, fs.ErrNotExist) {
		return content, err
	}
	content, err := build()
	if err != nil {
		return nil, err
	}
	temp, err := os.CreateTemp(filepath.Dir(name), "incomplete")
	if err != nil {
		return nil, err
	}
	_, err = temp.Write(content)
	if err := errors.Join(err, temp.Sync(), temp.Close()); err != nil {
		return nil, errors.Join(err, os.Remove(temp.Name()))
	}
	return content, os.Rename(temp.Name(), name)
}
