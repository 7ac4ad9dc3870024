package etcdv2

import (
	"slices"
	"strconv"
	"strings"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

// member is a cluster member in the JSON of the members API.
type member struct {
	ID         string   `json:"id"`
	Name       string   `json:"name"`
	PeerURLs   []string `json:"peerURLs"`
	ClientURLs []string `json:"clientURLs"`
	IsLearner  bool     `json:"isLearner,omitempty"` // not in etcd
}

func newMember(m *kernel.Member) member {
	// Copy into empty slices, so that the lists are never encoded as null.
	return member{
		ID: strconv.FormatUint(m.ID, 16), Name: m.Name, IsLearner: m.Learner,
		PeerURLs: append([]string{}, m.PeerURLs...), ClientURLs: append([]string{}, m.ClientURLs...),
	}
}

// members returns this member's view of the cluster membership, sorted by ID. When a cluster first starts, it waits
// until the membership is known, as etcd does.
func (h *handler) members(m *node.Member) ([]kernel.Member, error) {
	if _, version := m.Members(); version == "" && !m.WaitReady(h.node.RequestTimeout()) {
		return nil, node.ErrNotReady
	}
	members, _ := m.Members()
	return members, nil
}

func (h *handler) serveMembers(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !h.begin(ctx, "GET", "POST", "DELETE", "PUT") {
		return
	}
	members, err := h.members(r.Member)
	switch rest := strings.TrimPrefix(string(r.Path[len(membersPrefix):]), "/"); {
	case !succeeded(ctx, r, err):
	case ctx.IsGet():
		getMembers(ctx, r, members, rest)
	default:
		changeMembers(ctx, r, rest)
	}
}

func getMembers(ctx *fasthttp.RequestCtx, r *httpd.Request, members []kernel.Member, rest string) {
	switch rest {
	case "":
		list := make([]member, len(members))
		for i := range members {
			list[i] = newMember(&members[i])
		}
		sendJSON(ctx, struct {
			Members []member `json:"members"`
		}{Members: list})
	case "leader":
		if !r.AwaitReady(ctx) {
			return
		}
		leader := r.Member.Status().LeaderID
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

func sendJSON(ctx *fasthttp.RequestCtx, v any) { httpd.SendJSON(ctx, fasthttp.StatusOK, v) }

// serveMachines serves /v2/machines of etcd 0.4, which old clients still request first.
func (h *handler) serveMachines(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !httpd.Allows(ctx, "GET", "HEAD") {
		return
	}
	members, err := h.members(r.Member)
	if err != nil {
		httpd.Error(ctx, fasthttp.StatusServiceUnavailable, err.Error())
		return
	}
	var urls []string
	for i := range members {
		urls = append(urls, members[i].ClientURLs...)
	}
	slices.Sort(urls)
	httpd.SendText(ctx, fasthttp.StatusOK, strings.Join(urls, ", "))
}
