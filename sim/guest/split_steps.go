//go:build wasip1

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"holdfast/jepsen"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/backup"
	"holdfast/node/backup/schedule"
	"holdfast/wal/durable"

	"github.com/valyala/fasthttp"
)

// meetingTime is long enough for two clusters to elect leaders, contact each other and react.
const meetingTime = 3 * time.Second

// host is a data directory of a split-brain or first-start drill, and the flags of its node. Hosts that do not run at the same time can have
// the same name and address.
type host struct {
	name, ip, dir string
	// key exists only in the data of the host's cluster.
	key string
	// peers is --initial-cluster or --retry-join. Without it, the node creates a cluster alone.
	peers      []*host
	joins      bool // the node joins an existing cluster
	bootstraps bool // a server has --bootstrap although it has peers
	force      bool // --force-new-cluster
	// hasPassword is set for --initial-root-password-file.
	hasPassword bool
	// advertised and listens, if set, replace the peer addresses that are derived from ip.
	advertised string
	listens    []string
	// location is --snapshot-location, or "".
	location string
	// keepsLog is set if entries are neither compacted nor pruned from the location.
	keepsLog bool
	// unconfigured replaces all flags with the defaults, with which other hosts cannot reach the node.
	unconfigured bool
	// adjust, if not nil, adds other settings.
	adjust func(*node.Config)
	// mayStop is set if the node may be superseded. The drill fails whenever any other node exits.
	mayStop bool
	// enabled is set while the node is meant to run. It then starts again after an interruption.
	enabled bool

	server     *server       // nil unless the node was launched
	superseded chan struct{} // closed when server has exited with node.ErrSuperseded
}

func (h *host) peerURLs() []string { return []string{"http://" + h.ip + ":2380"} }

// newHost returns a host with an empty data directory. number determines its name and address.
func (d *splitDrill) newHost(number int) *host {
	label := fmt.Sprintf("s%d-%c", number, 'a'+len(d.hosts))
	h := &host{name: fmt.Sprint("s", number), ip: fmt.Sprint("10.0.6.", number), dir: dataDir(label), key: "/v2/keys/" + label}
	d.hosts = append(d.hosts, h)
	return h
}

// configure applies the flags of a host.
func (d *splitDrill) configure(h *host, cfg *node.Config) {
	cfg.DataDir = h.dir
	cfg.ForceNewCluster = h.force
	cfg.QuotaBytes = 0
	if h.hasPassword {
		cfg.InitialRootPassword = jepsen.Root
		cfg.JoinCredential.Authorization = jepsen.Authorization(jepsen.Root)
	}
	if h.advertised != "" {
		cfg.PeerURLs = []string{"http://" + h.advertised}
	}
	if h.listens != nil {
		cfg.ListenPeer = h.listens
	}
	if h.location != "" {
		cfg.Schedule = schedule.Config{
			Location: h.location,
			Dir:      h.location,
			Open: func(_ context.Context, writer string) (backup.Storage, error) {
				return backup.OpenDirectory(h.location, writer)
			},
			Interval:    meetingTime,
			LogInterval: schedule.MinInterval,
			Retain:      1,
			Log:         cfg.Log.Module("schedule"),
		}
	}
	if h.keepsLog {
		cfg.Replica.TrailingBytes = 0 // the default, which no drill reaches
		cfg.Schedule.Retain = 0
	}
	if h.adjust != nil {
		h.adjust(cfg)
	}
	switch {
	case h.unconfigured:
		cfg.Name = "default"
		cfg.PeerURLs = []string{"http://localhost:2380"}
		cfg.ListenPeer = []string{h.ip + ":2381"}
	case d.servers:
		cfg.Mode = node.ModeServer
		cfg.StartGossip = startPrivateGossip
		cfg.Bootstrap = h.peers == nil || h.bootstraps
		if !h.joins && !h.bootstraps {
			cfg.BootstrapExpect = len(h.peers)
		}
		for _, peer := range h.peers {
			cfg.RetryJoin = append(cfg.RetryJoin, peer.ip+":2380")
		}
	default:
		cfg.Existing = h.joins
		for _, peer := range h.peers {
			cfg.Initial = append(cfg.Initial, node.InitialMember{Name: peer.name, PeerURLs: peer.peerURLs()})
		}
	}
}

// launch starts the node of a host. The node may wait for its peers indefinitely.
func (d *splitDrill) launch(h *host) {
	superseded := make(chan struct{})
	h.superseded = superseded
	h.server = d.drill.launch(h.name, h.ip, func(cfg *node.Config) { d.configure(h, cfg) }, func(err error) {
		// After a disk error the stop may not have been recorded, so the step is repeated.
		if h.mayStop && errors.Is(err, node.ErrSuperseded) && !errors.Is(err, syscall.EIO) {
			close(superseded)
			return
		}
		must("run "+h.dir, err)
	})
}

func (d *splitDrill) launchEnabled() {
	for _, i := range rand.Perm(len(d.hosts)) {
		if h := d.hosts[i]; h.enabled {
			d.launch(h)
			time.Sleep(rand.N(50 * time.Millisecond))
		}
	}
}

// start starts the hosts that are not enabled yet, in a random order and with random delays.
func (d *splitDrill) start(hosts ...*host) {
	for _, h := range shuffled(d.r, hosts) {
		if h.enabled {
			continue
		}
		pause := oneOf(d.r, 0, 0, 20*time.Millisecond, 200*time.Millisecond, time.Second)
		d.interruptibleStep("start "+h.dir, func() {
			d.launch(h)
			time.Sleep(pause)
		})
		h.enabled = true
	}
}

// stop stops the enabled hosts in a random order.
func (d *splitDrill) stop(hosts ...*host) {
	for _, h := range shuffled(d.r, hosts) {
		if !h.enabled {
			continue
		}
		h.enabled = false
		d.step("stop "+h.dir, func() {
			if h.server != nil {
				h.server.stop()
				h.server = nil
			}
		})
	}
}

// cut drops the traffic between hosts and from. It is not a step, because each process has a new network.
func (d *splitDrill) cut(hosts []*host, from *host) {
	for _, h := range hosts {
		d.drill.memory.Cut(h.ip, from.ip)
	}
}

// hide makes hosts unreachable for from. They are stopped, keep running behind a partition, or go silent as in a power cut.
func (d *splitDrill) hide(hosts []*host, from *host) {
	silent := d.sometimes()
	if silent {
		d.cut(hosts, from)
	}
	if !silent || d.sometimes() {
		d.stop(hosts...)
	}
}

// recover makes a stopped member a cluster of one, in either way, and starts it.
func (d *splitDrill) recover(h *host) { oneOf(d.r, d.recoverOffline, d.forceNewCluster)(h) }

func (d *splitDrill) recoverOffline(h *host) {
	d.interruptibleStep("recover "+h.dir, func() {
		r, err := node.OpenRecovery(context.Background(), h.dir, d.drill.memory.Host(h.ip), os.Stderr)
		if errors.Is(err, node.ErrAlone) && d.position == d.interrupted {
			return
		}
		must("recover "+h.dir, err)
		must("recover "+h.dir, errors.Join(r.Run(), r.Close()))
	})
	d.start(h)
	d.expectService(h)
}

// forceNewCluster starts a member with --force-new-cluster. The flag may remain for later starts.
func (d *splitDrill) forceNewCluster(h *host) {
	h.force = true
	d.start(h)
	d.expectService(h)
	h.force = d.sometimes()
}

// copyOf stops a member, and returns a host at another address with a copy of its data.
func (d *splitDrill) copyOf(original *host) *host {
	clone := d.newHost(4)
	clone.name = oneOf(d.r, clone.name, original.name)
	clone.key = original.key
	clone.location = original.location
	clone.keepsLog = original.keepsLog
	d.stop(original)
	d.step("copy "+original.dir, func() { copyMember(original.dir, clone.dir) })
	return clone
}

// startCopy starts a copy once the enabled ones among hosts are ready, and returns the error of its start, or stops it
// again. The copy is not enabled, because after an interruption it would then start concurrently with those hosts.
func (d *splitDrill) startCopy(clone *host, hosts []*host) error {
	for _, h := range hosts {
		if h.enabled {
			h.server.awaitReady()
		}
	}
	cfg := d.drill.configure(clone.name, clone.ip)
	d.configure(clone, cfg)
	n := node.New(*cfg)
	if err := n.Start(context.Background()); err != nil {
		return err
	}
	return n.Close()
}

// expectCopyToExit checks that a copy fails to start next to hosts, with node.ErrCopy.
func (d *splitDrill) expectCopyToExit(clone *host, hosts ...*host) {
	description := "expect " + clone.dir + " to exit as a copy"
	d.interruptibleStep(description, func() {
		err := d.startCopy(clone, hosts)
		if errors.Is(err, syscall.EIO) { // the directory may not have been marked, so the step is repeated
			must(description, err)
		}
		mustFail(description, err, node.ErrCopy)
	})
}

// forceCopy starts a copy with --force-new-cluster, although hosts have a quorum. The flag may remain for later starts.
func (d *splitDrill) forceCopy(clone *host, hosts []*host) {
	description := "force a new cluster from " + clone.dir
	clone.force = true
	d.interruptibleStep(description, func() { must(description, d.startCopy(clone, hosts)) })
	clone.force = d.sometimes()
	d.start(clone)
	d.expectService(clone)
}

// copyMember copies the data of a stopped member to another data directory.
func copyMember(from, to string) {
	source := os.DirFS(node.RaftDir(from))
	must("create "+to, durable.MkdirAll(to))
	must("copy "+from, fs.WalkDir(source, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		target := filepath.Join(node.RaftDir(to), path)
		if entry.IsDir() {
			return durable.MkdirAll(target)
		}
		content, err := fs.ReadFile(source, path)
		if err != nil {
			return err
		}
		return durable.ReplaceFile(target, content)
	}))
}

// awaitStep is a step that polls until a condition holds.
func (d *splitDrill) awaitStep(description string, holds func() bool) {
	d.step(description, func() { await(description, holds) })
}

// addMember adds the address of h to the cluster of to.
func (d *splitDrill) addMember(to, h *host, learner bool) {
	isAdded := func(m kernel.Member) bool { return slices.Equal(m.PeerURLs, h.peerURLs()) }
	d.awaitStep("add "+h.dir+" to the cluster of "+to.dir, func() bool {
		m := to.server.awaitReady().Member()
		_, err := m.AddMember(context.Background(), node.Embedder(), h.peerURLs(), learner)
		return err == nil || slices.ContainsFunc(m.Applied().Members, isAdded)
	})
}

// awaitVoters waits until each host lists all of them as voters that have run.
func (d *splitDrill) awaitVoters(hosts []*host) {
	unpublished := func(m kernel.Member) bool { return len(m.ClientURLs) == 0 }
	for _, h := range hosts {
		d.awaitStep("wait for the voters of "+h.dir, func() bool {
			m := h.server.awaitReady().Member()
			_, voters := m.Servers()
			return len(voters) == len(hosts) && !slices.ContainsFunc(m.Applied().Members, unpublished)
		})
	}
}

// put writes a key through the host's node. It returns the status of the response, or 0 if there is none.
func (h *host) put(key string, mustExist bool) int {
	status, _, err := h.server.sendOnce("PUT", fmt.Sprint(key, "?value=x&prevExist=", mustExist), nil, time.Second)
	if err != nil {
		return 0
	}
	return status
}

// serves reports whether the host accepts writes, and has the data of its cluster.
func (h *host) serves() bool { return h.put(h.key, true /* mustExist */) == fasthttp.StatusOK }

func (d *splitDrill) createKey(h *host) {
	d.awaitStep("write to "+h.dir, func() bool {
		return h.put(h.key, false /* mustExist */) == fasthttp.StatusCreated || h.serves()
	})
}

func (d *splitDrill) writeEntries(h *host, count int) {
	description := fmt.Sprintf("write %d entries to %s", count, h.dir)
	d.step(description, func() {
		for range count {
			await(description, h.serves)
		}
	})
}

// awaitUpload waits until a leader's backup has all its entries, and ends with a log file.
func (d *splitDrill) awaitUpload(h *host) {
	d.awaitStep("wait for the log upload of "+h.dir, func() bool {
		n := h.server.awaitReady()
		applied := n.Member().Status().Applied
		b := n.Health().Backup
		if b == nil || len(b.Ranges) == 0 {
			return false
		}
		last := b.Ranges[len(b.Ranges)-1]
		return last.Last.Index >= max(applied, last.First.Index+1)
	})
}

// expectSnapshot requests snapshots until one has the wanted result, which may be nil.
func (d *splitDrill) expectSnapshot(h *host, want error) {
	d.awaitStep(fmt.Sprintf("expect a snapshot of %s to return %.40v", h.dir, want), func() bool {
		_, err := h.server.awaitReady().Member().SaveSnapshot(context.Background(), false /* beforeRestore */)
		return errors.Is(err, want)
	})
}

func (d *splitDrill) expectService(hosts ...*host) {
	for _, h := range hosts {
		d.awaitStep("expect "+h.dir+" to serve its data", h.serves)
	}
}

// expectLastingService checks that hosts still serve after their clusters have met, and after one of them has restarted.
func (d *splitDrill) expectLastingService(hosts ...*host) {
	d.interruptibleStep("let the clusters meet", func() { time.Sleep(meetingTime) })
	restarted := oneOf(d.r, hosts...)
	d.stop(restarted)
	d.start(restarted)
	d.expectService(hosts...)
}

// expectStop checks that hosts exit with node.ErrSuperseded.
func (d *splitDrill) expectStop(hosts ...*host) {
	for _, h := range hosts {
		description := "expect " + h.dir + " to stop"
		d.interruptibleStep(description, func() {
			select {
			case <-h.superseded:
			case <-time.After(drillTimeout):
				must(description, fmt.Errorf("the superseded member is still running after %v", drillTimeout))
			}
		})
	}
}

// expectNoRival checks that h does not go on serving a store that lacks the data of winner.
func (d *splitDrill) expectNoRival(h, winner *host) {
	description := "expect " + h.dir + " not to serve an empty store"
	d.interruptibleStep(description, func() {
		time.Sleep(meetingTime)
		await(description, func() bool {
			// An interruption can come after a server has had its former member removed, and before it has joined. If it
			// then bootstraps while the others are down, nothing relates it to them; see docs/reference/guarantees.md.
			if d.interrupted > 0 && d.servers && winner.hasRemoved(h) {
				return true
			}
			return h.put(winner.key, true /* mustExist */) != fasthttp.StatusNotFound
		})
	})
}

// hasRemoved reports whether h is running as a member of a cluster that no longer has a member with the name of former.
func (h *host) hasRemoved(former *host) bool {
	m := h.server.Member()
	if m == nil || !m.Status().Ready {
		return false
	}
	return !slices.ContainsFunc(m.Applied().Members, func(k kernel.Member) bool { return k.Name == former.name })
}

// expectAtMostOne checks for the given time that no two of the hosts serve.
func (d *splitDrill) expectAtMostOne(hosts []*host, period time.Duration) {
	const description = "expect at most one cluster to serve"
	d.step(description, func() {
		for until := time.Now().Add(period); time.Now().Before(until); time.Sleep(meetingTime / 6) {
			serving := slices.DeleteFunc(slices.Clone(hosts), func(h *host) bool { return !h.serves() })
			if len(serving) > 1 {
				must(description, fmt.Errorf("both %s and %s accept writes", serving[0].dir, serving[1].dir))
			}
		}
	})
}
