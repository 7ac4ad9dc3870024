package httpd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"holdfast/kernel"
	"holdfast/node/cluster"
	"holdfast/node/replica"
)

// changeMembers answers a POST, PUT or DELETE of the members API. The leader decides. This member
// first reads the table as it is now, to tell a member that was removed from one that never was.
func (s *Server) changeMembers(ctx *fasthttp.RequestCtx, x *requestState, method, rest string) {
	var m kernel.Member
	name, promote := rest, false
	if method == "POST" {
		name, promote = strings.CutSuffix(rest, "/promote")
	}
	if method != "POST" || promote {
		if name == "" {
			methodNotAllowed(ctx, "")
			return
		}
		id, err := strconv.ParseUint(name, 16, 64)
		if err != nil {
			sendMessage(ctx, fasthttp.StatusNotFound, "No such member: "+name)
			return
		}
		m.ID = id
	}
	if method != "DELETE" && !promote {
		var ok bool
		if m.PeerURLs, ok = readPeerURLs(ctx); !ok {
			return
		}
	}
	if _, version, _ := s.replica.Cluster(); version != "" && s.replica.FeatureLevel() == 0 { // a leader of an earlier version would change the table alone
		sendMessage(ctx, fasthttp.StatusConflict, "cannot change the membership while some members run an older version; upgrade all members first")
		return
	}
	view, err := s.replica.Linearizable(context.Background())
	if err != nil {
		sendChangeError(ctx, err)
		return
	}
	if method != "POST" || promote {
		if sendNoMember(ctx, view.View, m.ID) {
			return
		}
	}
	switch {
	case promote:
		s.sendPromotion(ctx, view.Members, m.ID)
	case method == "PUT":
		s.proposeChange(ctx, x, &kernel.UpdateMember{ID: m.ID, PeerURLs: m.PeerURLs})
	case method == "POST":
		m.ID = cluster.NewMemberID()
		s.proposeChange(ctx, x, &kernel.AddMember{Member: m})
	default:
		s.proposeChange(ctx, x, &kernel.RemoveMember{ID: m.ID})
	}
}

// proposeChange proposes a change of members and sends the answer.
func (s *Server) proposeChange(ctx *fasthttp.RequestCtx, x *requestState, c kernel.MemberChange) {
	m := c.Target()
	_, adds := c.(*kernel.AddMember)
	answer, err := s.replica.Propose(s.onBehalf(context.Background(), &ctx.Request.Header, x), c)
	switch {
	case errors.Is(err, kernel.ErrLimit) || errors.Is(err, kernel.ErrMalformed):
		sendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
	case errors.Is(err, replica.ErrForbidden):
		s.deny(ctx, x, unauthenticated)
	case err != nil:
		sendChangeError(ctx, err)
	case answer.Err == nil && adds:
		sendJSON(ctx, newMember(&m))
		ctx.SetStatusCode(fasthttp.StatusCreated)
	case answer.Err == nil:
		ctx.SetStatusCode(fasthttp.StatusNoContent)
	case answer.Err.Code == kernel.CodeKeyNotFound: // removed a moment ago
		sendRemoved(ctx, m.ID)
	case answer.Err.Code == kernel.CodeMemberExists:
		sendMessage(ctx, fasthttp.StatusConflict, "membership: peerURL exists")
	case answer.Err.Code == kernel.CodeUnsafeChange:
		// etcd answers 500, and its clients then hide the reason. They show that of a 409.
		sendMessage(ctx, fasthttp.StatusConflict, "unsafe membership change: "+answer.Err.Cause)
	default:
		sendMessage(ctx, fasthttp.StatusConflict, answer.Err.Code.Message()+": "+answer.Err.Cause)
	}
}

// sendChangeError answers a change whose outcome is unknown with 500. After any other error nothing
// was done.
func sendChangeError(ctx *fasthttp.RequestCtx, err error) {
	status := fasthttp.StatusServiceUnavailable
	if errors.Is(err, replica.ErrUnknown) {
		status = fasthttp.StatusInternalServerError
	}
	sendMessage(ctx, status, errorOf(err).Cause)
}

// sendNoMember answers a request about an id that is not a member's. It returns false, and sends
// nothing, if it is one.
func sendNoMember(ctx *fasthttp.RequestCtx, v *kernel.View, id uint64) (sent bool) {
	switch text := strconv.FormatUint(id, 16); {
	case slices.ContainsFunc(v.Members, func(m kernel.Member) bool { return m.ID == id }):
		return false
	case !v.MemberRemoved(id):
		sendMessage(ctx, fasthttp.StatusNotFound, "No such member: "+text)
	default:
		sendRemoved(ctx, id)
	}
	return true
}

// sendRemoved answers a request about a member that was removed. To a PUT etcd answers 500, and its
// clients then hide the message. They show that of a 404.
func sendRemoved(ctx *fasthttp.RequestCtx, id uint64) {
	status := fasthttp.StatusGone
	if ctx.IsPut() {
		status = fasthttp.StatusNotFound
	}
	sendMessage(ctx, status, "Member permanently removed: "+strconv.FormatUint(id, 16))
}

// sendPromotion answers whether a member votes. The leader promotes new members by itself.
func (s *Server) sendPromotion(ctx *fasthttp.RequestCtx, members []kernel.Member, id uint64) {
	i := slices.IndexFunc(members, func(m kernel.Member) bool { return m.ID == id })
	switch {
	case slices.ContainsFunc(s.replica.Voters(), func(v replica.Server) bool { return v.ID == id }):
		ctx.SetStatusCode(fasthttp.StatusNoContent)
	case len(members[i].ClientURLs) == 0:
		sendMessage(ctx, fasthttp.StatusPreconditionFailed, "the member has not started yet; it is promoted automatically once it has started and caught up")
	default:
		sendMessage(ctx, fasthttp.StatusPreconditionFailed, "the member has not caught up with the leader yet; it is promoted automatically once it catches up")
	}
}

// readPeerURLs parses the body of a request to the members API. If it is invalid, readPeerURLs
// sends the error response and returns false.
func readPeerURLs(ctx *fasthttp.RequestCtx) (urls []string, ok bool) {
	if media := trimFold(string(ctx.Request.Header.ContentType())); media != typeJSON {
		sendMessage(ctx, fasthttp.StatusUnsupportedMediaType, "Bad Content-Type "+media+", accept application/json")
		return nil, false
	}
	request := struct {
		PeerURLs []string `json:"peerURLs"`
	}{}
	err := json.Unmarshal(ctx.Request.Body(), &request)
	if err == nil {
		urls, err = checkURLs(request.PeerURLs)
	}
	if err != nil {
		sendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
		return nil, false
	}
	return urls, true
}

// checkURLs validates peer URLs as etcd does, with its error messages, and sorts them.
func checkURLs(list []string) ([]string, error) {
	if len(list) == 0 {
		return nil, errors.New("no valid URLs given")
	}
	urls := make([]string, len(list))
	for i, text := range list {
		text = strings.TrimSpace(text)
		u, err := url.Parse(text)
		if err != nil {
			return nil, err
		}
		switch u.Scheme {
		case "http", "https", "unix", "unixs":
		default:
			return nil, fmt.Errorf("URL scheme must be http, https, unix, or unixs: %s", text)
		}
		if _, _, err := net.SplitHostPort(u.Host); err != nil {
			return nil, fmt.Errorf(`URL address does not have the form "host:port": %s`, text)
		}
		if u.Path != "" {
			return nil, fmt.Errorf("URL must not contain a path: %s", text)
		}
		urls[i] = u.String()
	}
	slices.Sort(urls)
	return urls, nil
}
