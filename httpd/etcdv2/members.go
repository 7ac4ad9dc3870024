package etcdv2

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/node"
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
	if !succeeded(ctx, r, err) {
		return
	}
	rest := strings.TrimPrefix(string(r.Path[len(membersPrefix):]), "/")
	if ctx.IsGet() {
		getMembers(ctx, r, members, rest)
	} else {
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

// changeMembers serves a POST, PUT or DELETE of the members API. rest is the path below /v2/members.
func changeMembers(ctx *fasthttp.RequestCtx, r *httpd.Request, rest string) {
	name, promote := rest, false
	if ctx.IsPost() {
		name, promote = strings.CutSuffix(rest, "/promote")
		if !promote {
			addMember(ctx, r)
			return
		}
	}
	id, err := strconv.ParseUint(name, 16, 64)
	switch {
	case name == "":
		httpd.MethodNotAllowed(ctx, "")
		return
	case err != nil:
		sendMessage(ctx, fasthttp.StatusNotFound, "No such member: "+name)
		return
	case promote:
		err = r.Member.PromoteMember(context.Background(), r.Caller(), id)
		if errors.Is(err, node.ErrNotLearner) { // lets a script wait for an automatic promotion
			err = r.Member.CheckPromoted(context.Background(), id)
		}
	case ctx.IsDelete():
		err = r.Member.RemoveMember(context.Background(), r.Caller(), id)
	default:
		request, ok := readMemberRequest(ctx)
		if !ok {
			return
		}
		err = r.Member.UpdateMember(context.Background(), r.Caller(), id, request.PeerURLs)
	}
	name = strconv.FormatUint(id, 16)
	switch {
	case errors.Is(err, node.ErrNoMember):
		sendMessage(ctx, fasthttp.StatusNotFound, "No such member: "+name)
	case errors.Is(err, node.ErrRemoved) && ctx.IsPut():
		// etcd responds with 500, but its clients show the message only for a 404.
		sendMessage(ctx, fasthttp.StatusNotFound, "Member permanently removed: "+name)
	case errors.Is(err, node.ErrRemoved):
		sendMessage(ctx, fasthttp.StatusGone, "Member permanently removed: "+name)
	case errors.Is(err, node.ErrNotStarted) || errors.Is(err, node.ErrLagging):
		sendMessage(ctx, fasthttp.StatusPreconditionFailed, err.Error())
	case succeeded(ctx, r, err):
		ctx.SetStatusCode(fasthttp.StatusNoContent)
	}
}

func addMember(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	request, ok := readMemberRequest(ctx)
	if !ok {
		return
	}
	added, err := r.Member.AddMember(context.Background(), r.Caller(), request.PeerURLs, request.IsLearner)
	if errors.Is(err, node.ErrTooManyLearners) {
		sendMessage(ctx, fasthttp.StatusConflict, err.Error())
	} else if succeeded(ctx, r, err) {
		httpd.SendJSON(ctx, fasthttp.StatusCreated, newMember(&added))
	}
}

// memberRequest is the body of a request that adds or updates a member.
type memberRequest struct {
	PeerURLs  []string `json:"peerURLs"`
	IsLearner bool     `json:"isLearner"` // only for a new member; not in etcd
}

// readMemberRequest parses the body of a request to the members API. If it is invalid, readMemberRequest
// sends the error response and returns false.
func readMemberRequest(ctx *fasthttp.RequestCtx) (request memberRequest, ok bool) {
	if media := trimFold(string(ctx.Request.Header.ContentType())); media != httpd.TypeJSON {
		sendMessage(ctx, fasthttp.StatusUnsupportedMediaType, "Bad Content-Type "+media+", accept application/json")
		return request, false
	}
	err := json.Unmarshal(ctx.Request.Body(), &request)
	if err == nil {
		request.PeerURLs, err = node.CheckPeerURLs(request.PeerURLs)
	}
	if err != nil {
		sendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
		return request, false
	}
	slices.Sort(request.PeerURLs) // as in etcd
	return request, true
}
