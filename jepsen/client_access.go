package jepsen

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"holdfast/jepsen/internal/access"
)

const accessPath = "/v2/auth"

const codeUnauthorized = 110

// Users in runs with authentication. A user's password equals the user name unless written as "name:password".
const (
	// Root is the user with all permissions.
	Root = "root"
	// worker can read and write all keys, as the ordinary workloads require.
	worker = "worker"
	// visitor has the role of the same name, whose permissions change during the run.
	visitor = "visitor"
	// unknownUser is a user that does not exist.
	unknownUser = "absent"
	// wrongPasswordUser is root with a wrong password.
	wrongPasswordUser = Root + ":wrong"
	// manager is repeatedly granted and stripped of the root role.
	manager = "manager"
)

const (
	// otherPassword is the alternate password of the visitor and manager users.
	otherPassword = "other"
	// extraRole is a second role of the visitor user.
	extraRole = "extra"
)

// Authorization returns the Authorization header value for a user. Members ignore the header while authentication is
// disabled.
func Authorization(user string) string {
	name, password := access.SplitUser(user)
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+password))
}

// restricted reports whether the client may lack read permission on the key or its children. The response then omits
// the previous node or those children, and checkPermissions verifies that it reveals no more than is permitted.
func (o *Operation) restricted() bool {
	return o.User != worker && strings.HasPrefix(o.Key, "/"+AccessWorkload)
}

// Token is the client's record of an access token.
type Token = access.Token

const tokenPrefix = access.TokenPrefix

func changesAccess(k Kind) bool { return k == PutAccess || k == PostAccess || k == DeleteAccess }

// changesRange reports whether the operation changes a permission for v3 keys, through the JSON gateway.
func (o *Operation) changesRange() bool {
	return o.Op == PutAccess && strings.HasPrefix(o.Key, "/role/")
}

// userFor returns the identity to use for a kind of request. Management requests use c.Manager.
func (c *Client) userFor(k Kind) string {
	if k.Manages() {
		return c.Manager
	}
	if c.Token.Text != "" {
		return c.Token.User()
	}
	return c.User
}

// appendAuthorization appends the Authorization header for user to c.out, unless user is empty.
func (c *Client) appendAuthorization(user string) {
	header := Authorization(user)
	switch {
	case user == "":
		return
	case user == c.Token.User():
		header = "Bearer " + c.Token.Text
	}
	c.out = append(append(c.out, "\r\nAuthorization: "...), header...)
}

// parseManageResponse fills in o from the response to an auth API or Manage request. It returns an error if the request
// was not acknowledged.
func (c *Client) parseManageResponse(o *Operation) error {
	resp := &c.resp
	switch status := resp.StatusCode(); {
	case status >= http.StatusOK && status <= http.StatusAccepted:
		o.Outcome = OK
		if o.Op == PostAccess {
			if err := json.Unmarshal(resp.Body(), &c.CreatedTokens); err != nil {
				return fmt.Errorf("%w: %w", ErrResponse, err)
			}
			o.Result = c.CreatedTokens.ID
		}
	case o.changesRange() && status > http.StatusTooManyRequests:
		// The v3 API does not say whether such a request had an effect.
		return fmt.Errorf("status %d: %s", status, resp.Body())
	default:
		o.Status = status
		return denied(status, 0, string(resp.Body()))
	}
	return nil
}

// Split separates the operations on keys from the operations that belong in Run.Management and Run.V3.
func (h History) Split() (keys, management, v3 History) {
	for _, o := range h {
		switch {
		case o.V3 != nil:
			v3 = append(v3, o)
		case changesAccess(o.Op) || o.Op == Manage:
			management = append(management, o)
		default:
			keys = append(keys, o)
		}
	}
	return keys, management, v3
}
