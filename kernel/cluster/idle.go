package cluster

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/kernel"
	"holdfast/kernel/replica"
)

// An idle server belongs to no cluster. It draws a member ID, and requests admission from a member that an operator
// specified or that gossip suggests. It starts its replica only after that member has confirmed that it is in the log.

// oldSuffix marks the old raft/ of a server for the moment in which a new one takes its place.
const oldSuffix = ".being-replaced"

// leftPrefix begins the names of the directories that keep what a server had as a member of another cluster. Each is a data
// directory of its own for a [Recovery].
const leftPrefix = "left-"

// NewMemberID draws the id of a member that is added to a running cluster.
func NewMemberID() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return max(binary.BigEndian.Uint64(b[:]), 1)
}

// firstIdentity is that of a server that makes a cluster of one.
func (a *Agent) firstIdentity() (memberIdentity, error) {
	addr, err := hostPort(a.cfg.PeerURL)
	id := a.memberID()
	return memberIdentity{Member: id, Cluster: clusterID([]uint64{id}), Voters: []replica.Server{{ID: id, Addr: addr}}}, err
}

// errNoMember means that an idle server has found no member of any cluster.
var errNoMember = errors.New("no member of a cluster is reachable")

// findCluster is the periodic work of an idle server. It reports whether the next attempt should follow soon.
func (t *tending) findCluster(ctx context.Context, a *Agent) (soon bool) {
	if t.ticks >= aloneTicks && len(a.gossip.Nodes()) == 1 && a.view.Load().cluster == 0 && !t.toldAlone {
		t.toldAlone = true
		a.logf("no known peers: this server waits for others; run 'holdfast join ADDRESS' here, or there with %s", a.peerAddr())
	}
	a.mu.Lock()
	through, credential, choosing := a.entry.Through, a.entry.Credential, a.supports != 0
	a.mu.Unlock()
	err := a.requestAdmission(ctx, through, credential)
	if err == nil || ctx.Err() != nil || errors.Is(err, errNoMember) {
		return choosing
	}
	if err.Error() != t.refusal {
		t.refusal, t.refusals = err.Error(), 0
	}
	if t.refusals++; t.refusals == quietRefusals {
		a.warnf("this server is not a member yet: %v", err)
	}
	return t.refusals < quietRefusals && !errors.Is(err, ErrNoConsent)
}

// requestAdmission makes one attempt to obtain an identity for this idle server: from a member, or by creating the
// cluster with --bootstrap-expect. through is an address that an operator has specified with the credential, or "".
// Credentials are sent only to the addresses that were specified with them, never to one that gossip suggests.
func (a *Agent) requestAdmission(ctx context.Context, through string, credential Credential) error {
	return a.exclusively(ctx, func() error {
		if a.found.Load() {
			return nil
		}
		named := a.resolve(ctx, slices.Concat(a.cfg.Join, a.cfg.RetryJoin)...)
		if through == "" {
			credential = a.cfg.JoinCredential
		} else {
			named = a.resolve(ctx, through)
		}
		gossiped := a.gossip.Nodes()
		found := a.survey(ctx, slices.Concat(named, a.suggested(gossiped), slices.Collect(maps.Keys(a.candidates))))
		unverified := through != "" && a.AwaitsConsent() // anyone may have specified through
		maps.DeleteFunc(found, func(addr string, s *status) bool {
			return s.Cluster != 0 && !a.follows(s) && (unverified || !slices.Contains(named, addr))
		})
		addr := chooseMember(found, named, credential.Authorization != "")
		if addr == "" {
			a.expectServers(found, gossiped)
			return errNoMember
		}
		member := found[addr]
		view := a.view.Load().with(member)
		a.view.Store(&view)
		if !slices.Contains(named, addr) {
			credential = Credential{}
		}
		id := memberIdentity{Cluster: member.Cluster, Lineage: member.Lineage}
		err := a.callAs(ctx, addr, request{Op: opAdmit, Member: a.memberID(), PeerAddr: a.peerAddr()}, credential, &id.Member)
		switch {
		case errors.Is(err, ErrNoConsent):
			return adviseConsent(err, a.peerAddr())
		case err == nil && id.Member == 0:
			return fmt.Errorf("%s returned no member ID", addr)
		case err == nil && a.claim():
			a.admitted <- id
		}
		return err
	})
}

// adviseConsent adds to ErrNoConsent how root admits the server at a peer address.
func adviseConsent(err error, addr string) error {
	return fmt.Errorf("%w; run 'holdfast --username root join %s' on a member, or 'holdfast --username root join MEMBER' on the new server, "+
		"or start that server with --join MEMBER --join-credential-file FILE", err, addr)
}

// chooseMember returns the address of the leader or else of a random member among the nodes that responded, or "". If
// a member responded at one of the named addresses, it chooses within that cluster, and with onlyNamed among those addresses.
func chooseMember(found map[string]*status, named []string, onlyNamed bool) string {
	i := slices.IndexFunc(named, func(addr string) bool { return found[addr] != nil && found[addr].Cluster != 0 })
	var addrs []string
	for addr, s := range found {
		if s.Cluster != 0 && (i < 0 || s.Cluster == found[named[i]].Cluster && (!onlyNamed || slices.Contains(named, addr))) {
			if s.Leader {
				return addr
			}
			addrs = append(addrs, addr)
		}
	}
	if len(addrs) == 0 {
		return ""
	}
	return addrs[mathrand.IntN(len(addrs))]
}

// memberID returns the id of this server.
func (a *Agent) memberID() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.member != nil {
		return a.member.id
	}
	return a.id
}

// peerAddr returns the address at which others reach this node.
func (a *Agent) peerAddr() string {
	addr, _ := hostPort(a.cfg.PeerURL) // already checked
	return addr
}

// become starts the member of a server that was idle. What an earlier member of this server has left
// behind is removed now, and not before. What it had in another cluster is kept.
func (a *Agent) become(ctx context.Context, id memberIdentity) (*Member, error) {
	if id.Member != 0 { // else it is in the data directory
		err := a.keepOtherCluster(&id)
		if err == nil {
			err = a.replaceRaftDir()
		}
		if err != nil {
			return nil, fmt.Errorf("data directory: %w; see that the disk has room and may be written", err)
		}
		a.logf("this server is member %016x of cluster %x now", id.Member, id.Cluster)
	}
	a.mu.Lock()
	id.Labels, id.UID = a.entry.Labels, a.entry.Replaces
	a.mu.Unlock()
	m, err := startMember(ctx, a.cfg, locks{a.lock, a.disk}, a.mux, &id)
	a.lock, a.disk = nil, nil // startMember has them
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	a.member, a.entry.Credential = m, Credential{}
	a.mu.Unlock()
	a.wake()
	a.awaitExpected(ctx, m)
	return m, nil
}

// keepOtherCluster sets aside the data of a cluster that is not the one to which this server belongs now. Nobody else may have
// it.
func (a *Agent) keepOtherCluster(id *memberIdentity) error {
	old, restart, err := loadIdentity(a.cfg.DataDir)
	if err != nil || !restart || old.Lineage == (kernel.Lineage{}) || old.Lineage == id.Lineage {
		return err
	}
	first := filepath.Join(a.cfg.DataDir, leftPrefix+old.Lineage.String()[:8])
	kept := first
	for i := 2; HasMember(kept); i++ { // an earlier state may have more, if this one had not caught up
		kept = fmt.Sprint(first, "-", i)
	}
	if err := makeDir(kept); err != nil {
		return err
	}
	link, to := filepath.Join(a.cfg.DataDir, raftDir), filepath.Join(kept, raftDir)
	current := linkTarget(link)
	err = diskOp("rename", kept, func() error {
		if current == link {
			return os.Rename(current, to)
		}
		beside := current + strings.TrimPrefix(kept, filepath.Join(a.cfg.DataDir, "left")) // on the same disk
		return errors.Join(os.Rename(current, beside), os.Symlink(beside, to))
	})
	if err != nil {
		return err
	}
	a.warnf("data directory: what this server had in cluster %x stays in %s; remove that when nobody needs it, or see docs/recovery.md", old.Cluster, kept)
	return errors.Join(syncDir(kept), makeDir(current))
}

func (a *Agent) replaceRaftDir() error {
	current := linkTarget(filepath.Join(a.cfg.DataDir, raftDir))
	if isEmpty(current) {
		return makeDir(current)
	}
	old := current + oldSuffix
	err := diskOp("remove", old, func() error { return os.RemoveAll(old) })
	if err == nil {
		err = diskOp("rename", old, func() error { return os.Rename(current, old) })
	}
	if err == nil {
		err = makeDir(current)
	}
	if err != nil {
		return err
	}
	return errors.Join(syncDir(filepath.Dir(old)), diskOp("remove", old, func() error { return os.RemoveAll(old) }))
}

// NoCluster is what an idle server answers to everything that needs a cluster.
const NoCluster = "not part of a cluster; see docs/bootstrap.md"
