package ctl

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/client"
	"holdfast/kernel"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// Exit codes of the commands that send requests, in addition to the codes in package program. Scripts depend on these
// values.
const (
	exitNotFound    = 3 // the key, member, user, ... does not exist
	exitCondition   = 4 // a comparison failed, or the target exists or is not empty
	exitUnavailable = 5 // no endpoint responded, or there is no leader; nothing was changed
	exitUnknown     = 6 // a write may or may not have been applied
	exitDenied      = 7 // credentials or certificates were rejected, or a permission is missing
)

// errorKinds maps exit codes to their names in JSON output.
var errorKinds = map[int]string{
	program.ExitFailed: "failed", program.ExitUsage: "usage", exitNotFound: "not_found", exitCondition: "condition_failed",
	exitUnavailable: "unavailable", exitUnknown: "outcome_unknown", exitDenied: "denied",
}

// codedError is an error with an explicit exit code.
type codedError struct {
	error
	code int
}

// codeRaftInternal is the etcd error code returned when there is no leader.
const codeRaftInternal = 300

// exitCode returns the exit code for the error of a command.
func exitCode(err error) int {
	if coded, ok := errors.AsType[codedError](err); ok {
		return coded.code
	}
	if _, ok := errors.AsType[*client.UnknownOutcomeError](err); ok {
		return exitUnknown
	}
	if client.IsCertificateRejected(err) || client.IsUntrusted(err) || deniedV3(err) {
		return exitDenied
	}
	if _, ok := errors.AsType[*client.UnreachableError](err); ok {
		return exitUnavailable
	}
	if e, ok := errors.AsType[*client.StoreError](err); ok && e.Code != 0 {
		switch kernel.Code(e.Code) {
		case kernel.CodeKeyNotFound:
			return exitNotFound
		case kernel.CodeTestFailed, kernel.CodeNodeExist, kernel.CodeDirNotEmpty:
			return exitCondition
		case kernel.CodeUnauthorized:
			return exitDenied
		case codeRaftInternal:
			return exitUnavailable
		}
		return program.ExitFailed // etcd also uses status 403 for errors such as "not a file"
	}
	_, foreign := errors.AsType[*client.ProtocolError](err)
	switch status := client.StatusOf(err); {
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		return exitDenied
	case status == http.StatusServiceUnavailable:
		return exitUnavailable
	case status == http.StatusInternalServerError && strings.Contains(err.Error(), "outcome unknown"):
		// These APIs have no error codes.
		return exitUnknown
	case foreign: // a 404 from an unrelated service does not mean that the key is missing
	case status == http.StatusNotFound || status == http.StatusGone:
		return exitNotFound
	case status == http.StatusConflict || status == http.StatusPreconditionFailed:
		return exitCondition
	}
	return program.ExitFailed
}

// deniedV3 reports whether err is a v3 authentication or permission error. These do not always have status 401 or 403.
func deniedV3(err error) bool {
	return errors.Is(err, rpctypes.ErrUserEmpty) || errors.Is(err, rpctypes.ErrAuthFailed) ||
		errors.Is(err, rpctypes.ErrPermissionDenied)
}

// report prints the failure of a command, and returns the exit code.
func report(stderr io.Writer, line *cmdline.Line, failure *program.PlainError) int {
	code := failure.Code
	if code == program.ExitFailed && line.Command.Name != cmdline.AgentCommand {
		// The exit codes describe the failures of clients.
		code = exitCode(failure)
	}
	switch {
	case failure.Text == "":
	case line.WantsJSON():
		fields := map[string]any{"error": failure.Text, "kind": errorKinds[code], "exitCode": code}
		if e, ok := errors.AsType[*client.StoreError](failure); ok && e.Code != 0 {
			fields["errorCode"] = e.Code
			fields["message"] = e.Message
			fields["cause"] = e.Cause
			fields["index"] = e.Index
		}
		_ = printJSON(stderr, fields) // there is nowhere left to report an error
	default:
		fmt.Fprintln(stderr, failure.Text)
	}
	return code
}
