package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
)

// Member is a member of the cluster as /v2/members lists it.
type Member struct {
	ID         string   `json:"id"`
	Name       string   `json:"name"` // empty until it started once
	PeerURLs   []string `json:"peerURLs"`
	ClientURLs []string `json:"clientURLs"`
}

// Members returns the members and, in raw, the server's response.
func (c *Client) Members(ctx context.Context) (members []Member, raw []byte, err error) {
	answer, err := c.Get(ctx, "/v2/members", nil)
	if err != nil {
		return nil, nil, err
	}
	var list struct {
		Members *[]Member `json:"members"`
	}
	if json.Unmarshal(answer.Body, &list) != nil || list.Members == nil {
		return nil, nil, foreign(answer.Endpoint, answer.Status, answer.Body)
	}
	return *list.Members, answer.Body, nil
}

// AddMember adds a member with these peer URLs.
func (c *Client) AddMember(ctx context.Context, peerURLs []string) (added Member, raw []byte, err error) {
	answer, err := c.changeMembers(ctx, http.MethodPost, "", peerURLs)
	if err != nil {
		return added, nil, err
	}
	if json.Unmarshal(answer.Body, &added) != nil || added.ID == "" {
		return added, nil, foreign(answer.Endpoint, answer.Status, answer.Body)
	}
	return added, answer.Body, nil
}

// UpdateMember sets the peer URLs of a member.
func (c *Client) UpdateMember(ctx context.Context, id string, peerURLs []string) error {
	_, err := c.changeMembers(ctx, http.MethodPut, "/"+id, peerURLs)
	return err
}

// RemoveMember removes a member.
func (c *Client) RemoveMember(ctx context.Context, id string) error {
	_, err := c.changeMembers(ctx, http.MethodDelete, "/"+id, nil)
	return err
}

// PromoteMember returns an error if a member does not vote yet.
func (c *Client) PromoteMember(ctx context.Context, id string) error {
	_, err := c.changeMembers(ctx, http.MethodPost, "/"+id+"/promote", nil)
	return err
}

func (c *Client) changeMembers(ctx context.Context, method, below string, peerURLs []string) (Answer, error) {
	content := body{}
	if peerURLs != nil {
		text, err := json.Marshal(map[string][]string{"peerURLs": peerURLs})
		if err != nil {
			return Answer{}, fmt.Errorf("encode URLs: %w", err)
		}
		content = body{"application/json", string(text)}
	}
	return c.write(ctx, method, "/v2/members"+below, nil, content)
}

// Leader returns the leader that the first responding endpoint knows.
func (c *Client) Leader(ctx context.Context) (Member, error) {
	answer, err := c.Get(ctx, "/v2/members/leader", nil)
	if err != nil {
		return Member{}, err
	}
	var leader Member
	if json.Unmarshal(answer.Body, &leader) != nil || leader.ID == "" {
		return Member{}, foreign(answer.Endpoint, answer.Status, answer.Body)
	}
	return leader, nil
}

// Health asks one member, at one of its client URLs, whether it is healthy. The status 503 of
// an unhealthy member is not an error.
func (c *Client) Health(ctx context.Context, clientURL string) (bool, error) {
	answer, err := c.GetFrom(ctx, clientURL, "/health")
	body := string(answer.Body)
	if protocol, ok := asProtocol(err); ok && protocol.Status == 503 {
		body, err = protocol.Body, nil
	}
	if err != nil {
		return false, err
	}
	// etcd sends "true" as a string. Older versions sent a boolean.
	var health struct {
		Health any `json:"health"`
	}
	if json.NewDecoder(strings.NewReader(body)).Decode(&health) != nil || health.Health == nil {
		return false, foreign(clientURL, answer.Status, []byte(body))
	}
	return health.Health == "true" || health.Health == true, nil
}
