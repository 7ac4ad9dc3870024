package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/members"
	"holdfast/node/replica"
	"holdfast/transport"
	"holdfast/transport/fair"
)

// Nodes confirm what gossip suggests over [transport.ProtoNode]: one JSON request and one JSON response per
// connection. Dialing this protocol fails unless the other end has member credentials, so a response may be trusted.

const (
	maxRequestBytes  = 8 << 10
	maxResponseBytes = 1 << 20
	// maxCalls limits concurrent requests. Beyond it, the peer with the most loses its oldest.
	maxCalls = 256
	// callTimeout bounds one request, including a membership change.
	callTimeout = 10 * time.Second
)

// The operations. Client agents may use only opStatus and opHealth.
const (
	opStatus   = "status"
	opHealth   = "health"
	opAdmit    = "admit"
	opDescribe = "describe"
	// opIntroduce tells an idle server that an operator has connected the caller with it: see contacts.
	opIntroduce = "introduce"
)

type request struct {
	Op string `json:"op"`
	// Authorization is the join credential, in the form of the HTTP header.
	Authorization string `json:"authorization,omitempty"`
	// Member and PeerAddr identify the server to admit.
	Member   uint64 `json:"member,omitempty"`
	PeerAddr string `json:"peer_addr,omitempty"`
	// An introduction has the caller's PeerAddr, and the cluster that it belongs to or has found. Direct is false if the
	// caller only has the server in its join list.
	Cluster uint64         `json:"cluster,omitempty"`
	Lineage kernel.Lineage `json:"lineage,omitzero"`
	Direct  bool           `json:"direct,omitempty"`
}

type response struct {
	Error    string          `json:"error,omitempty"`
	Denied   bool            `json:"denied,omitempty"`    // the request needs root's consent
	NotReady bool            `json:"not_ready,omitempty"` // the cluster has no leader
	Result   json.RawMessage `json:"result,omitempty"`
}

// status is a node's description of itself and its cluster.
type status struct {
	Node
	Gossip bool // the node runs gossip
	// Found and FoundLineage identify the cluster that the node belongs to or has found. Members lists its members.
	Found        uint64
	FoundLineage kernel.Lineage
	Members      []Node
	// Replaces is [Entry.Replaces] of an idle server, and Former is Agent.former. Waits is set after a failed Entry: the server
	// must not be added. Starting is set once it has an identity.
	Replaces, Former uint64
	Waits, Starting  bool
	HasData          bool     // an idle server holds data from a cluster
	Acceptor         acceptor `json:",omitzero"`
	// The remaining fields are set by members. Unless Ready is set, authentication may be on although Auth is false.
	Auth, Ready, Leader bool
	Applied             uint64
	NoLeader            bool                // the member knows no leader
	Registered          members.LogPosition `json:",omitzero"` // only without a leader

	dialed string // the address at which the node responded
}

// Credential is root's password or token, which a joining server presents to a member.
type Credential struct {
	// Authorization has the form of the HTTP header. It is empty if there is no credential.
	Authorization string
	// NeedsTLS forbids sending it over a connection without TLS.
	NeedsTLS bool
}

var (
	// ErrNoConsent means that authentication is on and root has not approved a new member.
	ErrNoConsent = errors.New("authentication is enabled, so adding a server requires root credentials")
	// ErrClearText means that a credential was not sent because the peer connection is not encrypted.
	ErrClearText = errors.New("cannot send credentials over a peer connection without TLS; start all servers with peer TLS (see docs/tls.md), or run 'holdfast join' as root on a member")
)

// JoinHandler provides the parts of a join that belong to higher layers.
type JoinHandler struct {
	// Authorize verifies a credential, and returns a check for [replica.WithPermission]. It returns
	// [replica.ErrForbidden] if the credential is wrong.
	Authorize func(a *kernel.Access, authorization []byte, from net.Addr) (func(*kernel.Access) bool, error)
	// Describe returns the JSON for [Agent.DescribeCluster].
	Describe func(*replica.Replica) ([]byte, error)
}

// HandleJoins sets the handler for joining servers. Until then no join credential is accepted.
func (a *Agent) HandleJoins(h JoinHandler) { a.joins.Store(&h) }

// DescribeCluster returns the result of [JoinHandler.Describe] on the member at a peer address. The error wraps
// ErrNoConsent if authentication is on and the credential is not root's.
func (a *Agent) DescribeCluster(ctx context.Context, addr string, c Credential) (description json.RawMessage, err error) {
	err = a.callAs(ctx, addr, request{Op: opDescribe}, c, &description)
	return description, err
}

// callAs sends a request, and repeats it with the credential only if the cluster requires one.
func (a *Agent) callAs(ctx context.Context, addr string, q request, c Credential, result any) error {
	err := a.call(ctx, addr, q, false, result)
	if !errors.Is(err, ErrNoConsent) || c.Authorization == "" {
		return err
	}
	q.Authorization = c.Authorization
	if err = a.call(ctx, addr, q, c.NeedsTLS, result); errors.Is(err, ErrNoConsent) {
		return fmt.Errorf("%s rejected the credentials: %w", addr, err)
	}
	return err
}

func (a *Agent) call(ctx context.Context, addr string, q request, needsTLS bool, result any) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	self := transport.ClusterIdentity{FeatureLevel: kernel.BuildFeatureLevel}
	if q.Op == opHealth { // members of other clusters reject the connection
		self = a.FoundCluster()
	}
	c, _, err := transport.DialProto(ctx, a.cfg.Network, addr, transport.ProtoNode, self)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if needsTLS && !transport.IsTLS(c) {
		return ErrClearText
	}
	var r response
	if err = json.NewEncoder(c).Encode(q); err == nil {
		err = json.NewDecoder(io.LimitReader(c, maxResponseBytes)).Decode(&r)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("no response from %s: %w", addr, ctx.Err())
	case err != nil:
		return fmt.Errorf("no valid response from %s: %w", addr, err)
	case r.Denied:
		return ErrNoConsent
	case r.NotReady:
		return errNotReady
	case r.Error != "":
		return errors.New(r.Error)
	}
	return json.Unmarshal(r.Result, result)
}

// statusOf queries the node at a peer address.
func (a *Agent) statusOf(ctx context.Context, addr string) (*status, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	s := &status{dialed: addr}
	if err := a.call(ctx, addr, request{Op: opStatus}, false, s); err != nil {
		return nil, err
	}
	if err := cmp.Or(s.Validate(), a.checkDatacenter(&s.Node)); err != nil {
		return nil, err
	}
	return s, nil
}

// serveNodes serves the requests of other nodes until ctx ends.
func (a *Agent) serveNodes(ctx context.Context, l net.Listener) {
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	var mu sync.Mutex
	var calls fair.Shares[*call]
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		c, from := &call{Conn: conn}, fair.ClientAt(conn.RemoteAddr())
		if transport.IsAgent(conn) { // all client agents together get the share of one server
			from = fair.Client{Host: "agents", Origin: from.Host}
		}
		mu.Lock()
		if calls.Total() >= maxCalls {
			largest, _ := calls.Largest(from)
			for oldest := range largest {
				calls.Remove(oldest.share)
				a.wg.Go(func() { _ = oldest.Close() }) // closing TLS may block
				break
			}
		}
		c.share = calls.Add(from, c, 1)
		mu.Unlock()
		a.wg.Go(func() {
			a.serveNode(ctx, conn)
			mu.Lock()
			defer mu.Unlock()
			calls.Remove(c.share)
		})
	}
}

// call is the connection of a request that is being served.
type call struct {
	net.Conn
	share *fair.Share[*call]
}

func (a *Agent) serveNode(ctx context.Context, c net.Conn) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	var q request
	if json.NewDecoder(io.LimitReader(c, maxRequestBytes)).Decode(&q) != nil {
		return
	}
	var r response
	result, err := a.handle(ctx, c, &q)
	if err == nil {
		r.Result, err = json.Marshal(result)
	}
	if err != nil {
		r.Error, r.Denied, r.NotReady = err.Error(), errors.Is(err, replica.ErrForbidden), errors.Is(err, errNotReady)
	}
	_ = json.NewEncoder(c).Encode(r) // the caller retries
}

func (a *Agent) handle(ctx context.Context, c net.Conn, q *request) (any, error) {
	m, h := a.Member(), a.joins.Load()
	switch {
	case q.Op == opStatus:
		return a.status(), nil
	case q.Op != opHealth && transport.IsAgent(c):
		return nil, transport.ErrAgentCertificate
	case q.Op == opIntroduce:
		return struct{}{}, a.acceptIntroduction(q)
	case m == nil:
		return nil, errors.New("this node is not part of a cluster yet")
	case q.Op == opHealth:
		return m.replica.Health().Report(), nil
	case q.Op != opAdmit && q.Op != opDescribe:
		return nil, fmt.Errorf("unknown operation %.32q; upgrade all nodes to the same version", q.Op)
	case h == nil && (q.Op == opDescribe || q.Authorization != ""):
		return nil, errors.New("this member is still starting; try again")
	case q.Op == opAdmit && m.expects(q.Member, q.PeerAddr): // needs no leader
		return q.Member, nil
	}
	if err := m.catchUp(ctx); err != nil {
		return nil, err
	}
	if access := m.replica.Access(); access.Enabled && q.Authorization != "" {
		allowed, err := h.Authorize(access, []byte(q.Authorization), c.RemoteAddr())
		if err != nil {
			host, _, _ := net.SplitHostPort(c.RemoteAddr().String())
			a.warnf("rejected the join credentials of the node at %s: %v", host, err)
			return nil, err
		}
		ctx = replica.WithPermission(ctx, allowed)
	}
	if q.Op == opAdmit {
		return a.admit(ctx, m, q.PeerAddr, q.Member)
	}
	if !replica.Permitted(ctx, m.replica.Access()) {
		return nil, replica.ErrForbidden
	}
	description, err := h.Describe(m.replica)
	return json.RawMessage(description), err
}

func (a *Agent) status() *status {
	s := &status{Starting: a.found.Load(), Node: a.describe(), Gossip: a.cfg.StartGossip != nil, Former: a.former}
	if s.Found, s.FoundLineage = s.Cluster, s.Lineage; s.Cluster == 0 {
		v := a.view.Load()
		s.HasData = a.hasData
		s.Found, s.FoundLineage, s.Members, s.Acceptor = v.cluster, v.lineage, v.members, a.ownAcceptor()
	}
	a.mu.Lock()
	s.Replaces, s.Waits = a.entry.Replaces, a.entry.failed
	a.mu.Unlock()
	if m := a.Member(); m != nil && s.Cluster != 0 {
		// Read these two first: the other fields are then at least as new.
		s.Ready, s.Applied = m.replica.Ready(), uint64(m.replica.Status().Applied)
		s.Members, s.Leader = m.nodes(), m.replica.Status().LeaderID == m.id
		s.Auth, s.NoLeader = m.replica.Access().Enabled, m.replica.Status().LeaderID == 0
		if s.NoLeader {
			s.Registered = m.replica.Addresses().Registration()
		}
		// A joining member has all earlier permissions once it has applied its own client URLs.
		own := s.in(s.Members)
		s.Ready = s.Ready && own != nil && len(own.ClientURLs) > 0
	}
	return s
}
