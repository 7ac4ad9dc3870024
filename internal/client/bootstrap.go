package client

import (
	"context"
	"encoding/json"
	"net/http"
)

// BootstrapStatus is a node's bootstrap state in the Redis Enterprise format.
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

// StartBootstrap submits a bootstrap action, which the node executes in the background. The client should have a single
// endpoint.
func (c *Client) StartBootstrap(ctx context.Context, action string, body any) error {
	ctx, cancel := c.withManagementTimeout(ctx, http.MethodPost)
	defer cancel()
	resp, err := c.Do(ctx, http.MethodPost, "/v1/bootstrap/"+action, body)
	if err != nil {
		return err
	}
	if resp.Status == http.StatusOK {
		return nil
	}

	var failure struct {
		BootstrapStatus        // set by validation requests
		Description     string `json:"description"`
	}
	_ = json.Unmarshal(resp.Body, &failure) // on failure, apiError reports the raw body
	return resp.apiError(failure.Description + failure.Details.Message)
}

// Bootstrap returns the bootstrap status of the first endpoint that responds, and the raw response. Unauthenticated
// clients receive only the state.
func (c *Client) Bootstrap(ctx context.Context) (status BootstrapStatus, raw []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	resp, err := c.Do(ctx, http.MethodGet, "/v1/bootstrap", nil)
	if err != nil {
		return status, nil, err
	}
	var body struct {
		Status      *BootstrapStatus `json:"bootstrap_status"`
		Description string           // of an error
	}
	if json.Unmarshal(resp.Body, &body) != nil || body.Status == nil {
		return status, nil, resp.apiError(body.Description)
	}
	return *body.Status, resp.Body, nil
}
