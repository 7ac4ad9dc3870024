package antfly

import (
	"fmt"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/auth"
	"holdfast/node/backup/tables"
	"holdfast/node/health"
	"holdfast/transport"

	"github.com/valyala/fasthttp"
)

// status is the response to GET /status. The first four fields are Antfly's.
type status struct {
	Health      health.State `json:"health"`
	Message     string       `json:"message"`
	AuthEnabled bool         `json:"auth_enabled"`
	SwarmMode   bool         `json:"swarm_mode"` // there is exactly one voter
	Causes      []string     `json:"causes"`     // the parts of the message
	Members     []member     `json:"members"`
	// ClusterID and Lineage identify the cluster. They are absent until the node has learned both.
	ClusterID string `json:"cluster_id,omitempty"`
	Lineage   string `json:"lineage_id,omitempty"`
	// RecentOutages is copied from [health.Report.RecentOutages].
	RecentOutages []string `json:"recent_outages,omitempty"`
	// Backup is copied from [health.Report.Backup].
	Backup *health.Backup `json:"backup,omitempty"`
	// Confirmed is copied from [health.Report.Confirmed].
	Confirmed bool `json:"confirmed,omitempty"`
	// Restore is the most recent table restore. It is null if there was none, or if authentication is enabled.
	Restore *tables.RestoreProgress `json:"restore"`
	// GuestAccess is present while authentication is on.
	GuestAccess *auth.GuestAccess `json:"guest_access,omitempty"`
}

type member struct {
	Name           string             `json:"name"`
	UID            uint64             `json:"uid"`
	Address        string             `json:"address"`
	State          health.MemberState `json:"state"`
	Leader         bool               `json:"leader"`
	Voter          bool               `json:"voter"`
	Learner        bool               `json:"learner,omitempty"`
	DiskNearlyFull bool               `json:"disk_nearly_full,omitempty"`
}

// serveStatus serves GET /status. It responds with 200 in every state, because clients could not read "unhealthy" or
// "unknown" otherwise. With fresh=true, the leader contacts all members first.
func serveStatus(ctx *fasthttp.RequestCtx, r *httpd.Request, n *node.Node) {
	switch {
	case !ctx.IsGet():
		sendMethodNotAllowed(ctx, "GET")
	case r.Member == nil:
		httpd.SendJSON(ctx, fasthttp.StatusOK, newStatus(n.Health(), nil, foundCluster(n)))
	case ctx.QueryArgs().GetBool("fresh"):
		httpd.SendJSON(ctx, fasthttp.StatusOK, newStatus(r.Member.FreshHealth(), r.Member.Applied(), r.Member.Identity()))
	default:
		httpd.SendJSON(ctx, fasthttp.StatusOK, newStatus(n.Health(), r.Member.Applied(), r.Member.Identity()))
	}
}

// foundCluster returns the cluster of a client agent, or the zero value for an idle server.
func foundCluster(n *node.Node) transport.ClusterIdentity {
	if upstream := n.Upstream(); upstream != nil {
		return upstream.FoundCluster()
	}
	return transport.ClusterIdentity{}
}

// newStatus builds the response to GET /status. view is the member's applied state, or nil.
func newStatus(report health.Report, view *kernel.View, cluster transport.ClusterIdentity) status {
	response := status{
		Health:        report.State,
		Message:       report.Message(),
		SwarmMode:     report.Voters() == 1,
		Causes:        report.Causes,
		Members:       []member{},
		Confirmed:     report.Confirmed,
		RecentOutages: report.RecentOutages,
		Backup:        report.Backup,
	}
	if cluster.HasLineage() {
		response.ClusterID = fmt.Sprintf("%x", cluster.Cluster)
		response.Lineage = fmt.Sprintf("%x", cluster.Lineage)
	}
	if view != nil {
		response.GuestAccess = auth.GuestAccessOf(view.Access)
		response.AuthEnabled = view.Access.Enabled
		// Any user may read the status, but table names are only for root, which can use GET /restore.
		if !response.AuthEnabled {
			response.Restore = tables.LastRestore(view)
		}
	}
	for _, m := range report.Members {
		response.Members = append(response.Members, member{
			Name:           m.Name,
			UID:            m.UID,
			Address:        m.Addr,
			State:          m.State,
			Leader:         m.Leader,
			Voter:          m.Voter,
			Learner:        m.Learner,
			DiskNearlyFull: m.DiskNearlyFull,
		})
	}
	return response
}
