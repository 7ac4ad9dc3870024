package operator

import (
	"encoding/json"
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"holdfast/jepsen"
)

// API selects the route of a membership change.
type API string

// The APIs that can change the membership.
const (
	V2     API = ""
	V3     API = "v3"
	Consul API = "consul" // only removes members; other changes use V2
)

// send sends a membership change, and returns the response in the terms of the v2 API. Retries always use that API, whose
// errors show whether an earlier attempt was applied.
func (o *operator) send(endpoint string, q *jepsen.MemberRequest) (status int, response string, err error) {
	first := len(o.report.Requests) == 0
	switch {
	case first && o.task.API == V3:
		return o.sendV3(endpoint, q)
	case first && o.task.API == Consul && q.Method == "DELETE":
		status, response, err = o.request(endpoint, "DELETE", "/v1/operator/raft/peer?id="+q.ID, "")
		if status == fasthttp.StatusOK {
			status = fasthttp.StatusNoContent
		}
		return status, response, err
	case q.Promotes:
		return o.request(endpoint, "POST", path.Join("/v2/members", q.ID, "promote"), "")
	case q.Method == "DELETE":
		return o.request(endpoint, "DELETE", path.Join("/v2/members", q.ID), "")
	}
	return o.request(endpoint, q.Method, path.Join("/v2/members", q.ID), memberBody(q))
}

func memberBody(q *jepsen.MemberRequest) string {
	return fmt.Sprintf(`{"peerURLs":["http://%s"],"isLearner":%t}`, q.Addr, q.Learner)
}

// sendV3 adds, promotes or removes a member through the JSON gateway.
func (o *operator) sendV3(endpoint string, q *jepsen.MemberRequest) (status int, response string, err error) {
	body := memberBody(q)
	if id, err := strconv.ParseUint(q.ID, 16, 64); err == nil {
		body = fmt.Sprintf(`{"ID":"%d"}`, id)
	}
	status, response, err = o.request(endpoint, "POST", "/v3/cluster/member/"+o.report.Op, body)
	switch {
	case status == fasthttp.StatusOK && o.report.Op == Add:
		var added struct {
			Member struct {
				ID uint64 `json:",string"`
			}
		}
		err = json.Unmarshal([]byte(response), &added)
		return fasthttp.StatusCreated, encode(member{ID: strconv.FormatUint(added.Member.ID, 16)}), err
	case status == fasthttp.StatusOK:
		status = fasthttp.StatusNoContent
	case strings.Contains(response, "Peer URLs already exists"):
		return fasthttp.StatusConflict, "peerURL exists", nil
	case strings.Contains(response, "unhealthy cluster"):
		status = fasthttp.StatusConflict
	case strings.Contains(response, "member not found"): // the ID was listed, so the member must have been removed
		status = fasthttp.StatusGone
	case status > fasthttp.StatusUnprocessableEntity: // unlike in v2, status 503 can report an unknown outcome
		status = fasthttp.StatusInternalServerError
	}
	return status, response, err
}
