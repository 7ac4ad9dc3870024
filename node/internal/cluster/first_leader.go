package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node/auth"
	"holdfast/node/internal/replica"
	"holdfast/node/internal/wait"
)

// This file has the last steps of a new or restored cluster's setup: its data, its users, and the version that lets the members serve
// clients. Any voter can become the first leader, so a leader does not proceed if another voter has a setting that it lacks.

// The pause after a failure to load the initial data doubles between these bounds, because each attempt may download all of it.
const (
	minLoadPause = time.Second
	maxLoadPause = time.Minute
)

// notCreating begins the warnings of a leader that cannot complete the setup.
const notCreating = "not creating the cluster"

func (c *Config) setup() replica.Setup {
	return replica.Setup{RootPassword: c.InitialRootHash != "", UsersFile: c.Users != nil, InitialData: c.LoadInitialData != nil}
}

// creationCommand returns the next command of a leader whose cluster has no version yet, or nil if there is none now.
func (in *initializer) creationCommand(ctx context.Context) kernel.Command {
	others, hasQuorum := in.replica.VoterSetups(ctx)
	if !hasQuorum || !in.hasData(ctx, others) {
		return nil
	}
	if command := in.enableAuthCommand(); command != nil {
		return command
	}
	if !in.hasDeclaredUsers(ctx, others) || !in.replica.Access().Enabled && !in.mayStartOpen(ctx, others) {
		return nil
	}
	return &kernel.SetClusterVersion{Version: apiVersion}
}

// hasData reports whether the cluster has its initial data, or needs none. Otherwise, it makes one attempt to load the data.
func (in *initializer) hasData(ctx context.Context, others map[string]replica.Setup) bool {
	// A restored cluster has no version either. Its leader was restored too, because no member can be added until then.
	if in.identity.Get().Restored || in.replica.Applied().Restored == kernel.InitialRestoreID {
		return true
	}
	if in.cfg.LoadInitialData == nil {
		return !in.lacks(ctx, others, func(s replica.Setup) bool { return s.InitialData }, "--initial-snapshot or --initial-backup", "be empty")
	}
	if in.replica.FeatureLevel() < kernel.InitialRestoreLevel {
		in.pause(ctx, "the initial data can be loaded only when all initial members are running, with version 0.2.0 or later")
		return false
	}
	if err := in.cfg.LoadInitialData(ctx); err != nil && ctx.Err() == nil {
		in.loadPause = min(max(2*in.loadPause, minLoadPause), maxLoadPause)
		in.cfg.Log.Warnf("%s: cannot load the initial data: %v; retrying in %v", notCreating, err, in.loadPause)
		in.sleepWhileLeading(ctx, in.loadPause)
	}
	return false
}

// sleepWhileLeading waits for d, or until this member is not the leader. It then has other commands to propose.
func (in *initializer) sleepWhileLeading(ctx context.Context, d time.Duration) {
	for began := time.Now(); time.Since(began) < d && wait.Sleep(ctx, memberInterval); {
		if leader, _ := in.replica.Leader(); leader != in.id {
			return
		}
	}
}

// enableAuthCommand returns the command that creates root with Config.InitialRootHash and enables authentication, or nil. The
// command is conditional on the revision of the users, so a delayed copy of it changes nothing.
func (in *initializer) enableAuthCommand() kernel.Command {
	current := in.replica.Access()
	if in.cfg.InitialRootHash == "" || current.Enabled || in.identity.Get().Restored {
		return nil
	}
	root := access.User{Name: access.RootName, Password: in.cfg.InitialRootHash, Roles: []string{access.RootName}}
	next := auth.WithoutDefaultGuest(current.WithUser(root)) // the initial data may have that role
	next.Enabled = true
	return kernel.NewReplaceAccess(next)
}

// hasDeclaredUsers reports whether the users file of a majority has been applied, or no voter has reported one. A restored cluster
// would otherwise serve with the passwords in its snapshot, or with no authentication.
func (in *initializer) hasDeclaredUsers(ctx context.Context, others map[string]replica.Setup) bool {
	hasFile := func(s replica.Setup) bool { return s.UsersFile }
	if in.cfg.Users == nil && !slices.ContainsFunc(slices.Collect(maps.Values(others)), hasFile) || in.replica.Users().Initialize(ctx) {
		return true
	}
	in.cfg.Log.InfoRecurring("waiting for the users file", // many passwords take a while
		"a majority of the voters must have the same valid --users-file, and the same password for root")
	wait.Sleep(ctx, memberInterval)
	return false
}

// mayStartOpen reports whether the leader may complete the setup without authentication. The majority that has elected it must have no
// initial root password. Any other voter that responds can object too.
func (in *initializer) mayStartOpen(ctx context.Context, others map[string]replica.Setup) bool {
	hasPassword := func(s replica.Setup) bool { return s.RootPassword }
	return in.identity.Get().Restored || !in.lacks(ctx, others, hasPassword, "--initial-root-password-file", "have no authentication")
}

// lacks reports whether another voter has a setting, which this member lacks. If so, it logs the outcome of proceeding, and pauses.
func (in *initializer) lacks(ctx context.Context, others map[string]replica.Setup, has func(replica.Setup) bool, flag, outcome string) bool {
	var addrs []string
	for addr, setup := range others {
		if has(setup) {
			addrs = append(addrs, addr)
		}
	}
	if len(addrs) == 0 {
		return false
	}
	slices.Sort(addrs)
	in.pause(ctx, fmt.Sprintf("this member lacks the %s of %s, so the cluster would %s; set it on all members, and restart this one",
		flag, strings.Join(addrs, " and "), outcome))
	return true
}

// pause logs why the setup cannot proceed, and waits before the next attempt.
func (in *initializer) pause(ctx context.Context, reason string) {
	in.cfg.Log.WarnRecurring(notCreating, reason)
	wait.Sleep(ctx, memberInterval)
}
