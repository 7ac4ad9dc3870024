package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/node"
	"holdfast/sim/disk"
	"holdfast/sim/internal/note"
)

// wrongFlags are settings that temporarily replace the settings of a machine's node.
type wrongFlags struct {
	settings note.Overrides
	// disk is the disk for which the settings were drawn. With another disk, they might not be harmless.
	disk *disk.Disk
	// excludes, if set, reports whether the settings must have kept the node from joining or creating a cluster so far.
	excludes func() bool
}

func always() bool { return true }

func (m *machine) hasWrongFlags() bool { return m.wrong.settings != nil && m.wrong.disk == m.Disk }

// correctFlags restarts a node with its own settings.
func (m *machine) correctFlags() {
	if m.hasWrongFlags() && m.running() && m.cond.stopRequested == 0 {
		m.KillAfter(0, nil)
	}
	m.wrong.settings = nil
}

// checkMayJoin is called when a node reports that it is part of a cluster.
func (m *machine) checkMayJoin() {
	if m.hasWrongFlags() && m.wrong.excludes != nil && m.wrong.excludes() {
		m.w.violate(anomaly.UnsafeReconfiguration, m, "%s joined or created a cluster with these mistaken settings: %v",
			m.Name, m.wrong.settings)
	}
}

// checkStaticID is called with the Identity note of a static member, which must keep its ID in spite of wrong flags.
func (m *machine) checkStaticID(identity string) {
	if _, id, _ := strings.Cut(identity, " "); m.hasWrongFlags() && isMember(m) && id != m.membership.id {
		m.w.violate(anomaly.UnsafeReconfiguration, m, "%s changed its ID from %s to %s with these mistaken settings: %v",
			m.Name, m.membership.id, id, m.wrong.settings)
	}
}

// checkAddresses checks that the member table has no address that occurs only in mistakes.
func (w *world) checkAddresses(reporter *machine) {
	for _, s := range w.table.Servers {
		for _, prefix := range []string{unusedIP, outsiderNetwork, loopbackNetwork} {
			if strings.HasPrefix(s.Addr, prefix) {
				w.violate(anomaly.UnsafeReconfiguration, reporter, "member %s was registered at the mistaken address %s", s.ID, s.Addr)
			}
		}
	}
}

const loopbackNetwork = "127.0.0."

// loopbackAddr stands for the default peer address. It is unique so that the checkers can attribute votes.
func loopbackAddr(m *machine) string { return fmt.Sprint(loopbackNetwork, m.Index+1, ":", peerPort) }

func peerURLs(addr string) []string { return []string{"http://" + addr} }

func initialCluster(machines []*machine) (list []node.InitialMember) {
	for _, m := range machines {
		list = append(list, node.InitialMember{Name: m.Name, PeerURLs: peerURLs(m.advertisedAddr())})
	}
	return list
}

// restartWithIgnoredFlags restarts a member with flags that apply only to its first start, or that must not affect its
// identity.
func (g *mistakes) restartWithIgnoredFlags() (string, func()) {
	m := g.f.target
	choices := []note.Overrides{
		{"Name": g.pick("other", g.server().Name)},
	}
	if m.node == nil {
		listed := slices.DeleteFunc(slices.Clone(g.s.members), func(one *machine) bool { return one != m && g.oneIn(2) })
		choices = append(choices,
			note.Overrides{"Token": g.pick("other", node.DefaultToken)},
			note.Overrides{"Existing": m.membership.joins == 0},
			note.Overrides{"Initial": initialCluster(listed)})
		if len(g.servers) > 1 {
			choices = append(choices, note.Overrides{"PeerURLs": peerURLs(loopbackAddr(m))})
		}
	} else {
		choices = append(choices,
			g.bootstrapFlag(),
			note.Overrides{"RetryJoin": nil, "Join": oneOf(g.Rand, nil, []string{m.IP + ":1"}, []string{peerAddr(m)})})
	}
	settings := note.Overrides{}
	for range 1 + g.IntN(len(choices)) {
		maps.Copy(settings, oneOf(g.Rand, choices...))
	}
	m.renamed = m.renamed || settings["Name"] != nil
	id := m.memberID()
	isNewMember := func() bool { return m.memberID() != id && !g.mayLoseMembers() }
	m.wrong = wrongFlags{settings: settings, disk: m.Disk, excludes: isNewMember}
	m.proc.Kill()
	g.s.w.log(m.Name, "flags", settings.String())
	return m.Name + " restarts with wrong flags", m.correctFlags
}

// bootstrapFlag returns --bootstrap, or --bootstrap-expect with any value.
func (g *mistakes) bootstrapFlag() note.Overrides {
	expect := oneOf(g.Rand, 0, 0, 1, 1, 2, 5)
	return note.Overrides{"Bootstrap": expect == 0, "BootstrapExpect": expect}
}

// drawWrongFlags sometimes makes the first attempt of a new or wiped server to join fail. An operator soon corrects the flags.
func (f *formation) drawWrongFlags(m *machine) {
	w := f.w
	n := m.node
	if !w.plan.Formation.WrongFlags || m.wrong.disk == m.Disk {
		return
	}
	m.wrong = wrongFlags{disk: m.Disk}
	r := rand.New(rand.NewPCG(w.draws.at(forFormation, 10, life(m.Index, m.Incarnation)), 0))
	until := w.Now() + int64(time.Second) + r.Int64N(int64(1500*time.Millisecond))
	// At most one of the initial servers is affected, because several could agree on the wrong values.
	spared := m.Incarnation == 0 && m.Index != 1 || r.IntN(3) == 0
	if spared || !n.joins || n.flags.Client || n.intendedCluster != "" || until >= w.plan.QuietAtNanos {
		return
	}
	switch requiresAuth := w.watchAuthentication(); {
	case requiresAuth() && w.plan.HasInitialPassword():
		// Even the right password does not admit the server, which must not send it without TLS.
		m.wrong.settings = note.Overrides{"InitialRootPassword": oneOf(r, "", jepsen.Root), "JoinCredential": node.Credential{}}
		m.wrong.excludes = requiresAuth
	case requiresAuth():
		user := oneOf(r, jepsen.WrongPasswordUser, jepsen.UnknownUser, jepsen.Worker)
		m.wrong.settings = note.Overrides{"JoinCredential": node.Credential{Authorization: oneOf(r, "", jepsen.Authorization(user))}}
		m.wrong.excludes = requiresAuth
	case n.flags.Expect > 0:
		m.wrong.settings = note.Overrides{"BootstrapExpect": n.flags.Expect + oneOf(r, -1, 1)}
		m.wrong.excludes = func() bool { return w.plan.Formation.Expect == w.plan.Formation.Servers }
	default:
		m.wrong.settings = note.Overrides{"Datacenter": m.Name}
		m.wrong.excludes = always
	}
	w.log(m.Name, "flags", m.wrong.settings.String())
	w.At(until, m.correctFlags)
}

// watchAuthentication returns a function that reports whether authentication has been enabled ever since this call.
func (w *world) watchAuthentication() func() bool {
	var since uint64
	for _, a := range w.access {
		since = max(since, a.LogIndex)
	}
	disables := func(a jepsen.Access) bool { return a.LogIndex >= since && !a.Is.Enabled }
	return func() bool { return since > 0 && !slices.ContainsFunc(w.access, disables) }
}
