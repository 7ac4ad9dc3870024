//go:build linux

package campaign

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/process"
)

// membership shrinks the cluster, sometimes to a single member, and grows it again with members that have empty disks.
func membership(ctx context.Context, in *injection) error {
	count := []int{1, 1, 2, in.cfg.Nodes - 1}[in.rng.IntN(4)]
	victims, err := in.claim(ctx, in.restartable(in.members()), min(count, in.cfg.Nodes-1))
	if err != nil {
		return err
	}
	in.describe("remove %v, then add replacements", names(victims))
	current := slices.Clone(in.members())
	for _, n := range victims {
		if err := in.removeMember(ctx, n, current); err != nil {
			return fmt.Errorf("remove %s: %w", n.Name, err)
		}
		current = slices.DeleteFunc(current, func(m *node) bool { return m == n })
	}
	process.Sleep(ctx, in.duration())
	for _, n := range victims {
		if err := in.addMember(ctx, n, current); err != nil {
			return fmt.Errorf("add %s: %w", n.Name, err)
		}
		current = append(current, n)
	}
	return nil
}

// changeMember retries a change until it succeeds. Each attempt selects one of the current members and passes its
// /v2/members URL and the ID that it lists for n, which is empty if n is not a member.
func (in *injection) changeMember(ctx context.Context, n *node, current []*node, change func(url, id string) error) error {
	return retry(ctx, func(ctx context.Context) error {
		via := current[in.rng.IntN(len(current))]
		// The member list is served locally. A quorum read first ensures that it includes all earlier changes.
		if _, err := in.admin.Request(ctx, 2*time.Second, http.MethodGet, via.endpoint()+"/v2/keys/?quorum=true", nil,
			nil); err != nil {
			return err
		}
		var list struct {
			Members []struct {
				ID       string
				PeerURLs []string
			}
		}
		url := via.endpoint() + "/v2/members"
		id := ""
		if _, err := in.admin.Request(ctx, 2*time.Second, http.MethodGet, url, nil, &list); err != nil {
			return err
		}
		for _, m := range list.Members {
			if slices.Contains(m.PeerURLs, n.PeerURL) {
				id = m.ID
			}
		}
		return change(url, id)
	})
}

func (in *injection) removeMember(ctx context.Context, n *node, current []*node) error {
	err := in.changeMember(ctx, n, current, func(url, id string) (err error) {
		if id != "" {
			_, err = in.admin.Request(ctx, requestTimeout, http.MethodDelete, url+"/"+id, nil, nil)
		}
		return err
	})
	if err != nil {
		return err
	}
	// The leader changes the Raft configuration in the background. Until then, the cluster may need the member's vote.
	rest := slices.DeleteFunc(slices.Clone(current), func(m *node) bool { return m == n })
	err = in.changeMember(ctx, n, rest, func(url, _ string) error {
		var peers []string
		_, err := in.admin.Request(ctx, 2*time.Second, http.MethodGet,
			strings.TrimSuffix(url, "/v2/members")+"/v1/status/peers", nil, &peers)
		if err == nil && slices.Contains(peers, process.Addr(n.PeerURL)) {
			return fmt.Errorf("%s is still in the Raft configuration", n.Name)
		}
		return err
	})
	if err != nil {
		return err
	}
	n.awaitExit(ctx, 2*time.Second) // a partitioned node may not learn of its removal
	n.term = 0
	return cmp.Or(n.ensureDown(), os.RemoveAll(n.DataDir))
}

// addMember starts n with an empty disk and waits until it is a voter.
func (in *injection) addMember(ctx context.Context, n *node, current []*node) error {
	err := in.changeMember(ctx, n, current, func(url, id string) (err error) {
		if id == "" && !in.cfg.Gossip { // with gossip, the node adds itself
			_, err = in.admin.Request(ctx, requestTimeout, http.MethodPost, url,
				map[string][]string{"peerURLs": {n.PeerURL}}, nil)
		}
		return err
	})
	if err != nil {
		return err
	}
	in.mu.Lock()
	in.result.Run.Joined = append(in.result.Run.Joined, jepsen.Joined{Member: n.Name, At: in.now()})
	in.mu.Unlock()
	n.Formation = in.group(append(slices.Clone(current), n)).FormationFlags("existing")
	if in.cfg.Gossip {
		n.Formation = append(n.Formation, "--join-credential-file", in.file("credential"))
	}
	// A new member exits if another fault makes the others unreachable. Restart it, as an operator would.
	var started error
	err = retry(ctx, func(ctx context.Context) error {
		started = in.launch(n, nil)
		if started == nil {
			started = await(ctx, n.WaitReady)
		}
		if started != nil && strings.Contains(lastLine(started.Error()), "other members first") {
			return started
		}
		return nil
	})
	if err := cmp.Or(err, started); err != nil {
		return err
	}
	return in.changeMember(ctx, n, current, func(url, id string) error {
		_, err := in.admin.Request(ctx, requestTimeout, http.MethodPost, url+"/"+id+"/promote", nil, nil)
		return err
	})
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}
