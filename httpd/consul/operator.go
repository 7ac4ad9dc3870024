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
	send(ctx, addr)
}

func (h handler) peers(ctx *fasthttp.RequestCtx, r *httpd.Request, _ string) {
	addrs := []string{}
	if m := h.node.Member(); m != nil {
		servers, _ := m.Servers()
		for _, s := range servers {
			addrs = append(addrs, s.Addr)
		}
	}
	send(ctx, addrs)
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
	send(ctx, map[string]any{"Servers": list, "Index": 0})
}

// findNode returns the node with the given member ID. If there is none, it returns an empty Node with status Failed.
func findNode(nodes []node.Info, id uint64) node.Info {
	if i := slices.IndexFunc(nodes, func(n node.Info) bool { return n.Member == id }); i >= 0 {
		return nodes[i]
	}
	return node.Info{Status: node.Failed}
}

func (h handler) transfer(ctx *fasthttp.RequestCtx, r *httpd.Request, view node.Replication) {
	var to uint64
	if text := string(ctx.QueryArgs().Peek("id")); text != "" {
		id, err := strconv.ParseUint(text, 16, 64)
		known := slices.ContainsFunc(view.Voters, func(v node.Peer) bool { return v.ID == id })
		switch {
		case err != nil || !known:
			fail(ctx, fasthttp.StatusInternalServerError, "Could not find address for server id "+text)
			return
		case id == view.LeaderID:
			fail(ctx, fasthttp.StatusInternalServerError, "cannot transfer leadership to itself")
			return
		}
		to = id
	}
	if err := r.Member.RequestTransfer(context.Background(), to); err != nil {
		failWith(ctx, err)
		return
	}
	send(ctx, map[string]bool{"Success": true})
}

func (h handler) removePeer(ctx *fasthttp.RequestCtx, r *httpd.Request, _ string) {
	m := r.Member
	servers, _ := m.Servers()
	id := string(ctx.QueryArgs().Peek("id"))
	addr := string(ctx.QueryArgs().Peek("address"))
	switch {
	case id == "" && addr == "":
		fail(ctx, fasthttp.StatusBadRequest,
			"Must specify either ?id with the server's ID or ?address with IP:port of peer to remove")
		return
	case id != "" && addr != "":
		fail(ctx, fasthttp.StatusBadRequest, "Must specify only one of ?id or ?address")
		return
	}
	number, err := strconv.ParseUint(id, 16, 64)
	i := slices.IndexFunc(servers, func(s node.Peer) bool {
		if addr != "" {
			return s.Addr == addr
		}
		return err == nil && s.ID == number
	})
	switch {
	case i < 0 && id != "":
		fail(ctx, fasthttp.StatusInternalServerError, `id "`+id+`" was not found in the Raft configuration`)
	case i < 0:
		fail(ctx, fasthttp.StatusInternalServerError, `address "`+addr+`" was not found in the Raft configuration`)
	default:
		failWith(ctx, m.RemoveServer(context.Background(), r.Caller(), servers[i].ID))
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
	list := []serverHealth{}
	healthy := true
	responsive := 0
	for _, s := range view.Servers {
		n := findNode(nodes, s.ID)
		c := view.Contacts[s.ID]
		voter := slices.Contains(view.Voters, s)
		healthy = healthy && c.Responsive
		if c.Responsive && voter {
			responsive++
		}
		list = append(list, serverHealth{
			ID:          formatID(s.ID),
			Name:        n.Name,
			Address:     s.Addr,
			SerfStatus:  n.Status.String(),
			Version:     n.Build,
			Leader:      s.ID == view.LeaderID,
			LastContact: c.Since.String(),
			LastTerm:    c.Term,
			LastIndex:   c.Index,
			Healthy:     c.Responsive,
			Voter:       voter,
			StableSince: view.LeaderSince.UTC(),
		})
	}
	quorum := len(view.Voters)/2 + 1
	tolerance := max(responsive-quorum, 0)
	send(ctx, map[string]any{"Healthy": healthy, "FailureTolerance": tolerance, "Servers": list})
	if !healthy {
		ctx.SetStatusCode(fasthttp.StatusTooManyRequests)
	}
}
