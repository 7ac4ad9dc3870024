package kernel

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"holdfast/kernel/internal/wire"
	"holdfast/kernel/tree"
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
	// The remaining codes are specific to Holdfast.
	//
	// CodeUnsafeChange is returned by the leader, never by the state machine, for a membership change that could cost
	// the cluster its quorum.
	CodeUnsafeChange Code = 1001
	// CodeRestoreRunning means that another restore is in progress, and CodeRestoreEnded that this one was aborted or
	// superseded.
	CodeRestoreRunning Code = 1002
	CodeRestoreEnded   Code = 1003
	// CodeAccessChanged means that users or roles changed after the command was authorized. The command had no effect.
	CodeAccessChanged Code = 1004
	// CodeQuotaExceeded means that the store would grow beyond its quota. The command had no effect.
	CodeQuotaExceeded Code = 1005
	// CodeRestoreTooLarge means that the members lack the memory for both the store and the data of a restore.
	CodeRestoreTooLarge Code = 1006
)

var messages = map[Code]string{
	CodeKeyNotFound:     "Key not found",
	CodeTestFailed:      "Compare failed",
	CodeNotFile:         "Not a file",
	CodeTooMany:         "Reached the max number of peers in the cluster",
	CodeNotDir:          "Not a directory",
	CodeNodeExist:       "Key already exists",
	CodeRootReadOnly:    "Root is read only",
	CodeDirNotEmpty:     "Directory not empty",
	CodeMemberExists:    "Peer address has existed",
	CodeUnauthorized:    "The request requires user authentication",
	CodeInvalidField:    "Invalid field",
	CodeEventCleared:    "The event in requested index is outdated and cleared",
	CodeUnsafeChange:    "Unsafe membership change",
	CodeRestoreRunning:  "Another restore is in progress",
	CodeRestoreEnded:    "The restore is no longer running",
	CodeAccessChanged:   "Users or roles were modified concurrently",
	CodeQuotaExceeded:   "Storage quota exceeded",
	CodeRestoreTooLarge: "Not enough memory for the restore",
}

// Message returns the error message for c. Codes that etcd defines use etcd's wording.
func (c Code) Message() string { return cmp.Or(messages[c], "Unknown error") }

// Error is the reason why a command or read was rejected. For a command it is part of the replicated result, and
// therefore identical on every member.
type Error struct {
	Code  Code
	Cause string
	// WantValue and GotValue are set if a comparison of values failed. They are not part of Cause, because every member
	// would then copy a large stored value for each small command. See [Error.FullCause].
	WantValue, GotValue string
	// Index is the store index at the time of the error.
	Index tree.Index
}

// Error implements error.
func (e *Error) Error() string {
	return strconv.Itoa(int(e.Code)) + ": " + e.Code.Message() + " (" + e.FullCause() + ")"
}

// FullCause returns the cause in the format of etcd's v2 errors: "[WantValue != GotValue]" if the values differed,
// followed by Cause. It quotes at most 32 KiB of GotValue.
func (e *Error) FullCause() string {
	if e.WantValue == "" {
		return e.Cause
	}
	got := e.GotValue
	if len(got) > maxCauseValueBytes {
		got = got[:maxCauseValueBytes] + "..."
	}
	return strings.TrimSuffix("["+e.WantValue+" != "+got+"] "+e.Cause, " ")
}

var (
	// ErrMalformed indicates an invalid command, or bytes that are not a valid command, entry, event or snapshot.
	ErrMalformed = wire.ErrMalformed
	// ErrNewerVersion indicates a format, operation or feature level that is newer than this build.
	ErrNewerVersion = errors.New("written by a newer version of holdfast; upgrade this member")
	// ErrLimit indicates a field that exceeds one of the Max constants.
	ErrLimit = errors.New("over the limit")
)

// olderVersion returns the error for a format version that predates the first release.
func olderVersion(version byte) error {
	return fmt.Errorf("%w: format version %d is from a pre-release build and is not supported", ErrMalformed, version)
}

// reject returns the result of a command that failed and changed nothing.
func reject(code Code, cause string) Result { return Result{Err: &Error{Code: code, Cause: cause}} }
