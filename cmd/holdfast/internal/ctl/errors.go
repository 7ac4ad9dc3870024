package ctl

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"holdfast/httpd/client"
	"holdfast/kernel"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// fail returns an error in the form "what: where: cause; advice".
func fail(what, where string, cause error, advice string) error {
	return fmt.Errorf("%s: %s: %w; %s", what, where, cause, advice)
}

// failRequest converts a client error to a user-facing error with advice. what is the command name, followed by the key
// if there is one.
func failRequest(what string, c *client.Client, err error) error {
	var (
		rejection   *client.StoreError
		unknown     *client.UnknownOutcomeError
		unreachable *client.UnreachableError
		protocol    *client.ProtocolError
	)
	switch {
	case errors.Is(err, client.ErrNotUTF8):
		return failText(what)
	case errors.As(err, &unknown):
		return fail(what, unknown.Endpoint, err,
			`check the result with "holdfast get --quorum" or "holdfast ls --quorum" before retrying`)
	case client.IsCertificateRejected(err):
		return fail(what, strings.Join(c.Endpoints(), ","), err,
			"specify a trusted client certificate with --cert-file and --key-file")
	case client.IsUntrusted(err):
		return fail(what, strings.Join(c.Endpoints(), ","), err, "specify the server's CA with --ca-file")
	case errors.As(err, &unreachable):
		return fail(what, unreachable.Endpoints(), err,
			"check that the node is running and that --endpoints is its client URL")
	case errors.As(err, &rejection):
		return fail(what, rejection.Endpoint, err, advice(rejection))
	case errors.As(err, &protocol) && protocol.Status == http.StatusForbidden:
		return fail(what, protocol.Endpoint, err, "set --username to a user with the root role, and check the password")
	case errors.As(err, &protocol) && protocol.Status == http.StatusUnauthorized:
		return fail(what, protocol.Endpoint, err, "check --username and the password, or use a valid --token")
	case errors.As(err, &protocol):
		return fail(what, protocol.Endpoint, err, "check that --endpoints is the client URL of a node")
	}
	return fail(what, strings.Join(c.Endpoints(), ","), err, "try again")
}

// failText returns the error for arguments or a password that are not valid UTF-8, and so cannot be encoded as JSON.
func failText(what string) error {
	return fail(what, "arguments and input", client.ErrNotUTF8, "convert the text to UTF-8")
}

// advice returns a suggested fix for a store error, based on its etcd v2 error code or its v3 message.
func advice(rejection *client.StoreError) string {
	code := rejection.Code
	switch {
	case deniedV3(rejection):
		code = int(kernel.CodeUnauthorized)
	case errors.Is(rejection, rpctypes.ErrNoSpace):
		code = int(kernel.CodeQuotaExceeded)
	case errors.Is(rejection, rpctypes.ErrCompacted):
		code = int(kernel.CodeEventCleared)
	}
	switch code {
	case 100:
		return `list the existing keys with "holdfast ls"`
	case 101:
		return "read the current value and retry"
	case 102:
		return "specify a key, or use a directory command (ls, setdir, updatedir, rmdir, rm --recursive)"
	case 104:
		return "check that each parent in the path is a directory"
	case 105:
		return `use a different key, or overwrite the value with "holdfast set"`
	case 107:
		return "specify a key other than /"
	case 108:
		return `empty the directory first, or use "holdfast rm --recursive"`
	case 110:
		return "use an account that has this permission"
	case int(kernel.CodeQuotaExceeded):
		return `delete keys ("holdfast du" shows the largest), or raise the quota with "holdfast quota set"`
	case 401:
		return "only recent events are retained, so read the key again and watch from the returned index"
	}
	if rejection.Status == http.StatusUnauthorized {
		return `set --username to a user with the root role; to reset a lost password, run "holdfast user passwd root --data-dir DIRECTORY"`
	}
	if rejection.Status/100 == 5 {
		return `try again, and check for a leader with "holdfast status"`
	}
	return "check the arguments"
}
