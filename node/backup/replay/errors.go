package replay

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"

	"holdfast/kernel"
	"holdfast/node/backup/archive"
)

var (
	// ErrDamaged means that a file is corrupt, truncated or oversized, or does not hold what its name specifies.
	ErrDamaged = errors.New("invalid or corrupt file")
	// ErrDiverged means that an intact log file does not lead to the state that its writer had.
	ErrDiverged = errors.New("the replayed state differs from the cluster's")
	// ErrGap means that entries are missing inside the log; see [Verification].
	ErrGap = errors.New("the log has a gap")
	// ErrEmpty means that a location has no backup, or none of the requested lineage.
	ErrEmpty = errors.New("no backup found")
	// ErrSeveralLineages means that the caller of [Catalog.Select] must specify a lineage.
	ErrSeveralLineages = errors.New("the location has backups of several lineages")
)

// FileError is the error of one snapshot or log file.
type FileError struct {
	// Name is relative to the location.
	Name string
	Err  error
}

// Error implements error.
func (e *FileError) Error() string { return e.Name + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *FileError) Unwrap() error { return e.Err }

// IsAccessError reports whether a file that has failed may be intact, and readable with other credentials or keys.
func IsAccessError(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.As(err, new(KeyError))
}

// isUnusable reports whether an error concerns only one file, so that another file can replace it. A network error does not.
func isUnusable(err error) bool {
	invalid := errors.Is(err, ErrDamaged) || errors.Is(err, archive.ErrDamaged) || errors.Is(err, kernel.ErrNewerVersion)
	unreadable := errors.Is(err, fs.ErrNotExist) || IsAccessError(err) || errors.Is(err, syscall.EIO)
	return invalid || unreadable
}

// UnrecoverableError means that a target is outside the backup, in a gap, or behind a file that cannot be used.
type UnrecoverableError struct {
	Target Target
	// Before and After are the nearest recoverable points, or nil if there is none. They may rely on files that have not
	// been read.
	Before, After *Point
	// AwaitsLog is set if the entries after Before are merely not uploaded; see [Range].
	AwaitsLog bool
	// Cause is the error of a file that is needed. It is nil if the location has no such file.
	Cause error
}

// Error implements error.
func (e *UnrecoverableError) Error() string {
	reason := "the backup has a gap before it"
	switch {
	case e.Cause != nil:
		reason = e.Cause.Error()
	case e.AwaitsLog:
		reason = "the log has not been uploaded that far"
	case e.Before == nil:
		reason = "no snapshot precedes it"
	case e.After == nil && !e.Target.isEnd():
		reason = "the backup does not reach it, because the cluster was idle or its later writes are missing"
	}
	text := fmt.Sprintf("cannot recover %v: %s", e.Target, reason)
	if e.Before != nil {
		text += fmt.Sprintf("; the nearest earlier point is %v", e.Before)
	}
	if e.After != nil {
		text += fmt.Sprintf("; the nearest later point is %v", e.After)
	}
	return text
}

// Unwrap returns the cause.
func (e *UnrecoverableError) Unwrap() error { return e.Cause }

// AmbiguousTimeError means that the leaders' clocks passed the time of a target more than once.
type AmbiguousTimeError struct {
	Target Target
	// Candidates holds a point at or shortly before each passage, in log order. Only their revisions are usable as targets.
	Candidates []Point
}

// Error implements error.
func (e *AmbiguousTimeError) Error() string {
	var candidates []string
	for _, p := range e.Candidates {
		candidates = append(candidates, p.String())
	}
	return fmt.Sprintf("%v is ambiguous, because a clock was wrong; the candidates are %s", e.Target, strings.Join(candidates, ", "))
}
