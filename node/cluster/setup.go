package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/node/replica"
)

const (
	// retryPause is the pause before a member tries again what did not succeed at once: to set up
	// the cluster, or to get an answer from its peers.
	retryPause = 20 * time.Millisecond
	// featureLevelPause is the pause before the leader asks again whether all members have been
	// upgraded.
	featureLevelPause = 2 * time.Second
)

// setUp runs in the background after the start of a member. It proposes the commands that the log
// must contain before the cluster serves clients, in this order:
//
//  1. The leader raises the feature level to 1, which gives the cluster its lineage, and adds
//     the members of the initial configuration.
//  2. Every member publishes its own labels, name and client URLs.
//  3. The leader sets the quota and the cluster version.
//
// In a new single-member cluster, three of these commands increment the store index, as in
// etcd. So the first write of a client gets index 4.
//
// After an upgrade, setUp keeps running until the leader has raised the feature level to that of this build.
func (m *Member) setUp(ctx context.Context) {
	defer m.wg.Done()
	for named := false; ctx.Err() == nil; {
		next := m.nextCommand(ctx)
		if _, publish := next.(*kernel.PublishMember); publish && !named {
			named = true
			m.logRename()
		}
		if next == nil {
			switch {
			case !m.isSetUp() || !m.forgetLabels():
				pause(ctx, retryPause)
			case m.replica.FeatureLevel() < kernel.BuildFeatureLevel:
				pause(ctx, featureLevelPause)
			default:
				return
			}
			continue
		}
		if err := m.propose(ctx, next); err != nil && ctx.Err() == nil {
			pause(ctx, retryPause)
		}
	}
}

func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

func (m *Member) propose(ctx context.Context, c kernel.Command) error {
	answer, err := m.replica.Propose(replica.Internal(ctx), c)
	if err == nil && answer.Err != nil && answer.Err.Code != kernel.CodeMemberExists {
		m.warnf("initialize cluster: %v", answer.Err)
		return answer.Err
	}
	return err
}

// nextCommand returns the next command that this member should propose, or nil if there is none
// now.
func (m *Member) nextCommand(ctx context.Context) kernel.Command {
	level := m.replica.FeatureLevel() // read before the table, which then is as new as the level or newer
	known, version, settings := m.replica.Cluster()
	leads := m.replica.Status().LeaderID == m.id
	if leads {
		if c := m.membersCommand(ctx, level, known, version == ""); c != nil {
			return c
		}
	}
	i := slices.IndexFunc(known, func(k kernel.Member) bool { return k.ID == m.id })
	if i < 0 || !m.finishJoin() {
		return nil
	}
	if c := m.labelCommand(); c != nil { // before the client URLs, without which it does not vote
		return c
	}
	if !m.attributesPublished(&known[i]) {
		return &kernel.PublishMember{ID: m.id, Name: m.cfg.Name, ClientURLs: m.cfg.ClientURLs}
	}
	if leads && version == "" {
		return m.versionCommand(settings)
	}
	return nil
}

// membersCommand returns the command with which the leader raises the feature level or adds a
// member of the initial configuration. It returns nil if there is nothing to raise or add.
func (m *Member) membersCommand(ctx context.Context, level int, known []kernel.Member, creating bool) kernel.Command {
	if next := m.nextFeatureLevel(ctx, level); next > level {
		return &kernel.RaiseFeatureLevel{Level: next, Lineage: newLineage()}
	}
	if !creating {
		return nil // from now on the configuration follows the table
	}
	for _, v := range m.replica.Servers() {
		if !slices.ContainsFunc(known, func(k kernel.Member) bool { return k.ID == v.ID }) {
			return &kernel.AddMember{Member: kernel.Member{ID: v.ID, UID: m.wantedUID(), PeerURLs: []string{m.peerURL(v)}}}
		}
	}
	return nil
}

// versionCommand returns the command that completes a new cluster: it sets the cluster version.
// The quota and the capacity of the event history are set before that.
func (m *Member) versionCommand(settings kernel.Settings) kernel.Command {
	if settings.QuotaBytes == 0 {
		return &kernel.SetQuota{Bytes: cmp.Or(m.cfg.QuotaBytes, m.cfg.DefaultQuotaBytes, kernel.DefaultQuotaBytes), IfUnset: true}
	}
	if n := m.cfg.HistoryEvents; n != 0 && n != settings.HistoryEvents {
		return &kernel.SetHistoryEvents{Events: n}
	}
	return &kernel.SetClusterVersion{Version: apiVersion}
}

// attributesPublished reports whether the log has this member's current name and client URLs.
func (m *Member) attributesPublished(own *kernel.Member) bool {
	return own.Name == m.cfg.Name && slices.Equal(own.ClientURLs, m.cfg.ClientURLs)
}

// nextFeatureLevel returns a feature level that all members support. Every build supports level 1, so a new cluster
// gets its lineage without waiting for any member.
func (m *Member) nextFeatureLevel(ctx context.Context, level int) int {
	if level == 0 || level >= kernel.BuildFeatureLevel {
		return max(level, 1)
	}
	return m.replica.SupportedFeatureLevel(ctx)
}

// newLineage returns a random lineage for a new cluster.
func newLineage() (l kernel.Lineage) {
	_, _ = rand.Read(l[:]) // never fails
	return l
}

// isSetUp reports whether the cluster is set up and has this member's name and client URLs.
func (m *Member) isSetUp() bool {
	known, version, settings := m.replica.Cluster()
	i := slices.IndexFunc(known, func(k kernel.Member) bool { return k.ID == m.id })
	if version == "" || i < 0 || !m.attributesPublished(&known[i]) || m.labelCommand() != nil {
		return false
	}
	if n := m.cfg.HistoryEvents; n != 0 && n != settings.HistoryEvents {
		m.warnf("settings: --history-events %d is ignored: the cluster's value is %d; the flag applies only when the cluster is created", n, settings.HistoryEvents)
	}
	if n := m.cfg.QuotaBytes; n != 0 && settings.QuotaBytes != 0 && n != settings.QuotaBytes {
		m.warnf("settings: --quota-backend-bytes %d is ignored: the cluster's quota is %d bytes; to change it, run: holdfast quota set %d", n, settings.QuotaBytes, n)
	}
	return true
}

// peerURL returns the peer URL of a voter of the initial configuration.
func (m *Member) peerURL(p replica.Server) string {
	for _, i := range m.cfg.Initial {
		if memberID(i.PeerURL, m.cfg.Token) == p.ID {
			return i.PeerURL
		}
	}
	return "http://" + p.Addr
}

func (m *Member) logf(format string, args ...any)  { m.cfg.Log.Infof(format, args...) }
func (m *Member) warnf(format string, args ...any) { m.cfg.Log.Warnf(format, args...) }
