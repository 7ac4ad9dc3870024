package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	mathrand "math/rand/v2"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/kernel"
	"holdfast/node/replica"
)

// An idle server belongs to no cluster. It generates a member ID, and requests admission to a cluster reported by one
// of its contacts. It starts its replica only after a member confirms that it has been added.

// NewMemberID returns a random, nonzero member ID.
func NewMemberID() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return max(binary.BigEndian.Uint64(b[:]), 1)
}

// firstIdentity returns the identity for creating a single-member cluster.
func (a *Agent) firstIdentity() (memberIdentity, error) {
	addr, err := hostPort(a.cfg.peerURL())
	id := a.memberID()
	return memberIdentity{Member: id, Cluster: clusterID([]uint64{id}), Voters: []replica.Server{{ID: id, Addr: addr}}}, err
}

// errNoMember means that an idle server has found no member of any cluster.
var errNoMember = errors.New("no cluster member is reachable")

// findCluster makes one periodic attempt to join a cluster. It reports whether to retry soon.
func (t *reconcileState) findCluster(ctx context.Context, a *Agent) (soon bool) {
	if t.ticks >= aloneTicks && len(a.gossip.Nodes()) == 1 && a.view.Load().cluster == 0 && !t.loggedAlone {
		t.loggedAlone = true
		if a.JoinsAtStart() {
			a.logf("no known peers yet: still trying to reach %s", strings.Join(a.cfg.joinList(), ", "))
		} else {
			a.logf("no known peers: waiting to join a cluster; run 'holdfast join ADDRESS' on this server, or 'holdfast join %s' on a member",
				a.cfg.peerAddr())
		}
	}
	a.mu.Lock()
	through, credential := a.entry.Through, a.entry.Credential
	a.mu.Unlock()
	err := a.requestAdmission(ctx, through, credential)
	if err == nil || ctx.Err() != nil || errors.Is(err, errNoMember) {
		return false
	}
	if err.Error() != t.rejection {
		t.rejection = err.Error()
		t.rejections = 0
	}
	t.rejections++
	if t.rejections == quietRejections {
		a.warnf("this server is not a member yet: %v", err)
	}
	return t.rejections < quietRejections && !errors.Is(err, ErrNoConsent)
}

// requestAdmission makes one attempt to obtain an identity for this idle server, from a member or by creating the
// cluster with --bootstrap-expect, and sends the identity to Wait. It queries the address through, or the join list if
// through is empty. Credentials are sent only to the addresses that were specified with them, never to an address from
// gossip.
func (a *Agent) requestAdmission(ctx context.Context, through string, credential Credential) error {
	return a.exclusively(ctx, func() error {
		if a.found.Load() {
			return nil
		}
		entries := []string{through}
		if through == "" {
			entries = a.cfg.joinList()
			credential = a.cfg.JoinCredential
		}
		// Through may come from an unauthenticated caller.
		r, err := a.findMembers(ctx, entries, through != "" && a.AwaitsConsent())
		if err != nil || ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		}
		if id := a.founder.ownAcceptor().cluster(); r.reports(id) && a.founder.startAsFounder() {
			// The cluster exists, so its configuration was chosen.
			return nil
		}
		member := r.chooseMember(credential.Authorization != "")
		if member == nil {
			if through == "" {
				a.founder.expectServers(r, a.gossip.Nodes())
			}
			return errNoMember
		}
		view := a.view.Load().with(member)
		a.view.Store(&view)
		if !slices.Contains(r.named, member.dialed) {
			credential = Credential{}
		}
		id := memberIdentity{Cluster: member.Cluster, Lineage: member.Lineage, JoinAddr: a.cfg.peerAddr()}
		id.Member, err = callAs(ctx, admitMethod, a.cfg.anonymous(), member.dialed,
			joinRequest{Member: a.memberID(), PeerAddr: a.cfg.peerAddr()}, credential)
		switch {
		case errors.Is(err, ErrNoConsent):
			return adviseConsent(err, a.cfg.peerAddr())
		case err == nil && id.Member == 0:
			return fmt.Errorf("%s returned no member ID", member.dialed)
		case err == nil && a.claim():
			a.admitted <- id // Wait receives id in another goroutine and calls become
		}
		return err
	})
}

// findMembers queries the join addresses in entries, the contacts, and the servers that they or gossip suggest. The
// result omits clusters that this idle server is not allowed to join. If unverified is set, being listed in entries
// does not make a node trusted.
func (a *Agent) findMembers(ctx context.Context, entries []string, unverified bool) (*round, error) {
	own := a.founder.ownAcceptor()
	for _, v := range own.Voters {
		a.prober.contacts.add(v.Addr, 0)
	}
	contacts := a.prober.contacts.addrs()
	var former []string
	if a.JoinsAtStart() { // without a join list, a server that has left waits for an operator
		former = a.formerPeers
	}
	r := a.prober.query(ctx, entries, slices.Concat(contacts, former, a.prober.suggested(a.gossip.Nodes()))...)
	named, err := r.namedCluster()
	if err != nil {
		return nil, err
	}
	trusted := func(s *status) bool {
		return s.Found == own.cluster() ||
			former != nil && s.Lineage == a.retainedLineage && s.Lineage != kernel.Lineage{} ||
			!unverified && slices.Contains(r.named, s.dialed)
	}
	var hints []string
	for addr, s := range r.found {
		if s.Found == 0 || named != nil && s.Found != named.Found && !unverified {
			continue
		}
		if trusted(s) || slices.Contains(contacts, addr) && a.follows(s.Found, s.FoundLineage) {
			a.prober.contacts.add(addr, s.Found)
			if s.Cluster == 0 {
				hints = append(hints, a.prober.suggested(s.Members)...)
			}
		}
	}
	maps.Copy(r.found, a.prober.survey(ctx, slices.DeleteFunc(hints, func(addr string) bool {
		return r.found[addr] != nil || r.failed[addr] != nil
	})))
	maps.DeleteFunc(r.found, func(_ string, s *status) bool {
		if s.Found != 0 && named != nil && s.Found != named.Found && !unverified {
			return true
		}
		return s.Cluster != 0 && !trusted(s) && !(a.prober.contacts.leadTo(s.Cluster) && a.follows(s.Cluster, s.Lineage))
	})
	return r, nil
}

// reports returns true if any responding node belongs to the given cluster or has found it.
func (r *round) reports(cluster uint64) bool {
	return cluster != 0 &&
		slices.ContainsFunc(slices.Collect(maps.Values(r.found)), func(s *status) bool { return s.Found == cluster })
}

// adviseConsent extends ErrNoConsent with instructions for admitting the server at addr.
func adviseConsent(err error, addr string) error {
	return fmt.Errorf("%w; run 'holdfast --username root join %s' on a member, or 'holdfast --username root join MEMBER' on the new server, "+
		"or start that server with --join MEMBER --join-credential-file FILE", err, addr)
}

// chooseMember returns the leader, or else a random member, among the nodes that responded. It returns nil if none is a
// member. If preferNamed is set, members at the addresses in r.named take precedence.
func (r *round) chooseMember(preferNamed bool) *status {
	members := slices.DeleteFunc(slices.Collect(maps.Values(r.found)), func(s *status) bool { return s.Cluster == 0 })
	named := slices.DeleteFunc(slices.Clone(members), func(s *status) bool { return !slices.Contains(r.named, s.dialed) })
	if preferNamed && len(named) > 0 {
		members = named
	}
	if i := slices.IndexFunc(members, func(s *status) bool { return s.Leader }); i >= 0 {
		return members[i]
	}
	if len(members) == 0 {
		return nil
	}
	return members[mathrand.IntN(len(members))]
}

func (a *Agent) memberID() uint64 {
	if m := a.Member(); m != nil {
		return m.id
	}
	return a.founder.ownAcceptor().ID
}

// become starts the member of a formerly idle server with the identity that Wait received from a.admitted. Any earlier
// member's data is set aside.
func (a *Agent) become(ctx context.Context, id memberIdentity) (*Member, error) {
	if id.Member != 0 { // otherwise the identity is already in the data directory
		kept, err := setAside(a.cfg.DataDir)
		if err != nil {
			return nil, fmt.Errorf("data directory: %w; check that the disk is writable and has free space", err)
		}
		if kept != "" && !strings.HasPrefix(filepath.Base(kept), keptName(id.Lineage)) {
			a.warnf("data directory: the data from this server's former cluster was moved to %s; delete it when it is no longer needed, or see docs/troubleshooting.md",
				kept)
		}
		a.logf("this server is member %016x of cluster %x", id.Member, id.Cluster)
	}
	a.mu.Lock()
	id.Labels = a.entry.Labels
	id.UID = a.entry.Replaces
	a.mu.Unlock()
	m, err := startMember(ctx, a.cfg, locks{a.dir.lock, a.dir.disk}, a.mux, &id)
	// Now owned by startMember.
	a.dir.lock = nil
	a.dir.disk = nil
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	a.member = m
	a.entry.Credential = Credential{}
	a.mu.Unlock()
	a.wake()
	return m, nil
}

// NoCluster is the error message that an idle server returns for requests that need a cluster.
const NoCluster = "not part of a cluster; see docs/consul.md"
