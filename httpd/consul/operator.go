package consul

import (
	"context"
	"slices"
	"strconv"
	"time"

	"holdfast/httpd"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

// leaderAddr returns the peer address of the leader, or "" if there is no known leader.
func leaderAddr(m *node.Member) string {
	leader := m.Status().LeaderID
	servers, _ := m.Servers()
	for _, s := range servers {
		if s.ID == leader {
			return s.Addr
		}
	}
	return ""
}

func (h handler) leader(ctx *fasthttp.RequestCtx, r *httpd.Request, _ string) {
	addr := ""
	if m := h.node.Member(); m != nil {
		addr = leaderAddr(m)
	}
	sendJSON(ctx, addr)
}

// peers serves /v1/status/peers, which lists the peer addresses of all servers. The list is empty until this node has
// joined a cluster.
func (h handler) peers(ctx *fasthttp.RequestCtx, r *httpd.Request, _ string) {
	addrs := []string{}
	if m := h.node.Member(); m != nil {
		servers, _ := m.Servers()
		for _, s := range servers {
			addrs = append(addrs, s.Addr)
		}
	}
	sendJSON(ctx, addrs)
}

// server is an entry in the Raft configuration.
type server struct {
	ID              string
	Node            string
	Address         string
	Leader          bool
	ProtocolVersion string
	Voter           bool
	LastIndex       uint64
}

// configuration serves /v1/operator/raft/configuration, which lists the servers in the Raft configuration.
func (h handler) configuration(ctx *fasthttp.RequestCtx, _ *httpd.Request, view node.Replication) {
	nodes := h.node.Nodes()
	list := []server{}
	for _, s := range view.Servers {
		list = append(list, server{
			ID:              formatID(s.ID),
			Node:            findNode(nodes, s.ID).Name,
			Address:         s.Addr,
			Leader:          s.ID == view.LeaderID,
			ProtocolVersion: "3",
			Voter:           slices.Contains(view.Voters, s),
			LastIndex:       view.Contacts[s.ID].Index,
		})
	}
	sendJSON(ctx, map[string]any{"Servers": list, "Index": 0})
}

// findNode returns the node with the given member ID. If there is none, it returns an empty Node with status Failed.
func findNode(nodes []node.Info, id uint64) node.Info {
	if i := slices.IndexFunc(nodes, func(n node.Info) bool { return n.Member == id }); i >= 0 {
		return nodes[i]
	}
	return node.Info{Status: node.Failed}
}

// transfer serves /v1/operator/raft/transfer-leader. It transfers leadership to the voter named by the id parameter, or
// to any other voter if there is no such parameter.
func (h handler) transfer(ctx *fasthttp.RequestCtx, r *httpd.Request, view node.Replication) {
	var targetID uint64
	if idText := string(ctx.QueryArgs().Peek("id")); idText != "" {
		id, err := strconv.ParseUint(idText, 16, 64)
		isVoter := slices.ContainsFunc(view.Voters, func(v node.Peer) bool { return v.ID == id })
		switch {
		case err != nil || !isVoter:
			sendError(ctx, fasthttp.StatusInternalServerError, "Could not find address for server id "+idText)
			return
		case id == view.LeaderID:
			sendError(ctx, fasthttp.StatusInternalServerError, "cannot transfer leadership to itself")
			return
		}
		targetID = id
	}
	if err := r.Member.RequestTransfer(context.Background(), targetID); err != nil {
		sendIfError(ctx, err)
		return
	}
	sendJSON(ctx, map[string]bool{"Success": true})
}

// removePeer serves DELETE /v1/operator/raft/peer. It removes the server that the query names by either its hexadecimal
// ID or its address.
func (h handler) removePeer(ctx *fasthttp.RequestCtx, r *httpd.Request, _ string) {
	self := r.Member
	servers, _ := self.Servers()
	id := string(ctx.QueryArgs().Peek("id"))
	addr := string(ctx.QueryArgs().Peek("address"))
	switch {
	case id == "" && addr == "":
		sendError(ctx, fasthttp.StatusBadRequest,
			"Must specify either ?id with the server's ID or ?address with IP:port of peer to remove")
		return
	case id != "" && addr != "":
		sendError(ctx, fasthttp.StatusBadRequest, "Must specify only one of ?id or ?address")
		return
	}

	// A malformed ID is reported like an ID that matches no server.
	parsedID, parseErr := strconv.ParseUint(id, 16, 64)
	i := slices.IndexFunc(servers, func(s node.Peer) bool {
		if addr != "" {
			return s.Addr == addr
		}
		return parseErr == nil && s.ID == parsedID
	})
	switch {
	case i < 0 && id != "":
		sendError(ctx, fasthttp.StatusInternalServerError, `id "`+id+`" was not found in the Raft configuration`)
	case i < 0:
		sendError(ctx, fasthttp.StatusInternalServerError, `address "`+addr+`" was not found in the Raft configuration`)
	default:
		sendIfError(ctx, self.RemoveServer(context.Background(), r.Caller(), servers[i].ID))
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

// health reports the health of each server. It responds with status 429 if any server is unhealthy, as Consul does.
func (h handler) health(ctx *fasthttp.RequestCtx, _ *httpd.Request, view node.Replication) {
	nodes := h.node.Nodes()
	servers := []serverHealth{}
	allHealthy := true
	healthyVoters := 0
	for _, peer := range view.Servers {
		info := findNode(nodes, peer.ID)
		contact := view.Contacts[peer.ID]
		isVoter := slices.Contains(view.Voters, peer)
		allHealthy = allHealthy && contact.Healthy
		if contact.Healthy && isVoter {
			healthyVoters++
		}
		servers = append(servers, serverHealth{
			ID:          formatID(peer.ID),
			Name:        info.Name,
			Address:     peer.Addr,
			SerfStatus:  info.Status.String(),
			Version:     info.Build,
			Leader:      peer.ID == view.LeaderID,
			LastContact: contact.Since.String(),
			LastTerm:    contact.Term,
			LastIndex:   contact.Index,
			Healthy:     contact.Healthy,
			Voter:       isVoter,
			StableSince: view.LeaderSince.UTC(),
		})
	}
	quorum := len(view.Voters)/2 + 1
	tolerance := max(healthyVoters-quorum, 0)
	sendJSON(ctx, map[string]any{"Healthy": allHealthy, "FailureTolerance": tolerance, "Servers": servers})
	if !allHealthy {
		ctx.SetStatusCode(fasthttp.StatusTooManyRequests)
	}
}
