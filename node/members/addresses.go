package members

import (
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/hashicorp/raft"

	"holdfast/node/logs"
	"holdfast/transport/raftrpc"
)

// Only a leader can change an address in raft's configuration. If so many members move that none can be elected, they
// must first reach each other without it. Package cluster finds them, and the address book routes raft's requests by ID.
//
// A member at a new address cannot be told from a copy of its directory whose original is only cut off, and the two could
// vote for different leaders. So a new address is used for elections only if there is no leader, and the member has
// verifiably left its old address, or a leader has already recorded the new one, or the voters that have not moved are no quorum.

// Sighting is an authenticated response of a member of this lineage.
type Sighting struct {
	// Server has the member's ID and the address that it advertises.
	Server
	// Vacated is set if the configured address refuses connections, or a process that advertises another address or ID responds there.
	Vacated bool
	// Registered is the result of that member's [AddressBook.Registration].
	Registered LogPosition
}

// Registration returns the end of this member's log if its configuration lists it at its current address, and zero otherwise. A
// member with an older log then learns that it has missed the address change.
func (b *AddressBook) Registration() LogPosition {
	end := b.logEnd() // first, so that the configuration is at least as new
	if !slices.Contains(b.roster.Servers(), b.roster.Self) {
		return LogPosition{}
	}
	return end
}

// logEnd returns the position of the last entry, which may be in a snapshot.
func (b *AddressBook) logEnd() (end LogPosition) {
	stats := b.roster.Raft().Stats()
	for _, prefix := range []string{"last_log_", "last_snapshot_"} {
		term, _ := strconv.ParseUint(stats[prefix+"term"], 10, 64) // raft formats both from integers
		index, _ := strconv.ParseUint(stats[prefix+"index"], 10, 64)
		if last := (LogPosition{Index: index, Term: term}); end.Before(last) {
			end = last
		}
	}
	return end
}

// AddressBook has the members that were seen at an address other than the configured one.
type AddressBook struct {
	roster *Roster
	log    *logs.Logger

	mu    sync.Mutex
	moved map[raft.ServerID]newAddress
	// announced has the unverified addresses that members have recently announced.
	announced map[uint64]string
}

// NewAddressBook returns an address book in which no member has moved.
func NewAddressBook(roster *Roster, log *logs.Logger) *AddressBook {
	return &AddressBook{roster: roster, log: log, announced: map[uint64]string{}}
}

type newAddress struct {
	from, to raft.ServerAddress // the entry is void unless the configuration has from
	votes    bool               // raft uses it
}

// NoteSightings records where members have responded. displaced has the IDs of members at whose configured address
// another node has responded. With leaderless, which the caller sets when neither this member nor
// any that responded has had a leader for some time, raft may start to use the new addresses.
func (b *AddressBook) NoteSightings(seen []Sighting, displaced []uint64, leaderless bool) {
	servers := Latest(b.roster.Raft())
	configured := map[raft.ServerID]raft.ServerAddress{}
	for _, s := range servers {
		configured[s.ID] = raftrpc.HostPort(s.Address)
	}
	end := b.logEnd()
	b.mu.Lock()
	defer b.mu.Unlock()
	moved := map[raft.ServerID]newAddress{}
	for id, a := range b.moved {
		if a.from == configured[id] && a.from != "" {
			moved[id] = a
		}
	}
	for _, s := range append(slices.Clip(seen), Sighting{Server: b.roster.Self}) {
		if id, to := ServerID(s.ID), raft.ServerAddress(s.Addr); to == configured[id] {
			delete(moved, id)
		} else if moved[id].to != to {
			moved[id] = newAddress{from: configured[id], to: to}
		}
	}
	b.moved = moved
	voters := Voters(servers)
	stayed := slices.DeleteFunc(slices.Clone(voters), func(s raft.Server) bool {
		return moved[s.ID].to != "" || slices.ContainsFunc(displaced, func(id uint64) bool { return ServerID(id) == s.ID })
	})
	for _, s := range seen {
		id, recorded := ServerID(s.ID), end.Before(s.Registered)
		if a := moved[id]; leaderless && a.from != "" && !a.votes && (s.Vacated || recorded || len(stayed) <= len(voters)/2) {
			moved[id] = newAddress{a.from, a.to, true}
			b.log.Infof("member %s has moved from %s to %s; using the new address for leader election", id, a.from, a.to)
		}
	}
}

// TakeAnnounced returns the addresses to which members have claimed to move since the last call.
func (b *AddressBook) TakeAnnounced() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	addrs := slices.Sorted(maps.Values(b.announced))
	clear(b.announced)
	return addrs
}

// NoteAnnounced records the address that a member of the configuration has announced.
func (b *AddressBook) NoteAnnounced(id uint64, addr raft.ServerAddress) {
	if !slices.ContainsFunc(b.roster.Servers(), func(s Server) bool { return s.ID == id }) {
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

// Locate returns the address at which raft reaches the server with an ID and a configured address.
func (b *AddressBook) Locate(id raft.ServerID, configured raft.ServerAddress) raft.ServerAddress {
	configured = raftrpc.HostPort(configured)
	if a := b.get(id); a.votes && a.from == configured {
		return a.to
	}
	return configured
}

// current is Locate for any server of the configuration, including this one.
func (b *AddressBook) current(s raft.Server) raft.ServerAddress {
	if s.ID == ServerID(b.roster.Self.ID) {
		return raft.ServerAddress(b.roster.Self.Addr)
	}
	return b.Locate(s.ID, s.Address)
}

// Others returns the addresses at which the other members were last seen, or else their configured ones.
func (b *AddressBook) Others() (addrs []string) {
	at := map[raft.ServerID]string{}
	for _, s := range b.roster.Servers() {
		at[ServerID(s.ID)] = s.Addr
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, a := range b.moved {
		if string(a.from) == at[id] {
			at[id] = string(a.to)
		}
	}
	delete(at, ServerID(b.roster.Self.ID))
	return slices.Sorted(maps.Values(at))
}
