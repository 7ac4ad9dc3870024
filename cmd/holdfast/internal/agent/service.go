package agent

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/dustin/go-humanize"

	"holdfast/cmd/holdfast/internal/limits"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/health"
	"holdfast/node/logs"
)

const (
	// startingInterval and lookInterval are the pauses between two looks at the state of this node, until it
	// is ready and after that.
	startingInterval = 50 * time.Millisecond
	lookInterval     = time.Second
)

// service tells the service manager that has started this process, such as systemd, how this node is, and
// reads the configuration and the certificates and opens the audit log again on SIGHUP. If no service manager listens, it tells nobody.
type service struct {
	node     *node.Node
	log      *logs.Logger
	settings map[string]string // the values of the flags that are in force
	audit    *auditLog
	files    *certificates
	// changes are for the member, when there is one.
	changes []func(*node.Member)

	openPeerPort bool // the peer port requires no credential, and there has been no warning yet

	memory limits.Memory
	quota  int64 // as last logged

	ready  bool // the service manager knows that the start is complete
	status string
}

// startService starts the service of a node with these settings. It ends with ctx, which ends when the node
// begins to stop.
func startService(ctx context.Context, s *service) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP) // which would end the process
	go s.run(ctx, hangups)
	if interval, err := daemon.SdWatchdogEnabled(false); err != nil {
		s.log.Warnf("watchdog: invalid WATCHDOG_USEC or WATCHDOG_PID: %v; check the systemd unit", err)
	} else if interval > 0 {
		go s.feedWatchdog(ctx, interval/3)
	}
}

func (s *service) run(ctx context.Context, hangups chan os.Signal) {
	defer signal.Stop(hangups)
	tick := time.NewTicker(startingInterval)
	defer tick.Stop()
	for {
		s.look(tick)
		select {
		case <-tick.C:
		case <-hangups:
			s.tell(daemon.SdNotifyReloading, strings.TrimSpace(daemon.SdNotifyMonotonicUsec()))
			if err := s.audit.reopen(); err != nil {
				s.log.Warnf("cannot reopen the audit log, still writing to the previous file: %v", err)
			}
			for _, store := range s.files.stores {
				store.Reload()
			}
			s.reload()
			if s.ready {
				s.tell(daemon.SdNotifyReady)
			}
		case <-ctx.Done():
			s.tell(daemon.SdNotifyStopping, "STATUS=stopping")
			return
		}
	}
}

// look tells the service manager what has changed.
func (s *service) look(tick *time.Ticker) {
	s.log.ResolveIdle()
	for _, warning := range s.node.Warnings() { // this also loads changed TLS files
		s.log.Warnf("%s", warning)
	}
	if m := s.node.Member(); m != nil {
		for _, change := range s.changes {
			change(m)
		}
		s.changes = nil
		s.logUsage(m.Usage())
		if s.openPeerPort && m.Applied().Access.Enabled {
			s.openPeerPort = false
			s.log.Warnf("authentication is enabled, but the peer port is unauthenticated, so anyone who can reach it has root permissions; " +
				"use --encrypt or peer certificates (see docs/tls.md)")
		}
	}
	ready, status := s.describe()
	var changes []string
	if status != s.status {
		s.status = status
		changes = append(changes, "STATUS="+status)
	}
	if ready && !s.ready {
		s.ready = true
		changes = append(changes, daemon.SdNotifyReady)
		tick.Reset(lookInterval)
	}
	if changes != nil {
		s.tell(changes...)
	}
}

// logUsage logs a new quota, whether it fits in memory, and when the store becomes nearly full or recovers.
func (s *service) logUsage(u kernel.Usage) {
	if u.Quota == 0 {
		return
	}
	if u.Quota != s.quota {
		s.quota = u.Quota
		s.log.Infof("quota: the store uses %s of %s", formatSize(u.Size), formatSize(u.Quota))
		if u.Quota > s.memory.MaxQuota() {
			s.log.Warnf("quota: %s is too large for this node's %s of memory, so the node may run out of memory; add memory, or run: holdfast quota set %dMiB",
				formatSize(u.Quota), formatSize(int64(s.memory)), s.memory.DefaultQuota()>>20)
		}
	}
	if 100*u.Size/u.Quota >= health.QuotaWarnPercent {
		s.log.WarnRecurring("quota: the store is nearly full", fmt.Sprintf(`%s of %s used; run "holdfast du" to find the largest keys`, formatSize(u.Size), formatSize(u.Quota)))
	} else {
		s.log.Resolve("quota: the store is nearly full")
	}
}

// describe returns whether the start of this node is complete, and a sentence about its state.
func (s *service) describe() (ready bool, status string) {
	starting, m := s.node.State() == node.Starting, s.node.Member()
	if m == nil {
		switch upstream := s.node.Upstream(); {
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
		return true, "member states have diverged; see docs/troubleshooting.md"
	case !state.Ready:
		return false, "waiting to catch up with a leader"
	case !m.Votes():
		return false, "waiting to become a voter"
	case state.LeaderID == 0:
		return true, "no leader; serving reads only"
	}
	return true, fmt.Sprintf("serving clients as %s in term %d", state.State, state.Term)
}

// feedWatchdog tells the service manager again and again that this process makes progress. If a part of the
// member hangs, this goroutine waits for it, and the service manager restarts the process.
func (s *service) feedWatchdog(ctx context.Context, interval time.Duration) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		if m := s.node.Member(); m != nil {
			m.AwaitProgress()
		}
		s.tell(daemon.SdNotifyWatchdog)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (s *service) tell(lines ...string) {
	if _, err := daemon.SdNotify(false, strings.Join(lines, "\n")); err != nil {
		s.log.WarnRecurring("cannot notify the service manager", err)
	}
}

func formatSize(bytes int64) string { return humanize.IBytes(uint64(bytes)) }
