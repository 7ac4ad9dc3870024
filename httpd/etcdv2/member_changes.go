package etcdv2

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	"holdfast/httpd"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

// changeMembers serves a POST, PUT or DELETE of the members API. rest is the path below /v2/members.
func changeMembers(ctx *fasthttp.RequestCtx, r *httpd.Request, rest string) {
	name, promote := rest, false
	if ctx.IsPost() {
		if name, promote = strings.CutSuffix(rest, "/promote"); !promote {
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
		request.PeerURLs, err = httpd.CheckPeerURLs(request.PeerURLs)
	}
	if err != nil {
		sendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
		return request, false
	}
	slices.Sort(request.PeerURLs) // as in etcd
	return request, true
}
