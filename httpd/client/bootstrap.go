package client

import (
	"context"
	"encoding/json"
	"net/http"
)

// BootstrapStatus is the state of the bootstrap of a node, in Redis Enterprise's form.
type BootstrapStatus struct {
	State   string `json:"state"`
	Code    string `json:"error_code,omitempty"`
	Details struct {
		Message string `json:"message"`
	} `json:"error_details,omitzero"`
	Warnings []struct {
		Message string `json:"message"`
	} `json:"warnings,omitempty"`
}

// StartBootstrap sends an action with its body to the only endpoint. The node executes
// it in the background.
func (c *Client) StartBootstrap(ctx context.Context, action string, body any) error {
	ctx, cancel := c.limit(ctx, http.MethodPost)
	defer cancel()
	status, answer, err := c.sendJSON(ctx, http.MethodPost, "/v1/bootstrap/"+action, body)
	if err != nil || status == http.StatusOK {
		return err
	}
	var refusal struct {
		Description string          `json:"description"`
		Details     json.RawMessage `json:"error_details"`
	}
	var failed BootstrapStatus // the answer of a validation
	_, _ = json.Unmarshal(answer, &refusal), json.Unmarshal(answer, &failed)
	text := refusal.Description + failed.Details.Message
	if text == "" {
		text = unexpected(status, answer)
	}
	return &SentenceError{status, text}
}

// Bootstrap returns the state of the first endpoint that responds, and the whole answer. A node that does not know the sender tells only
// the state.
func (c *Client) Bootstrap(ctx context.Context) (s BootstrapStatus, answer []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	status, answer, err := c.sendJSON(ctx, http.MethodGet, "/v1/bootstrap", nil)
	if err != nil {
		return s, nil, err
	}
	var body struct {
		Status *BootstrapStatus `json:"bootstrap_status"`
	}
	if json.Unmarshal(answer, &body) != nil || body.Status == nil {
		return s, nil, &SentenceError{status, unexpected(status, answer)}
	}
	return *body.Status, answer, nil
}
