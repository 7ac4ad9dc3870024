//go:build wasip1

package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/node"
	"holdfast/sim/internal/note"
	"holdfast/wal/durable"
)

// origin is the source of the data on a machine of a restore drill.
type origin string

const (
	oldData      origin = "old data"
	noData       origin = "no data"
	rightRestore origin = "the snapshot"
	otherFile    origin = "another snapshot"
	otherList    origin = "the snapshot with a fourth member"
	// With noList and alone, the restore lists one member. The flags of the start list three with noList, and one with alone.
	noList origin = "the snapshot without the member list"
	alone  origin = "the snapshot as the only member"
)

func (o origin) isRestored() bool { return o != oldData && o != noData }

// file returns the path of the snapshot that a restore reads.
func (o origin) file() string {
	if o == otherFile {
		return "/other.snap"
	}
	return "/right.snap"
}

// machine is one of the three machines of a restore drill. They share the process and its disk, so they lose power together.
type machine struct {
	name, ip string
	origin   origin
	// restore describes the restored member, without its state.
	restore node.RestoredMember
	// initial and token are the flags --initial-cluster and --initial-cluster-token.
	initial []node.InitialMember
	token   string
	// lostLog is set if the member was restored again after it had taken part.
	lostLog bool
	// enabled is set while the node is meant to run. It then starts again after an interruption.
	enabled bool
	server  *server // nil while the node is stopped
}

// restoreDrill creates a cluster of three members, and restores its snapshot as in docs/guides/disaster.md, often with mistakes.
type restoreDrill struct {
	script
	machines  []*machine
	snapshots map[string]*kernel.State // by path; see snapshot
}

// restoreCluster runs a restore drill. It exits with status 1 if a check fails.
func restoreCluster(args []string) error {
	d := &restoreDrill{snapshots: map[string]*kernel.State{}}
	if err := d.load(args, d.launchEnabled); err != nil {
		return err
	}

	d.createOldCluster()
	d.replaceData(d.machines, d.drawOrigins())
	d.restartSome()
	mistaken := slices.DeleteFunc(slices.Clone(d.machines), func(m *machine) bool { return m.origin == rightRestore })
	if len(mistaken) > 0 {
		d.replaceData(mistaken, slices.Repeat([]origin{rightRestore}, len(mistaken)))
	}
	if d.r.IntN(2) == 0 {
		d.restoreAgain()
	}
	return nil
}

func (d *restoreDrill) launchEnabled() {
	for _, i := range rand.Perm(len(d.machines)) {
		if m := d.machines[i]; m.enabled {
			d.launch(m)
			time.Sleep(rand.N(50 * time.Millisecond))
		}
	}
}

// createOldCluster starts a new cluster, and saves two snapshots. Each snapshot is followed by a write that it lacks.
func (d *restoreDrill) createOldCluster() {
	for i := 1; i <= 3; i++ {
		m := &machine{name: fmt.Sprint("r", i), ip: fmt.Sprint("10.0.6.", i), origin: oldData, token: node.DefaultToken}
		d.machines = append(d.machines, m)
	}
	for _, m := range d.machines {
		m.initial = initialCluster(d.members())
	}
	d.step("create the old cluster", func() {
		for _, m := range d.machines {
			d.launch(m)
		}
		d.awaitService()
		for _, o := range []origin{rightRestore, otherFile} {
			must("save a snapshot", durable.ReplaceFile(o.file(), d.machines[0].server.request("GET", "/v1/snapshot", nil)))
			d.awaitService()
		}
	})
	for _, m := range d.machines {
		m.enabled = true
	}
}

// members returns the correct member list.
func (d *restoreDrill) members() (list []kernel.Member) {
	for i, m := range d.machines {
		list = append(list, kernel.Member{ID: uint64(i + 1), Name: m.name, PeerURLs: []string{"http://" + m.ip + ":2380"}})
	}
	return list
}

// defaultMembers returns the member list of a restore without flags.
func defaultMembers() []kernel.Member {
	return []kernel.Member{{ID: 1, Name: "default", PeerURLs: []string{"http://localhost:2380"}}}
}

func initialCluster(members []kernel.Member) (list []node.InitialMember) {
	for _, m := range members {
		list = append(list, node.InitialMember{Name: m.Name, PeerURLs: m.PeerURLs})
	}
	return list
}

// drawOrigins returns what the operator's first attempt leaves on each machine. A mistake is often repeated.
func (d *restoreDrill) drawOrigins() []origin {
	mistakes := []origin{oldData, noData, otherFile, otherList, noList, alone}
	habit := oneOf(d.r, mistakes...)
	origins := slices.Repeat([]origin{rightRestore}, oneOf(d.r, 3, 3, 2, 2, 2, 1, 1, 0))
	for len(origins) < len(d.machines) {
		origins = append(origins, oneOf(d.r, habit, oneOf(d.r, mistakes...)))
	}
	return shuffled(d.r, origins)
}

// replaceData gives each machine data of the corresponding origin, either on one machine at a time or on all together.
func (d *restoreDrill) replaceData(machines []*machine, origins []origin) {
	var batches [][]int // indices into machines
	if order := d.r.Perm(len(machines)); d.r.IntN(2) == 0 {
		batches = [][]int{order}
	} else {
		batches = slices.Collect(slices.Chunk(order, 1))
	}
	for _, batch := range batches {
		var stopped []*machine
		for _, i := range batch {
			if origins[i] != oldData || d.r.IntN(2) == 0 { // a forgotten member may keep running
				d.stop(machines[i])
				stopped = append(stopped, machines[i])
			}
		}
		for _, i := range batch {
			if origins[i] != oldData {
				d.install(machines[i], origins[i])
			}
		}
		for _, m := range shuffled(d.r, stopped) {
			d.start(m)
		}
	}
	d.settle()
}

// restartSome stops up to three members, and starts them again.
func (d *restoreDrill) restartSome() {
	some := shuffled(d.r, d.machines)[:d.r.IntN(len(d.machines)+1)]
	for _, m := range some {
		d.stop(m)
	}
	for _, m := range shuffled(d.r, some) {
		d.start(m)
	}
	d.settle()
}

// restoreAgain repeats the restore on one member of the complete cluster. Often that member has a write that only one other
// member has, and then meets the third member first.
func (d *restoreDrill) restoreAgain() {
	order := shuffled(d.r, d.machines)
	again, behind, current := order[0], order[1], order[2]
	d.settle()
	// A member can only report a lost log if it has learned that the other member has run; see docs/guides/disaster.md.
	d.step("wait until all members have published", func() {
		await("publish", func() bool { return !slices.ContainsFunc(d.machines, (*machine).lacksPublication) })
	})
	stopped := []*machine{again}
	if d.r.IntN(3) > 0 {
		d.stop(behind)
		d.settle()
		d.stop(current)
		stopped = order
	}
	d.stop(again)
	d.install(again, rightRestore)
	again.lostLog = true
	for _, m := range stopped {
		d.start(m)
	}
	d.settle()
}

// lacksPublication reports whether the machine has yet to apply the entry that records some member's first start.
func (m *machine) lacksPublication() bool {
	member := m.server.Member()
	return member == nil || slices.ContainsFunc(member.Applied().Members, func(k kernel.Member) bool { return len(k.ClientURLs) == 0 })
}

func (d *restoreDrill) stop(m *machine) {
	m.enabled = false
	d.step("stop "+m.name, func() {
		if m.server != nil {
			m.server.stop()
			m.server = nil
		}
	})
}

// start starts a node, and usually lets clients use all nodes for a while.
func (d *restoreDrill) start(m *machine) {
	d.interruptibleStep("start "+m.name+" with "+string(m.origin), func() { d.launch(m) })
	m.enabled = true
	if pause := oneOf(d.r, 0, 0, 20*time.Millisecond, 200*time.Millisecond, 700*time.Millisecond); pause > 0 {
		d.step("wait for "+pause.String(), func() {
			time.Sleep(pause)
			d.probe()
		})
	}
}

func (d *restoreDrill) settle() { d.interruptibleStep("wait for service", d.awaitService) }

// install discards the data of a stopped machine, and restores a snapshot unless o is noData. Half of the restores leave a
// directory like etcdutl's, which the node must convert.
func (d *restoreDrill) install(m *machine, o origin) {
	dir := dataDir(m.name)
	converts := o.isRestored() && d.r.IntN(2) == 0
	discarded := oneOf(d.r, dir, node.RaftDir(dir))
	if m.origin == oldData && !converts {
		discarded = oneOf(d.r, discarded, filepath.Join(dir, "raft"))
	}
	d.describe(m, o)
	d.step("remove "+discarded, func() {
		must("remove "+discarded, errors.Join(durable.RemoveAll(discarded), durable.SyncDir(filepath.Dir(discarded))))
	})

	switch {
	case converts:
		d.step("restore "+string(o)+" on "+m.name+" with etcdutl", func() {
			archive, err := os.ReadFile(o.file())
			must("read the snapshot", err)
			for _, made := range []string{dir, node.RaftDir(dir), filepath.Dir(etcdDatabase(dir))} {
				must("create "+made, durable.MkdirAll(made))
			}
			must("write the database", durable.ReplaceFile(etcdDatabase(dir), archive))
		})
	case o.isRestored():
		d.interruptibleStep("restore "+string(o)+" on "+m.name, func() {
			restore := m.restore
			restore.State = d.snapshot(o)
			if err := restore.Create(dir); !errors.Is(err, node.ErrHasData) || d.position != d.interrupted {
				must("restore "+m.name, err)
			}
		})
	}
}

// etcdDatabase returns the path of etcd's database in dir. The guest cannot read that format, so the file holds an archive.
func etcdDatabase(dir string) string { return filepath.Join(node.RaftDir(dir), "snap", "db") }

// describe sets the origin of a machine, and draws the flags of its restore and its starts.
func (d *restoreDrill) describe(m *machine, o origin) {
	members := d.members()
	self := members[slices.Index(d.machines, m)]
	m.origin = o
	m.token = oneOf(d.r, node.DefaultToken, "new")
	m.restore = node.RestoredMember{Members: members, Self: self.ID}
	m.initial = initialCluster(members)
	switch o {
	case otherList:
		m.restore.Members = append(members, kernel.Member{ID: 4, Name: "r4", PeerURLs: []string{"http://10.0.6.4:2380"}})
	case noList, alone:
		m.restore.Members = oneOf(d.r, []kernel.Member{self}, defaultMembers())
		m.restore.Self = m.restore.Members[0].ID
	}
	switch o {
	case rightRestore:
		m.initial = oneOf(d.r, m.initial, m.initial, nil) // etcd's guide starts restored members without a list
	case alone:
		m.initial = oneOf(d.r, initialCluster([]kernel.Member{self}), nil)
	}
}

// snapshot returns the state in the file that a restore reads.
func (d *restoreDrill) snapshot(o origin) *kernel.State {
	if d.snapshots[o.file()] == nil {
		archive, err := os.ReadFile(o.file())
		must("read the snapshot", err)
		d.snapshots[o.file()] = decodeArchive(archive)
	}
	return d.snapshots[o.file()]
}

// launch starts the node of a machine. The node may wait for its peers indefinitely.
func (d *restoreDrill) launch(m *machine) {
	adjust := func(cfg *node.Config) {
		cfg.Initial = m.initial
		cfg.Token = m.token
		cfg.QuotaBytes = 0
		if m.origin.isRestored() { // the drill's requests have another password, and fail if this one takes effect
			cfg.InitialRootPassword = "initial"
		}
		// A drill has many elections, and must finish within a short run.
		cfg.Replica.ElectionTimeout /= 2
		cfg.Replica.HeartbeatInterval /= 2
		cfg.ReadEtcdRestore = func(dir string) (*node.RestoredMember, error) {
			note.Send(note.Interruptible, "")
			archive, err := os.ReadFile(etcdDatabase(dir))
			if err != nil {
				return nil, err
			}
			restore := m.restore
			restore.State = decodeArchive(archive)
			return &restore, nil
		}
	}
	m.server = d.drill.launch(m.name, m.ip, adjust, func(err error) {
		if err == nil || m.mayFailWith(err) {
			fmt.Fprintf(os.Stderr, "drill: %s has exited: %v\n", m.name, err)
			return
		}
		must("run "+m.name+" with "+string(m.origin), err)
	})
}

// mayFailWith reports whether the operator's mistake on this machine explains an error of its node.
func (m *machine) mayFailWith(err error) bool {
	if m.origin == noData || m.lostLog {
		return errors.Is(err, node.ErrBootstrapped) || errors.Is(err, node.ErrUnverified)
	}
	return m.origin == noList && errors.Is(err, node.ErrRestoreMismatch)
}
