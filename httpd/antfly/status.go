package antfly

import (
	"context"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/credentials"
	"holdfast/node/backup"
	"holdfast/node/replica"
)

// status is the answer to GET /status. Antfly has the first four fields.
type status struct {
	Health      replica.HealthState `json:"health"`
	Message     string              `json:"message"`
	AuthEnabled bool                `json:"auth_enabled"`
	SwarmMode   bool                `json:"swarm_mode"` // there is exactly one voter
	Causes      []string            `json:"causes"`     // the parts of the message
	Members     []member            `json:"members"`
	// Confirmed is [replica.Health.Confirmed].
	Confirmed bool `json:"confirmed,omitempty"`
	// Restore is the last restore of tables, null without one, and while authentication is on.
	Restore *backup.RestoreProgress `json:"restore"`
	// GuestAccess is present while authentication is on.
	GuestAccess *credentials.GuestAccess `json:"guest_access,omitempty"`
}

type member struct {
	Name    string              `json:"name"`
	UID     uint64              `json:"uid"`
	Address string              `json:"address"`
	State   replica.MemberState `json:"state"`
	Leader  bool                `json:"leader"`
	Voter   bool                `json:"voter"`
}

// status answers with 200 in every state: otherwise "unhealthy" and "unknown" could not be read.
func (h *Handler) status(_ context.Context, ctx *fasthttp.RequestCtx, _ string) {
	health := h.Health()
	answer := status{
		Health: health.State, Message: health.Message(), SwarmMode: health.Voters() == 1, Causes: health.Causes, Members: []member{},
		Confirmed: health.Confirmed,
	}
	if v := h.Applied(); v != nil {
		answer.GuestAccess = credentials.GuestAccessOf(v.Access)
		// Everybody may ask for the status, and the restore names tables. With users, GET /restore has it for root.
		if answer.AuthEnabled = v.Access.Enabled; !answer.AuthEnabled {
			answer.Restore = backup.LastRestore(v)
		}
	}
	for _, m := range health.Members {
		answer.Members = append(answer.Members, member{Name: m.Name, UID: m.UID, Address: m.Addr, State: m.State, Leader: m.Leader, Voter: m.Voter})
	}
	send(ctx, fasthttp.StatusOK, answer)
}
