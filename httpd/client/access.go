package client

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"time"
)

// User is a user as /v2/auth/users describes it.
type User struct {
	Name  string `json:"user"`
	Roles []Role `json:"roles"`
}

// Role is a role with its permissions.
type Role struct {
	Name        string      `json:"role"`
	Permissions Permissions `json:"permissions"`
}

// Permissions are patterns of keys.
type Permissions struct {
	KV struct {
		Read  []string `json:"read"`
		Write []string `json:"write"`
	} `json:"kv"`
}

// Token is a token as /v2/auth/tokens describes it. Only the response that creates it has its text.
type Token struct {
	ID      string     `json:"id"`
	Role    string     `json:"role"`
	Expires *time.Time `json:"expires"`
	Token   string     `json:"token"`
}

// Access reads what is at a path below /v2/auth, or changes it with a PUT, POST or DELETE. It decodes the response into result, unless
// that is nil, and returns it.
func (c *Client) Access(ctx context.Context, method, path string, request, result any) (raw []byte, err error) {
	var resp Response
	path = "/v2/auth/" + path
	if method == http.MethodGet {
		resp, err = c.Get(ctx, path, nil)
	} else {
		resp, err = c.writeJSON(ctx, method, path, request)
	}
	if err != nil {
		return nil, err
	}
	if result != nil && json.Unmarshal(resp.Body, result) != nil {
		return nil, resp.unexpected()
	}
	return resp.Body, nil
}

// Authenticate makes the client send a name and a password with each request.
func (c *Client) Authenticate(name, password string) {
	c.Authorize("Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+password)))
}

// Authorize makes the client send an Authorization header with each request.
func (c *Client) Authorize(header string) { c.authorization = header }
