package daemoncmd

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/dustin/go-humanize"

	"holdfast/internal/logs"
	"holdfast/node"
	"holdfast/node/health"
)

const (
	// The node's state is polled every startingInterval until it is ready, and every pollInterval afterward.
	startingInterval = 50 * time.Millisecond
	pollInterval     = time.Second
)

// service reports the node's state to the service manager, such as systemd, if there is one. On SIGHUP, it reloads the
// configuration and the certificates and reopens the audit log.
type service struct {
	node     *node.Node
	log      *logs.Logger
	settings map[string]string // flag values currently in effect
	audit    *auditLog
	files    *certificates
	// changes holds reloaded settings that are applied once the member has started.
	changes []func(*node.Member)

	openPeerPort bool // the peer port is unauthenticated and no warning has been logged yet

	quota int64 // most recently logged quota

	listening atomic.Bool // the client ports are open
	ready     bool        // readiness has been reported to the service manager
	announced bool        // readiness for clients has been logged
	status    string
}

// startService runs s in the background until ctx is canceled, which happens when the node begins to shut down.
func startService(ctx context.Context, s *service) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	go s.run(ctx, hangups)

	timeout, err := daemon.SdWatchdogEnabled(false /* unsetEnvironment */)
	if err != nil {
		s.log.Warnf("watchdog: invalid WATCHDOG_USEC or WATCHDOG_PID: %v; check the systemd unit", err)
		return
	}
	if timeout > 0 {
		const notificationsPerTimeout = 3
		go s.feedWatchdog(ctx, timeout/notificationsPerTimeout)
	}
}

// run polls the node's state and handles SIGHUP until ctx is canceled.
func (s *service) run(ctx context.Context, hangups chan os.Signal) {
	defer signal.Stop(hangups)
	tick := time.NewTicker(startingInterval)
	defer tick.Stop()
	for {
		s.poll(tick)
		select {
		case <-tick.C:
		case <-hangups:
			s.handleHangup()
		case <-ctx.Done():
			s.notify(daemon.SdNotifyStopping, "STATUS=stopping")
			return
		}
	}
}

// handleHangup reopens the audit log and reloads the certificates and the configuration. The service manager is
// notified before and after.
func (s *service) handleHangup() {
	s.notify(daemon.SdNotifyReloading, strings.TrimSpace(daemon.SdNotifyMonotonicUsec()))
	if err := s.audit.reopen(); err != nil {
		s.log.Warnf("cannot reopen the audit log, still writing to the previous file: %v", err)
	}
	for _, store := range s.files.stores {
		store.Reload()
	}
	s.reload()
	if s.ready {
		s.notify(daemon.SdNotifyReady)
	}
}

// poll logs warnings, applies pending settings, and notifies the service manager of state changes.
func (s *service) poll(tick *time.Ticker) {
	s.log.ResolveIdle()
	for _, warning := range s.node.Warnings() { // also reloads changed TLS files
		s.log.Warnf("%s", warning)
	}
	if m := s.node.Member(); m != nil {
		s.pollMember(m)
	}
	ready, status := s.describe()
	var notifications []string
	if status != s.status {
		s.status = status
		notifications = append(notifications, "STATUS="+logs.Escape(status))
	}
	if ready && !s.ready && s.listening.Load() {
		s.ready = true
		notifications = append(notifications, daemon.SdNotifyReady)
		tick.Reset(pollInterval)
	}
	if ready && s.ready && !s.announced && s.canServe() {
		s.announced = true
		s.log.Infof("ready to serve client requests") // scripts wait for this message of etcd
	}
	if len(notifications) > 0 {
		s.notify(notifications...)
	}
}

// canServe reports whether a node that has finished starting has a cluster to which it can send requests. The service
// manager does not wait for that.
func (s *service) canServe() bool {
	if m := s.node.Member(); m != nil {
		state := m.Status()
		return state.Ready && !state.Diverged && state.LeaderID != 0
	}
	upstream := s.node.Upstream()
	return upstream != nil && len(upstream.ServerURLs()) > 0
}

// pollMember applies reloaded settings to the running member, and logs warnings about its quota and its peer port.
func (s *service) pollMember(m *node.Member) {
	for _, change := range s.changes {
		change(m)
	}
	s.changes = nil
	s.logUsage(m)
	if s.openPeerPort && m.Applied().Access.Enabled {
		s.openPeerPort = false // warn only once
		s.log.Warnf("authentication is enabled, but the peer port is unauthenticated, so anyone who can reach it has root permissions; " +
			"use --encrypt or peer certificates (see docs/guides/tls.md)")
	}
}

// logUsage logs quota changes, and warns if the store is nearly full.
func (s *service) logUsage(m *node.Member) {
	u := m.Usage()
	if u.Quota == 0 { // the cluster is not initialized yet
		return
	}
	if u.Quota != s.quota {
		s.quota = u.Quota
		s.log.Infof("quota: the store uses %s of %s, %s", formatSize(u.Size), formatSize(u.Quota), health.QuotaSource(m.Applied()))
	}
	if health.NearlyFull(u.Size, u.Quota) {
		s.log.WarnRecurring("quota: the store is nearly full", fmt.Sprintf("%s of %s used; delete keys (see holdfast du), or %s",
			formatSize(u.Size), formatSize(u.Quota), health.QuotaAdvice(m.Applied())))
	} else {
		s.log.Resolve("quota: the store is nearly full")
	}
}

// describe reports whether the node has finished starting, and returns a one-line status.
func (s *service) describe() (ready bool, status string) {
	starting := s.node.State() == node.Starting
	m := s.node.Member()
	if m == nil {
		upstream := s.node.Upstream() // set on a client agent
		switch {
		case starting:
			return false, "loading the snapshot and log"
		case upstream != nil && len(upstream.ServerURLs()) > 0:
			return true, "forwarding requests to the members"
		}
		return true, s.node.UnavailableReason()
	}
	state := m.Status()
	switch {
	case state.Diverged:
		return true, "member states have diverged; see docs/guides/troubleshooting.md"
	case state.DiskOverdue:
		return false, "waiting for the disk to respond"
	case !state.Ready:
		return false, "waiting to catch up with a leader"
	case !m.IsVoter() && !m.IsLearner():
		return false, "waiting to become a voter"
	case state.LeaderID == 0:
		return true, "no leader; serving reads only"
	}
	return true, fmt.Sprintf("serving clients as %s in term %d", state.State, state.Term)
}

// feedWatchdog periodically sends keep-alive notifications to the service manager. If the member hangs, this goroutine
// blocks and the service manager restarts the process.
func (s *service) feedWatchdog(ctx context.Context, interval time.Duration) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		if m := s.node.Member(); m != nil {
			m.AwaitProgress()
		}
		s.notify(daemon.SdNotifyWatchdog)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (s *service) notify(lines ...string) {
	if _, err := daemon.SdNotify(false, strings.Join(lines, "\n")); err != nil {
		s.log.WarnRecurring("cannot notify the service manager", err)
	}
}

func formatSize(bytes int64) string { return humanize.IBytes(uint64(bytes)) }
