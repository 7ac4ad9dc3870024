package members

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"

	"holdfast/internal/invariant"
	"holdfast/internal/logs"
	"holdfast/transport/raftrpc"

	"github.com/hashicorp/raft"
)

// Only a leader can change an address in raft's configuration. If too many members move for a leader to be elected,
// they must first reach each other without one. Package cluster locates them, and the address book routes raft's
// requests by ID.
//
// A moved member is indistinguishable from a copy of a partitioned member, and the two could vote for different
// leaders. A new address is therefore used for elections only if there is no leader, and either the member has
// verifiably left its old address, a leader has already recorded the new address, or the voters that have not moved
// cannot form a quorum.

// Sighting is an authenticated response from a member of this lineage.
type Sighting struct {
	// Peer holds the member's ID and advertised address.
	Peer
	// Vacated is set if the configured address refuses connections, or is served by a process with a different address
	// or ID.
	Vacated bool
	// Registered is the result of that member's [AddressBook.Registration].
	Registered LogPosition
}

// Registration returns this member's last log position if the configuration lists its current address, and zero
// otherwise. From this, a member with an older log can detect that it missed the address change.
func (b *AddressBook) Registration() LogPosition {
	end := b.LogEnd() // read first, so that the configuration is at least as new
	if !slices.Contains(b.roster.Servers(), b.self()) {
		return LogPosition{}
	}
	return end
}

// self returns this member with its current address.
func (b *AddressBook) self() Peer { return Peer{ID: b.roster.Self.ID, Addr: b.roster.Addr()} }

// LogEnd returns the position of the last entry, which is the later of the log's end and the snapshot's end. raft
// reveals the terms only in its statistics.
func (b *AddressBook) LogEnd() (end LogPosition) {
	stats := b.roster.Raft().Stats()
	for _, prefix := range []string{"last_log_", "last_snapshot_"} {
		term, _ := strconv.ParseUint(stats[prefix+"term"], 10, 64) // cannot fail: raft formats both values from integers
		index, _ := strconv.ParseUint(stats[prefix+"index"], 10, 64)
		last := LogPosition{Index: index, Term: term}
		if end.Before(last) {
			end = last
		}
	}
	return end
}

// AddressBook tracks the members that were seen at an address other than their configured address.
type AddressBook struct {
	roster *Roster
	log    *logs.Logger

	mu    sync.Mutex
	moved map[raft.ServerID]newAddress
	// announced holds the unverified addresses that members have recently announced.
	announced map[uint64]string
}

// NewAddressBook returns an empty address book.
func NewAddressBook(roster *Roster, log *logs.Logger) *AddressBook {
	return &AddressBook{roster: roster, log: log, announced: map[uint64]string{}}
}

type newAddress struct {
	from, to raft.ServerAddress // valid only while from is the configured address
	votes    bool               // whether raft uses the new address
}

// NoteSightings records the addresses at which members responded. displaced lists the members whose configured address
// is now used by another node. leaderless indicates that no reachable member has had a leader recently, and allows raft
// to use the new addresses.
func (b *AddressBook) NoteSightings(seen []Sighting, displaced []uint64, leaderless bool) {
	servers := Latest(b.roster.Raft())
	configured := map[raft.ServerID]raft.ServerAddress{}
	for _, s := range servers {
		configured[s.ID] = raftrpc.HostPort(s.Address)
	}
	end := b.LogEnd()

	b.mu.Lock()
	defer b.mu.Unlock()
	previous := b.moved
	defer invariant.Check(func() error { return b.verify(previous, configured, leaderless) })
	moved := b.updateMoved(seen, configured)

	// A moved member could be a copy of one that is still running. Its new address is safe for elections only if
	// it has left the old one, if a leader has recorded the move, or if no quorum is possible without it.
	voters := Voters(servers)
	stayed := slices.DeleteFunc(slices.Clone(voters), func(s raft.Server) bool {
		isDisplaced := slices.ContainsFunc(displaced, func(id uint64) bool { return ServerID(id) == s.ID })
		return moved[s.ID].to != "" || isDisplaced
	})
	quorumMoved := len(stayed) <= len(voters)/2
	for _, s := range seen {
		id := ServerID(s.ID)
		recorded := end.Before(s.Registered)
		safe := s.Vacated || recorded || quorumMoved
		a := moved[id]
		pending := a.from != "" && !a.votes
		if leaderless && pending && safe {
			moved[id] = newAddress{from: a.from, to: a.to, votes: true}
			b.log.Infof("member %s has moved from %s to %s; using the new address for leader election", id, a.from, a.to)
		}
	}
}

// verify checks that no move is obsolete, and that a new address gains a vote only while there is no leader. The caller
// must hold mu.
func (b *AddressBook) verify(
	previous map[raft.ServerID]newAddress, configured map[raft.ServerID]raft.ServerAddress, leaderless bool,
) error {
	for id, move := range b.moved {
		if move.from != configured[id] || move.to == move.from {
			return fmt.Errorf("address book: %s is configured at %q, but its move is %+v", id, configured[id], move)
		}
		if move.votes && move != previous[id] && !leaderless {
			return fmt.Errorf("address book: %s gained a vote at %s although there is a leader", id, move.to)
		}
	}
	return nil
}

// updateMoved rebuilds b.moved from the latest sightings and this member's own address, and returns it. configured
// holds each member's address in raft's configuration. The caller must hold mu.
func (b *AddressBook) updateMoved(
	seen []Sighting, configured map[raft.ServerID]raft.ServerAddress,
) map[raft.ServerID]newAddress {
	moved := map[raft.ServerID]newAddress{}
	// A move is obsolete once the configuration no longer has its old address.
	for id, address := range b.moved {
		if address.from == configured[id] && address.from != "" {
			moved[id] = address
		}
	}
	for _, s := range append(slices.Clip(seen), Sighting{Peer: b.self()}) {
		id := ServerID(s.ID)
		to := raft.ServerAddress(s.Addr)
		if to == configured[id] {
			delete(moved, id)
		} else if moved[id].to != to {
			moved[id] = newAddress{from: configured[id], to: to}
		}
	}
	b.moved = moved
	return moved
}

// TakeAnnounced returns and clears the addresses announced since the last call.
func (b *AddressBook) TakeAnnounced() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	addrs := slices.Sorted(maps.Values(b.announced))
	clear(b.announced)
	return addrs
}

// NoteAnnounced records the address that a member of the configuration has announced.
func (b *AddressBook) NoteAnnounced(id uint64, addr raft.ServerAddress) {
	if !slices.ContainsFunc(b.roster.Servers(), func(s Peer) bool { return s.ID == id }) {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.announced[id] = string(addr)
}

func (b *AddressBook) get(id raft.ServerID) newAddress {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.moved[id]
}

// Locate returns the address that raft should dial for a server, given its ID and configured address.
func (b *AddressBook) Locate(id raft.ServerID, configured raft.ServerAddress) raft.ServerAddress {
	configured = raftrpc.HostPort(configured)
	move := b.get(id)
	if move.votes && move.from == configured {
		return move.to
	}
	return configured
}

// currentAddress is like Locate, but also handles this member.
func (b *AddressBook) currentAddress(s raft.Server) raft.ServerAddress {
	if s.ID == ServerID(b.roster.Self.ID) {
		return raft.ServerAddress(b.roster.Addr())
	}
	return b.Locate(s.ID, s.Address)
}

// Others returns the last known address of each other member.
func (b *AddressBook) Others() (addrs []string) {
	addrByID := map[raft.ServerID]string{}
	for _, s := range b.roster.Servers() {
		addrByID[ServerID(s.ID)] = s.Addr
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, move := range b.moved {
		if string(move.from) == addrByID[id] { // otherwise the configuration has changed since the move
			addrByID[id] = string(move.to)
		}
	}
	delete(addrByID, ServerID(b.roster.Self.ID))
	return slices.Sorted(maps.Values(addrByID))
}
