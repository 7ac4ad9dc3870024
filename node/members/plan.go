package members

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/transport/raftrpc"
)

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

// rackSizes returns for each member how many voters are in its rack.
func rackSizes(servers []raft.Server, labels []kernel.Label) map[raft.ServerID]int {
	racks, voters := map[raft.ServerID]string{}, map[string]int{}
	for _, l := range labels {
		if l.Name == kernel.LabelRack {
			racks[ServerID(l.Member)] = strings.ToLower(l.Value)
		}
	}
	for _, s := range Voters(servers) {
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
		i := slices.IndexFunc(table, func(m kernel.Member) bool { return ServerID(m.ID) == s.ID })
		var addrs []raft.ServerAddress
		if i >= 0 {
			addrs = PeerAddrs(&table[i])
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
		addrs := PeerAddrs(&table[i])
		// raft refuses two servers at one address. A removed voter may still be where the new member will be.
		known := func(s raft.Server) bool { return s.ID == ServerID(table[i].ID) || s.Address == addrs[0] }
		if len(addrs) > 0 && !slices.ContainsFunc(servers, known) {
			return configurationStep{stepAdd, raft.Server{Suffrage: raft.Nonvoter, ID: ServerID(table[i].ID), Address: addrs[0]}}
		}
	}
	if promoted.kind != stepNone {
		return promoted
	}
	return waiting
}

// String describes the step for the log.
func (s configurationStep) String() string {
	format := map[stepKind]string{
		stepTransfer: "transferring leadership because this member (%s at %s) was removed",
		stepRemove:   "removing %s at %s",
		stepDemote:   "demoting %s (previously at %s) to learner until it catches up at its new address",
		stepAddress:  "changing the address of %s to %s",
		stepAdd:      "adding %s at %s as a learner until it catches up",
		stepPromote:  "promoting %s at %s to voter",
	}[s.kind]
	return fmt.Sprintf(format, s.server.ID, s.server.Address)
}
