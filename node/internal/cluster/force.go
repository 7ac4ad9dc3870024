package cluster

import (
	"context"
	"errors"
	"fmt"

	"holdfast/node/internal/datadir"

	"github.com/hashicorp/go-hclog"
)

// forceNewCluster implements Config.ForceNewCluster. It runs before the member in the open directory dir starts.
//
// Operators forget to remove the flag, and every restart would then drop the members that were added since. The
// identity therefore records whether the previous start had the flag; see [Member.open].
func forceNewCluster(ctx context.Context, cfg Config, dir *datadir.Dir) error {
	if !cfg.ForceNewCluster {
		return nil
	}
	id, hasLog, err := datadir.LoadIdentity(dir.Path())
	switch {
	case err != nil:
		return err
	case !hasLog:
		cfg.Log.Warnf("settings: --force-new-cluster is ignored because %s contains no member's data; remove the flag",
			dir.Path())
		return nil
	case id.Restored && !id.LogCreated: // the flag may be left over from an attempt before the restore
		cfg.Log.Warnf("settings: --force-new-cluster is ignored because %s was just restored; remove the flag; to run this member alone, run: holdfast recover --data-dir %s",
			dir.Path(), dir.Path())
		return nil
	case id.Forced && !id.Recovering:
		cfg.Log.Warnf("settings: --force-new-cluster is ignored because the previous start also had it; remove the flag; to force a new cluster again, first start once without it, or run: holdfast recover --data-dir %s",
			dir.Path())
		return nil
	}

	r := &Recovery{
		dir:     datadir.CompleteCopy(dir.Path()),
		target:  dir,
		options: recoveryOptions{acceptAlone: true, force: true},
	}
	repairs := cfg.Log.Raw().StandardWriter(&hclog.StandardLoggerOptions{InferLevels: true})
	err = r.open(ctx, cfg.Network, repairs)
	if err == nil && !r.alone {
		r.id.Forced = true
		err = r.Run()
	}
	if err = errors.Join(err, r.closeMember()); errors.Is(err, ErrMajority) || errors.Is(err, ErrOtherCluster) {
		return fmt.Errorf("start: --force-new-cluster: %w; nothing was changed; remove the flag, or stop the other members first", err)
	}
	if err != nil {
		return fmt.Errorf("start: --force-new-cluster: %w", err)
	}

	if r.alone {
		cfg.Log.Warnf("settings: --force-new-cluster is ignored because this is already the only member; remove the flag")
		return nil
	}
	var removed []string
	for _, m := range r.Others {
		removed = append(removed, formatID(m.ID))
	}
	cfg.Log.Warnf("--force-new-cluster: created a single-member cluster with %d keys from log entry %d, and removed the members %v; writes that reached only those members are lost; remove the flag, and add them again with empty data directories",
		r.Keys, r.Last, removed)
	return nil
}
