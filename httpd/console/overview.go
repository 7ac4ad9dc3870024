package console

import (
	"slices"
	"strconv"
	"sync"
	"time"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/auth"
	"holdfast/node/health"

	"github.com/valyala/fasthttp"
)

// overview is the response of /v1/overview. The OpenAPI document describes the fields.
type overview struct {
	Time         time.Time     `json:"time"`
	Name         string        `json:"name"`
	Health       health.State  `json:"health"`
	Causes       []string      `json:"causes"`
	Caller       caller        `json:"caller"`
	Certificates []certificate `json:"certificates"`
	Members      []member      `json:"members"`
	Events       []event       `json:"events"`
	// Store and Counters are absent if the node has not joined a cluster.
	Store    *store    `json:"store,omitempty"`
	Counters *counters `json:"counters,omitempty"`
}

// caller describes the permissions of the request. The console starts a restricted user's key browser at the keys that
// the user may read.
type caller struct {
	AuthEnabled bool              `json:"auth_enabled"`
	GuestAccess *auth.GuestAccess `json:"guest_access,omitempty"`
	Name        string            `json:"name"`
	Root        bool              `json:"root"`
	V2          []permission      `json:"v2"`
	V3          []permission      `json:"v3"`
}

// permission is a v2 pattern or a v3 range.
type permission struct {
	Key   []byte `json:"key"`
	End   []byte `json:"range_end,omitempty"`
	Read  bool   `json:"read"`
	Write bool   `json:"write"`
}

type certificate struct {
	Name    string    `json:"name"`
	Expires time.Time `json:"expires"`
}

type member struct {
	ID          string             `json:"id"`
	Name        string             `json:"name"`
	PeerURLs    []string           `json:"peer_urls"`
	ClientURLs  []string           `json:"client_urls"`
	State       health.MemberState `json:"state"`
	Leader      bool               `json:"leader"`
	Voter       bool               `json:"voter"`
	Replication *replication       `json:"replication,omitempty"`
}

type replication struct {
	Term        uint64 `json:"term"`
	Lag         uint64 `json:"lag"`
	LastContact int64  `json:"last_contact_ms"`
}

type event struct {
	Time     time.Time `json:"time"`
	Kind     string    `json:"kind"`
	ID       string    `json:"id"`
	Name     string    `json:"name,omitempty"`
	PeerURLs []string  `json:"peer_urls,omitempty"`
	Term     uint64    `json:"term,omitempty"`
}

type store struct {
	Size         int64     `json:"size_bytes"`
	Quota        int64     `json:"quota_bytes"`
	V2Keys       int       `json:"v2_keys"`
	V3Keys       int       `json:"v3_keys"`
	Leases       int       `json:"leases"`
	Index        uint64    `json:"index,string"`
	Revision     int64     `json:"revision,string"`
	LastBackup   time.Time `json:"last_backup,omitzero"`
	LastSnapshot time.Time `json:"last_snapshot,omitzero"`
}

// counters are cumulative since Started, except for Watches.
type counters struct {
	Started  time.Time `json:"started"`
	Watches  uint64    `json:"watches"`
	Requests histogram `json:"requests"`
	Fsyncs   histogram `json:"fsyncs"`
}

// histogram is the JSON form of a [node.Histogram] of durations.
type histogram struct {
	Bounds []uint64 `json:"bounds_ns"`
	Counts []uint64 `json:"counts"`
}

func (h *histogram) add(other node.Histogram) {
	if h.Counts == nil {
		h.Bounds = other.Bounds
		h.Counts = make([]uint64, len(other.Counts))
	}
	for i, count := range other.Counts {
		h.Counts[i] += count
	}
}

func formatID(id uint64) string { return strconv.FormatUint(id, 16) }

// serveOverview serves /v1/overview. It responds with 200 even if the cluster is unhealthy.
func (h *handler) serveOverview(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	report := h.node.Health()
	o := overview{
		Name: h.node.Self().Name, Health: report.State, Causes: report.Causes, Caller: h.describeCaller(r),
		Certificates: []certificate{}, Members: []member{}, Events: []event{},
	}
	if h.cfg.Certificates != nil {
		for _, e := range h.cfg.Certificates() {
			o.Certificates = append(o.Certificates, certificate{Name: e.Name, Expires: e.NotAfter})
		}
	}
	if m := r.Member; m != nil {
		table, _ := m.Members()
		for _, seen := range report.Members {
			o.Members = append(o.Members, describeMember(seen, table))
		}
		for _, e := range m.Events() {
			o.Events = append(o.Events, event{
				Time:     e.Time,
				Kind:     string(e.Kind),
				ID:       formatID(e.Member.ID),
				Name:     e.Member.Name,
				PeerURLs: e.Member.PeerURLs,
				Term:     e.Term,
			})
		}
		metrics := m.Metrics()
		stats := h.server.Stats()
		o.Store, o.Counters = measure(&metrics, &stats)
	}
	o.Time = time.Now()
	httpd.SendJSON(ctx, fasthttp.StatusOK, o)
}

func (h *handler) describeCaller(r *httpd.Request) caller {
	a := r.Access()
	who := r.Caller()
	c := caller{AuthEnabled: a.Enabled, GuestAccess: auth.GuestAccessOf(a), V2: []permission{}, V3: []permission{}}
	c.Root = h.node.Check(a, who, node.Root) == nil
	if a.Enabled {
		c.Name = h.node.NameOf(a, who)
	}
	for _, name := range h.node.Roles(a, who) {
		role := a.Role(name)
		if role == nil { // the root role is built in
			continue
		}
		for _, pattern := range role.Read {
			c.V2 = append(c.V2, permission{Key: []byte(pattern), Read: true})
		}
		for _, pattern := range role.Write {
			c.V2 = append(c.V2, permission{Key: []byte(pattern), Write: true})
		}
		for _, p := range role.Ranges {
			c.V3 = append(c.V3, permission{Key: []byte(p.Key), End: []byte(p.End), Read: p.Read, Write: p.Write})
		}
	}
	return c
}

func describeMember(seen health.Member, table []kernel.Member) member {
	m := member{
		ID:         formatID(seen.ID),
		Name:       seen.Name,
		State:      seen.State,
		Leader:     seen.Leader,
		Voter:      seen.Voter,
		PeerURLs:   []string{},
		ClientURLs: []string{},
	}
	if i := slices.IndexFunc(table, func(k kernel.Member) bool { return k.ID == seen.ID }); i >= 0 {
		m.PeerURLs = append(m.PeerURLs, table[i].PeerURLs...)
		m.ClientURLs = append(m.ClientURLs, table[i].ClientURLs...)
	}
	if r := seen.Replication; r != nil {
		m.Replication = &replication{Term: r.Term, Lag: r.Lag, LastContact: r.LastContact.Milliseconds()}
	}
	return m
}

func measure(m *node.Metrics, http *httpd.Stats) (*store, *counters) {
	c := &counters{Started: m.Started, Watches: m.Watchers.Now + m.V3Watches.Now}
	c.Fsyncs.add(m.SyncTime)
	for _, latency := range http.Latency {
		c.Requests.add(latency)
	}
	for _, method := range http.GRPC.Methods {
		c.Requests.add(method.Latency.Read())
	}
	s := &m.Store
	return &store{
		Size:         s.Usage.Size,
		Quota:        s.Usage.Quota,
		V2Keys:       s.Nodes,
		V3Keys:       s.V3Keys,
		Leases:       s.Leases,
		Index:        uint64(s.Index),
		Revision:     s.Revision,
		LastBackup:   http.LastBackup,
		LastSnapshot: http.LastSnapshot,
	}, c
}

// nodeListTTL is how long a nodeList is cached, because computing it may query every member.
const nodeListTTL = 2 * time.Second

// nodeList caches the response of /v1/overview/nodes. It is separate from the overview, which must not wait for a
// member that does not respond.
type nodeList struct {
	mu      sync.Mutex
	updated time.Time
	nodes   []knownNode
}

type knownNode struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Role    string `json:"role"`
	Status  string `json:"status"`
	Version string `json:"version"`
}

func (h *handler) serveNodes(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	root := h.node.Check(r.Access(), r.Caller(), node.Root) == nil
	list := &h.nodes
	list.mu.Lock()
	defer list.mu.Unlock()
	if time.Since(list.updated) >= nodeListTTL {
		list.nodes = nil
		for _, n := range h.node.Nodes() {
			list.nodes = append(list.nodes, knownNode{
				ID:      formatID(n.Member),
				Name:    n.Name,
				Role:    string(n.Role),
				Status:  n.Status.String(),
				Version: n.Build,
			})
		}
		list.updated = time.Now()
	}
	// As in Consul's API, only the root role may list client agents.
	nodes := slices.DeleteFunc(slices.Clone(list.nodes), func(n knownNode) bool {
		return !root && n.Role != string(node.RoleServer)
	})
	httpd.SendJSON(ctx, fasthttp.StatusOK, map[string]any{"nodes": nodes})
}
