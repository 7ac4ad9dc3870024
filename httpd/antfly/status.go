package antfly

import (
	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/auth"
	"holdfast/node/backup"
	"holdfast/node/health"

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
	// Confirmed is copied from [health.Report.Confirmed].
	Confirmed bool `json:"confirmed,omitempty"`
	// Restore is the most recent table restore. It is null if there was none, or if authentication is enabled.
	Restore *backup.RestoreProgress `json:"restore"`
	// GuestAccess is present while authentication is on.
	GuestAccess *auth.GuestAccess `json:"guest_access,omitempty"`
}

type member struct {
	Name    string             `json:"name"`
	UID     uint64             `json:"uid"`
	Address string             `json:"address"`
	State   health.MemberState `json:"state"`
	Leader  bool               `json:"leader"`
	Voter   bool               `json:"voter"`
	Learner bool               `json:"learner,omitempty"`
}

// serveStatus serves GET /status. It responds with 200 in every state, because clients could not read "unhealthy" or
// "unknown" otherwise. With fresh=true, the leader contacts all members first.
func serveStatus(ctx *fasthttp.RequestCtx, r *httpd.Request, n *node.Node) {
	switch {
	case !ctx.IsGet():
		methodNotAllowed(ctx, "GET")
	case r.Member == nil:
		httpd.SendJSON(ctx, fasthttp.StatusOK, newStatus(n.Health(), nil))
	case ctx.QueryArgs().GetBool("fresh"):
		httpd.SendJSON(ctx, fasthttp.StatusOK, newStatus(r.Member.FreshHealth(), r.Member.Applied()))
	default:
		httpd.SendJSON(ctx, fasthttp.StatusOK, newStatus(n.Health(), r.Member.Applied()))
	}
}

// newStatus builds the response to GET /status. v is the member's applied state, or nil.
func newStatus(health health.Report, v *kernel.View) status {
	s := status{
		Health:    health.State,
		Message:   health.Message(),
		SwarmMode: health.Voters() == 1,
		Causes:    health.Causes,
		Members:   []member{},
		Confirmed: health.Confirmed,
	}
	if v != nil {
		s.GuestAccess = auth.GuestAccessOf(v.Access)
		s.AuthEnabled = v.Access.Enabled
		// Any user may read the status, but table names are only for root, which can use GET /restore.
		if !s.AuthEnabled {
			s.Restore = backup.LastRestore(v)
		}
	}
	for _, m := range health.Members {
		s.Members = append(s.Members, member{
			Name:    m.Name,
			UID:     m.UID,
			Address: m.Addr,
			State:   m.State,
			Leader:  m.Leader,
			Voter:   m.Voter,
			Learner: m.Learner,
		})
	}
	return s
}
