package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"
)

// Node is a key or directory in a response.
type Node struct {
	Key           string `json:"key"`
	Dir           bool   `json:"dir"`
	Value         string `json:"value"`
	TTLSeconds    int64  `json:"ttl"`        // 0 if the node does not expire
	Expiration    string `json:"expiration"` // RFC 3339; empty if the node does not expire
	Nodes         []Node `json:"nodes"`
	ModifiedIndex uint64 `json:"modifiedIndex"`
	CreatedIndex  uint64 `json:"createdIndex"`
}

// Result is the response to a request under /v2/keys.
type Result struct {
	Action   string `json:"action"`
	Node     Node   `json:"node"`
	PrevNode *Node  `json:"prevNode"`

	Index uint64 `json:"-"` // store index at the time of the response
	Raw   []byte `json:"-"` // the raw response body
}

// KeyPath returns the URL path of a key. Missing and repeated slashes do not matter. A trailing slash is kept, because
// the permission "/app/*" covers /app/ but not /app.
func KeyPath(key string) string {
	clean := CleanKey(key)
	if clean != "/" && strings.HasSuffix(key, "/") {
		clean += "/"
	}
	return "/v2/keys" + clean
}

// CleanKey returns the canonical form of key.
func CleanKey(key string) string { return path.Clean("/" + key) }

// GetKey reads a key or directory. The query can set the sorted, recursive and quorum options.
func (c *Client) GetKey(ctx context.Context, key string, query url.Values) (Result, error) {
	resp, err := c.Get(ctx, KeyPath(key), query)
	if err != nil {
		return Result{}, err
	}
	return decodeResult(resp)
}

// WriteKey sends a PUT, POST or DELETE for a key. See [Client.Write] for its
// errors.
func (c *Client) WriteKey(ctx context.Context, method, key string, query, form url.Values) (Result, error) {
	switch method {
	case http.MethodDelete:
		form = nil // the server reads no form from the body of a DELETE
	case http.MethodPost:
		key += "/" // the key is a directory, and a permission such as "/app/*" covers /app/ but not /app
	}
	resp, err := c.Write(ctx, method, KeyPath(key), query, form)
	if err != nil {
		return Result{}, err
	}
	result, err := decodeResult(resp)
	if err != nil {
		// The response is not from the store, so it does not tell whether the write was applied.
		return Result{}, &UnknownOutcomeError{Endpoint: resp.Endpoint, Err: err}
	}
	return result, nil
}

// decodeResult decodes a successful response of the keys API. Any other body results in a *ProtocolError.
func decodeResult(resp Response) (Result, error) {
	var result Result
	if json.Unmarshal(resp.Body, &result) != nil || result.Action == "" {
		return Result{}, resp.protocolError()
	}
	result.Index = resp.Index
	result.Raw = resp.Body
	return result, nil
}

func parseIndex(text string) uint64 {
	index, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0 // missing or invalid: the response is not from a store
	}
	return index
}
