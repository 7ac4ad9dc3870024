package httpd

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"holdfast/kernel"
	"holdfast/node/replica"
)

const (
	membersPrefix  = "/v2/members"
	membersMethods = "GET,POST,DELETE,PUT"
)

// member is a cluster member in the JSON of the members API.
type member struct {
	ID         string   `json:"id"`
	Name       string   `json:"name"`
	PeerURLs   []string `json:"peerURLs"`
	ClientURLs []string `json:"clientURLs"`
}

func newMember(m *kernel.Member) member {
	// Lists are never null.
	return member{
		ID: strconv.FormatUint(m.ID, 16), Name: m.Name,
		PeerURLs: append([]string{}, m.PeerURLs...), ClientURLs: append([]string{}, m.ClientURLs...),
	}
}

// members returns the members of the cluster as this member knows them, sorted by id. At the first
// start of a cluster it waits until they are known, as etcd does.
func (s *Server) members() ([]kernel.Member, error) {
	members, version := s.replica.Members()
	if version != "" {
		return members, nil
	}
	if !s.replica.WaitReady(s.replica.RequestTimeout()) {
		return nil, replica.ErrNotReady
	}
	members, _ = s.replica.Members()
	return members, nil
}

func (s *Server) serveMembers(ctx *fasthttp.RequestCtx, x *requestState) {
	method := string(ctx.Method())
	switch method {
	case "GET", "POST", "DELETE", "PUT":
	default:
		methodNotAllowed(ctx, membersMethods)
		return
	}
	ctx.Response.Header.SetCanonical(headerClusterID, s.clusterID)
	members, err := s.members()
	if err != nil {
		sendMessage(ctx, fasthttp.StatusServiceUnavailable, errorOf(err).Cause)
		return
	}
	rest := strings.TrimPrefix(string(x.path[len(membersPrefix):]), "/")
	switch method {
	case "GET":
		s.getMembers(ctx, x, members, rest)
	default:
		s.changeMembers(ctx, x, method, rest)
	}
}

func (s *Server) getMembers(ctx *fasthttp.RequestCtx, x *requestState, members []kernel.Member, rest string) {
	switch rest {
	case "":
		list := make([]member, len(members))
		for i := range members {
			list[i] = newMember(&members[i])
		}
		sendJSON(ctx, struct {
			Members []member `json:"members"`
		}{list})
	case "leader":
		if s.mustProxy() && s.proxy(ctx, x, ctx.Request.Header.RequestURI()) {
			return
		}
		leader := s.replica.Status().LeaderID
		i := slices.IndexFunc(members, func(m kernel.Member) bool { return m.ID == leader })
		if i < 0 {
			sendMessage(ctx, fasthttp.StatusServiceUnavailable, "During election")
			return
		}
		sendJSON(ctx, newMember(&members[i]))
	default:
		sendMessage(ctx, fasthttp.StatusNotFound, "Not found")
	}
}

func sendJSON(ctx *fasthttp.RequestCtx, v any) {
	body, err := json.Marshal(v)
	if err != nil {
		sendMessage(ctx, fasthttp.StatusInternalServerError, err.Error())
		return
	}
	ctx.Response.Header.SetContentType(typeJSON)
	ctx.Response.SetBody(append(body, '\n'))
}

// serveMachines serves /v2/machines of etcd 0.4, which old clients still request first.
func (s *Server) serveMachines(ctx *fasthttp.RequestCtx, _ *requestState) {
	if !ctx.IsGet() && !ctx.IsHead() {
		methodNotAllowed(ctx, "GET,HEAD")
		return
	}
	members, err := s.members()
	if err != nil {
		plainError(ctx, fasthttp.StatusServiceUnavailable, errorOf(err).Cause)
		return
	}
	var urls []string
	for i := range members {
		urls = append(urls, members[i].ClientURLs...)
	}
	slices.Sort(urls)
	ctx.Response.Header.SetContentType(typeText)
	ctx.Response.SetBodyString(strings.Join(urls, ", "))
}
