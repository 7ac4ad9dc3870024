package client

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const authPrefix = "/v2/auth/"

// User is a user as returned by /v2/auth/users.
type User struct {
	Name  string `json:"user"`
	Roles []Role `json:"roles"`
}

// Role is a role with its permissions.
type Role struct {
	Name        string      `json:"role"`
	Permissions Permissions `json:"permissions"`
}

// Permissions lists the key patterns that a role can read and write.
type Permissions struct {
	KV struct {
		Read  []string `json:"read"`
		Write []string `json:"write"`
	} `json:"kv"`
}

// Token is a token as returned by /v2/auth/tokens. The Token field is set only in the response that creates it.
type Token struct {
	ID      string     `json:"id"`
	Role    string     `json:"role"`
	Expires *time.Time `json:"expires"`
	Token   string     `json:"token"`
}

// Access sends a request to a path under /v2/auth and returns the response body. If result is not nil, the body is also
// decoded into it. In "users/NAME" and "roles/NAME", the name is exact, whatever characters it contains.
func (c *Client) Access(ctx context.Context, method, path string, request, result any) (raw []byte, err error) {
	var resp Response
	collection, name, hasName := strings.Cut(path, "/")
	switch {
	case hasName && (collection == "users" || collection == "roles") && !fitsInPath(name):
		resp, err = c.accessThroughCollection(ctx, method, collection, name, request)
	case method == http.MethodGet:
		resp, err = c.Get(ctx, authPrefix+path, nil)
	default:
		resp, err = c.writeJSON(ctx, method, authPrefix+path, request)
	}
	if err != nil {
		return nil, err
	}
	if result != nil && json.Unmarshal(resp.Body, result) != nil {
		return nil, resp.protocolError()
	}
	return resp.Body, nil
}

// fitsInPath reports whether a server takes a name literally as a segment of a path.
func fitsInPath(name string) bool {
	return name != "." && name != ".." && !strings.Contains(name, "/")
}

// accessThroughCollection sends a request for a user or role without putting its name into the URL. A write has the name in its
// body, and a read searches the list.
func (c *Client) accessThroughCollection(ctx context.Context, method, collection, name string, request any) (Response, error) {
	field := strings.TrimSuffix(collection, "s")
	if method != http.MethodGet {
		if request == nil {
			request = map[string]string{field: name}
		}
		return c.writeJSON(ctx, method, authPrefix+collection, request)
	}

	resp, err := c.Get(ctx, authPrefix+collection, nil)
	if err != nil {
		return resp, err
	}
	var list map[string][]json.RawMessage
	if json.Unmarshal(resp.Body, &list) != nil {
		return resp, resp.protocolError()
	}
	for _, element := range list[collection] {
		var fields map[string]any
		if json.Unmarshal(element, &fields) == nil && fields[field] == name {
			resp.Body = element
			return resp, nil
		}
	}
	return resp, &StoreError{
		Message:  fmt.Sprintf("%s %q does not exist", field, name),
		Status:   http.StatusNotFound,
		Endpoint: resp.Endpoint,
	}
}

// EnableAuth enables authentication. Unless keepGuests is set, the same change removes the default guest role.
func (c *Client) EnableAuth(ctx context.Context, keepGuests bool) error {
	var query url.Values
	if !keepGuests {
		query = url.Values{"guest": {"false"}}
	}
	_, err := c.write(ctx, http.MethodPut, "/v2/auth/enable", query, body{})
	return err
}

// Authenticate sets the Basic authentication credentials that are sent with each request.
func (c *Client) Authenticate(name, password string) {
	c.Authorize("Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+password)))
	c.user = name
}

// Authorize sets the Authorization header that is sent with each request.
func (c *Client) Authorize(header string) {
	c.authorization = header
	c.user = ""
}

// Credentials returns the user whose password is sent with each request, or "", and whether a token is sent instead.
func (c *Client) Credentials() (user string, hasToken bool) {
	return c.user, strings.HasPrefix(c.authorization, "Bearer ")
}
