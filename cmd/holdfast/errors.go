package main

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"holdfast/cmd/holdfast/internal/client"
	"holdfast/kernel"
)

// fail returns an error in the form "what: where: cause; advice".
func fail(what, where string, cause error, advice string) error {
	return fmt.Errorf("%s: %s: %w; %s", what, where, cause, advice)
}

// failRequest turns an error of the client into one for the user. what is the command and, if
// it has one, the key.
func failRequest(what string, c *client.Client, err error) error {
	var (
		refusal     *client.StoreError
		unknown     *client.UnknownOutcomeError
		unreachable *client.UnreachableError
		protocol    *client.ProtocolError
	)
	switch {
	case errors.Is(err, client.ErrNotUTF8):
		return failText(what)
	case errors.As(err, &unknown):
		return fail(what, unknown.Endpoint, err, `look with "holdfast get --quorum" or "ls --quorum" before trying again`)
	case client.WantsCertificate(err):
		return fail(what, strings.Join(c.Endpoints(), ","), err, "name a certificate that the server trusts with --cert-file and --key-file")
	case client.IsUntrusted(err):
		return fail(what, strings.Join(c.Endpoints(), ","), err, "name the authority of the server's certificate with --ca-file")
	case errors.As(err, &unreachable):
		return fail(what, unreachable.Endpoints(), err, "is the store running? name its client address with --endpoints")
	case errors.As(err, &refusal):
		return fail(what, refusal.Endpoint, err, advice(refusal))
	case errors.As(err, &protocol) && protocol.Status == http.StatusForbidden:
		return fail(what, protocol.Endpoint, err, "name a user with the role root with --username, and see that the password is right")
	case errors.As(err, &protocol) && protocol.Status == http.StatusUnauthorized:
		return fail(what, protocol.Endpoint, err, "specify a user with --username, and check the password, or use a valid --token")
	case errors.As(err, &protocol):
		return fail(what, protocol.Endpoint, err, "name a store's client address with --endpoints")
	}
	return fail(what, strings.Join(c.Endpoints(), ","), err, "try again")
}

// failText returns the error for arguments or a password that JSON cannot have.
func failText(what string) error {
	return fail(what, "arguments and input", client.ErrNotUTF8, "write them in UTF-8")
}

// advice says what to do about an error of the store, by its etcd v2 error code.
func advice(refusal *client.StoreError) string {
	switch refusal.Code {
	case 100:
		return `see what is there with "holdfast ls"`
	case 101:
		return "read the key again and decide on its new value"
	case 102:
		return "name a key, or use the command for directories (ls, setdir, updatedir, rmdir, rm --recursive)"
	case 104:
		return "choose a key that does not lie below another key"
	case 105:
		return `choose another key, or replace its value with "holdfast set"`
	case 107:
		return "choose a key below the root"
	case 108:
		return `remove what is in it, or use "holdfast rm --recursive"`
	case 110:
		return "use an account that has this permission"
	case int(kernel.CodeQuotaExceeded):
		return `delete keys ("holdfast du" shows the largest), or raise the quota with "holdfast quota set"`
	case 401:
		return `read the key again and watch from there: the store keeps only the latest events`
	}
	if refusal.Status == http.StatusUnauthorized {
		return `name a user with the role root with --username; if nobody knows its password: "holdfast user passwd root --data-dir DIRECTORY"`
	}
	if refusal.Status/100 == 5 {
		return `try again; "holdfast cluster-health" shows whether there is a leader`
	}
	return "correct the request"
}
