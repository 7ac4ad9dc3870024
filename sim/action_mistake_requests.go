package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"holdfast/jepsen"
	"holdfast/kernel"
	"holdfast/sim/plan"
)

// batchSize is the number of requests that one fault generates.
const batchSize = 24

// unusedIP is an address at which no node ever runs.
const unusedIP = "10.0.9.8"

// administrativeRequests returns requests that are invalid, usually for exactly one reason, or that leave the membership as
// it is.
func (g *mistakes) administrativeRequests() []attempt {
	var attempts []attempt
	for range batchSize {
		generate := oneOf(g.Rand, g.addition, g.addition, g.update, g.update, g.removal, g.promotion, g.transfer, g.misuse)
		a := generate()
		a.to = oneOf(g.Rand, g.s.w.leader, oneOf(g.Rand, g.s.presentExcept(nil)...))
		attempts = append(attempts, a)
	}
	// These requests come last, because they can change the state from which the others were generated.
	m := g.server()
	last := g.transferTo(m.memberID())
	last.to = g.server()
	if m.node != nil && m.node.joins && g.undisturbed() { // if a fault lets the request succeed, the server rejoins
		last.method = "PUT"
		last.path = "/v1/agent/force-leave/" + g.pick(m.Name, m.memberID(), m.advertisedAddr()) + g.pick("", "?prune")
		last.invalid = !g.mayLoseMembers()
		last.ifUndisturbed = true
		g.s.w.formation.allowRemoval(m)
		g.s.w.formation.removable[m.Name] = true
	}
	return append(attempts, last)
}

// nonMemberID returns the ID of a removed member, or an ID that no member ever had.
func (g *mistakes) nonMemberID() string {
	w := g.s.w
	for _, former := range idsOf(oneOf(g.Rand, w.tables...).Servers) {
		if !slices.Contains(idsOf(w.table.Servers), former) && !g.oneIn(3) {
			return former
		}
	}
	return g.unknownID()
}

// unknownID returns an ID that no member ever had. It usually resembles the ID of a member.
func (g *mistakes) unknownID() string {
	id := parseID(g.server().memberID())
	return strconv.FormatUint(oneOf(g.Rand, id+1, id-1, id>>4, id^(1<<63), 1<<64-1), 16)
}

// wrongID is like nonMemberID, but the result can also be zero or malformed.
func (g *mistakes) wrongID() string {
	if g.oneIn(4) {
		return g.pick("0", "-1", g.server().memberID()+"g", strings.Repeat("f", 17))
	}
	return g.nonMemberID()
}

// parseID returns the value of a member ID. The result for a malformed ID is not the ID of any member.
func parseID(text string) uint64 {
	id, _ := strconv.ParseUint(text, 16, 64)
	return id
}

// wrongURLs returns peer URLs that m cannot have. If m is nil, they are for a new member.
func (g *mistakes) wrongURLs(m *machine) []string {
	addr := fmt.Sprint(unusedIP, ":", peerPort)
	free := "http://" + addr
	wrong := g.pick("", addr, "http://"+unusedIP, free+"/", free+"/raft", "ftp://"+addr, "unix://"+addr, "http://[::1",
		"http://"+strings.Repeat("a", kernel.MaxURLBytes)+":2380")
	switch other := g.server(); {
	case other != m && !g.mayLoseMembers() && !g.oneIn(3):
		wrong = g.pick("http://", "https://", " http://", "HTTP://") + other.advertisedAddr()
	case g.oneIn(6):
		return slices.Repeat([]string{free}, oneOf(g.Rand, 0, kernel.MaxURLs+1))
	}
	// The first address in alphabetical order is the one that peers use.
	return oneOf(g.Rand, []string{wrong}, []string{wrong, free}, []string{"http://1.0.0.1:2380", wrong})
}

// v2OrV3 returns an invalid request to one of the members APIs.
func (g *mistakes) v2OrV3(method, v2Path, v3Name string, fields map[string]any) attempt {
	if g.oneIn(2) {
		return attempt{method: method, path: "/v2/members" + v2Path, body: jsonOf(fields), invalid: true}
	}
	return attempt{method: "POST", path: "/v3/cluster/member/" + v3Name, body: jsonOf(fields), invalid: true}
}

func (g *mistakes) addition() attempt {
	return g.v2OrV3("POST", "", "add", map[string]any{"peerURLs": g.wrongURLs(nil), "isLearner": g.oneIn(2)})
}

func (g *mistakes) update() attempt {
	m := g.server()
	id := m.memberID()
	urls := g.wrongURLs(m)
	if g.oneIn(3) {
		id = g.wrongID()
		urls = []string{fmt.Sprint("http://", unusedIP, ":", peerPort)}
	}
	return g.v2OrV3("PUT", "/"+id, "update", map[string]any{"ID": parseID(id), "peerURLs": urls})
}

// removal tries to remove a member that does not exist, or the only voter.
func (g *mistakes) removal() attempt {
	id := g.wrongID()
	voters := slices.DeleteFunc(slices.Clone(g.servers), g.isLearner)
	if len(voters) == 1 && g.oneIn(2) {
		id = voters[0].memberID()
	}
	if g.oneIn(3) {
		return attempt{method: "DELETE", path: "/v1/operator/raft/peer?id=" + id, invalid: true}
	}
	return g.v2OrV3("DELETE", "/"+id, "remove", map[string]any{"ID": parseID(id)})
}

// promotion tries to promote a member that does not exist, or a voter. Only the v3 API rejects the latter.
func (g *mistakes) promotion() attempt {
	id := g.wrongID()
	member := oneOf(g.Rand, g.s.w.table.Servers...)
	if member.Votes && g.oneIn(2) {
		id = member.ID
	}
	a := g.v2OrV3("POST", "/"+id+"/promote", "promote", map[string]any{"ID": parseID(id)})
	a.invalid = id != member.ID || strings.HasPrefix(a.path, "/v3")
	return a
}

// transfer tries to make a learner the leader, or a member that does not exist.
func (g *mistakes) transfer() attempt {
	id := g.wrongID()
	if i := slices.IndexFunc(g.servers, g.isLearner); i >= 0 && g.oneIn(2) {
		id = g.servers[i].memberID()
	}
	a := g.transferTo(id)
	a.invalid = true
	return a
}

func (g *mistakes) transferTo(id string) attempt {
	if g.oneIn(2) {
		return attempt{method: "POST", path: "/v1/operator/raft/transfer-leader?id=" + id}
	}
	body := jsonOf(map[string]any{"targetID": parseID(id)})
	return attempt{method: "POST", path: "/v3/maintenance/transfer-leadership", body: body}
}

// isLearner reports whether a member was added as a learner, and its promotion was never requested.
func (g *mistakes) isLearner(m *machine) bool {
	if m.node != nil {
		return m.node.learner
	}
	added := func(q jepsen.MemberRequest) bool { return q.ID == m.memberID() && q.Learner && !q.Promotes }
	promoted := func(q jepsen.MemberRequest) bool { return q.ID == m.memberID() && q.Promotes }
	return slices.ContainsFunc(g.s.w.memberRequests, added) && !slices.ContainsFunc(g.s.w.memberRequests, promoted)
}

// misuse returns a request that has the wrong method, parameter or body, or that only an idle server accepts.
func (g *mistakes) misuse() attempt {
	m := g.server()
	if g.oneIn(4) && !g.mayLoseMembers() && g.s.w.plan.Formation.Mode != plan.FormHTTP { // an interrupted action can resume
		a := g.bootstrapRequest().executed()
		a.invalid = true
		return a
	}
	peer := "/v1/operator/raft/peer"
	request := g.pick(
		"DELETE "+peer+g.pick("", "?address="+m.IP, "?address="+m.advertisedAddr()+"0"),
		"DELETE "+peer+"?id="+m.memberID()+g.pick("&address="+m.advertisedAddr(), "&dc=other"),
		g.pick("GET ", "POST ")+g.pick("/v1/agent/leave", peer+"?id="+m.memberID()),
		"PUT /v1/agent/leave?dc=other",
		"PUT /v1/agent/force-leave/"+g.pick(g.unknownID(), m.Name+"x", m.IP, "m"),
		"PUT /v1/agent/join/"+g.pick(m.IP+":1", "absent"+plan.Domain),
		g.pick("PUT", "DELETE", "POST")+" /v2/members"+g.pick("", "/leader", "/"+m.Name),
		g.pick("PUT", "PATCH")+" /v2/members/"+m.memberID(),
		"POST /v3/cluster/member/"+g.pick("add", "remove", "update", "promote"),
		g.pick("POST /api/v1/backup", "POST /api/v1/restore", "PUT /api/v1/secrets/name"),
	)
	method, path, _ := strings.Cut(request, " ")
	return attempt{method: method, path: path, body: g.pick("", "{", "[]"), invalid: true}
}

// bootstrapFields lists values on both sides of the rules for create_cluster.
var bootstrapFields = []struct {
	name           string
	valid, invalid []any
}{
	{name: "action", valid: []any{"", "create_cluster"}, invalid: []any{"join_cluster", 1}},
	{name: "cluster.name", valid: []any{"a", strings.Repeat("a", 64)}, invalid: []any{"", strings.Repeat("a", 65)}},
	{name: "cluster.nodes", valid: []any{nil, ""}, invalid: []any{unusedIP, []string{unusedIP}}},
	{name: "cluster.rack_aware", valid: []any{true}, invalid: []any{"yes"}},
	{name: "credentials.username", valid: []any{"root", "a@b.c"}, invalid: []any{"", "a:b", "a/b", "..", "a&b"}},
	{name: "credentials.password", valid: []any{"root", "a:b"}, invalid: []any{""}},
	{
		name:    "node.identity.rack_id",
		valid:   []any{"a", "a-_1", strings.Repeat("a", 63)},
		invalid: []any{"", "1a", "a-", strings.Repeat("a", 64)},
	},
	{name: "node.identity.addr", valid: []any{""}, invalid: []any{unusedIP}},
	{name: "node.identity.external_addr", valid: []any{"", unusedIP, []string{"::1"}}, invalid: []any{[]string{"::1", "a"}}},
	{name: "node.paths.persistent_path", valid: []any{"", "/"}, invalid: []any{"/absent"}},
	{name: "node.paths.ephemeral_path", valid: []any{"", "/"}, invalid: []any{"/absent"}},
	{name: "node.bigstore_driver", valid: []any{"", "speedb"}, invalid: []any{"other"}},
	{name: "max_retries", valid: []any{0, 100}, invalid: []any{-1, 101}},
	{name: "retry_time", valid: []any{0, 600}, invalid: []any{-0.5, 600.5}},
	{name: "witness_disk", valid: []any{nil}, invalid: []any{"a"}},
}

// bootstrapRequest returns a request to validate a bootstrap action, and its outcome on an idle server.
func (g *mistakes) bootstrapRequest() attempt {
	action := g.pick("create_cluster", "create_cluster", "join_cluster", "recover_cluster")
	fields := map[string]any{}
	a := attempt{method: "POST", path: "/v1/bootstrap/validate/" + action, invalid: true}
	switch action {
	case "create_cluster":
		for _, field := range bootstrapFields {
			setField(fields, field.name, oneOf(g.Rand, field.valid...))
		}
		a.valid = g.oneIn(4)
		a.invalid = !a.valid
		if field := oneOf(g.Rand, bootstrapFields...); a.invalid {
			setField(fields, field.name, oneOf(g.Rand, field.invalid...))
		}
	case "join_cluster":
		fields["max_retries"] = 0
		fields["credentials"] = map[string]string{"username": jepsen.Root, "password": jepsen.Root}
		setField(fields, "cluster.nodes", g.pick("", g.s.outsider.IP, g.server().IP+":1", "absent"+plan.Domain))
		if g.oneIn(2) { // the result depends on the clocks and on the health of the members
			setField(fields, "cluster.nodes", g.server().IP)
			setField(fields, "node.identity.uid", g.IntN(len(g.servers)+2))
			a.invalid = false
		}
	default:
		fields["recovery_filename"] = g.pick("", "/absent", "/", "/"+outsiderName+".data")
	}
	a.body = jsonOf(fields)
	return a
}

// setField sets a field of nested JSON objects, given its dotted name.
func setField(object map[string]any, name string, value any) {
	outer, rest, nested := strings.Cut(name, ".")
	if !nested {
		object[name] = value
		return
	}
	inner, exists := object[outer].(map[string]any)
	if !exists {
		inner = map[string]any{}
		object[outer] = inner
	}
	setField(inner, rest, value)
}

// executed returns the request for the action that a validates.
func (a attempt) executed() attempt {
	return attempt{to: a.to, method: a.method, path: strings.Replace(a.path, "validate/", "", 1), body: a.body}
}
