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
	r, err := c.Do(ctx, http.MethodPost, "/v1/bootstrap/"+action, body)
	if err != nil || r.Status == http.StatusOK {
		return err
	}
	var failure struct {
		BootstrapStatus        // from a validation
		Description     string `json:"description"`
	}
	_ = json.Unmarshal(r.Body, &failure) // apiError shows any other body
	return r.apiError(failure.Description + failure.Details.Message)
}

// Bootstrap returns the state of the first endpoint that responds, and the whole response. A node that does not know the sender tells only
// the state.
func (c *Client) Bootstrap(ctx context.Context) (s BootstrapStatus, resp []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	r, err := c.Do(ctx, http.MethodGet, "/v1/bootstrap", nil)
	if err != nil {
		return s, nil, err
	}
	var body struct {
		Status *BootstrapStatus `json:"bootstrap_status"`
	}
	if json.Unmarshal(r.Body, &body) != nil || body.Status == nil {
		return s, nil, r.apiError("")
	}
	return *body.Status, r.Body, nil
}
