package daemoncmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os/signal"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"

	"holdfast/cmd/holdfast/internal/limits"
	"holdfast/cmd/holdfast/internal/memory"
	"holdfast/cmd/internal/program"
	"holdfast/httpd"
	"holdfast/httpd/console"
	"holdfast/httpd/daemon"
	"holdfast/httpd/metrics"
	"holdfast/httpd/ops"
	"holdfast/internal/logs"
	"holdfast/node"
	"holdfast/transport"
)

// run runs a node until it receives SIGTERM or SIGINT, or a listener fails. On SIGINT, a node started with --server or
// --client also leaves the cluster.
func run(ctx context.Context, o Options, stderr io.Writer) error {
	ctx, leave, stop := notifySignals(ctx, o.Mode)
	defer stop()
	log := newLog(&o, stderr)
	defer log.Flush()
	audit, err := openAuditLog(o.AuditLog)
	if err != nil {
		return err
	}
	defer audit.queue.Flush()

	// Adapt the garbage collector to the resources of the process.
	machine := limits.ReadMachine(o.DataDir)
	limit := limits.For(machine)
	debug.SetMemoryLimit(int64(limit.Heap))
	pacer := memory.PaceCollector()
	pacer.BeginLoading()
	if !o.Pprof {
		runtime.MemProfileRate = 0 // nothing can read the samples
	}

	// Load the certificates, and prepare the networks for clients and peers.
	network := clientNetwork{Network: transport.TCP()}
	files := &certificates{warning: o.ExpiryWarning}
	securedNetwork, err := files.clientTLS(&o, network, log)
	if err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	warnUnencrypted(&o, log)
	peerNetwork, err := files.peerNetwork(&o, transport.TCP(), log)
	if err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	if err := files.check(); err != nil {
		// Not fatal: clients may use a host that is not advertised, and the files can be replaced without a restart.
		log.Warnf("TLS: %v", err)
	}
	_, serverLimits := o.clientLimits(limit)
	warnAboutLimits(machine, limit, serverLimits, log)

	// Create the node and its client APIs. They are started by daemon.Run.
	fragmented := make(chan struct{})
	guard := &memory.Guard{Critical: limit.Critical, Fragmented: fragmented}
	var warningServer atomic.Pointer[httpd.Server] // it is created after the node
	allWarnings := func() []string {
		warnings := append(files.warnings(), guard.Warnings()...)
		if server := warningServer.Load(); server != nil {
			warnings = append(warnings, server.Warnings()...)
		}
		return warnings
	}
	lending := newLender(&o, limit)
	n := node.New(nodeConfig(&o, environment{
		limits:      limit,
		peers:       limits.LimitConns(peerNetwork, limit.PeerConns),
		log:         log,
		warnings:    allWarnings,
		certificate: files.firstToExpire,
		onResize:    lending.onResize,
	}))
	audit.node.Store(n)
	svc := &service{
		node:         n,
		log:          log,
		settings:     o.settings,
		audit:        audit,
		openPeerPort: o.peerPortIsOpen(),
		files:        files,
	}
	startService(ctx, svc)
	server := httpd.New(n, httpd.Config{
		Audit:            audit.writer(),
		CertificateUsers: o.CertificateUsers,
		Browsers:         o.Browsers,
		Network:          network,
		TLSNetwork:       securedNetwork,
		Log:              log.Module("httpd"),
		Limits:           serverLimits,
		DisabledPaths:    o.DisabledPaths,
		HTTPOnlyPaths:    o.HTTPOnlyPaths,
	})
	background, stopBackground := context.WithCancel(context.Background())
	defer stopBackground()
	warningServer.Store(server)
	go defragment(background, n, fragmented, log)
	go lending.run(background, server.Resize)
	go guard.Run(background, func(excess uint64, collect func()) bool {
		if m := n.Member(); m != nil && m.ShedCopies(int64(excess)) {
			collect()
			return true
		}
		return server.Shed(excess, collect)
	})
	opsConfig := ops.Config{ClientMetrics: o.ClientMetrics, EtcdMetricsPort: o.EtcdMetricsPort}
	sources := metrics.Sources{Certificates: files.expiries, ExpiryWarning: files.warning}
	if opsConfig.Metrics, err = metrics.Handler(n, server, sources); err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	if o.Pprof {
		opsConfig.Pprof = pprofHandler()
	}
	var ui *httpd.API
	var activity console.Activity
	if o.UI {
		ui = console.API(n, console.Config{Activity: &activity})
	}

	started := func(m *node.Member) {
		pacer.EndLoading()
		svc.listening.Store(true)
		logStarted(&o, m, log)
		go memory.ReleaseWhenIdle(background)
		if o.UI {
			go activity.Record(background, m, server)
		}
	}
	waiting := func() {
		pacer.EndLoading()
		svc.listening.Store(true)
		logWaiting(&o, log)
	}

	// Unregister the callback before the deferred stop cancels ctx, which would be mistaken for a signal.
	unregister := context.AfterFunc(ctx, func() {
		logShutdown(n, log)
		stop() // a second signal terminates the process immediately
	})
	defer unregister()

	o.V3.WriteSnapshot = writeEtcdSnapshot
	listeners := &ports{options: &o, plain: network, secured: securedNetwork, log: log}
	runConfig := daemon.RunConfig{
		Node:          n,
		Server:        server,
		Ops:           opsConfig,
		V3:            o.V3,
		Console:       ui,
		Waiting:       waiting,
		Started:       started,
		Leave:         leave,
		Log:           log,
		ClientPorts:   listeners.client,
		HTTPOnlyPorts: listeners.httpOnly,
		OpsPorts:      listeners.ops,
	}
	err = runConfig.CheckPorts()
	if err == nil {
		err = daemon.Run(ctx, runConfig)
	}
	if err != nil {
		return fmt.Errorf("agent: %w", logs.EscapeError(err))
	}
	return nil
}

// defragment defragments the node's memory whenever it is fragmented, until ctx is canceled.
func defragment(ctx context.Context, n *node.Node, fragmented <-chan struct{}, log *logs.Logger) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-fragmented:
		}
		if m := n.Member(); m != nil && m.Defragment(runtime.GC) {
			log.Infof("memory: defragmented the heap, which had much unusable space between the keys")
		}
	}
}

// warnAboutLimits warns if the process has too few resources.
func warnAboutLimits(machine limits.Machine, limit limits.Limits, server httpd.Limits, log *logs.Logger) {
	if warning := limit.Warning(machine); warning != "" {
		log.Warnf("%s", warning)
	}
	needed := limits.MemoryForClients(server.MaxClientMemory)
	if server.MaxClientMemory > limit.Clients && needed > machine.Memory {
		log.Warnf("limits: many large requests may exhaust this node's %s of memory; give it %s, or lower --max-request-bytes and --max-txn-ops",
			formatSize(int64(machine.Memory)), formatSize(int64(needed)))
	}
}

func logStarted(o *Options, m *node.Member, log *logs.Logger) {
	log.Infof("holdfast %s: member %016x %q: %s, data %s",
		program.Version, m.ID(), o.Name, o.describePorts(), o.DataDir)
	if o.UI && !isSocket(o.AdvertiseClientURLs[0]) {
		log.Infof("web console: %s/ui/", o.AdvertiseClientURLs[0])
	}
}

func logWaiting(o *Options, log *logs.Logger) {
	log.Infof("holdfast %s: node %q is waiting for a cluster: %s", program.Version, o.Name, o.describePorts())
	joins := len(o.Join) > 0 || len(o.RetryJoin) > 0
	if o.Mode == node.ModeServer && isExposed(o.ListenClientURLs) && !joins {
		log.Warnf("this node accepts unauthenticated bootstrap requests until it joins a cluster; see docs/reference/redis-enterprise.md")
	}
}

func logShutdown(n *node.Node, log *logs.Logger) {
	if n.Member() != nil {
		log.Infof("received a signal, shutting down; this node remains a member of the cluster")
	} else {
		log.Infof("received a signal, shutting down")
	}
}

// describePorts lists the node's listen URLs for the log.
func (o *Options) describePorts() string {
	return fmt.Sprintf("clients %s, peers %s, operations %s",
		strings.Join(o.ListenClientURLs, ","), strings.Join(o.ListenPeerURLs, ","),
		cmp.Or(strings.Join(o.ListenOpsURLs, ","), "none"))
}

// isExposed reports whether any of the URLs is reachable from other machines.
func isExposed(urls []string) bool {
	return slices.ContainsFunc(urls, func(u string) bool {
		ip := net.ParseIP(urlHost(u))
		return ip != nil && !ip.IsLoopback()
	})
}

// notifySignals returns a context that is canceled when the node should stop, and a channel that is closed when it
// should leave the cluster. A second signal terminates the process immediately.
func notifySignals(ctx context.Context, mode node.Mode) (stopped context.Context, leave <-chan struct{}, stop func()) {
	if mode == node.ModeStatic {
		stopped, stop = signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
		return stopped, nil, stop
	}

	// SIGINT makes the node leave the cluster, and SIGTERM only stops it.
	interrupted, stopInterrupt := signal.NotifyContext(ctx, syscall.SIGINT)
	context.AfterFunc(interrupted, stopInterrupt)
	stopped, stopTerm := signal.NotifyContext(ctx, syscall.SIGTERM)
	return stopped, interrupted.Done(), func() {
		stopInterrupt()
		stopTerm()
	}
}

// ports opens the listeners of the APIs.
type ports struct {
	options        *Options
	plain, secured transport.Network
	log            *logs.Logger
}

func (p *ports) client() ([]net.Listener, error) {
	return listenAll(p.plain, p.secured, p.options.fullClientURLs(), "--listen-client-urls")
}

func (p *ports) httpOnly() ([]net.Listener, error) {
	return listenAll(p.plain, p.secured, p.options.HTTPOnlyURLs, "--listen-client-http-urls")
}

// ops opens the operations ports. If the default port is not available, it is removed from the options.
func (p *ports) ops() ([]net.Listener, error) {
	listeners, err := listenAll(p.plain, p.secured, p.options.ListenOpsURLs, "--listen-ops-urls")
	if err != nil && p.options.OptionalOpsPort { // typically because another node runs on this host
		p.log.Warnf("running without an operations port, because %s is not available; "+
			"set --listen-ops-urls to serve health checks and metrics", HostPort(DefaultOpsURL))
		p.options.ListenOpsURLs = nil
		return nil, nil
	}
	return listeners, err
}

// listenAll listens on each URL, using secured for URLs with TLS and plain for the rest. An address that is listed
// both with and without TLS gets one listener that accepts both. On error, it closes the listeners that it has opened.
func listenAll(plain, secured transport.Network, urls []string, flag string) ([]net.Listener, error) {
	var listeners []net.Listener
	for _, u := range urls {
		shared := sharesAddress(u, urls)
		if shared && !IsHTTPS(u) {
			continue
		}
		selected := plain
		if IsHTTPS(u) {
			selected = secured
		}
		listener, err := selected.Listen(listenAddress(u))
		if err != nil {
			return nil, errors.Join(fmt.Errorf(
				"%s %s: %w; stop the process that is using the port, or choose another port",
				flag, u, err), closeAll(listeners))
		}
		if shared {
			listener = transport.AcceptPlaintext(listener)
		}
		listeners = append(listeners, listener)
	}
	return listeners, nil
}

// sharesAddress reports whether urls lists the address of u both with and without TLS.
func sharesAddress(u string, urls []string) bool {
	return slices.ContainsFunc(urls, func(other string) bool {
		return listenAddress(other) == listenAddress(u) && IsHTTPS(other) != IsHTTPS(u)
	})
}

func closeAll(list []net.Listener) error {
	var err error
	for _, l := range list {
		err = errors.Join(err, l.Close())
	}
	return err
}

// HostPort returns the host:port of a validated URL.
func HostPort(raw string) string {
	u, err := url.Parse(raw)
	if err != nil {
		return raw
	}
	return u.Host
}
