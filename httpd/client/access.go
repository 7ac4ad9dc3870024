package client

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"time"
)

// User is a user as /v2/auth/users describes him.
type User struct {
	Name  string `json:"user"`
	Roles []Role `json:"roles"`
}

// Role is a role with its rights.
type Role struct {
	Name        string `json:"role"`
	Permissions Rights `json:"permissions"`
}

// Rights are patterns of keys.
type Rights struct {
	KV struct {
		Read  []string `json:"read"`
		Write []string `json:"write"`
	} `json:"kv"`
}

// Token is a token as /v2/auth/tokens describes it. Only the answer that creates it has its text.
type Token struct {
	ID      string     `json:"id"`
	Role    string     `json:"role"`
	Expires *time.Time `json:"expires"`
	Token   string     `json:"token"`
}

// Access reads what is at a path below /v2/auth, or changes it with a PUT, POST or DELETE. It decodes the answer into result, unless
// that is nil, and returns it.
func (c *Client) Access(ctx context.Context, method, path string, request, result any) (raw []byte, err error) {
	var answer Answer
	path = "/v2/auth/" + path
	if method == http.MethodGet {
		answer, err = c.Get(ctx, path, nil)
	} else {
		content := body{}
		if request != nil {
			text, err := encode(request)
			if err != nil {
				return nil, err
			}
			content = body{"application/json", string(text)}
		}
		answer, err = c.write(ctx, method, path, nil, content)
	}
	if err != nil {
		return nil, err
	}
	if result != nil && json.Unmarshal(answer.Body, result) != nil {
		return nil, foreign(answer.Endpoint, answer.Status, answer.Body)
	}
	return answer.Body, nil
}

// Authenticate makes the client send a name and a password with each request.
func (c *Client) Authenticate(name, password string) {
	c.Authorize("Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+password)))
}

// Authorize makes the client send an Authorization header with each request.
func (c *Client) Authorize(header string) { c.http.Transport = &authorized{c.http.Transport, header} }

type authorized struct {
	http.RoundTripper
	header string
}

// RoundTrip implements http.RoundTripper.
func (a *authorized) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context()) // the caller's must not be changed
	r.Header.Set("Authorization", a.header)
	return a.RoundTripper.RoundTrip(r)
}

// CloseIdleConnections is for http.Client.
func (a *authorized) CloseIdleConnections() {
	if t, ok := a.RoundTripper.(interface{ CloseIdleConnections() }); ok {
		t.CloseIdleConnections()
	}
}
