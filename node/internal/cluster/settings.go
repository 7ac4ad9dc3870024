package cluster

import (
	"cmp"
	"context"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/node/health"
	"holdfast/node/internal/wait"
)

// settingsInterval is how often a running member compares its settings with those in the log.
const settingsInterval = 2 * time.Second

// settings returns the settings to publish, without the member's ID and the settings that can change at run time.
func (c *Config) settings() kernel.MemberSettings {
	defaultQuota := int64(kernel.MaxQuotaBytes)
	if c.Capacity == (kernel.Capacity{}) {
		defaultQuota = kernel.DefaultQuotaBytes
	}
	return kernel.MemberSettings{
		Capacity: kernel.Capacity{
			Memory: cmp.Or(c.Capacity.Memory, kernel.MaxQuotaBytes),
			Disk:   cmp.Or(c.Capacity.Disk, kernel.MaxQuotaBytes),
		},
		QuotaBytes:          cmp.Or(c.QuotaBytes, defaultQuota),
		HistoryEvents:       cmp.Or(c.HistoryEvents, kernel.DefaultHistoryEvents),
		Retention:           c.Retention,
		SnapshotInterval:    clustertime.Time(c.SnapshotInterval),
		SnapshotRetain:      c.SnapshotRetain,
		SnapshotLogInterval: clustertime.Time(c.SnapshotLogInterval),
		SnapshotLocation:    c.SnapshotLocation,
		SnapshotEncrypted:   c.SnapshotEncrypted,
	}
}

// settingsCommand returns the command that publishes this member's settings, or nil if the applied state has them or
// does not include this member.
func (m *Member) settingsCommand() kernel.Command {
	table, _, published := m.replica.Cluster()
	isMember := slices.ContainsFunc(table, func(k kernel.Member) bool { return k.ID == m.id })
	want := m.cfg.settings()
	want.ID = m.id
	want.DeadServerAfter = clustertime.Time(max(m.deadServerAfter.Load(), 0))
	if !isMember || slices.Contains(published, want) {
		return nil
	}
	return new(kernel.PublishSettings(want))
}

// AwaitSettings waits until the settings with which this member was started are in effect, or until ctx is done. A write
// could otherwise exceed a quota that the restart was meant to raise.
func (m *Member) AwaitSettings(ctx context.Context) {
	for m.replica.Ready() && m.SettingsPending() {
		if !wait.Sleep(ctx, retryPause) {
			return
		}
	}
}

// SettingsPending reports whether the settings with which this member was started have yet to take effect.
func (m *Member) SettingsPending() bool {
	if !m.settingsPublished.Load() && m.replica.Ready() && m.settingsCommand() == nil {
		m.settingsPublished.Store(true)
	}
	return !m.settingsPublished.Load()
}

// maintainSettings publishes this member's settings again if they differ from those in the log: after a reload, or
// because a proposal from before a restart was committed late. It also logs the problems with the settings of all
// members. It returns when ctx is done.
func (in *initializer) maintainSettings(ctx context.Context) {
	var logged []string
	for ctx.Err() == nil {
		if command := in.settingsCommand(); command != nil {
			_ = in.propose(ctx, command) // it logs a rejection, and is repeated after any other error
		}
		problems := health.SettingsProblems(in.replica.Applied())
		for _, problem := range problems {
			if !slices.Contains(logged, problem) {
				in.cfg.Log.Warnf("settings: %s", problem)
			}
		}
		logged = problems
		wait.Tick(ctx, settingsInterval)
	}
}

// removalDelay returns how long a member may be unreachable before the leader removes it, or 0 for no limit. It is the
// longest delay of the members that respond, so that a failed member cannot prevent its own removal.
func (m *Member) removalDelay() time.Duration {
	delay := time.Duration(m.deadServerAfter.Load())
	_, _, published := m.replica.Cluster()
	for _, other := range published {
		if other.ID == m.id || !m.replica.Roster().Responsive(other.ID) {
			continue
		}
		if delay <= 0 || other.DeadServerAfter == 0 {
			return 0
		}
		delay = max(delay, time.Duration(other.DeadServerAfter))
	}
	return delay
}
