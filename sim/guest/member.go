//go:build wasip1

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"holdfast/httpd"
	"holdfast/httpd/daemon"
	"holdfast/internal/logs"
	"holdfast/jepsen"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/auth"
	"holdfast/node/backup"
	"holdfast/sim/internal/note"
	"holdfast/transport"

	"github.com/hashicorp/raft"
)

// member runs the production agent on the simulated network and disk until it is killed or signaled to stop.
func member(args []string) error {
	existing := len(args) == 5 && args[4] == "existing"
	if len(args) != 4 && !existing {
		return fmt.Errorf("guest: member: invalid arguments %q; expected NAME IP INITIAL-CLUSTER KNOBS [existing]", args)
	}
	knobs, err := note.ParseKnobs(args[3])
	if err != nil {
		return fmt.Errorf("guest: member: %w", err)
	}
	run := configure(args[0], args[1], knobs, transport.TCP())
	enableBackup(run, knobs.Schedule, callLocation)
	if knobs.PeerDomain != "" {
		run.PeerURLs = []string{"http://" + args[0] + knobs.PeerDomain + ":2380"}
	}
	run.Existing = existing
	run.Token = "sim"
	for _, one := range strings.Split(args[2], ",") {
		peer, url, ok := strings.Cut(one, "=")
		if !ok {
			return fmt.Errorf("guest: member: invalid initial cluster %q; expected NAME=URL", one)
		}
		run.Initial = append(run.Initial, node.InitialMember{Name: peer, PeerURLs: []string{url}})
	}
	note.ApplyOverrides(run)
	apis := daemonConfig(knobs)
	apis.Started = noteStarted
	return serve(args[1], *run, apis)
}

func dataDir(name string) string { return "/" + name + ".data" }

// configure returns the settings common to all nodes.
func configure(name, ip string, knobs note.Knobs, network transport.Network) *node.Config {
	log := logs.New(logs.Options{Output: os.Stderr, NoTime: true})
	cfg := node.ClusterConfig{
		Name:          name,
		DataDir:       dataDir(name),
		Network:       network,
		ListenPeer:    []string{ip + ":2380"},
		PeerURLs:      []string{"http://" + ip + ":2380"},
		ClientURLs:    []string{"http://" + ip + ":2379"},
		Token:         node.DefaultToken,
		Log:           log,
		HistoryEvents: knobs.HistoryEvents,
		QuotaBytes:    knobs.QuotaBytes,
		Retention:     knobs.Retention(),
		Replica: node.ReplicaConfig{
			ElectionTimeout: knobs.ElectionTimeout, Tick: knobs.Tick, SnapshotEntries: knobs.SnapshotEntries,
			SnapshotBytes: knobs.SnapshotBytes, TrailingBytes: knobs.TrailingBytes, SnapshotCheck: knobs.SnapshotCheck,
			SegmentBytes: knobs.SegmentBytes, HeartbeatInterval: knobs.HeartbeatInterval, Observer: &observer{},
		},
		Fatal: func(err error) {
			log.Errorf("fatal: %v", err)
			os.Exit(1)
		},
	}
	return &node.Config{
		Config:       cfg,
		Backups:      backup.Locations{Dirs: []string{"/"}}, // equivalent to --backup-dirs=/
		LoginTimeout: knobs.LoginTimeout,
		BcryptCost:   auth.MinBcryptCost, // with the default, hashing would dominate a run
		V3Limits:     mvcc.Limits{RequestBytes: knobs.RequestBytes, TxnOps: knobs.TxnOps},
	}
}

// daemonConfig returns the settings of the client APIs.
func daemonConfig(knobs note.Knobs) daemon.RunConfig {
	var run daemon.RunConfig
	run.V3.ProgressInterval = knobs.ProgressInterval
	run.V3.PingInterval = knobs.PingInterval
	return run
}

// serve runs a node until it exits or is signaled to stop. It creates the node unless run.Node is set.
func serve(ip string, cfg node.Config, run daemon.RunConfig) error {
	ctx, err := onSignal(ip, note.SignalPort)
	if err != nil {
		return err
	}
	return serveUntil(ctx, ip, cfg, run)
}

// serveUntil runs a node until it exits or ctx is done.
func serveUntil(ctx context.Context, ip string, cfg node.Config, run daemon.RunConfig) error {
	run.Log = cfg.Log.Module("agent")
	if run.Node == nil {
		run.Node = node.New(cfg)
	}
	if o, ok := cfg.Replica.Observer.(*observer); ok && cfg.Schedule.Location != "" {
		o.backup.node = run.Node
	}
	run.Server = httpd.New(run.Node, httpd.Config{Network: cfg.Network, Log: cfg.Log.Module("httpd")})
	run.ClientPorts = func() ([]net.Listener, error) {
		l, err := cfg.Network.Listen(ip + ":2379")
		return []net.Listener{l}, err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go scrape(ctx, run.Node)
	return daemon.Run(ctx, run)
}

// scrape periodically collects a member's metrics, as a monitoring system would. Collecting them takes the locks of
// most of the member's components, so it can crash or deadlock a member that is changing state.
func scrape(ctx context.Context, n *node.Node) {
	for tick := time.Tick(3 * time.Second); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		if m := n.Member(); m != nil {
			m.Metrics()
		}
	}
}

// onSignal returns a context that is canceled by the first connection to port.
func onSignal(ip string, port int) (context.Context, error) {
	signals, err := net.Listen("tcp", fmt.Sprintf("%s:%d", ip, port))
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		if c, err := signals.Accept(); err == nil {
			_ = c.Close() // the connection itself is the signal
		}
	}()
	return ctx, nil
}

// observer reports replica events to the simulator. Only one goroutine calls Applied, so buffer needs no lock.
type observer struct {
	buffer []byte
	table  []kernel.Member // last reported member table
	access *access.Access  // last reported users and roles; nil before the first report
	shadow shadowChecker
	stamps stampReporter
	backup backupReporter
}

// Applied implements node.Observer.
func (o *observer) Applied(a node.AppliedState) {
	if len(a.Members) != len(o.table) || len(a.Members) > 0 && &a.Members[0] != &o.table[0] {
		o.table = a.Members
		t := jepsen.Table{LogIndex: uint64(a.Index)}
		for i := range a.Members {
			m := &a.Members[i]
			t.Servers = append(t.Servers, jepsen.MemberInfo{
				ID:      strconv.FormatUint(m.ID, 16),
				Addr:    strings.TrimPrefix(m.PeerURLs[0], "http://"),
				Votes:   len(m.ClientURLs) > 0 && !m.Learner,
				Learner: len(m.ClientURLs) > 0 && m.Learner,
			})
		}
		sendJSON(note.Table, t)
	}
	if a.Access != o.access && (a.Access.Revision > 0 || o.access != nil) {
		o.access = a.Access
		sendJSON(note.Access, jepsen.Access{LogIndex: uint64(a.Index), Is: *a.Access})
	}
	o.buffer = note.AppendApplied(o.buffer[:0], &note.Applied{
		Index: uint64(a.Index), Term: a.Term, Hash: a.Hash, StoreIndex: uint64(a.StoreIndex), Now: uint64(a.Now),
		Entry: a.Entry, Results: note.ResultsOf(a.Results),
		Session: a.Session.Term, Restored: a.Restored, Events: a.Events, Swapped: a.Swapped, Quota: uint64(a.Quota),
	})
	note.SendBytes(note.Commit, o.buffer)
	o.stamps.applied(a)
	o.backup.applied(a)
	if err := errors.Join(o.shadow.applied(a), checkQuota(a)); err != nil {
		panic(fmt.Errorf("log index %d: %w", a.Index, err))
	}
	if a.Index%note.StateInterval == 0 {
		s := a.State
		deadline, _ := s.NextDeadline()
		// Cannot fail.
		text, _ := json.Marshal([]any{
			s.View(), s.Settings(), deadline, s.StagingIdle(), s.Snapshot().EncodedSize(func([]byte) {}),
		})
		note.Send(note.State, fmt.Sprintf("%d %s", a.Index, text))
	}
}

// Role implements node.Observer.
func (o *observer) Role(state string, term uint64) {
	note.Send(note.Role, fmt.Sprintf("%s %d", state, term))
}

// Storing implements node.Observer.
func (o *observer) Storing(first, last, term uint64) {
	note.Send(note.Storing, fmt.Sprintf("%d %d %d", first, last, term))
}

// Synced implements node.Observer.
func (o *observer) Synced(last uint64) { note.Send(note.Synced, fmt.Sprint(last)) }

// lastRead numbers the linearizable reads of this process.
var lastRead atomic.Uint64

// Reading implements node.Observer.
func (o *observer) Reading() (served func(readIndex, applied uint64)) {
	number := strconv.FormatUint(lastRead.Add(1), 10)
	note.Send(note.ReadArrived, number)
	return func(readIndex, applied uint64) {
		note.Send(note.ReadServed, fmt.Sprintf("%s %d %d", number, readIndex, applied))
	}
}

// ChangingMembers implements node.Observer.
func (o *observer) ChangingMembers(change kernel.MemberChange) (accepted func()) {
	target := change.Target()
	out := note.MemberChange{ID: strconv.FormatUint(target.ID, 16)}
	for _, url := range target.PeerURLs {
		_, addr, _ := strings.Cut(url, "://")
		out.Addrs = append(out.Addrs, addr)
	}
	switch change := change.(type) {
	case *kernel.AddMember:
		out.Kind = note.Addition
	case *kernel.RemoveMember:
		out.Kind = note.Removal
	case *kernel.UpdateMember:
		out.Kind = note.Update
		out.Self = change.Self
	case *kernel.PromoteMember:
		out.Kind = note.Promotion
	}
	sendJSON(note.ChangeArrived, out)
	return func() { sendJSON(note.ChangeAccepted, out) }
}

// Configured implements node.Observer.
func (o *observer) Configured(c node.ConfigurationState) {
	out := jepsen.Configuration{Stage: string(c.Stage), Index: c.Index, Term: c.Term}
	for _, s := range c.Servers {
		out.Servers = append(out.Servers, jepsen.MemberInfo{
			ID:    string(s.ID),
			Addr:  string(s.Address),
			Votes: s.Suffrage == raft.Voter,
		})
	}
	sendJSON(note.Configuration, out)
}

func sendJSON(kind note.Kind, v any) {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err) // cannot fail: strings and numbers only
	}
	note.SendBytes(kind, b)
}

// Reached implements node.Observer.
func (o *observer) Reached(p node.Probe) { note.Send(note.Probe, string(p)) }

// Voted implements node.Observer.
func (o *observer) Voted(term uint64, candidate string, readBack bool) {
	how := "given"
	if readBack {
		how = "read-back"
	}
	note.Send(note.Vote, fmt.Sprintf("%d %s %s", term, candidate, how))
}
