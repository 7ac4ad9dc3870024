package replay

import (
	"bytes"
	"context"
	"errors"
	"io"
	"iter"
	"sync"

	"holdfast/node/backup"
)

const (
	// prefetchFiles is the number of concurrent downloads. A day has 8,640 log files, and each costs a round trip to a bucket.
	prefetchFiles = 16
	// prefetchBytes is the size of the largest file that is downloaded in advance. Larger files are streamed.
	prefetchBytes = 512 << 10
)

// An opener opens a log file.
type opener func() (io.ReadCloser, error)

// prefetch yields each file with its opener, which also starts to download the next files.
func prefetch(ctx context.Context, storage backup.Storage, files []LogFile) iter.Seq2[LogFile, opener] {
	return func(yield func(LogFile, opener) bool) {
		p := prefetcher{storage: storage}
		defer p.downloads.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		for i, file := range files {
			if !yield(file, func() (io.ReadCloser, error) { return p.open(ctx, files[i:]) }) {
				return
			}
		}
	}
}

// prefetcher downloads small log files before they are needed.
type prefetcher struct {
	storage backup.Storage
	// started holds the contents of upcoming files. nil contents mean that the file must be opened again.
	started   map[LogFile]chan []byte
	downloads sync.WaitGroup
}

// open opens the first of some files, and starts to download the next ones.
func (p *prefetcher) open(ctx context.Context, files []LogFile) (io.ReadCloser, error) {
	previous := p.started
	p.started = map[LogFile]chan []byte{}
	for _, file := range files[1:min(len(files), 1+prefetchFiles)] {
		result := previous[file]
		if result == nil && file.Bytes <= prefetchBytes {
			result = make(chan []byte, 1)
			p.downloads.Go(func() { result <- p.download(ctx, file) })
		}
		p.started[file] = result
	}
	if result := previous[files[0]]; result != nil {
		if contents := <-result; contents != nil {
			return io.NopCloser(bytes.NewReader(contents)), nil
		}
	}
	return p.storage.Open(ctx, files[0].Name())
}

// download returns the contents of a file, or nil after an error, which recurs if the file is needed.
func (p *prefetcher) download(ctx context.Context, file LogFile) []byte {
	in, err := p.storage.Open(ctx, file.Name())
	if err != nil {
		return nil
	}
	contents, err := io.ReadAll(io.LimitReader(in, prefetchBytes+1))
	if errors.Join(err, in.Close()) != nil || len(contents) > prefetchBytes {
		return nil
	}
	return contents
}
