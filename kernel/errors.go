package kernel

import (
	"errors"
	"fmt"
	"strconv"
)

// Code is an errorCode of etcd's v2 API.
type Code int

// The codes that a command or a read can return. Numbers and messages are those of etcd 3.4
// (Documentation/v2/errorcode.md).
const (
	CodeKeyNotFound  Code = 100
	CodeTestFailed   Code = 101
	CodeNotFile      Code = 102
	CodeTooMany      Code = 103
	CodeNotDir       Code = 104
	CodeNodeExist    Code = 105
	CodeRootReadOnly Code = 107
	CodeDirNotEmpty  Code = 108
	CodeMemberExists Code = 109
	CodeUnauthorized Code = 110
	CodeInvalidField Code = 209
	CodeEventCleared Code = 401
	// CodeUnsafeChange is not one of etcd's. With it a leader refuses a change of members that could
	// cost the cluster its quorum. The state machine never returns it.
	CodeUnsafeChange Code = 1001
	// CodeRestoreRunning and CodeRestoreEnded are not of etcd either. Another restore is under way, or this
	// one was given up.
	CodeRestoreRunning Code = 1002
	CodeRestoreEnded   Code = 1003
	// CodeAccessChanged says that users or roles have changed since the command was allowed, or since the
	// Access that it replaces. Nothing was done.
	CodeAccessChanged Code = 1004
	// CodeQuotaExceeded says that the change would grow the store beyond its quota. Nothing was done.
	CodeQuotaExceeded Code = 1005
)

// Message returns etcd's text for the code.
func (c Code) Message() string {
	switch c {
	case CodeKeyNotFound:
		return "Key not found"
	case CodeTestFailed:
		return "Compare failed"
	case CodeNotFile:
		return "Not a file"
	case CodeTooMany:
		return "Reached the max number of peers in the cluster"
	case CodeNotDir:
		return "Not a directory"
	case CodeNodeExist:
		return "Key already exists"
	case CodeRootReadOnly:
		return "Root is read only"
	case CodeDirNotEmpty:
		return "Directory not empty"
	case CodeMemberExists:
		return "Peer address has existed"
	case CodeUnauthorized:
		return "The request requires user authentication"
	case CodeInvalidField:
		return "Invalid field"
	case CodeEventCleared:
		return "The event in requested index is outdated and cleared"
	case CodeUnsafeChange:
		return "Unsafe membership change"
	case CodeRestoreRunning:
		return "Another restore is in progress"
	case CodeRestoreEnded:
		return "The restore is no longer running"
	case CodeAccessChanged:
		return "Users or roles were modified concurrently"
	case CodeQuotaExceeded:
		return "Storage quota exceeded"
	}
	return "Unknown error"
}

// Error is the error that a client gets for its command or read. The error of a command is part of
// the state machine's result, and so the same on every member.
type Error struct {
	Code  Code
	Cause string
	// Index is the store index at the time of the error.
	Index StoreIndex
}

// Error implements error.
func (e *Error) Error() string {
	return strconv.Itoa(int(e.Code)) + ": " + e.Code.Message() + " (" + e.Cause + ")"
}

var (
	// ErrMalformed says that a command is invalid, or that bytes are not an encoded command,
	// entry, event or snapshot.
	ErrMalformed = errors.New("malformed")
	// ErrNewerVersion says that the encoding is newer than this build.
	ErrNewerVersion = errors.New("written by a newer version of holdfast; upgrade this member")
	// ErrLimit says that a field is larger than limits.go allows.
	ErrLimit = errors.New("over the limit")
)

// olderVersion returns the error for a format version that predates the first release.
func olderVersion(version byte) error {
	return fmt.Errorf("%w: format version %d is from a pre-release build and is not supported", ErrMalformed, version)
}

// reject returns the result of a command that failed and changed nothing.
func reject(code Code, cause string) Result { return Result{Err: &Error{Code: code, Cause: cause}} }
