package cluster

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"
	"holdfast/wal/durable"
)

// A restore is a bootstrap with data. Every member starts from the same initial state, and the cluster ID is the hash of
// that state, so members with other contents or another member list reject each other. The state has no lineage. As in any
// new cluster, the first leader assigns one before clients are served, and a member that lacks it after having taken part
// has lost its log.

// ErrRestoreMismatch means that a member was restored with a member list that its flags contradict.
var ErrRestoreMismatch = errors.New("the restored member list does not match the flags")

// RestoredMember describes one member of a cluster that starts from a snapshot. The members that are restored with the same
// contents and the same Members form one cluster.
type RestoredMember struct {
	// State is the snapshot. See [kernel.State.Restored] for what is kept.
	State *kernel.State
	// Members lists the IDs, names and peer URLs of all members. They are all voters.
	Members []kernel.Member
	// Self is the ID of the member to create.
	Self uint64
}

// Create creates the member in the data directory dir. Rather than overwrite data, it returns an error that wraps
// ErrHasData, ErrInUse or ErrNotDataDirectory. If it is interrupted, dir has either no member or the complete one.
func (r *RestoredMember) Create(dir string) error {
	d := datadir.New(dir)
	if datadir.HasEtcdData(dir) {
		return d.CheckUnused() // Open would add files to etcd's directory
	}
	if err := d.Open(nil /* log */); err != nil {
		return err
	}
	err := d.CheckUnused()
	if err == nil {
		err = r.install(d)
	}
	return errors.Join(err, d.Close())
}

// install replaces the contents of d with the restored member.
func (r *RestoredMember) install(d *datadir.Dir) error {
	id, err := r.identity()
	if err != nil {
		return err
	}
	initial, err := r.State.Restored(r.Members)
	if err != nil {
		return err
	}
	hash := sha256.New()
	if _, err := initial.Snapshot().WriteTo(hash); err != nil {
		return err
	}
	id.Cluster = max(binary.BigEndian.Uint64(hash.Sum(nil)), 1)

	return d.Install(func(dir string) error {
		if err := durable.MkdirAll(datadir.RaftPath(dir)); err != nil {
			return err
		}
		if err := replica.Create(datadir.RaftPath(dir), initial, id.Voters); err != nil {
			return err
		}
		return datadir.SaveIdentity(dir, id)
	})
}

// identity returns the identity of the restored member, without its cluster ID.
func (r *RestoredMember) identity() (datadir.Identity, error) {
	id := datadir.Identity{Member: r.Self, Restored: true, SavedAt: r.State.UnixMicro()}
	for _, m := range r.Members {
		addr, err := hostPort(members.MainURL(m.PeerURLs))
		if err != nil {
			return id, err
		}
		id.Voters = append(id.Voters, members.Peer{ID: m.ID, Addr: addr})
	}
	if !slices.ContainsFunc(id.Voters, func(v members.Peer) bool { return v.ID == r.Self }) {
		return id, fmt.Errorf("member %016x is not in the restored member list", r.Self)
	}
	slices.SortFunc(id.Voters, func(a, b members.Peer) int { return strings.Compare(a.Addr, b.Addr) })
	return id, nil
}

// readEtcdRestore returns the member that etcdutl has restored into the data directory, or nil if there is no etcd data.
// It changes nothing, so that a rejected directory remains usable by etcd and etcdutl.
func readEtcdRestore(cfg *Config) (*RestoredMember, error) {
	if !datadir.HasEtcdData(cfg.DataDir) || datadir.HasMember(cfg.DataDir) { // Open rejects a mixture
		return nil, nil
	}
	if cfg.ReadEtcdRestore == nil {
		return nil, fmt.Errorf("data directory: %s: %w: it contains etcd data; see docs/guides/migration.md",
			cfg.DataDir, datadir.ErrNotDataDirectory)
	}
	restore, err := cfg.ReadEtcdRestore(cfg.DataDir)
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	return restore, nil
}
