package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// AgentError is an error response of Consul's API. It is plain text.
type AgentError struct {
	Status int
	Text   string
}

// Error returns the text with the status, as Consul's commands print it.
func (e *AgentError) Error() string {
	return fmt.Sprintf("Unexpected response code: %d (%s)", e.Status, e.Text)
}

// Agent sends a request of Consul's API; see send for the choice of the endpoint. path is already escaped. It returns
// the body of the response.
func (c *Client) Agent(ctx context.Context, method, path string, query url.Values) ([]byte, error) {
	ctx, cancel := c.limit(ctx, method)
	defer cancel()
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	status, answer, err := c.send(ctx, method, path, body{})
	if err == nil && status != http.StatusOK {
		return nil, &AgentError{status, strings.TrimSpace(string(answer))}
	}
	return answer, err
}
