package replica

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"holdfast/node/internal/members"
	"holdfast/transport"
	"holdfast/transport/link"
	"holdfast/wal/durable"

	"github.com/hashicorp/raft"
)

// verifiedFile is the file in Config.Dir that holds link.Config.Verified as JSON. Without it, the peers are dialed again.
const verifiedFile = "peer-processes"

// connectLinks creates the manager of the links. It calls back into the other components only after it has been started.
func (r *Replica) connectLinks() {
	r.cfg.links = link.NewManager(link.Config{
		MemberID:     string(members.ServerID(r.cfg.ID)),
		Addr:         r.Addr,
		Mux:          r.cfg.Mux,
		Dial:         r.dialLink,
		Peers:        r.linkedPeers,
		Verified:     r.loadVerified(),
		SaveVerified: r.saveVerified,
		LocalLatency: func() time.Duration { return r.Assessment().LocalLatency },
		OnPing:       r.observePing,
		OnDisconnect: func(id string) { r.exits.onDisconnect(raft.ServerID(id)) },
		OnError:      func(peer net.Addr, cause error) { r.peers.LogFailedLink(peer, cause) },
	})
}

// dialLink opens one connection of a link.
func (r *Replica) dialLink(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := r.peers.Dial(ctx, addr)
	if errors.Is(err, transport.ErrForeign) {
		r.cfg.OnOtherCluster(addr)
	}
	return conn, err
}

// Addr returns the host:port at which peers reach this member; see [members.Roster.Addr].
func (r *Replica) Addr() string {
	if r.currentRaft() == nil {
		return r.cfg.Addr // raft is starting
	}
	return r.roster.Addr()
}

// linkedPeers returns the addresses to which this member keeps a link: those of the other members, or the configured
// peers if it has no configuration yet. The leader may have joined or moved since the last configuration in the log.
func (r *Replica) linkedPeers() (addrs []string) {
	servers := r.raft.servers()
	for _, s := range servers {
		if members.MemberID(s.ID) != r.cfg.ID {
			addrs = append(addrs, string(r.addresses.Locate(s.ID, s.Address)))
		}
	}
	if len(servers) == 0 {
		addrs = slices.DeleteFunc(slices.Clone(r.cfg.Peers), func(addr string) bool { return addr == r.cfg.Addr })
	}
	if leader, isSelf := r.leader.addr(); leader != "" && !isSelf {
		addrs = append(addrs, leader)
	}
	return addrs
}

func (r *Replica) loadVerified() (verified map[string]uint64) {
	data, err := os.ReadFile(filepath.Join(r.cfg.Dir, verifiedFile))
	if err == nil {
		err = json.Unmarshal(data, &verified)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.cfg.Log.Infof("ignoring %s: %v", verifiedFile, err)
		return nil
	}
	return verified
}

func (r *Replica) saveVerified(verified map[string]uint64) {
	data, err := json.Marshal(verified)
	if err == nil {
		err = durable.ReplaceFile(filepath.Join(r.cfg.Dir, verifiedFile), data)
	}
	if err != nil {
		r.cfg.Log.WarnRecurring("cannot save "+verifiedFile, err)
	}
}
