package etcdv2

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/access"
)

const accessPath = "/v2/auth"

// restricted reports whether the client may lack read permission on the key or its children. The response then omits
// the previous node or those children, and checkPermissions verifies that it reveals no more than is permitted.
func restricted(o *jepsen.Operation) bool {
	return o.User != jepsen.Worker && strings.HasPrefix(o.Key, "/"+AccessWorkload)
}

// Token is the client's record of an access token.
type Token = access.Token

const tokenPrefix = access.TokenPrefix

// changesRange reports whether the operation changes a permission for v3 keys, through the JSON gateway.
func changesRange(o *jepsen.Operation) bool {
	return o.Op == jepsen.PutAccess && strings.HasPrefix(o.Key, "/role/")
}

// userFor returns the identity to use for a kind of request. Management requests use c.Manager.
func (c *Client) userFor(k jepsen.Kind) string {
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
	header := jepsen.Authorization(user)
	switch {
	case user == "":
		return
	case user == c.Token.User():
		header = "Bearer " + c.Token.Text
	}
	c.out = append(append(c.out, "\r\nAuthorization: "...), header...)
}

// bootstrapStateOnly matches what a bootstrapping node sends instead of status 503 if it cannot check permissions.
var bootstrapStateOnly = regexp.MustCompile(`^\{"bootstrap_status":\{"state":"\w+"\}\}\s*$`)

// parseManageResponse fills in o from the response to an auth API or Manage request. It returns an error if the request
// was not acknowledged.
func (c *Client) parseManageResponse(o *jepsen.Operation) error {
	resp := &c.resp
	switch status := resp.StatusCode(); {
	case status == http.StatusOK && bootstrapStateOnly.Match(resp.Body()):
		o.Status = http.StatusServiceUnavailable
		return denied(o.Status, 0, string(resp.Body()))
	case status >= http.StatusOK && status <= http.StatusAccepted:
		o.Outcome = jepsen.OK
		if o.Op == jepsen.PostAccess {
			if err := json.Unmarshal(resp.Body(), &c.CreatedTokens); err != nil {
				return fmt.Errorf("%w: %w", ErrResponse, err)
			}
			o.Result = c.CreatedTokens.ID
		}
	case changesRange(o) && status > http.StatusTooManyRequests:
		// The v3 API does not say whether such a request had an effect.
		return fmt.Errorf("status %d: %s", status, resp.Body())
	default:
		o.Status = status
		return denied(status, 0, string(resp.Body()))
	}
	return nil
}
