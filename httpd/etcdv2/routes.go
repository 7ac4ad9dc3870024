package etcdv2

import (
	"strconv"
	"strings"
	"sync"

	"holdfast/httpd"
	"holdfast/kernel/access"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

const (
	keysPrefix    = "/v2/keys"
	membersPrefix = "/v2/members"
	authPrefix    = "/v2/auth"
	usagePrefix   = "/v2/usage"
)

type handler struct {
	node *node.Node
	// clusterID returns the value of X-Etcd-Cluster-Id. It must not be called before the node is a member.
	clusterID func() []byte
}

// API returns the routes of the API for a node.
func API(n *node.Node) *httpd.API {
	h := &handler{
		node:      n,
		clusterID: sync.OnceValue(func() []byte { return strconv.AppendUint(nil, n.Member().Status().ClusterID, 16) }),
	}
	always := func(*fasthttp.RequestCtx) bool { return true }
	public := func(path string, serve httpd.Handler) httpd.Route {
		return httpd.Route{Path: path, Read: node.Public, Write: node.Public, Serve: serve}
	}
	withTextErrors := func(route httpd.Route) httpd.Route {
		route.Error = httpd.SendText
		return route
	}
	accessRoute := func(c collection) httpd.Route {
		return httpd.Route{
			Path:       authPrefix + c.path,
			Subtree:    true,
			Read:       node.Root,
			Write:      node.Root,
			Serve:      c.serve,
			NeedsReady: always,
			Redact:     redact(c.exists),
		}
	}
	return &httpd.API{
		Routes: []httpd.Route{
			{
				Path:    keysPrefix,
				Subtree: true,
				Read:    node.PerKey,
				Write:   node.PerKey,
				Serve:   h.serveKeys,
				Error:   sendKeysFailure,
				IsWatch: isWatch,
			},
			{
				Path:       membersPrefix,
				Subtree:    true,
				Read:       node.Public,
				Write:      node.Root,
				Serve:      h.serveMembers,
				NeedsReady: always,
			},
			withTextErrors(public("/v2/machines", h.serveMachines)),
			public("/v2/stats/store", serveStats(h.storeStats)),
			public("/v2/stats/self", serveStats(selfStats)),
			public("/v2/stats/leader", serveStats(leaderStats)),
			{
				Path:       authPrefix + "/enable",
				Read:       node.Public,
				Write:      node.Root,
				Serve:      h.serveAuthEnable,
				NeedsReady: always,
			},
			accessRoute(collection{path: "/users", nameField: "user", exists: userExists, serveList: h.serveUsers, serveElement: h.serveUser}),
			accessRoute(collection{path: "/roles", nameField: "role", exists: roleExists, serveList: h.serveRoles, serveElement: h.serveRole}),
			accessRoute(collection{path: "/tokens", exists: tokenExists, serveList: h.serveTokens, serveElement: h.serveToken}),
			{Path: "/v2/quota", Read: node.AnyUser, Write: node.Root, Serve: serveQuota, NeedsReady: always},
			{
				Path:       usagePrefix,
				Subtree:    true,
				Read:       node.Root,
				Write:      node.Root,
				Serve:      serveUsage(httpd.NewQueue()),
				NeedsReady: always,
			},
			withTextErrors(public("/version", h.serveVersion)),
		},
		Etcd:  true,
		Error: sendMessage,
		Deny: func(ctx *fasthttp.RequestCtx, _ *httpd.Request, _ int) {
			sendMessage(ctx, fasthttp.StatusUnauthorized, errDenied.Cause)
		},
	}
}

// redact hides the name of a user, role or token that does not exist, because it could be a mistyped password or token.
func redact(exists func(*access.Access, string) bool) func(*httpd.Request) string {
	return func(r *httpd.Request) string {
		name, hasName := strings.CutPrefix(string(r.Path), r.Route.Path+"/")
		if hasName && !exists(r.Access(), name) {
			return r.Route.Path + "/?"
		}
		return string(r.Path)
	}
}

// userExists, roleExists and tokenExists report whether a collection has an element.
func userExists(a *access.Access, name string) bool { return a.User(name) != nil }
func roleExists(a *access.Access, name string) bool {
	return name == access.RootName || a.Role(name) != nil
}
func tokenExists(a *access.Access, id string) bool { return a.Token(id) != nil }

// setClusterID sets the X-Etcd-Cluster-Id header of the response.
func (h *handler) setClusterID(ctx *fasthttp.RequestCtx) {
	ctx.Response.Header.SetCanonical(headerClusterID, h.clusterID())
}
