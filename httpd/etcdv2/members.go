package etcdv2

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/internal/stablejson"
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
		ID:         strconv.FormatUint(m.ID, 16),
		Name:       m.Name,
		IsLearner:  m.Learner,
		PeerURLs:   append([]string{}, m.PeerURLs...),
		ClientURLs: append([]string{}, m.ClientURLs...),
	}
}

// members returns this member's view of the cluster membership, sorted by ID. When a cluster first starts, it waits
// until the membership is known, as etcd does.
func (h *handler) members(m *node.Member) ([]kernel.Member, error) {
	members, clusterVersion := m.Members()
	if membershipKnown := clusterVersion != ""; membershipKnown {
		return members, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), h.node.RequestTimeout())
	defer cancel()
	if !m.WaitReady(ctx) {
		return nil, node.ErrNotReady
	}
	members, _ = m.Members()
	return members, nil
}

// serveMembers serves /v2/members and the paths below it.
func (h *handler) serveMembers(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !httpd.Allows(ctx, "GET", "POST", "DELETE", "PUT") {
		return // responded with status 405
	}
	h.setClusterID(ctx)

	members, err := h.members(r.Member)
	if err != nil {
		sendManagementError(ctx, r, err)
		return
	}
	subpath := strings.TrimPrefix(string(r.Path[len(membersPrefix):]), "/")
	if ctx.IsGet() {
		getMembers(ctx, r, members, subpath)
	} else {
		changeMembers(ctx, r, subpath)
	}
}

// getMembers responds with all members, or with the leader. subpath is the path below /v2/members.
func getMembers(ctx *fasthttp.RequestCtx, r *httpd.Request, members []kernel.Member, subpath string) {
	switch subpath {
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
		leaderID := r.Member.Status().LeaderID
		i := slices.IndexFunc(members, func(m kernel.Member) bool { return m.ID == leaderID })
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

// changeMembers serves a POST, PUT or DELETE of the members API. subpath is the path below /v2/members.
func changeMembers(ctx *fasthttp.RequestCtx, r *httpd.Request, subpath string) {
	hexID := subpath
	if ctx.IsPost() {
		var isPromotion bool
		hexID, isPromotion = strings.CutSuffix(subpath, "/promote")
		if !isPromotion {
			addMember(ctx, r)
			return
		}
	}

	if hexID == "" {
		httpd.MethodNotAllowed(ctx, "")
		return
	}
	id, err := strconv.ParseUint(hexID, 16, 64)
	if err != nil {
		sendMessage(ctx, fasthttp.StatusNotFound, "No such member: "+hexID)
		return
	}

	switch {
	case ctx.IsPost():
		err = promoteMember(r, id)
	case ctx.IsDelete():
		err = r.Member.RemoveMember(context.Background(), r.Caller(), id)
	default:
		request, ok := readMemberRequest(ctx)
		if !ok {
			return
		}
		err = r.Member.UpdateMember(context.Background(), r.Caller(), id, request.PeerURLs)
	}
	if err != nil {
		sendMemberError(ctx, r, id, err)
		return
	}
	ctx.SetStatusCode(fasthttp.StatusNoContent)
}

// promoteMember makes a learner a voter. For any other member it checks whether that is a voter yet, which lets a
// script wait for an automatic promotion.
func promoteMember(r *httpd.Request, id uint64) error {
	err := r.Member.PromoteMember(context.Background(), r.Caller(), id)
	if errors.Is(err, node.ErrNotLearner) {
		return r.Member.CheckPromoted(context.Background(), id)
	}
	return err
}

// sendMemberError responds to a failed promotion, removal or update of the member with the given ID.
func sendMemberError(ctx *fasthttp.RequestCtx, r *httpd.Request, id uint64, err error) {
	hexID := strconv.FormatUint(id, 16)
	switch {
	case errors.Is(err, node.ErrNoMember):
		sendMessage(ctx, fasthttp.StatusNotFound, "No such member: "+hexID)
	case errors.Is(err, node.ErrRemoved) && ctx.IsPut():
		// etcd responds with 500, but its clients show the message only for a 404.
		sendMessage(ctx, fasthttp.StatusNotFound, "Member permanently removed: "+hexID)
	case errors.Is(err, node.ErrRemoved):
		sendMessage(ctx, fasthttp.StatusGone, "Member permanently removed: "+hexID)
	case errors.Is(err, node.ErrNotStarted) || errors.Is(err, node.ErrLagging):
		sendMessage(ctx, fasthttp.StatusPreconditionFailed, err.Error())
	default:
		sendManagementError(ctx, r, err)
	}
}

// addMember adds the member that the request's body describes, and responds with the new member.
func addMember(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	request, ok := readMemberRequest(ctx)
	if !ok {
		return
	}
	added, err := r.Member.AddMember(context.Background(), r.Caller(), request.PeerURLs, request.IsLearner)
	switch {
	case errors.Is(err, node.ErrTooManyLearners):
		sendMessage(ctx, fasthttp.StatusConflict, err.Error())
	case err != nil:
		sendManagementError(ctx, r, err)
	default:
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
	media := mediaTypeOf(string(ctx.Request.Header.ContentType()))
	if media != httpd.TypeJSON {
		sendMessage(ctx, fasthttp.StatusUnsupportedMediaType, "Bad Content-Type "+media+", accept application/json")
		return request, false
	}
	err := stablejson.Unmarshal(ctx.Request.Body(), &request)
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
