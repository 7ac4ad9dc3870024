package members

import (
	"cmp"
	"net"
	"net/url"
	"slices"
	"strconv"

	"holdfast/kernel"
	"holdfast/transport/raftrpc"

	"github.com/hashicorp/raft"
)

// Peer is the ID and the address of a member in the raft configuration.
type Peer struct {
	ID   uint64 // member ID
	Addr string // peer address, as host:port
}

// ServerID converts a member ID to a raft server ID.
func ServerID(id uint64) raft.ServerID { return raft.ServerID(strconv.FormatUint(id, 16)) }

// MemberID is the inverse of ServerID. It returns 0 for an empty ID.
func MemberID(id raft.ServerID) uint64 {
	member, _ := strconv.ParseUint(string(id), 16, 64) // ServerID produced every ID that is not empty
	return member
}

// PeersOf converts raft servers to Peers.
func PeersOf(servers []raft.Server) (list []Peer) {
	for _, s := range servers {
		list = append(list, Peer{ID: MemberID(s.ID), Addr: string(raftrpc.HostPort(s.Address))})
	}
	return list
}

// Addrs returns the addresses of all servers whose ID is not skip.
func Addrs(servers []Peer, skip uint64) (addrs []string) {
	for _, s := range servers {
		if s.ID != skip {
			addrs = append(addrs, s.Addr)
		}
	}
	return addrs
}

// Latest returns the servers of raft's latest configuration, which may be uncommitted.
func Latest(rf interface {
	GetConfiguration() raft.ConfigurationFuture
}) []raft.Server {
	return rf.GetConfiguration().Configuration().Servers
}

// Voters returns the servers that have a vote.
func Voters(servers []raft.Server) []raft.Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

// Configuration is a committed raft configuration with the log index of its entry. raft reports neither that index
// nor whether its latest configuration is committed.
type Configuration struct {
	Index   uint64
	Servers []raft.Server
}

// Find returns the position of a member in Servers, or -1.
func (c *Configuration) Find(id uint64) int {
	return slices.IndexFunc(c.Servers, func(s raft.Server) bool { return s.ID == ServerID(id) })
}

// IsVoter reports whether a member votes in the configuration.
func (c *Configuration) IsVoter(id uint64) bool {
	i := c.Find(id)
	return i >= 0 && c.Servers[i].Suffrage == raft.Voter
}

// LogPosition identifies a log entry.
type LogPosition struct{ Index, Term uint64 }

// Before compares positions as raft does for votes: by term, then by index.
func (p LogPosition) Before(q LogPosition) bool {
	if p.Term != q.Term {
		return p.Term < q.Term
	}
	return p.Index < q.Index
}

// MainURL returns the peer URL at which other members contact a member, or "" if there are no URLs. The choice does not
// depend on the order or the schemes, so all members make the same one. Loopback addresses are chosen last.
func MainURL(peerURLs []string) string {
	if len(peerURLs) == 0 {
		return ""
	}
	return slices.MinFunc(peerURLs, comparePeerURLs)
}

// comparePeerURLs orders peer URLs by their host:port, with the loopback URLs last.
func comparePeerURLs(a, b string) int {
	switch {
	case IsLoopback(a) == IsLoopback(b):
		return cmp.Compare(PeerAddr(a), PeerAddr(b))
	case IsLoopback(a):
		return 1
	}
	return -1
}

// PeerAddrs returns the host:port of a member's peer URLs, starting with its [MainURL].
func PeerAddrs(m *kernel.Member) []raft.ServerAddress {
	var addrs []raft.ServerAddress
	for _, peerURL := range slices.SortedFunc(slices.Values(m.PeerURLs), comparePeerURLs) {
		if addr := PeerAddr(peerURL); addr != "" {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// PeerAddr returns the host:port of a URL, or "" if it has none.
func PeerAddr(peerURL string) raft.ServerAddress {
	u, err := url.Parse(peerURL)
	if err != nil {
		return ""
	}
	return raft.ServerAddress(u.Host)
}

// BecomesLoopback reports whether peerURL is a loopback URL and known is not, which usually indicates a missing flag.
func BecomesLoopback(peerURL, known string) bool { return IsLoopback(peerURL) && !IsLoopback(known) }

// IsLoopback reports whether the host of a URL is "localhost" or a loopback IP address. It does not resolve names.
func IsLoopback(peerURL string) bool {
	u, err := url.Parse(peerURL)
	if err != nil {
		return false
	}
	if u.Hostname() == "localhost" {
		return true
	}
	ip := net.ParseIP(u.Hostname())
	return ip != nil && ip.IsLoopback()
}
