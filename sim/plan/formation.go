package plan

import (
	"fmt"
	"slices"
	"time"
)

// Formation modes.
const (
	FormBootstrap = "bootstrap" // one server has --bootstrap, and the others join it
	FormExpect    = "expect"    // --bootstrap-expect with exactly that many servers
	FormSurplus   = "surplus"   // --bootstrap-expect with more servers than expected
	FormShortfall = "shortfall" // --bootstrap-expect with too few servers for a long time
	FormGrow      = "grow"      // three more servers with --bootstrap-expect 3 start next to a running cluster
	FormJoin      = "join"      // --bootstrap-expect without a join list; an operator joins the servers
	FormHTTP      = "http"      // an operator calls create_cluster and join_cluster
)

// AnyFormation is the value of Options.Formation that lets the seed choose the mode.
const AnyFormation = "any"

// FormationModes returns all formation modes.
func FormationModes() []string {
	return []string{FormBootstrap, FormExpect, FormSurplus, FormShortfall, FormGrow, FormJoin, FormHTTP}
}

// Formation is the plan for a run whose nodes discover their cluster by gossip. Servers occupy the first machines,
// followed by client agents and the learner. Any remaining machines are reserved for a second cluster.
type Formation struct {
	Mode    string `json:"mode"`
	Servers int    `json:"servers"`
	Agents  int    `json:"agents"`
	Expect  int    `json:"expect,omitempty"`
	// Learner makes an operator add another server as a learner, once the cluster has formed.
	Learner bool `json:"learner,omitempty"`
	// JoinByName replaces the join lists with a single DNS name for all servers. AdvertiseNames uses DNS names in peer
	// URLs.
	JoinByName     bool `json:"join_by_name,omitempty"`
	AdvertiseNames bool `json:"advertise_names,omitempty"`
	// PreferAgents makes clients send most requests through client agents.
	PreferAgents bool `json:"prefer_agents,omitempty"`
	// WrongFlags makes some servers start with flags that keep them from joining, until an operator corrects them.
	WrongFlags bool `json:"wrong_flags,omitempty"`
	// DeadAfterNanos is the time after which the leader removes an unreachable server. Zero means never.
	DeadAfterNanos int64 `json:"dead_after,omitempty"`
}

// minServers is the number of servers that the procedures need.
const minServers = 3

// drawFormation chooses how the cluster is formed, unless mode specifies it. It adds the machines for client agents and
// for a second cluster to p.Nodes.
func (p *Plan) drawFormation(s seed, mode string) {
	if mode == "" || mode == AnyFormation {
		mode = oneOf(s.stream("formation mode"), FormationModes()...)
	}
	r := s.stream("formation")
	f := Formation{
		Mode:           mode,
		Servers:        min(max(p.Nodes, minServers), 5),
		JoinByName:     chance(r, 50),
		AdvertiseNames: chance(r, 40),
		PreferAgents:   chance(r, 50),
	}
	switch mode {
	case FormExpect, FormShortfall, FormJoin:
		f.Expect = f.Servers
	case FormSurplus:
		f.Expect = 3
		f.Servers = max(f.Servers, 4)
	case FormGrow:
		f.Expect = 3
		f.Servers = 6
	}
	if (mode == FormBootstrap || mode == FormExpect) && chance(r, 33) {
		f.DeadAfterNanos = int64(uniform(r, time.Second, 3*time.Second))
	}
	f.Agents = min(oneOf(r, 1, 1, 1, 2), MaxNodes-f.Servers)
	f.Learner = f.Servers+f.Agents < MaxNodes && s.enables("learner", 40)
	p.Formation = f
	p.Nodes = min(f.Servers+f.Agents+2, MaxNodes)
}

// Forms reports whether the nodes discover their cluster by gossip.
func (p *Plan) Forms() bool { return p.Formation.Mode != "" }

// formationBounds returns the valid ranges of the formation's fields. In a static cluster, all must be zero.
func (p *Plan) formationBounds() []bound {
	f := &p.Formation
	list := []bound{
		{name: "formation.servers", is: int64(f.Servers), lo: minServers, hi: int64(p.Nodes)},
		{name: "formation.agents", is: int64(f.Agents), hi: int64(p.Nodes - f.Servers)},
		{name: "formation.expect", is: int64(f.Expect), hi: int64(f.Servers)},
		{name: "formation.dead_after", is: f.DeadAfterNanos, hi: maxPlanTick},
	}
	if !p.Forms() {
		for i := range list {
			list[i].lo = 0
			list[i].hi = 0
		}
	}
	return list
}

func (p *Plan) checkFormation() error {
	if p.Forms() &&
		(!slices.Contains(FormationModes(), p.Formation.Mode) || p.Spares > 0 || len(p.Upgrades) > 0 ||
			len(p.Workloads) == 0) {
		return fmt.Errorf("plan: formation: %v; use the values written by run --formation", &p.Formation)
	}
	return nil
}

// String describes the formation in one line.
func (f *Formation) String() string {
	return fmt.Sprintf("formation=%s servers=%d expect=%d agents=%d learner=%t join-by-name=%t advertise-names=%t dead-after=%v",
		f.Mode, f.Servers, f.Expect, f.Agents, f.Learner, f.JoinByName, f.AdvertiseNames, time.Duration(f.DeadAfterNanos))
}
