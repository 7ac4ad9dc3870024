package members

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/kernel"
	"holdfast/transport/raftrpc"

	"github.com/hashicorp/raft"
)

// configurationStep is a single change to raft's configuration.
type configurationStep struct {
	kind   stepKind
	server raft.Server
}

type stepKind int

const (
	stepNone     stepKind = iota
	stepTransfer          // transfer leadership, because this member was removed
	stepRemove
	stepDemote  // demote a voter that has moved; see nextStep
	stepAddress // change an address, but not the suffrage
	stepAdd     // add a learner
	stepPromote
	stepWait // postpone removing or demoting a voter that is needed for quorum
)

// rackSizes maps each member that has a rack label to the number of voters in that rack.
func rackSizes(servers []raft.Server, labels []kernel.Label) map[raft.ServerID]int {
	rackOf := map[raft.ServerID]string{}
	votersInRack := map[string]int{}
	for _, label := range labels {
		if label.Name == kernel.LabelRack {
			rackOf[ServerID(label.Member)] = strings.ToLower(label.Value)
		}
	}
	for _, s := range Voters(servers) {
		votersInRack[rackOf[s.ID]]++
	}
	sizes := map[raft.ServerID]int{}
	for id, rack := range rackOf {
		sizes[id] = votersInRack[rack]
	}
	return sizes
}

// nextStep returns the next change needed for the configuration to match the member table. It depends
// only on the difference between the two, so a new leader resumes where the previous leader stopped. An
// empty table means that the cluster is not initialized.
//
// A voter that has moved is first demoted, and is promoted again once it has caught up at its new
// address. The old process may be partitioned rather than stopped. If the new process runs from a copy
// of its directory, two disks would share one vote, and entries acknowledged by one could be lost when
// the other votes for a leader that lacks them. Demotion ensures that no quorum depends on that member
// during the move. A voter that already votes from its new address, according to addressOf, is not
// demoted.
//
// A voter is removed or demoted only if canSpare allows it. The quorum was checked when the change was
// accepted, but another voter may have failed since.
//
// If several learners have caught up, the learner whose rack has the fewest voters is promoted first.
func nextStep(servers []raft.Server, table []kernel.Member, self raft.ServerID, inRack map[raft.ServerID]int,
	addressOf func(raft.Server) raft.ServerAddress, caughtUp func(*raft.Server) bool, canSpare func(raft.ServerID) bool,
) configurationStep {
	if len(table) == 0 {
		return configurationStep{}
	}

	// Removals and address changes are returned immediately. The other steps are collected, and ranked below.
	var transfer, promotion, waiting configurationStep
	for _, s := range servers {
		i := slices.IndexFunc(table, func(m kernel.Member) bool { return ServerID(m.ID) == s.ID })
		wasRemoved := i < 0
		var addrs []raft.ServerAddress
		if !wasRemoved {
			addrs = PeerAddrs(&table[i])
		}
		wanted := wantedAddress(s, addrs, servers)
		switch {
		case wasRemoved && s.ID == self:
			transfer = configurationStep{kind: stepTransfer, server: s}
		case wasRemoved && s.Suffrage == raft.Voter && !canSpare(s.ID):
			waiting = configurationStep{kind: stepWait, server: s}
		case wasRemoved:
			return configurationStep{kind: stepRemove, server: s}
		case wanted != s.Address:
			switch {
			case s.Suffrage != raft.Voter || s.ID == self || slices.Contains(addrs, addressOf(s)):
				s.Address = wanted
				return configurationStep{kind: stepAddress, server: s}
			case canSpare(s.ID):
				return configurationStep{kind: stepDemote, server: s}
			}
			waiting = configurationStep{kind: stepWait, server: s}
		case table[i].Learner:
			continue // waits for a PromoteMember
		// Promote only members that have published their client URLs. The table then records that the member has run,
		// which prevents it from returning under the same ID with an empty disk.
		case s.Suffrage != raft.Voter && len(table[i].ClientURLs) > 0 && caughtUp(&s):
			if promotion.kind == stepNone || inRack[s.ID] < inRack[promotion.server.ID] {
				promotion = configurationStep{kind: stepPromote, server: s}
			}
		}
	}

	if transfer.kind != stepNone {
		return transfer
	}
	if learner, ok := nextToAdd(servers, table); ok {
		return configurationStep{kind: stepAdd, server: learner}
	}
	if promotion.kind != stepNone {
		return promotion
	}
	return waiting
}

// wantedAddress returns the address that s should have in the configuration, given its addresses in the member table.
func wantedAddress(s raft.Server, addrs []raft.ServerAddress, servers []raft.Server) raft.ServerAddress {
	if len(addrs) == 0 || slices.Contains(addrs, s.Address) {
		return s.Address
	}
	// raft rejects duplicate addresses, so when two members swap addresses, the first temporarily gets its new address
	// qualified with its ID.
	taken := slices.ContainsFunc(servers, func(other raft.Server) bool { return other.Address == addrs[0] })
	if taken {
		return raftrpc.Qualify(addrs[0], s.ID)
	}
	return addrs[0]
}

// nextToAdd returns the first member of the table that can be added to the configuration, as a learner.
func nextToAdd(servers []raft.Server, table []kernel.Member) (learner raft.Server, ok bool) {
	for i := range table {
		addrs := PeerAddrs(&table[i])
		if len(addrs) == 0 {
			continue
		}
		id := ServerID(table[i].ID)
		// raft rejects duplicate addresses, and a removed voter may still occupy the new member's address.
		taken := slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == id || s.Address == addrs[0] })
		if !taken {
			return raft.Server{Suffrage: raft.Nonvoter, ID: id, Address: addrs[0]}, true
		}
	}
	return raft.Server{}, false
}

// String returns a description of the step for logging.
func (s configurationStep) String() string {
	formats := map[stepKind]string{
		stepTransfer: "transferring leadership because this member (%s at %s) was removed",
		stepRemove:   "removing %s at %s",
		stepDemote:   "demoting %s (previously at %s) to learner until it catches up at its new address",
		stepAddress:  "changing the address of %s to %s",
		stepAdd:      "adding %s at %s as a learner",
		stepPromote:  "promoting %s at %s to voter",
	}
	return fmt.Sprintf(formats[s.kind], s.server.ID, s.server.Address)
}
