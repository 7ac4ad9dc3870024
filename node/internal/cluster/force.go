package cluster

import (
	"context"
	"errors"
	"fmt"

	"holdfast/node/internal/datadir"
)

// forceNewCluster executes actionRecover on the member in the open directory dir.
func forceNewCluster(ctx context.Context, cfg Config, dir *datadir.Dir) error {
	r := &Recovery{
		dir:     datadir.CompleteCopy(dir.Path()),
		target:  dir,
		options: recoveryOptions{acceptAlone: true, force: true},
	}
	if !cfg.DefaultPeerURLs {
		r.options.peerURLs = cfg.PeerURLs
	}
	err := r.open(ctx, cfg.Network, cfg.repairLog())
	if err == nil {
		err = r.requireBackupNotNewer(ctx, &cfg)
	}
	if err == nil {
		r.id.Forced = true
		if r.separate && len(r.id.PeerURLs) == 0 {
			r.id.PeerURLs = r.Member.PeerURLs // so that the flags count as changed, and replace a pinned address
		}
		err = r.Run()
	}
	err = errors.Join(err, r.closeMember())
	if errors.Is(err, ErrMajority) || errors.Is(err, ErrOtherCluster) || errors.Is(err, ErrBehindBackup) {
		return fmt.Errorf("start: --force-new-cluster changed nothing: %w", err) // includes its own advice
	}
	if err != nil {
		return fmt.Errorf("start: --force-new-cluster: %w", err)
	}

	if r.alone {
		cfg.Log.Warnf("settings: --force-new-cluster removed no members, because this is already the only member; remove the flag; %s",
			adviceForCopy)
		return nil
	}
	if r.separate {
		cfg.Log.Warnf("--force-new-cluster: created a separate single-member cluster with %d keys from log entry %d; "+
			"the original cluster continues if it has a quorum, because this node does not use its registered address, %s; "+
			"remove the flag, and give a copy its own --snapshot-location; %s, stop any former members, and add them again with empty data directories",
			r.Keys, r.Last, r.self.Addr, unlessCopy)
		return nil
	}
	var removed []string
	for _, m := range r.Others {
		removed = append(removed, formatID(m.ID))
	}
	cfg.Log.Warnf("--force-new-cluster: created a single-member cluster with %d keys from log entry %d, and removed the members %v; writes that reached only those members are lost; remove the flag and, %s, add them again with empty data directories",
		r.Keys, r.Last, removed, unlessCopy)
	return nil
}
