package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
)

// Member is a cluster member as listed by /v2/members.
type Member struct {
	ID         string   `json:"id"`
	Name       string   `json:"name"` // empty until the member's first start
	PeerURLs   []string `json:"peerURLs"`
	ClientURLs []string `json:"clientURLs"`
	IsLearner  bool     `json:"isLearner,omitempty"` // added as a learner, and not promoted yet
}

// Members returns the members and, in raw, the server's response.
func (c *Client) Members(ctx context.Context) (members []Member, raw []byte, err error) {
	resp, err := c.Get(ctx, "/v2/members", nil)
	if err != nil {
		return nil, nil, err
	}
	var list struct {
		Members *[]Member `json:"members"`
	}
	if json.Unmarshal(resp.Body, &list) != nil || list.Members == nil {
		return nil, nil, resp.protocolError()
	}
	return *list.Members, resp.Body, nil
}

// AddMember adds a member with the given peer URLs. A learner does not vote until PromoteMember is called.
func (c *Client) AddMember(ctx context.Context, peerURLs []string, learner bool) (added Member, raw []byte, err error) {
	request := map[string]any{"peerURLs": peerURLs}
	if learner {
		request["isLearner"] = true
	}
	resp, err := c.writeJSON(ctx, http.MethodPost, "/v2/members", request)
	if err != nil {
		return added, nil, err
	}
	if json.Unmarshal(resp.Body, &added) != nil || added.ID == "" {
		return added, nil, resp.protocolError()
	}
	return added, resp.Body, nil
}

// UpdateMember sets the peer URLs of a member.
func (c *Client) UpdateMember(ctx context.Context, id string, peerURLs []string) error {
	_, err := c.writeJSON(ctx, http.MethodPut, "/v2/members/"+id, map[string][]string{"peerURLs": peerURLs})
	return err
}

// RemoveMember removes the member with the given ID from the cluster.
func (c *Client) RemoveMember(ctx context.Context, id string) error {
	_, err := c.writeJSON(ctx, http.MethodDelete, "/v2/members/"+id, nil)
	return err
}

// PromoteMember makes a learner a voter. It returns nil if the member is a voter afterward.
func (c *Client) PromoteMember(ctx context.Context, id string) error {
	_, err := c.writeJSON(ctx, http.MethodPost, "/v2/members/"+id+"/promote", nil)
	return err
}

// Leader returns the leader as reported by the first endpoint that responds.
func (c *Client) Leader(ctx context.Context) (Member, error) {
	resp, err := c.Get(ctx, "/v2/members/leader", nil)
	if err != nil {
		return Member{}, err
	}
	var leader Member
	if json.Unmarshal(resp.Body, &leader) != nil || leader.ID == "" {
		return Member{}, resp.protocolError()
	}
	return leader, nil
}

// Health queries the health of the member at clientURL. A 503 status from an unhealthy member is not an error.
func (c *Client) Health(ctx context.Context, clientURL string) (bool, error) {
	resp, err := c.GetFrom(ctx, clientURL, "/health")
	_, isProtocolError := errors.AsType[*ProtocolError](err)
	unhealthy := isProtocolError && resp.Status == http.StatusServiceUnavailable
	if err != nil && !unhealthy {
		return false, err
	}
	// etcd sends "true" as a string. Older versions sent a boolean.
	var health struct {
		Health any `json:"health"`
	}
	if json.NewDecoder(bytes.NewReader(resp.Body)).Decode(&health) != nil || health.Health == nil {
		return false, resp.protocolError()
	}
	return health.Health == "true" || health.Health == true, nil
}
