package redis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
)

// script brings up one node of a cluster. first is the node that creates it, and may be the same.
type script struct {
	name string
	run  func(ctx context.Context, n, first *node) error
}

// scripts are those of the field: see ../../docs/redis-enterprise.md.
var scripts = []script{{"Terraform", terraform}, {"Ansible", ansible}, {"start script", startScript}, {"command line", commandLine}, {"curl", curl}}

const clusterName = "hold.example"

// request returns action and body for a node.
func (n *node) request(first *node) (path string, body object) {
	action, cluster := "join_cluster", object{"nodes": []string{first.host}}
	if n == first {
		action, cluster = "create_cluster", object{"nodes": []string{}, "name": clusterName}
	}
	return "/v1/bootstrap/" + action, n.body(action, cluster)
}

// terraform never sends credentials, knows racks, and tries a join again after an error.
func terraform(ctx context.Context, n, first *node) error {
	path, body := n.request(first)
	body["cluster"].(object)["rack_aware"] = n == first
	body["node"].(object)["identity"] = object{"rack_id": "rack-" + n.host[len(n.host)-1:], "external_addr": []string{n.host}}
	last := status{}
	for tries := 0; tries < 20; {
		if code, answer, err := n.call(ctx, http.MethodPost, path, "", body); err != nil {
			if !pause(ctx, pollPause) {
				return err
			}
			continue // the agent has not started
		} else if code != http.StatusOK && code != http.StatusConflict {
			return fmt.Errorf("POST %s: %d %s", path, code, answer)
		}
		tries++
		var err error
		if last, err = n.await(ctx, "", "completed", "error"); err != nil || last.Bootstrap.State == "completed" {
			return err
		}
	}
	return fmt.Errorf("still an error after 20 tries: %v", last.Bootstrap)
}

// ansible sends its credentials also to an idle node, and nothing to one that is complete.
func ansible(ctx context.Context, n, first *node) error {
	s, err := n.await(ctx, user, "idle", "error", "completed")
	if err != nil || s.Bootstrap.State == "completed" {
		return err
	}
	path, body := n.request(first)
	body["node"].(object)["bigstore_driver"] = "rocksdb"
	for {
		if code, answer, err := n.call(ctx, http.MethodPost, path, user, body); err != nil || code != http.StatusOK {
			return fmt.Errorf("POST %s: %d %s: %w", path, code, answer, errors.Join(err, errRefused))
		}
		if s, err = n.await(ctx, user, "completed", "error"); err != nil || s.Bootstrap.State == "completed" {
			return err
		}
	}
}

var errRefused = errors.New("refused")

// startScript waits for an idle node that knows its address, and takes every answer with a body for a failure. At last it
// checks the cluster.
func startScript(ctx context.Context, n, first *node) error {
	s, err := n.await(ctx, "", "idle", "error", "completed")
	if err != nil {
		return err
	}
	if s.Bootstrap.State != "completed" {
		if !slices.ContainsFunc(s.Node.Addresses, func(a struct {
			Address string `json:"address"`
		}) bool {
			return a.Address == n.host
		}) {
			return fmt.Errorf("%s is not among the addresses of its node: %v", n.host, s.Node.Addresses)
		}
		path, body := n.request(first)
		for s.Bootstrap.State != "completed" {
			if _, answer, err := n.call(ctx, http.MethodPost, path, "", body); err != nil || len(answer) > 0 {
				return fmt.Errorf("POST %s: %s: %w", path, answer, errors.Join(err, errRefused))
			}
			if s, err = n.await(ctx, "", "completed", "error"); err != nil {
				return err
			}
		}
	}
	var check struct {
		Result bool `json:"cluster_test_result"`
	}
	for !check.Result {
		_, answer, err := n.call(ctx, http.MethodGet, "/v1/cluster/check", user, nil)
		if err == nil {
			err = json.Unmarshal(answer, &check)
		}
		if !check.Result && !pause(ctx, pollPause) {
			return fmt.Errorf("the check of the cluster: %s: %w", answer, errors.Join(err, ctx.Err()))
		}
	}
	return nil
}

// commandLine sends fields that are not documented, and uses the node when it is complete.
func commandLine(ctx context.Context, n, first *node) error {
	path, body := n.request(first)
	body["flash_enabled"], body["license"] = false, ""
	for {
		code, answer, err := n.call(ctx, http.MethodPost, path, "", body)
		if err == nil && code != http.StatusOK && code != http.StatusConflict {
			return fmt.Errorf("POST %s: %d %s", path, code, answer)
		}
		s, err := n.await(ctx, "", "completed", "error", "idle")
		if err != nil || s.Bootstrap.State == "completed" {
			return errors.Join(err, n.use(ctx))
		}
	}
}

// curl sends the least, and lists the nodes.
func curl(ctx context.Context, n, first *node) error {
	path, body := n.request(first)
	delete(body, "node")
	delete(body, "action")
	for {
		if _, err := n.await(ctx, "", "idle", "error", "completed"); err != nil {
			return err
		}
		if _, _, err := n.call(ctx, http.MethodPost, path, "", body); err != nil {
			return err
		}
		s, err := n.await(ctx, "", "completed", "error")
		if err != nil || s.Bootstrap.State == "completed" {
			_, err := n.list(ctx)
			return err
		}
	}
}

// listed is an entry of /v1/nodes.
type listed struct {
	UID    int    `json:"uid"`
	Addr   string `json:"addr"`
	Status string `json:"status"`
	RackID string `json:"rack_id"`
}

func (n *node) list(ctx context.Context) (list []listed, err error) {
	code, answer, err := n.call(ctx, http.MethodGet, "/v1/nodes", user, nil)
	if err == nil {
		err = json.Unmarshal(answer, &list)
	}
	if err != nil {
		return nil, fmt.Errorf("GET /v1/nodes: %d %s: %w", code, answer, err)
	}
	return list, nil
}

// use writes a key.
func (n *node) use(ctx context.Context) error {
	code, answer, err := n.call(ctx, http.MethodPut, "/v2/keys/used?value=1", user, nil)
	if err != nil || code/100 != 2 {
		return fmt.Errorf("a write at %s, which is completed: %d %s: %w", n.Name, code, answer, errors.Join(err, errRefused))
	}
	return nil
}
