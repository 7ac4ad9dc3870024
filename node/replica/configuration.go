package replica

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/transport/raftrpc"
)

// committedConfiguration is a configuration of raft with the index of its entry. raft itself tells
// neither that index nor whether its latest configuration is committed.
type committedConfiguration struct {
	index   uint64
	servers []raft.Server
}

func (c *committedConfiguration) find(id uint64) int {
	return slices.IndexFunc(c.servers, func(s raft.Server) bool { return s.ID == serverID(id) })
}

// committedConfiguration returns the last configuration that this member has applied. After a
// restore it is that of the snapshot.
func (r *Replica) committedConfiguration() (*committedConfiguration, error) {
	if c := r.configuration.Load(); c != nil {
		return c, nil
	}
	list, err := r.snapshots.List()
	if err != nil {
		return nil, fmt.Errorf("read snapshot configuration: %w", err)
	}
	if len(list) == 0 || list[0].Index > r.state.appliedIndex.Load() {
		return &committedConfiguration{}, nil
	}
	c := &committedConfiguration{list[0].ConfigurationIndex, list[0].Configuration.Servers}
	r.configuration.CompareAndSwap(nil, c)
	return c, nil
}

// configurationStep is one change of raft's configuration.
type configurationStep struct {
	kind   stepKind
	server raft.Server
}

type stepKind int

const (
	stepNone     stepKind = iota
	stepTransfer          // this member was removed, and hands over the leadership first
	stepRemove
	stepDemote  // a voter that has moved, see nextStep
	stepAddress // without a change of its vote
	stepAdd     // as a non-voter
	stepPromote
	stepWait // with the removal or demotion of a voter, until the cluster can spare it
)

// crowds returns for each member how many voters are in its rack.
func crowds(servers []raft.Server, labels []kernel.Label) map[raft.ServerID]int {
	racks, voters := map[raft.ServerID]string{}, map[string]int{}
	for _, l := range labels {
		if l.Name == kernel.LabelRack {
			racks[serverID(l.Member)] = strings.ToLower(l.Value)
		}
	}
	for _, s := range votersOf(raft.Configuration{Servers: servers}) {
		voters[racks[s.ID]]++
	}
	of := map[raft.ServerID]int{}
	for id, rack := range racks {
		of[id] = voters[rack]
	}
	return of
}

// nextStep returns the next change that makes the configuration follow the table of members. Since
// only the difference between the two decides, a new leader completes what the last one began. An
// empty table belongs to a cluster that is not set up.
//
// A member that has moved first loses its vote, and gets it back when it has caught up at the new
// address. Nobody can know whether the old process has ended or is only cut off. If it runs on, and the
// new one has a copy of its directory, two disks stand for one vote. Entries that one of them has
// acknowledged could be lost, because the other one votes for a leader without them. Like this every
// majority between the two configurations can do without that member. A voter that already votes from its new address,
// according to at, keeps its vote.
//
// A voter keeps its vote as long as the cluster needs it: until canSpare allows the change. When its removal
// or move was accepted, enough others answered. But one of them may have been lost with its leader since then.
//
// Of several that have caught up, the one with the fewest voters in its rack votes first.
func nextStep(servers []raft.Server, table []kernel.Member, self raft.ServerID, inRack map[raft.ServerID]int,
	at func(raft.Server) raft.ServerAddress, caughtUp func(*raft.Server) bool, canSpare func(raft.ServerID) bool,
) configurationStep {
	if len(table) == 0 {
		return configurationStep{}
	}
	removed, promoted, waiting := configurationStep{}, configurationStep{}, configurationStep{}
	for _, s := range servers {
		i := slices.IndexFunc(table, func(m kernel.Member) bool { return serverID(m.ID) == s.ID })
		var addrs []raft.ServerAddress
		if i >= 0 {
			addrs = peerAddrs(&table[i])
		}
		// raft rejects two servers at one address. If two members swap theirs, the first gets a qualified one for a while.
		wanted := s.Address
		if len(addrs) > 0 && !slices.Contains(addrs, wanted) {
			if wanted = addrs[0]; slices.ContainsFunc(servers, func(o raft.Server) bool { return o.Address == addrs[0] }) {
				wanted = raftrpc.Qualify(wanted, s.ID)
			}
		}
		switch {
		case i < 0 && s.ID == self:
			removed = configurationStep{stepTransfer, s}
		case i < 0 && s.Suffrage == raft.Voter && !canSpare(s.ID):
			waiting = configurationStep{stepWait, s}
		case i < 0:
			return configurationStep{stepRemove, s}
		case wanted != s.Address:
			switch {
			case s.Suffrage != raft.Voter || s.ID == self || slices.Contains(addrs, at(s)):
				s.Address = wanted
				return configurationStep{stepAddress, s}
			case canSpare(s.ID):
				return configurationStep{stepDemote, s}
			}
			waiting = configurationStep{stepWait, s}
		// A member without client URLs has not started, or has not said so yet. When it votes, the
		// table must say that it ran: then it cannot come back under its id with an empty disk.
		case s.Suffrage != raft.Voter && len(table[i].ClientURLs) > 0 && caughtUp(&s):
			if promoted.kind == stepNone || inRack[s.ID] < inRack[promoted.server.ID] {
				promoted = configurationStep{stepPromote, s}
			}
		}
	}
	if removed.kind != stepNone {
		return removed
	}
	for i := range table {
		addrs := peerAddrs(&table[i])
		// raft refuses two servers at one address. A removed voter may still be where the new member will be.
		known := func(s raft.Server) bool { return s.ID == serverID(table[i].ID) || s.Address == addrs[0] }
		if len(addrs) > 0 && !slices.ContainsFunc(servers, known) {
			return configurationStep{stepAdd, raft.Server{Suffrage: raft.Nonvoter, ID: serverID(table[i].ID), Address: addrs[0]}}
		}
	}
	if promoted.kind != stepNone {
		return promoted
	}
	return waiting
}

// peerAddrs returns the host:port of a member's peer URLs.
func peerAddrs(m *kernel.Member) []raft.ServerAddress {
	var addrs []raft.ServerAddress
	for _, text := range m.PeerURLs {
		if addr := peerAddr(text); addr != "" {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// peerAddr returns the host:port of a URL, or "" if it has none.
func peerAddr(text string) raft.ServerAddress {
	u, err := url.Parse(text)
	if err != nil {
		return ""
	}
	return raft.ServerAddress(u.Host)
}
