package replica

import (
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/hashicorp/raft"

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
	// Registered is the result of that member's [Replica.Registration].
	Registered LogEnd
}

// LogEnd is the term and index of the last entry of a log.
type LogEnd struct{ Term, Index uint64 }

// Registration returns the end of this member's log if its configuration lists it at its current address, and zero otherwise. A
// member with an older log then learns that it has missed the address change.
func (r *Replica) Registration() LogEnd {
	end := r.logEnd() // first, so that the configuration is at least as new
	if !slices.Contains(r.Servers(), Server{r.cfg.ID, r.cfg.Addr}) {
		return LogEnd{}
	}
	return LogEnd{end.term, end.index}
}

// logEnd returns the position of the last entry, which may be in a snapshot.
func (r *Replica) logEnd() (end logPosition) {
	stats := r.currentRaft().Stats()
	for _, prefix := range []string{"last_log_", "last_snapshot_"} {
		term, _ := strconv.ParseUint(stats[prefix+"term"], 10, 64) // raft formats both from integers
		index, _ := strconv.ParseUint(stats[prefix+"index"], 10, 64)
		if last := (logPosition{index: index, term: term}); end.before(last) {
			end = last
		}
	}
	return end
}

// addressBook has the members that were seen at an address other than the configured one.
type addressBook struct {
	mu    sync.Mutex
	moved map[raft.ServerID]newAddress
	// announced has the unverified addresses from recent calls of AnnounceMove.
	announced map[uint64]string
}

type newAddress struct {
	from, to raft.ServerAddress // the entry is void unless the configuration has from
	votes    bool               // raft uses it
}

// NoteSightings records where members have responded. displaced has the IDs of members at whose configured address
// another node has responded. With leaderless, which the caller sets when neither this member nor
// any that responded has had a leader for some time, raft may start to use the new addresses.
func (r *Replica) NoteSightings(seen []Sighting, displaced []uint64, leaderless bool) {
	servers := r.currentRaft().GetConfiguration().Configuration().Servers
	configured := map[raft.ServerID]raft.ServerAddress{}
	for _, s := range servers {
		configured[s.ID] = raftrpc.HostPort(s.Address)
	}
	end := r.logEnd()
	b := &r.addresses
	b.mu.Lock()
	defer b.mu.Unlock()
	moved := map[raft.ServerID]newAddress{}
	for id, a := range b.moved {
		if a.from == configured[id] && a.from != "" {
			moved[id] = a
		}
	}
	for _, s := range append(slices.Clip(seen), Sighting{Server: Server{r.cfg.ID, r.cfg.Addr}}) {
		if id, to := serverID(s.ID), raft.ServerAddress(s.Addr); to == configured[id] {
			delete(moved, id)
		} else if moved[id].to != to {
			moved[id] = newAddress{from: configured[id], to: to}
		}
	}
	b.moved = moved
	voters := votersOf(raft.Configuration{Servers: servers})
	stayed := slices.DeleteFunc(slices.Clone(voters), func(s raft.Server) bool {
		return moved[s.ID].to != "" || slices.ContainsFunc(displaced, func(id uint64) bool { return serverID(id) == s.ID })
	})
	for _, s := range seen {
		id, recorded := serverID(s.ID), end.before(logPosition{index: s.Registered.Index, term: s.Registered.Term})
		if a := moved[id]; leaderless && a.from != "" && !a.votes && (s.Vacated || recorded || len(stayed) <= len(voters)/2) {
			moved[id] = newAddress{a.from, a.to, true}
			r.logf("member %s has moved from %s to %s; using the new address for leader election", id, a.from, a.to)
		}
	}
}

// TakeAnnouncedAddresses returns the addresses to which members have claimed to move since the last call.
func (r *Replica) TakeAnnouncedAddresses() []string {
	b := &r.addresses
	b.mu.Lock()
	defer b.mu.Unlock()
	addrs := slices.Sorted(maps.Values(b.announced))
	clear(b.announced)
	return addrs
}

// noteAnnounced records the address that a member of the configuration has announced.
func (r *Replica) noteAnnounced(id uint64, addr raft.ServerAddress) {
	if !slices.ContainsFunc(r.Servers(), func(s Server) bool { return s.ID == id }) {
		return
	}
	b := &r.addresses
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.announced == nil {
		b.announced = map[uint64]string{}
	}
	b.announced[id] = string(addr)
}

func (b *addressBook) get(id raft.ServerID) newAddress {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.moved[id]
}

// locate returns the address at which raft reaches the server with an ID and a configured address.
func (r *Replica) locate(id raft.ServerID, configured raft.ServerAddress) raft.ServerAddress {
	configured = raftrpc.HostPort(configured)
	if a := r.addresses.get(id); a.votes && a.from == configured {
		return a.to
	}
	return configured
}

// currentAddress is locate for any server of the configuration, including this one.
func (r *Replica) currentAddress(s raft.Server) raft.ServerAddress {
	if s.ID == serverID(r.cfg.ID) {
		return raft.ServerAddress(r.cfg.Addr)
	}
	return r.locate(s.ID, s.Address)
}

// otherAddresses returns the addresses at which the other members were last seen, or else their configured ones.
func (r *Replica) otherAddresses() (addrs []string) {
	at := map[raft.ServerID]string{}
	for _, s := range r.Servers() {
		at[serverID(s.ID)] = s.Addr
	}
	r.addresses.mu.Lock()
	defer r.addresses.mu.Unlock()
	for id, a := range r.addresses.moved {
		if string(a.from) == at[id] {
			at[id] = string(a.to)
		}
	}
	delete(at, serverID(r.cfg.ID))
	return slices.Sorted(maps.Values(at))
}
