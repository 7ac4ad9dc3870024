package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/node/members"
	"holdfast/transport/peer"
)

// These methods let an operator inspect and move the leader through any member.
var (
	replicationMethod = peer.Method[struct{}, Replication]{Service: members.Service, Name: "replication"}
	transferMethod    = peer.Method[uint64, struct{}]{
		Service: members.Service,
		Name:    "transfer-leadership",
		Errors:  map[string]error{"no-leader": ErrNoLeader},
	}
)

// Replication is a member's view of the Raft configuration and of each server's progress.
type Replication struct {
	LeaderID        uint64 // 0 if unknown
	LeaderSince     time.Time
	Servers, Voters []Server
	// Contacts is keyed by member ID. It is meaningful only if it comes from the leader.
	Contacts map[uint64]members.Contact
}

// Replication returns this member's view of replication.
func (r *Replica) Replication() Replication {
	status := r.Status()
	view := Replication{
		LeaderID:    status.LeaderID,
		LeaderSince: status.LeaderSince,
		Servers:     r.Servers(),
		Voters:      r.Voters(),
		Contacts:    map[uint64]members.Contact{},
	}
	for _, s := range view.Servers {
		view.Contacts[s.ID] = r.roster.Contact(s.ID)
	}
	return view
}

// LeaderReplication returns the leader's view of replication. Any error wraps ErrNoLeader.
func (r *Replica) LeaderReplication(ctx context.Context) (Replication, error) {
	addr, isLeader := r.leaderAddr()
	if isLeader {
		return r.Replication(), nil
	}
	if addr == "" {
		return Replication{}, ErrNoLeader
	}
	ctx, cancel := context.WithTimeout(ctx, r.RequestTimeout())
	defer cancel()
	view, err := replicationMethod.Call(ctx, r.cfg.peers(), addr, struct{}{})
	if err != nil {
		return Replication{}, fmt.Errorf("%w (%w)", ErrNoLeader, err)
	}
	return view, nil
}

func (r *Replica) serveReplication(context.Context, peer.Caller, struct{}) (Replication, error) {
	if _, isLeader := r.leaderAddr(); !isLeader {
		return Replication{}, ErrNoLeader
	}
	return r.Replication(), nil
}

// RequestTransfer calls TransferLeadership on the leader. It returns ErrUnknown if the leader does not respond.
func (r *Replica) RequestTransfer(ctx context.Context, id uint64) error {
	addr, isLeader := r.leaderAddr()
	if isLeader {
		return r.TransferLeadership(id)
	}
	if addr == "" {
		return ErrNoLeader
	}
	ctx, cancel := context.WithTimeout(ctx, r.RequestTimeout())
	defer cancel()
	_, err := transferMethod.Call(ctx, r.cfg.peers(), addr, id)
	if failure, ok := errors.AsType[*peer.Error](err); ok && !failure.Remote {
		return fmt.Errorf("%w (%w)", ErrUnknown, err)
	}
	return err
}

func (r *Replica) serveTransfer(_ context.Context, _ peer.Caller, id uint64) (struct{}, error) {
	return struct{}{}, r.TransferLeadership(id)
}

// leaderAddr returns the leader's peer address, or "" if it is unknown, and reports whether this member is the leader.
func (r *Replica) leaderAddr() (addr string, isLeader bool) {
	leader, _ := r.Leader()
	for _, s := range r.Servers() {
		if s.ID == leader {
			addr = s.Addr
		}
	}
	return addr, leader == r.cfg.ID
}
