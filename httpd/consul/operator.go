package consul

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/node/cluster"
	"holdfast/node/replica"
)

func leaderAddr(r *replica.Replica) string {
	leader := r.Status().LeaderID
	for _, s := range r.Servers() {
		if s.ID == leader {
			return s.Addr
		}
	}
	return ""
}

func (h *Handler) leader(_ context.Context, ctx *fasthttp.RequestCtx, _ string) {
	addr := ""
	if m := h.Agent.Member(); m != nil {
		addr = leaderAddr(m.Replica())
	}
	send(ctx, addr)
}

func (h *Handler) peers(_ context.Context, ctx *fasthttp.RequestCtx, _ string) {
	addrs := []string{}
	if m := h.Agent.Member(); m != nil {
		for _, s := range m.Replica().Servers() {
			addrs = append(addrs, s.Addr)
		}
	}
	send(ctx, addrs)
}

// server is a server of raft's configuration.
type server struct {
	ID              string
	Node            string
	Address         string
	Leader          bool
	ProtocolVersion string
	Voter           bool
	LastIndex       uint64
}

func (h *Handler) configuration(_ context.Context, ctx *fasthttp.RequestCtx, _ string) {
	r := h.replica(ctx)
	if r == nil {
		return
	}
	leader, voters, nodes := r.Status().LeaderID, r.Voters(), h.Agent.Nodes()
	list := []server{}
	for _, s := range r.Servers() {
		list = append(list, server{
			ID: formatID(s.ID), Node: find(nodes, s.ID).Name, Address: s.Addr, Leader: s.ID == leader, ProtocolVersion: "3",
			Voter: slices.Contains(voters, s), LastIndex: r.Contact(s.ID).Index,
		})
	}
	send(ctx, map[string]any{"Servers": list, "Index": 0})
}

// find returns the node of a member, or an empty one.
func find(nodes []cluster.Node, id uint64) cluster.Node {
	if i := slices.IndexFunc(nodes, func(n cluster.Node) bool { return n.Member == id }); i >= 0 {
		return nodes[i]
	}
	return cluster.Node{Status: cluster.Failed}
}

func (h *Handler) transfer(_ context.Context, ctx *fasthttp.RequestCtx, _ string) {
	r := h.replica(ctx)
	if r == nil {
		return
	}
	var to uint64
	if text := string(ctx.QueryArgs().Peek("id")); text != "" {
		id, err := strconv.ParseUint(text, 16, 64)
		known := slices.ContainsFunc(r.Voters(), func(v replica.Server) bool { return v.ID == id })
		switch {
		case err != nil || !known:
			fail(ctx, fasthttp.StatusInternalServerError, "Could not find address for server id "+text)
			return
		case id == r.Status().ID:
			fail(ctx, fasthttp.StatusInternalServerError, "cannot transfer leadership to itself")
			return
		}
		to = id
	}
	if err := r.TransferLeadership(to); err != nil {
		failWith(ctx, err)
		return
	}
	send(ctx, map[string]bool{"Success": true})
}

func (h *Handler) removePeer(work context.Context, ctx *fasthttp.RequestCtx, _ string) {
	r := h.replica(ctx)
	if r == nil {
		return
	}
	id, addr := string(ctx.QueryArgs().Peek("id")), string(ctx.QueryArgs().Peek("address"))
	switch {
	case id == "" && addr == "":
		fail(ctx, fasthttp.StatusBadRequest, "Must specify either ?id with the server's ID or ?address with IP:port of peer to remove")
		return
	case id != "" && addr != "":
		fail(ctx, fasthttp.StatusBadRequest, "Must specify only one of ?id or ?address")
		return
	}
	number, err := strconv.ParseUint(id, 16, 64)
	servers := r.Servers()
	i := slices.IndexFunc(servers, func(s replica.Server) bool { return addr != "" && s.Addr == addr || err == nil && s.ID == number })
	switch {
	case i < 0 && id != "":
		fail(ctx, fasthttp.StatusInternalServerError, `id "`+id+`" was not found in the Raft configuration`)
	case i < 0:
		fail(ctx, fasthttp.StatusInternalServerError, `address "`+addr+`" was not found in the Raft configuration`)
	default:
		if err := h.Agent.RemoveMember(work, servers[i].ID); err != nil {
			failWith(ctx, err)
		}
	}
}

// serverHealth is the state of a server as the leader sees it.
type serverHealth struct {
	ID          string
	Name        string
	Address     string
	SerfStatus  string
	Version     string
	Leader      bool
	LastContact string
	LastTerm    uint64
	LastIndex   uint64
	Healthy     bool
	Voter       bool
	StableSince time.Time
}

// health answers 429 if a server is not healthy, as Consul does.
func (h *Handler) health(_ context.Context, ctx *fasthttp.RequestCtx, _ string) {
	r := h.replica(ctx)
	if r == nil {
		return
	}
	status, voters, nodes := r.Status(), r.Voters(), h.Agent.Nodes()
	list, healthy, answering := []serverHealth{}, true, 0
	for _, s := range r.Servers() {
		n, c, voter := find(nodes, s.ID), r.Contact(s.ID), slices.Contains(voters, s)
		healthy = healthy && c.Answers
		if c.Answers && voter {
			answering++
		}
		list = append(list, serverHealth{
			ID: formatID(s.ID), Name: n.Name, Address: s.Addr, SerfStatus: n.Status.String(), Version: n.Build, Leader: s.ID == status.LeaderID,
			LastContact: c.Since.String(), LastTerm: c.Term, LastIndex: c.Index, Healthy: c.Answers, Voter: voter, StableSince: status.LeaderSince.UTC(),
		})
	}
	send(ctx, map[string]any{"Healthy": healthy, "FailureTolerance": max(answering-len(voters)/2-1, 0), "Servers": list})
	if !healthy {
		ctx.SetStatusCode(fasthttp.StatusTooManyRequests)
	}
}
