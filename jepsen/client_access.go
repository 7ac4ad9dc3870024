package jepsen

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"holdfast/jepsen/internal/access"
)

// accessPath is where users and roles are.
const accessPath = "/v2/auth"

// codeUnauthorized is the code of a refusal for lack of rights.
const codeUnauthorized = 110

// The users of runs with rights. The password of a user is its name, unless another one follows after a colon.
const (
	// Root may do everything.
	Root = "root"
	// worker may read and write all keys. That is what the usual workloads need.
	worker = "worker"
	// visitor has the role of the same name, whose rights change.
	visitor = "visitor"
	// absent does not exist.
	absent = "absent"
	// impostor sends the name root with a wrong password.
	impostor = Root + ":wrong"
	// manager has the root role at times.
	manager = "manager"
)

const (
	// otherPassword is the password that the visitor and the manager have at times.
	otherPassword = "other"
	// extraRole is a second role of the visitor.
	extraRole = "extra"
)

// Authorization returns the header with the credentials of a user. Members ignore it while authentication is off.
func Authorization(user string) string {
	name, password := access.SplitUser(user)
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+password))
}

// restricted reports whether the client may lack read permission on the key or its children. The response then omits the
// previous node or these children, and checkRights verifies that it shows no more than is permitted.
func (o *Operation) restricted() bool {
	return o.User != worker && strings.HasPrefix(o.Key, "/"+RightsWorkload)
}

// Token is a token as its client knows it.
type Token = access.Token

const tokenPrefix = access.TokenPrefix

func changesAccess(k Kind) bool { return k == PutAccess || k == PostAccess || k == DeleteAccess }

// userFor returns who the client says it is in a request. Those about the whole store need more than others.
func (c *Client) userFor(k Kind) string {
	if k.Manages() {
		return c.Manager
	}
	if c.Token.Text != "" {
		return c.Token.User()
	}
	return c.User
}

// appendAuthorization appends the header of a user to c.out; nothing for nobody.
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

// managed fills in o from the response to a change of users and roles, or to a Manage. An error means that it is unknown
// what was done.
func (c *Client) managed(o *Operation) error {
	answer := &c.resp
	switch status := answer.StatusCode(); {
	case status == http.StatusOK || status == http.StatusCreated:
		o.Outcome = OK
		if o.Op == PostAccess {
			if err := json.Unmarshal(answer.Body(), &c.Made); err != nil {
				return fmt.Errorf("%w: %w", ErrAnswer, err)
			}
			o.Result = c.Made.ID
		}
	default:
		o.Status = status
		return denied(status, 0, string(answer.Body()))
	}
	return nil
}

// Split returns the operations on keys, and those for Run.Management.
func (h History) Split() (keys, management History) {
	for _, o := range h {
		if changesAccess(o.Op) || o.Op == Manage {
			management = append(management, o)
		} else {
			keys = append(keys, o)
		}
	}
	return keys, management
}
