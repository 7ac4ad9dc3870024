package console

import (
	"slices"
	"strconv"
	"strings"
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
	Time          time.Time    `json:"time"`
	Name          string       `json:"name"`
	Health        health.State `json:"health"`
	Causes        []string     `json:"causes"`
	Caller        caller       `json:"caller"`
	Members       []member     `json:"members"`
	RecentOutages []string     `json:"recent_outages,omitempty"`
	// Started and Store are absent if the node has not joined a cluster.
	Started time.Time `json:"started,omitzero"`
	Store   *store    `json:"store,omitempty"`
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
	// RecoverableUntil is the time of the last point that the continuous backup can recover, according to the leader.
	RecoverableUntil time.Time `json:"recoverable_until,omitzero"`
	// BackupEndUnknown is set if there is a continuous backup, but no leader reports its end. LastSnapshot is then omitted,
	// because it would pass for that end.
	BackupEndUnknown bool `json:"backup_end_unknown,omitempty"`
}

func formatID(id uint64) string { return strconv.FormatUint(id, 16) }

// serveOverview serves /v1/overview. It responds with 200 even if the cluster is unhealthy.
func (h *handler) serveOverview(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	report := h.node.Health()
	response := overview{
		Name:          h.node.Self().Name,
		Health:        report.State,
		Causes:        report.Causes,
		RecentOutages: report.RecentOutages,
		Caller:        h.describeCaller(r),
		// An empty list must be encoded as [], not as null.
		Members: []member{},
	}
	if self := r.Member; self != nil {
		table, _ := self.Members()
		for _, memberHealth := range report.Members {
			response.Members = append(response.Members, describeMember(memberHealth, table))
		}
		slices.SortStableFunc(response.Members, func(a, b member) int { return strings.Compare(a.Name, b.Name) })
		metrics := self.Metrics()
		stats := h.node.Stats()
		response.Started = metrics.Started
		response.Store = describeStore(&metrics, &stats, report.Backup)
	}
	response.Time = time.Now()
	httpd.SendJSON(ctx, fasthttp.StatusOK, response)
}

// describeCaller returns the name of the user who sent the request, and the permissions of all of their roles.
func (h *handler) describeCaller(r *httpd.Request) caller {
	access := r.Access()
	requester := r.Caller()
	described := caller{
		AuthEnabled: access.Enabled,
		GuestAccess: auth.GuestAccessOf(access),
		V2:          []permission{},
		V3:          []permission{},
	}
	described.Root = h.node.Check(access, requester, node.Root) == nil
	if access.Enabled {
		described.Name = h.node.NameOf(access, requester)
	}
	for _, name := range h.node.Roles(access, requester) {
		role := access.Role(name)
		if role == nil { // the root role is built in
			continue
		}
		for _, pattern := range role.Read {
			described.V2 = append(described.V2, permission{Key: []byte(pattern), Read: true})
		}
		for _, pattern := range role.Write {
			described.V2 = append(described.V2, permission{Key: []byte(pattern), Write: true})
		}
		for _, p := range role.Ranges {
			described.V3 = append(described.V3, permission{
				Key:   []byte(p.Key),
				End:   []byte(p.End),
				Read:  p.Read,
				Write: p.Write,
			})
		}
	}
	return described
}

// describeMember combines a member's health with its URLs from the member table.
func describeMember(reported health.Member, table []kernel.Member) member {
	described := member{
		ID:         formatID(reported.ID),
		Name:       reported.Name,
		State:      reported.State,
		Leader:     reported.Leader,
		Voter:      reported.Voter,
		PeerURLs:   []string{},
		ClientURLs: []string{},
	}
	if i := slices.IndexFunc(table, func(entry kernel.Member) bool { return entry.ID == reported.ID }); i >= 0 {
		described.PeerURLs = append(described.PeerURLs, table[i].PeerURLs...)
		described.ClientURLs = append(described.ClientURLs, table[i].ClientURLs...)
	}
	if progress := reported.Replication; progress != nil {
		described.Replication = &replication{
			Term:        progress.Term,
			Lag:         progress.Lag,
			LastContact: progress.LastContact.Milliseconds(),
		}
	}
	return described
}

// describeStore converts the metrics of the member and its node to the store section of the overview. backup is the leader's
// report, or nil.
func describeStore(metrics *node.Metrics, stats *node.Stats, backup *health.Backup) *store {
	storeMetrics := &metrics.Store
	described := &store{
		Size:         storeMetrics.Usage.Size,
		Quota:        storeMetrics.Usage.Quota,
		V2Keys:       storeMetrics.Nodes,
		V3Keys:       storeMetrics.V3Keys,
		Leases:       storeMetrics.Leases,
		Index:        uint64(storeMetrics.Index),
		Revision:     storeMetrics.Revision,
		LastBackup:   stats.LastBackup,
		LastSnapshot: stats.LastSnapshot,
	}
	switch {
	case backup != nil && len(backup.Ranges) > 0:
		described.RecoverableUntil = backup.Ranges[len(backup.Ranges)-1].Last.Time
	case stats.LogInterval > 0 && !stats.LastSnapshot.IsZero():
		described.BackupEndUnknown = true
		described.LastSnapshot = time.Time{}
	}
	return described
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
	ID          string             `json:"id"`
	Name        string             `json:"name"`
	Role        string             `json:"role"`
	Status      string             `json:"status"`
	Version     string             `json:"version"`
	Certificate health.Certificate `json:"certificate,omitzero"`
}

// serveNodes serves /v1/overview/nodes from a cache, which it refreshes after nodeListTTL.
func (h *handler) serveNodes(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	isRoot := h.node.Check(r.Access(), r.Caller(), node.Root) == nil
	cache := &h.nodes
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if time.Since(cache.updated) >= nodeListTTL {
		var certificates map[uint64]health.Certificate
		if r.Member != nil {
			certificates = r.Member.Certificates()
		}
		cache.nodes = nil
		for _, n := range h.node.Nodes() {
			cache.nodes = append(cache.nodes, knownNode{
				ID:          formatID(n.Member),
				Name:        n.Name,
				Role:        string(n.Role),
				Status:      n.Status.String(),
				Version:     n.Build,
				Certificate: certificates[n.Member],
			})
		}
		cache.updated = time.Now()
	}
	// As in Consul's API, only the root role may list client agents.
	nodes := slices.DeleteFunc(slices.Clone(cache.nodes), func(n knownNode) bool {
		return !isRoot && n.Role != string(node.RoleServer)
	})
	httpd.SendJSON(ctx, fasthttp.StatusOK, map[string]any{"nodes": nodes})
}
