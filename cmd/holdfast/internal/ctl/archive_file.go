package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/bucket"
	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/snapshotfile"

	"github.com/urfave/cli/v3"
)

// archiveOutput is the destination of an archive.
type archiveOutput interface {
	io.Writer
	// commit finalizes the archive after it has been written and verified.
	commit() error
	// discard removes an incomplete archive.
	discard()
	// failed reports whether a write has failed.
	failed() bool
}

// createArchive opens the destination for an archive, and returns it with the writer for the command's messages.
func createArchive(ctx context.Context, cmd *cli.Command, name string) (out archiveOutput, messages io.Writer, err error) {
	if name == snapshotfile.StdioName {
		return &streamedOutput{w: rawOutput(cmd.Root().Writer)}, cmd.Root().ErrWriter, nil
	}
	location, err := snapshotfile.ParseName(name)
	if err != nil {
		return nil, cmd.Root().Writer, err
	}
	if location.Bucket != "" {
		out, err = createUpload(ctx, cmd, location)
	} else {
		out, err = createAtomicFile(location.Path)
	}
	return out, cmd.Root().Writer, err
}

// uploadedOutput buffers an archive in a temporary file and uploads it after verification, so that a slow bucket does
// not block the member.
type uploadedOutput struct {
	streamedOutput
	file *os.File
	put  func() error
}

// createUpload returns an output that writes to an empty temporary file, and uploads that file on commit. If the command has a
// key, the file is encrypted.
func createUpload(ctx context.Context, cmd *cli.Command, to bucket.Location) (*uploadedOutput, error) {
	keys, err := snapshotKeys(cmd)
	if err != nil {
		return nil, err
	}
	file, err := snapshotfile.CopyToTemporary(strings.NewReader(""))
	if err != nil {
		return nil, err
	}
	var w io.Writer = file
	flush := func() error { return nil }
	if hasSnapshotKey(cmd) {
		encrypter, err := keys.Encrypt(file)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("encrypt: %w", err), file.Close())
		}
		w, flush = encrypter, encrypter.Close
	}
	put := func() error {
		if err := flush(); err != nil {
			return fmt.Errorf("encrypt: %w", err)
		}
		content := io.NewSectionReader(file, 0, math.MaxInt64) // the whole file, regardless of the write offset
		return bucket.Secret(bucket.Environment).Put(ctx, to.Bucket, to.Path, content)
	}
	return &uploadedOutput{streamedOutput: streamedOutput{w: w}, file: file, put: put}, nil
}

func (u *uploadedOutput) commit() error { return u.put() }
func (u *uploadedOutput) discard()      { _ = u.file.Close() }

// bucketOf returns the bucket of an S3 URL, and "" for any other name.
func bucketOf(name string) string {
	location, _ := bucket.ParseLocation(name) // an invalid name is reported when it is opened
	return location.Bucket
}

// fileAdvice returns advice if name is a local file, and a hint about AWS settings if name is an S3 URL.
func fileAdvice(name, advice string) string {
	if bucketOf(name) != "" {
		return "check the URL and your AWS settings (see docs/guides/backup.md)"
	}
	return advice
}

// streamedOutput writes an archive to a stream such as standard output. Its data cannot be discarded.
type streamedOutput struct {
	w      io.Writer
	broken bool
}

// Write implements io.Writer.
func (s *streamedOutput) Write(p []byte) (int, error) {
	n, err := s.w.Write(p)
	s.broken = s.broken || err != nil
	return n, err
}

func (s *streamedOutput) commit() error { return nil }
func (s *streamedOutput) discard()      {}
func (s *streamedOutput) failed() bool  { return s.broken }

// newOpener returns an opener that uses the command's key file, and reports to its terminal.
func newOpener(ctx context.Context, cmd *cli.Command) *snapshotfile.Opener {
	return &snapshotfile.Opener{
		KeyFile:  cmd.String(keyFileFlagName),
		Stdin:    cmd.Root().Reader,
		Activity: func(activity string) func() { return showActivity(ctx, cmd, activity) },
		Warn:     func(format string, args ...any) { cmdline.Warn(cmd, format, args...) },
		Note:     func(format string, args ...any) { cmdline.Note(cmd, format, args...) },
	}
}

// showActivity is like showStatusLine for a step whose remaining work is unknown. It shows the elapsed time.
func showActivity(ctx context.Context, cmd *cli.Command, activity string) (stop func()) {
	began := time.Now()
	return showStatusLine(ctx, cmd, func(context.Context) string {
		return fmt.Sprintf("%s (%v)...", activity, time.Since(began).Round(time.Second))
	})
}
