package ctl

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node"
	"holdfast/node/auth"

	"github.com/hashicorp/go-hclog"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// commandError returns an error in the form "what: where: cause; advice".
func commandError(what, where string, cause error, advice string) error {
	return fmt.Errorf("%w; %s", logs.EscapeError(fmt.Errorf("%s: %s: %w", what, where, cause)), advice)
}

// requestError converts a client error to a user-facing error with advice. what is the command name, followed by the
// key if there is one.
func requestError(what string, c *client.Client, err error) error {
	var (
		rejection   *client.StoreError
		unknown     *client.UnknownOutcomeError
		unreachable *client.UnreachableError
		protocol    *client.ProtocolError
	)
	switch {
	case errors.Is(err, client.ErrNotUTF8):
		return invalidUTF8Error(what)
	case errors.As(err, &unknown):
		return commandError(what, unknown.Endpoint, err,
			`check the result with "holdfast get" or "holdfast ls" (in v2, with --quorum) before retrying`)
	case client.IsCertificateRejected(err):
		return commandError(what, strings.Join(c.Endpoints(), ","), err,
			"specify a trusted client certificate with --cert-file and --key-file")
	case client.IsUntrusted(err):
		return commandError(what, strings.Join(c.Endpoints(), ","), err, "specify the server's CA with --ca-file")
	case errors.Is(err, http.ErrSchemeMismatch):
		return commandError(what, strings.Join(c.Endpoints(), ","), err, "the port does not use TLS, so use http:// in --endpoints")
	case errors.As(err, &protocol) && client.IsTLSRequired(err):
		return commandError(what, protocol.Endpoint, err, tlsAdvice)
	case errors.As(err, &unreachable):
		return commandError(what, unreachable.Endpoints(), err,
			"check that the node is running and that --endpoints is its client URL")
	case mayBeWrongCredentials(err):
		return credentialsError(what, c, err)
	case errors.As(err, &rejection) && strings.HasSuffix(rejection.Message, auth.DeclaredAdvice): // the status depends on the API
		return codedError{error: logs.EscapeError(fmt.Errorf("%s: %s: %w", what, rejection.Endpoint, err)), code: exitCondition}
	case errors.As(err, &rejection) && includesAdvice(rejection):
		return logs.EscapeError(fmt.Errorf("%s: %s: %w", what, rejection.Endpoint, err))
	case errors.As(err, &rejection):
		return commandError(what, rejection.Endpoint, err, storeErrorAdvice(c, rejection))
	case errors.As(err, &protocol) && protocol.Status == http.StatusForbidden:
		return commandError(what, protocol.Endpoint, err,
			"set --username to a user with the root role, and check the password")
	case errors.As(err, &protocol) && client.IsTurnedOff(err):
		return commandError(what, protocol.Endpoint, err,
			"commands for v2 keys (--api 2) require a node with --enable-v2, and those for v3 keys require --enable-grpc-gateway")
	case errors.As(err, &protocol):
		return commandError(what, protocol.Endpoint, err, "check that --endpoints is the client URL of a node")
	}
	return commandError(what, strings.Join(c.Endpoints(), ","), err, "try again")
}

// includesAdvice reports whether the server's message already says what to try.
func includesAdvice(rejection *client.StoreError) bool {
	if strings.HasSuffix(rejection.Message, node.AccessLimitAdvice) { // these APIs have no error codes
		return true
	}
	return rejection.Code == 0 && (rejection.Status == http.StatusInsufficientStorage || rejection.Status == http.StatusFailedDependency)
}

// tlsAdvice applies if a plaintext request reaches a TLS port.
const tlsAdvice = "use https:// in --endpoints, and specify the server's CA with --ca-file"

// lostPasswordAdvice applies if the root user cannot log in.
const lostPasswordAdvice = `to reset a lost password, run "holdfast user passwd root --data-dir DIRECTORY"`

// isAmbiguousDenial reports whether err is a denial of the v2 or the Consul API. These do not distinguish wrong
// credentials from a missing permission.
func isAmbiguousDenial(err error) bool {
	switch client.StatusOf(err) {
	case http.StatusUnauthorized:
		return strings.Contains(err.Error(), "Insufficient credentials")
	case http.StatusForbidden:
		return strings.Contains(err.Error(), "Permission denied")
	}
	return false
}

// mayBeWrongCredentials reports whether a wrong or missing password or token may have caused err.
func mayBeWrongCredentials(err error) bool {
	isInvalidToken := errors.Is(err, rpctypes.ErrInvalidAuthToken) // a watch reports this with another status
	return client.StatusOf(err) == http.StatusUnauthorized || isInvalidToken || isAmbiguousDenial(err)
}

// credentialsError returns the error for a request that [mayBeWrongCredentials] applies to.
func credentialsError(what string, c *client.Client, err error) error {
	advice := credentialsAdvice(c, err)
	// Replace the server's message, because the v3 API reports a wrong password as an invalid token.
	switch user, hasToken := c.Credentials(); {
	case isAmbiguousDenial(err):
	case user != "":
		err = codedError{error: errors.New("the user name or the password is incorrect"), code: exitDenied}
	case hasToken:
		err = codedError{error: errors.New("the token is invalid, expired or revoked"), code: exitDenied}
	}
	return commandError(what, strings.Join(c.Endpoints(), ","), err, advice)
}

// credentialsAdvice returns the advice of [credentialsError], which depends on the credentials that the client has sent.
func credentialsAdvice(c *client.Client, err error) string {
	user, hasToken := c.Credentials()
	permission := ""
	if isAmbiguousDenial(err) {
		permission = ", and that the account has this permission"
	}
	switch {
	case hasToken:
		return "check --token or HOLDFAST_TOKEN" + permission
	case user == access.RootName:
		return "check --username and the password; " + lostPasswordAdvice
	case user != "":
		return "check --username and the password" + permission
	case permission != "":
		return "use --username or --token with an account that has this permission; " + lostPasswordAdvice
	}
	return "authentication is enabled, so specify --username or --token"
}

// invalidUTF8Error returns the error for arguments or a password that are not valid UTF-8, and so cannot be encoded as
// JSON.
func invalidUTF8Error(what string) error {
	return commandError(what, "arguments and input", client.ErrNotUTF8, "convert the text to UTF-8")
}

// storeErrorAdvice returns a suggested fix for a store error, based on its etcd v2 error code or its v3 message.
func storeErrorAdvice(c *client.Client, rejection *client.StoreError) string {
	// Translate v3 errors to the equivalent v2 codes, so that both get the same advice.
	code := rejection.Code
	switch {
	case errors.Is(rejection, rpctypes.ErrUserEmpty):
		return "authentication is enabled, so specify --username or --token"
	case deniedV3(rejection) || rejection.Message == "permission denied": // the latter is from Holdfast's own API
		code = int(kernel.CodeUnauthorized)
	case errors.Is(rejection, rpctypes.ErrNoSpace):
		code = int(kernel.CodeQuotaExceeded)
	case errors.Is(rejection, rpctypes.ErrCompacted):
		return "only recent revisions are retained, so read the key again and continue from the current revision"
	case errors.Is(rejection, rpctypes.ErrFutureRev):
		return `specify an earlier revision; "holdfast get -o extended" prints the current one`
	case errors.Is(rejection, rpctypes.ErrLeaseNotFound):
		return `the lease may have expired; "holdfast put --ttl" creates a new one`
	}
	switch kernel.Code(code) {
	case kernel.CodeKeyNotFound:
		return `list the existing keys with "holdfast --api 2 ls"`
	case kernel.CodeTestFailed:
		return "read the current value and retry"
	case kernel.CodeNotFile:
		return "specify a key, or use a directory command (ls, setdir, updatedir, rmdir, rm --recursive)"
	case kernel.CodeNotDir:
		return "check that each parent in the path is a directory"
	case kernel.CodeNodeExist:
		return `use a different key, or overwrite the value with "holdfast --api 2 set"`
	case kernel.CodeRootReadOnly:
		return "specify a key other than /"
	case kernel.CodeDirNotEmpty:
		return `empty the directory first, or use "holdfast --api 2 rm --recursive"`
	case kernel.CodeUnauthorized:
		return "use an account that has this permission"
	case kernel.CodeQuotaExceeded:
		return `delete keys ("holdfast du" shows the largest), or ` + quotaAdvice(c)
	case kernel.CodeEventCleared:
		return "only recent events are retained, so read the key again and watch from the returned index"
	}
	isServerError := rejection.Status/100 == 5
	if isServerError {
		return `try again, and check for a leader with "holdfast status"`
	}
	return "check the arguments"
}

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
	if storeErr, ok := errors.AsType[*client.StoreError](err); ok && storeErr.Code != 0 {
		switch kernel.Code(storeErr.Code) {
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
	_, isProtocolError := errors.AsType[*client.ProtocolError](err)
	status := client.StatusOf(err)
	switch {
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		return exitDenied
	case status == http.StatusServiceUnavailable:
		return exitUnavailable
	case status == http.StatusInternalServerError && strings.Contains(err.Error(), "outcome unknown"):
		// These APIs have no error codes.
		return exitUnknown
	case isProtocolError:
		return program.ExitFailed // a 404 from an unrelated service does not mean that the key is missing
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

// report prints the failure of a command, and returns the exit code. It escapes the text, so an error that has several
// lines must be marked with [logs.KeepLines].
func report(stderr io.Writer, line *cmdline.Line, failure *program.PlainError) int {
	code := failure.Code
	if code == program.ExitFailed && line.Command.Name != cmdline.AgentCommand {
		// The exit codes describe the failures of clients.
		code = exitCode(failure)
	}
	if failure.Text == "" {
		return code
	}
	if line.WantsJSON() {
		fields := map[string]any{"error": failure.Text, "kind": errorKinds[code], "exitCode": code}
		if storeErr, ok := errors.AsType[*client.StoreError](failure); ok && storeErr.Code != 0 {
			fields["errorCode"] = storeErr.Code
			fields["message"] = storeErr.Message
			fields["cause"] = storeErr.Cause
			fields["index"] = storeErr.Index
		}
		_ = printJSON(stderr, fields) // there is nowhere left to report an error
	} else {
		line.Print(stderr, hclog.Error, logs.ErrorText(failure))
	}
	return code
}
