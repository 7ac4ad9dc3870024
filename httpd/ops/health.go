package ops

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/httpd"

	"github.com/valyala/fasthttp"
)

// check is one of the named conditions of etcd's /livez and /readyz.
type check struct {
	name   string
	passes func(*httpd.Request) bool
	// failure is a fixed text, because the client port serves it without credentials. The actual cause can name
	// members, files and sizes.
	failure string
}

// liveness holds the checks of /livez. A member that is catching up passes, because a restart would not help it.
var liveness = []check{{name: "serializable_read", passes: isLive, failure: "the member is stopping"}}

// readiness returns the checks of /readyz. They run in this order, so that the promotion of a learner cannot slip
// between non_learner and linearizable_read, which applies all other conditions of [node.Node.CheckReady].
func (h handler) readiness() []check {
	return []check{
		{name: "data_corruption", passes: isConsistent, failure: "alarm activated: CORRUPT"},
		{name: "non_learner", passes: isNotLearner, failure: "not supported for learner"},
		{name: "linearizable_read", passes: h.readsLinearizable, failure: `the node cannot serve a quorum read; run "holdfast status"`},
		{
			name:    "serializable_read",
			passes:  h.readsSerializable,
			failure: `the node has not caught up with a cluster; run "holdfast status"`,
		},
	}
}

// isLive reports whether the node is running, that is, it has no member that has stopped.
func isLive(r *httpd.Request) bool {
	if r.Member == nil {
		return true
	}
	select {
	case <-r.Member.Stopped():
		return false
	default:
		return true
	}
}

func isConsistent(r *httpd.Request) bool { return r.Member == nil || !r.Member.Status().Diverged }

func isNotLearner(r *httpd.Request) bool { return r.Member == nil || !r.Member.IsLearner() }

func (h handler) readsLinearizable(r *httpd.Request) bool {
	if r.Member == nil {
		return h.checkReady() == nil
	}
	return h.node.CheckReadable() == nil
}

func (h handler) readsSerializable(r *httpd.Request) bool { return h.reader(r).CheckLocalRead() == nil }

// reader returns what serves the node's reads.
func (h handler) reader(r *httpd.Request) Reader {
	if r.Member == nil {
		return h.agent
	}
	return r.Member
}

// checkReady returns nil if this node can serve reads and writes. A member must also be a voter.
func (h handler) checkReady() error {
	if err := h.node.CheckReady(); err != nil {
		return err
	}
	if h.node.Member() != nil { // CheckReady has made a linearizable read
		return nil
	}
	return h.agent.CheckQuorumRead()
}

// serveChecks returns the handler for a list of checks. The route's own path runs all checks that the query does not
// exclude, and a path below it runs the check of that name.
func serveChecks(checks []check) httpd.Handler {
	return func(ctx *fasthttp.RequestCtx, r *httpd.Request) {
		name, namesOneCheck := strings.CutPrefix(string(ctx.Path()), r.Route.Path+"/")
		var selected []check
		for _, c := range checks {
			wanted := c.name == name
			if !namesOneCheck {
				wanted = !isExcluded(ctx, c.name)
			}
			if wanted {
				selected = append(selected, c)
			}
		}
		if namesOneCheck && len(selected) == 0 {
			httpd.NotFound(ctx)
			return
		}
		if !httpd.Allows(ctx, "GET", "HEAD") {
			return
		}

		report, passed := runChecks(selected, r)
		switch {
		case !passed:
			httpd.Error(ctx, fasthttp.StatusServiceUnavailable, report)
		case ctx.QueryArgs().Has("verbose"):
			httpd.SendText(ctx, fasthttp.StatusOK, report+"ok\n")
		default:
			httpd.SendText(ctx, fasthttp.StatusOK, "ok\n")
		}
	}
}

// runChecks returns one line for each check, and whether all of them passed.
func runChecks(checks []check, r *httpd.Request) (report string, passed bool) {
	var lines strings.Builder
	passed = true
	for _, c := range checks {
		ok := c.passes(r)
		r.CountCheck(c.name, ok)
		if ok {
			fmt.Fprintf(&lines, "[+]%s ok\n", c.name)
		} else {
			fmt.Fprintf(&lines, "[-]%s failed: %s\n", c.name, c.failure)
			passed = false
		}
	}
	return lines.String(), passed
}

// isExcluded reports whether the query has the parameter exclude with this value.
func isExcluded(ctx *fasthttp.RequestCtx, name string) bool {
	return slices.ContainsFunc(ctx.QueryArgs().PeekMulti("exclude"), func(value []byte) bool {
		return string(value) == name
	})
}

// serveHealth serves etcd's /health. With serializable=true, which liveness probes send, it needs no quorum.
func (h handler) serveHealth(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !httpd.Allows(ctx, "GET") {
		return
	}
	reason := h.unhealthyReason(ctx, r)
	r.CountCheck("", reason == "")
	if reason != "" {
		httpd.Error(ctx, fasthttp.StatusServiceUnavailable, fmt.Sprintf(`{"health":"false","reason":%q}`, reason))
		return
	}
	httpd.SendText(ctx, fasthttp.StatusOK, `{"health":"true","reason":""}`)
}

// unhealthyReason returns the reason for a failure of /health in etcd's words, or "" if it succeeds.
func (h handler) unhealthyReason(ctx *fasthttp.RequestCtx, r *httpd.Request) string {
	switch {
	case !isLive(r):
		return "RANGE ERROR:etcdserver: server stopped"
	case !isConsistent(r) && !isExcluded(ctx, "CORRUPT"):
		return "ALARM CORRUPT"
	case ctx.QueryArgs().GetBool("serializable"):
		return ""
	case h.reader(r).CheckQuorumRead() == nil:
		return ""
	}
	return "RAFT NO LEADER"
}

// serveLiveness serves Antfly's /healthz.
func serveLiveness(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !isLive(r) {
		httpd.Error(ctx, fasthttp.StatusServiceUnavailable, "stopping")
		return
	}
	httpd.SendText(ctx, fasthttp.StatusOK, "ok\n")
}

// serveReadiness serves /readyz on the operations port. Antfly's format reports the cause of a failure, but has no
// parameters.
func (h handler) serveReadiness(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if h.cfg.EtcdMetricsPort || ctx.QueryArgs().Len() > 0 {
		serveChecks(h.readiness())(ctx, r)
		return
	}
	if err := h.checkReady(); err != nil {
		httpd.Error(ctx, fasthttp.StatusServiceUnavailable, "not ready: "+err.Error())
		return
	}
	httpd.SendText(ctx, fasthttp.StatusOK, "ready\n")
}
