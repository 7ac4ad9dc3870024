package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/node/internal/formation"
	"holdfast/node/internal/members"
	"holdfast/transport"
	"holdfast/transport/latency"
	"holdfast/transport/peer"
)

// callTimeout bounds one RPC, including a membership change, on fast machines.
const callTimeout = 10 * time.Second

// Nodes use these RPCs to verify information from gossip. Responses can be trusted, because a call fails unless the
// peer has member credentials.
var (
	nodeService = peer.Service{Proto: transport.ProtoNode, MaxRequestBytes: 8 << 10, MaxResponseBytes: 1 << 20}
	joinErrors  = map[string]error{"denied": ErrNoConsent, "not_ready": errNotReady}

	statusMethod    = peer.Method[struct{}, status]{Service: nodeService, Name: "status", Access: peer.Nodes}
	healthMethod    = peer.Method[struct{}, health.Report]{Service: nodeService, Name: "health", Access: peer.Nodes}
	introduceMethod = peer.Method[introduction, struct{}]{Service: nodeService, Name: "introduce", Access: peer.Servers}
	admitMethod     = peer.Method[joinRequest, uint64]{
		Service: nodeService,
		Name:    "admit",
		Access:  peer.Servers,
		Errors:  joinErrors,
	}
	describeMethod = peer.Method[joinRequest, json.RawMessage]{
		Service: nodeService,
		Name:    "describe",
		Access:  peer.Servers,
		Errors:  joinErrors,
	}
)

// introduction notifies an idle server that an operator has connected the caller to it; see contacts.
type introduction struct {
	PeerAddr string `json:"peer_addr"`
	// Cluster and Lineage identify the cluster that the caller belongs to or has found.
	Cluster uint64         `json:"cluster,omitempty"`
	Lineage kernel.Lineage `json:"lineage,omitzero"`
	// Direct is true for an explicit join command, and false for an entry in the caller's join list.
	Direct bool `json:"direct,omitempty"`
}

// joinRequest is sent by a joining server to a member.
type joinRequest struct {
	// Authorization is the join credential, in the form of the HTTP header.
	Authorization string `json:"authorization,omitempty"`
	// Member and PeerAddr identify the server to admit.
	Member   uint64 `json:"member,omitempty"`
	PeerAddr string `json:"peer_addr,omitempty"`
}

// status is a node's description of itself and its cluster.
type status struct {
	Node
	Gossip bool // whether gossip is enabled
	// Found and FoundLineage identify the node's own cluster if it is a member. Otherwise they identify the cluster
	// that it has found (see clusterView), and Node.Cluster is 0. Members lists that cluster's members.
	Found        uint64
	FoundLineage kernel.Lineage
	Members      []Node
	// Replaces is an idle server's [Entry.Replaces], and Former is Manager.formerID. Waits is set after a failed Enter,
	// and prevents the server from being added. Starting is set once an identity is being assigned; see Manager.claim.
	Replaces, Former uint64
	Waits, Starting  bool
	HasData          bool               // an idle server holds data from a cluster
	WasLearner       bool               // an idle server left its cluster as a learner
	Acceptor         formation.Acceptor `json:",omitzero"`
	// RootPassword is the node's [Config.ExpectsAuth]. Version 0.1.0 does not set it.
	RootPassword *bool `json:",omitzero"`
	// The remaining fields are set only by members. If Ready is false, Auth may be false even though authentication is
	// enabled.
	Auth, Ready, Leader bool
	Applied             uint64
	NoLeader            bool                // the member has no known leader
	Moving              bool                `json:",omitzero"` // see [members.Roster.Moving]
	Registered          members.LogPosition `json:",omitzero"` // see [members.AddressBook.Registration]
	Latency             time.Duration       `json:",omitzero"` // see [replica.Replica.Latency]

	dialed string // the address at which the node responded
}

// Credential is root's password or token, which a joining server presents to a member.
type Credential struct {
	// Authorization has the form of the HTTP header. It is empty if there is no credential.
	Authorization string
	// NeedsTLS forbids sending the credential over a connection without TLS.
	NeedsTLS bool
}

var (
	// ErrNoConsent means that authentication is on and root has not approved a new member.
	ErrNoConsent = errors.New("authentication is enabled, so adding a server requires root credentials")
	// ErrClearText means that a credential was not sent because the peer connection is not encrypted.
	ErrClearText = errors.New("cannot send credentials over a peer connection without TLS; start all servers with peer TLS or --encrypt (see docs/guides/tls.md), or run 'holdfast join --endpoints URL ADDRESS' as root, with a member's client URL and this server's peer address")
)

// DescribeCluster returns the result of [JoinHandler.DescribeCluster] on the member at a peer address. The error wraps
// ErrNoConsent if authentication is on and the credential is not root's.
func (mgr *Manager) DescribeCluster(ctx context.Context, addr string, c Credential) (json.RawMessage, error) {
	return callWithCredential(ctx, describeMethod, mgr, addr, joinRequest{}, c, queryTimeout)
}

// callWithCredential sends a joining server's request without credentials, and retries with the credential only if the
// cluster requires one. The timeout applies to each call on fast machines.
func callWithCredential[R any](
	ctx context.Context, method peer.Method[joinRequest, R], mgr *Manager, addr string,
	req joinRequest, credential Credential, timeout time.Duration,
) (R, error) {
	client := mgr.cfg.anonymousClient()
	call := func(client peer.Client, req joinRequest) (R, error) {
		callCtx, cancel := latency.WithTimeout(ctx, latency.Extend(timeout, mgr.Latency()))
		defer cancel()
		return method.Call(callCtx, client, addr, req)
	}
	result, err := call(client, req)
	if !errors.Is(err, ErrNoConsent) || credential.Authorization == "" {
		return result, err
	}

	req.Authorization = credential.Authorization
	client.RequireTLS = credential.NeedsTLS
	result, err = call(client, req)
	if errors.Is(err, peer.ErrNoTLS) {
		return result, ErrClearText
	}
	if errors.Is(err, ErrNoConsent) {
		return result, fmt.Errorf("%s %w: %w", addr, errCredentialRejected, err)
	}
	return result, err
}

var (
	errNoCluster = errors.New("this node is not part of a cluster yet")
	errStarting  = errors.New("this member is still starting; try again")
	// errCredentialRejected accompanies ErrNoConsent if the request had a credential.
	errCredentialRejected = errors.New("rejected the credentials")
)

// newRPCServer returns the server that handles RPCs from other nodes.
func (mgr *Manager) newRPCServer() *peer.Server {
	server := peer.NewServer(nodeService, mgr.mux, latency.Extend(callTimeout, latency.Max))
	statusMethod.Handle(server, func(context.Context, peer.Caller, struct{}) (status, error) { return *mgr.status(), nil })
	healthMethod.Handle(server, func(context.Context, peer.Caller, struct{}) (health.Report, error) {
		if m := mgr.Member(); m != nil {
			return m.replica.Health().Report(), nil
		}
		return health.Report{}, errNoCluster
	})
	introduceMethod.Handle(server, func(_ context.Context, _ peer.Caller, q introduction) (struct{}, error) {
		return struct{}{}, mgr.acceptIntroduction(&q)
	})
	admitMethod.Handle(server, mgr.serveAdmit)
	describeMethod.Handle(server, mgr.serveDescribe)
	return server
}

// acceptIntroduction records the caller as a contact of this idle server.
func (mgr *Manager) acceptIntroduction(intro *introduction) error {
	if self := mgr.describe(); !self.idle() {
		return nil
	}
	caller := Node{PeerAddr: intro.PeerAddr}
	if err := caller.Validate(); err != nil {
		return err
	}

	findsOwnCluster := mgr.JoinsAtStart() || mgr.cfg.BootstrapExpect > 0
	switch {
	case findsOwnCluster && !intro.Direct: // the caller's join list may be out of date
		return ErrNotJoined
	case intro.Cluster != 0 && !mgr.mayJoin(intro.Cluster, intro.Lineage):
		return fmt.Errorf(
			"%s is waiting to join a different cluster; to override this, run %s",
			mgr.cfg.Name, mgr.cfg.joinCommand(intro.PeerAddr))
	}
	mgr.querier.contacts.add(intro.PeerAddr, intro.Cluster)
	mgr.wake()
	return nil
}

// status returns this node's response to a status query. A node that is not a member describes the cluster that it has
// found.
func (mgr *Manager) status() *status {
	s := &status{
		Starting: mgr.claimed.Load(),
		Node:     mgr.describe(),
		Gossip:   mgr.cfg.StartGossip != nil,
		Former:   mgr.formerID,

		RootPassword: new(mgr.cfg.ExpectsAuth()),
	}

	s.Found = s.Cluster
	s.FoundLineage = s.Lineage
	if s.Cluster == 0 {
		view := mgr.tracker.view.Load()
		s.HasData = mgr.hasData
		s.WasLearner = mgr.wasLearner
		s.Found = view.cluster
		s.FoundLineage = view.lineage
		s.Members = view.members
		s.Acceptor = mgr.bootstrapper.Acceptor()
	}

	mgr.mu.Lock()
	s.Replaces = mgr.entry.Replaces
	s.Waits = mgr.entry.failed
	mgr.mu.Unlock()
	member := mgr.Member()
	if member != nil && s.Cluster != 0 {
		member.fillStatus(s)
	}
	return s
}

// fillStatus sets the fields of s that only a member reports.
func (m *Member) fillStatus(s *status) {
	// Read these two fields first, so that the other fields are at least as new.
	s.Ready = m.replica.Ready()
	s.Applied = uint64(m.replica.Status().Applied)
	s.Members = m.nodes()
	s.Latency = m.replica.Latency()
	s.Leader = m.replica.Status().LeaderID == m.id
	s.Auth = m.replica.Access().Enabled
	s.NoLeader = m.replica.Status().LeaderID == 0
	s.Moving = m.replica.Roster().Moving()
	s.Registered = m.replica.Addresses().Registration()
	s.PeerAddr = m.replica.Addr() // read last, so that it is at least as new as Registered
	// A joining member is ready only once it has applied its own client URLs, and with them all earlier permission
	// changes.
	isPublishedSelf := func(n Node) bool { return n.Member == m.id && len(n.ClientURLs) > 0 }
	s.Ready = s.Ready && slices.ContainsFunc(s.Members, isPublishedSelf)
}
