package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node/health"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"
	"holdfast/transport/peer"
)

// expects reports whether the member table lists a server with this ID and peer address. While the table is empty, it
// checks the initial configuration instead.
func (m *Member) expects(id uint64, addr string) bool {
	table, _, _ := m.replica.Cluster()
	if len(table) == 0 {
		return slices.Contains(m.replica.Servers(), members.Peer{ID: id, Addr: addr})
	}
	return slices.ContainsFunc(table, func(k kernel.Member) bool { return k.ID == id && hasPeerURL(&k, "http://"+addr) })
}

// admit adds an idle server on behalf of a caller, and returns the member ID that the server must use. If
// "member add" has already created a member at that address, its ID is used and no permission is needed. Otherwise
// admit returns replica.ErrForbidden if authentication is enabled and the caller is not root.
func (m *Member) admit(ctx context.Context, caller replica.Caller, q *querier, addr string, id uint64) (uint64, error) {
	table, _, _ := m.replica.Cluster()
	url := m.cfg.defaultPeerURL(addr)
	// Look for an entry that "member add" has created and that no server has used yet. An initial member can vote
	// before it has published its client URLs, so its ID is never given to another server.
	unusedIndex := slices.IndexFunc(table, func(k kernel.Member) bool {
		return hasPeerURL(&k, url) && len(k.ClientURLs) == 0 && !m.isVoter(k.ID)
	})
	addedByOperator := unusedIndex >= 0
	if m.expects(id, addr) {
		return id, nil
	}
	if !addedByOperator && !caller.Permitted(m.replica.Access()) {
		return 0, replica.ErrForbidden
	}

	server, err := q.statusOfJoiner(ctx, addr, id)
	if err != nil {
		return 0, err
	}
	if err := m.checkJoinsOpenMember(server); err != nil {
		return 0, err
	}
	if addedByOperator && server.Replaces == 0 {
		return table[unusedIndex].ID, nil
	}
	if m.hasMember(id) || m.replica.MemberRemoved(id) {
		// An initial member that has moved or was removed before its first start.
		id = NewMemberID()
	}

	// Leaving, moving or losing its data must not make a learner a voter.
	wasLearner := server.WasLearner ||
		slices.ContainsFunc(table, func(k kernel.Member) bool { return k.Learner && k.ID == server.Former })
	learnerID, err := m.removeReplaced(ctx, caller, table, server)
	if err == nil {
		member := kernel.Member{
			ID:       id,
			UID:      server.Replaces,
			PeerURLs: []string{url},
			Learner:  wasLearner || learnerID != 0,
		}
		err = m.changeMembers(ctx, caller, &kernel.AddMember{Member: member, Replaces: learnerID})
	}
	if err != nil {
		if m.hasMember(id) {
			return id, nil // a concurrent request added the server
		}
		return 0, err
	}
	m.logf("added peer %s (%s, member %016x), starting replication", addr, server.Name, id)
	return id, nil
}

// statusOfJoiner returns the status of the server at addr. It fails unless that server is idle, has the given ID and is
// ready to be added.
func (q *querier) statusOfJoiner(ctx context.Context, addr string, id uint64) (*status, error) {
	server, err := q.statusOf(ctx, addr)
	switch {
	case err != nil:
		return nil, fmt.Errorf(
			"member %s cannot reach the joining server: %w; check that server's --initial-advertise-peer-urls",
			q.cfg.Name, err)
	case server.Member == id && server.Starting:
		return nil, fmt.Errorf("%s is already joining a cluster", server.label())
	case server.Member != id || server.PeerAddr != addr || !server.idle():
		return nil, fmt.Errorf("a different node, %s, responded at this address; set a unique --initial-advertise-peer-urls on each server",
			server.label())
	case server.Waits:
		return nil, fmt.Errorf("the last bootstrap request to %s failed; retry it, or run 'holdfast join --endpoints URL ADDRESS' with that node's client URL and a member's peer address",
			server.label())
	}
	return server, nil
}

// removeReplaced removes the members that an idle server supersedes: the member that it explicitly replaces, any member
// at its address, and its own unused entry at an earlier address.
//
// If one of them is a learner, it returns that member's ID instead of removing it. The table may be the only record of the
// role, which would be lost if the server could not be added afterward.
func (m *Member) removeReplaced(
	ctx context.Context, caller replica.Caller, table []kernel.Member, server *status,
) (learnerID uint64, err error) {
	for _, member := range table {
		ownEntry := member.ID == server.Member || member.ID == server.Former
		unused := ownEntry && len(member.ClientURLs) == 0
		obsolete := unused || hasPeerURL(&member, "http://"+server.PeerAddr)
		replaced := server.Replaces != 0 && member.UID == server.Replaces
		if !obsolete && !replaced {
			continue
		}
		if !obsolete && m.isRunning(member.ID) {
			return 0, fmt.Errorf("member %016x with uid %d is still running; only a failed member can be replaced",
				member.ID, member.UID)
		}
		if member.Learner && learnerID == 0 {
			learnerID = member.ID
			continue
		}
		if err := m.changeMembers(ctx, caller, &kernel.RemoveMember{ID: member.ID}); err != nil {
			return 0, err
		}
	}
	return learnerID, nil
}

// isRunning reports whether the health report lists a member in any state other than failed.
func (m *Member) isRunning(id uint64) bool {
	report := m.replica.Health().Report()
	return slices.ContainsFunc(report.Members, func(h health.Member) bool {
		return h.ID == id && h.State != health.MemberFailed
	})
}

// JoinHandler provides the parts of a join that belong to higher layers.
type JoinHandler interface {
	// AuthorizeJoin verifies a credential, and returns a check for [replica.Client]. It returns
	// [replica.ErrForbidden] if the credential is wrong.
	AuthorizeJoin(a *access.Access, authorization []byte, from net.Addr) (func(*access.Access) bool, error)
	// DescribeCluster returns the JSON for [Manager.DescribeCluster].
	DescribeCluster(*replica.Replica) ([]byte, error)
}

// HandleJoins sets the handler for joining servers. Until then no join credential is accepted.
func (mgr *Manager) HandleJoins(h JoinHandler) {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	mgr.joins = h
}

func (mgr *Manager) joinHandler() JoinHandler {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	return mgr.joins
}

// serveAdmit handles the request of an idle server to be added to the cluster. It returns the member ID that the server
// must use.
func (mgr *Manager) serveAdmit(ctx context.Context, from peer.Caller, req joinRequest) (id uint64, err error) {
	member := mgr.Member()
	handler := mgr.joinHandler()
	switch {
	case member == nil:
		return 0, errNoCluster
	case handler == nil && req.Authorization != "":
		return 0, errStarting
	case member.expects(req.Member, req.PeerAddr): // already added, so no leader is needed
		return req.Member, nil
	}
	caller, err := authenticate(ctx, handler, member, from, req.Authorization)
	if err != nil {
		return 0, joinError(err)
	}
	id, err = member.admit(ctx, caller, mgr.querier, req.PeerAddr, req.Member)
	return id, joinError(err)
}

// serveDescribe handles the request of a joining server for a description of the cluster. If authentication is enabled,
// the request must carry root's credential.
func (mgr *Manager) serveDescribe(ctx context.Context, from peer.Caller, req joinRequest) (json.RawMessage, error) {
	member := mgr.Member()
	handler := mgr.joinHandler()
	switch {
	case member == nil:
		return nil, errNoCluster
	case handler == nil:
		return nil, errStarting
	}
	caller, err := authenticate(ctx, handler, member, from, req.Authorization)
	if err != nil {
		return nil, joinError(err)
	}
	if !caller.Permitted(member.replica.Access()) {
		return nil, ErrNoConsent
	}
	return handler.DescribeCluster(member.replica)
}

// authenticate waits until member has the current permissions, and returns the caller that the credential identifies.
// handler may be nil if there is no credential.
func authenticate(
	ctx context.Context, handler JoinHandler, member *Member, from peer.Caller, authorization string,
) (replica.Caller, error) {
	if err := member.catchUp(ctx); err != nil {
		return replica.Unprivileged(), err
	}
	permissions := member.replica.Access()
	if !permissions.Enabled || authorization == "" {
		return replica.Unprivileged(), nil
	}
	allowed, err := handler.AuthorizeJoin(permissions, []byte(authorization), from.Addr)
	if err != nil {
		host, _, _ := net.SplitHostPort(from.Addr.String())
		member.warnf("rejected the join credentials of the node at %s: %v", host, err)
		return replica.Unprivileged(), err
	}
	return replica.Client(allowed), nil
}

// joinError maps err to the error that is returned to a joining server.
func joinError(err error) error {
	switch {
	case errors.Is(err, replica.ErrForbidden):
		return ErrNoConsent
	case errors.Is(err, errNotReady):
		return errNotReady
	}
	return err
}
