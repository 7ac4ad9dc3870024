//go:build wasip1

package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/sim/internal/note"
	"holdfast/wal/durable"

	"github.com/valyala/fasthttp"
)

// The files of a first-start drill, which its hosts share.
const (
	sourceFile       = "/source.snap"
	usersFile        = "/users.yaml"
	rootPasswordFile = "/root.password"
)

// The users of a first-start drill, besides root. Their passwords are their names.
const (
	sourceUser   = "source"   // only in the snapshot
	declaredUser = "declared" // only in the users file, which also has a role with this name
)

const usersText = `users:
  - {name: root, password-file: root.password}
  - {name: declared, password-file: declared.password, roles: [declared]}
roles:
  - {name: declared}
`

// firstStartDrill starts a cluster of three from another cluster's snapshot, either as its initial data or after an offline restore.
// This file has the scenarios, and first_start_check.go has the checks.
type firstStartDrill struct {
	splitDrill
	members []*host
	// hasUsersFile is set if the cluster has a users file, and isRestored if its members were restored offline.
	hasUsersFile, isRestored bool
	// lacksData and lacksUsers, if not nil, are started without the respective setting.
	lacksData, lacksUsers *host
	// stalls passes a stall to the next leader that opens the initial data.
	stalls chan *stall
	// loadedAt is the log index at which this process has seen the initial data loaded, or 0.
	loadedAt kernel.LogIndex
}

// firstStart runs a first-start drill. It exits with status 1 if a check fails.
func firstStart(args []string) error {
	d := &firstStartDrill{stalls: make(chan *stall, 1)}
	if err := d.load(args, d.launchEnabled); err != nil {
		return err
	}
	scenario := oneOf(d.r, d.loadData, d.deposeLoadingLeader, d.deposeLoadingLeader, d.missingSetting, d.restoreOffline)
	scenario()
	d.step("expect the users", d.checkUsers)

	// The settings remain, and must not affect the cluster again.
	d.step("write a key", func() { d.write("before-restart") })
	restarted := shuffled(d.r, d.members)[:1+d.r.IntN(len(d.members))]
	d.stop(restarted...)
	d.start(restarted...)
	d.step("expect the data", d.awaitData)
	return nil
}

// prepare saves the snapshot of another cluster, and describes the new members. Without a users file, that cluster has authentication.
// With one, it often has none, and always has another password for root.
func (d *firstStartDrill) prepare(hasUsersFile bool) {
	d.hasUsersFile = hasUsersFile
	source := d.newHost(4)
	source.hasPassword = !hasUsersFile || d.r.IntN(3) == 0
	d.step("save a snapshot of "+source.dir, func() {
		d.launch(source)
		s := source.server.awaitReady()
		s.request("PUT", source.key+"?value=x", nil)
		s.request("PUT", "/v2/auth/users/"+sourceUser, []byte(`{"user":"`+sourceUser+`","password":"`+sourceUser+`","roles":["root"]}`))
		if hasUsersFile {
			s.request("PUT", "/v2/auth/users/root", []byte(`{"user":"root","password":"`+jepsen.OtherPassword+`"}`))
		}
		await("download the snapshot", func() bool {
			status, archive, err := s.sendAs(sourceUser, "GET", "/v1/snapshot", nil, probeTimeout)
			if err == nil && status == fasthttp.StatusOK {
				writeFile(sourceFile, string(archive))
			}
			return err == nil && status == fasthttp.StatusOK
		})
		s.stop()
		writeFile("/declared.password", declaredUser)
		writeFile(usersFile, usersText)
	})

	d.servers = !d.isRestored && d.sometimes()
	for i := range 3 {
		d.members = append(d.members, d.newHost(i+1))
	}
	for _, h := range d.members {
		h.key = source.key
		h.peers = d.members
		h.adjust = func(cfg *node.Config) { d.addSettings(h, cfg) }
	}
}

func writeFile(path, text string) { must("write "+path, durable.ReplaceFile(path, []byte(text))) }

func (d *firstStartDrill) writeRootPassword() {
	d.step("write root's password file", func() { writeFile(rootPasswordFile, jepsen.Root) })
}

func (d *firstStartDrill) addSettings(h *host, cfg *node.Config) {
	cfg.Replica.Observer = &setupObserver{drill: d, host: h}
	cfg.JoinCredential.Authorization = jepsen.Authorization(jepsen.Root)
	if d.hasUsersFile && h != d.lacksUsers {
		cfg.UsersFile = usersFile
	}
	if lacking := cmp.Or(d.lacksData, d.lacksUsers); lacking != nil && h != lacking {
		cfg.Replica.ElectionTimeout *= 10 // so that the member that lacks a setting becomes the first leader
	}
	if h != d.lacksData {
		cfg.InitialData = func(ctx context.Context) (io.ReadSeekCloser, error) { return d.openData(ctx, h) }
	}
}

// startMembers starts the members. Root's password file is sometimes missing at first, which delays a cluster that needs it.
func (d *firstStartDrill) startMembers() {
	isLate := d.hasUsersFile && d.sometimes()
	if !isLate {
		d.writeRootPassword()
	}
	d.start(d.members...)
	if isLate {
		d.probeFor(meetingTime)
		d.writeRootPassword()
	}
	d.interruptibleStep("expect the data", d.awaitData)
}

// loadData starts a new cluster with initial data.
func (d *firstStartDrill) loadData() {
	d.prepare(d.sometimes())
	d.startMembers()
}

// restoreOffline restores the snapshot on all members, and starts them with a users file.
func (d *firstStartDrill) restoreOffline() {
	d.isRestored = true
	d.prepare(true /* hasUsersFile */)
	var members []kernel.Member
	for i, h := range d.members {
		members = append(members, kernel.Member{ID: uint64(i + 1), Name: h.name, PeerURLs: h.peerURLs()})
	}
	d.step("restore the snapshot", func() {
		archive, err := os.ReadFile(sourceFile)
		must("read the snapshot", err)
		for i, h := range d.members {
			restore := node.RestoredMember{State: decodeArchive(archive), Members: members, Self: members[i].ID}
			must("restore "+h.dir, restore.Create(h.dir))
		}
	})
	d.startMembers()
	note.Send(note.Probe, note.ProbeRestoredClosed)
}

// missingSetting starts one member without the initial data or the users file, until all are restarted.
func (d *firstStartDrill) missingSetting() {
	d.prepare(true /* hasUsersFile */)
	lacking := oneOf(d.r, d.members...)
	if d.r.IntN(3) > 0 {
		d.lacksData = lacking
	} else {
		d.lacksUsers = lacking
	}
	d.writeRootPassword()
	d.start(d.members...)
	d.probeFor(meetingTime)
	d.step("find the leader", func() {
		if m := lacking.server.Member(); m != nil && m.Status().LeaderID == m.ID() {
			note.Send(note.Probe, note.ProbeLeaderLacksSetting)
		}
	})
	d.stop(d.members...)
	d.lacksData, d.lacksUsers = nil, nil
	d.start(d.members...)
	d.interruptibleStep("expect the data", d.awaitData)
}

// deposeLoadingLeader stalls the first leader while it reads the initial data, and isolates or stops it. An isolated leader continues
// after its successor has acknowledged a write.
func (d *firstStartDrill) deposeLoadingLeader() {
	d.prepare(d.sometimes())
	d.writeRootPassword()
	stops := d.r.IntN(4) == 0
	restores := d.r.IntN(3) > 0 // the store then no longer records that the initial restore is complete
	s := &stall{passes: d.r.IntN(2), reached: make(chan *host, 1), released: make(chan struct{})}
	d.interruptibleStep("depose the leader that loads the data", func() {
		d.stalls <- s
		for _, h := range d.members {
			d.launch(h)
		}
		await("load the data", func() bool { return len(s.reached) > 0 || d.probe() > 0 }) // an earlier process may have loaded it
		if len(s.reached) == 0 {
			close(s.released)
			return
		}

		leader := <-s.reached
		others := slices.DeleteFunc(slices.Clone(d.members), func(h *host) bool { return h == leader })
		if stops {
			leader.server.stop()
			leader.server = nil
		} else {
			d.cut(others, leader)
		}
		await("serve without the first leader", func() bool { return d.probe() >= len(others) })
		d.write("before-restore")
		// An interrupted restore blocks others for longer than a run lasts.
		if successor := others[0].server; restores && d.position != d.interrupted {
			successor.request("PUT", "/v1/snapshot", successor.request("GET", "/v1/snapshot", nil))
		}
		d.write("before-return")
		if stops {
			d.launch(leader)
		}
		d.drill.memory.HealAll()
		d.awaitData()
		close(s.released)
		note.Send(note.Probe, note.ProbeLoaderDeposed)
	})
	for _, h := range d.members {
		h.enabled = true
	}
	d.probeFor(meetingTime)
}

// stall blocks a leader that reads the initial data.
type stall struct {
	// passes is the number of times that the leader first reads the whole archive. It verifies the archive before it stages it.
	passes   int
	reached  chan *host // receives the leader
	released chan struct{}
}

// openData is the node.Config.InitialData of a host.
func (d *firstStartDrill) openData(ctx context.Context, h *host) (io.ReadSeekCloser, error) {
	if d.isRestored {
		must("start "+h.dir, errors.New("a restored member has opened the initial data"))
	}
	note.Send(note.Interruptible, "")
	file, err := os.Open(sourceFile)
	if err != nil {
		return nil, err
	}
	select {
	case s := <-d.stalls:
		return &stalledFile{ReadSeekCloser: file, ctx: ctx, stall: s, host: h}, nil
	default:
		return file, nil
	}
}

// stalledFile is an archive whose download stalls once.
type stalledFile struct {
	io.ReadSeekCloser
	ctx   context.Context
	stall *stall // nil after the stall
	host  *host
	seeks int
}

func (f *stalledFile) Seek(offset int64, whence int) (int64, error) {
	f.seeks++
	return f.ReadSeekCloser.Seek(offset, whence)
}

func (f *stalledFile) Read(p []byte) (int, error) {
	if s := f.stall; s != nil && f.seeks >= s.passes {
		f.stall = nil
		s.reached <- f.host
		select {
		case <-s.released:
		case <-f.ctx.Done():
			return 0, f.ctx.Err()
		}
	}
	return f.ReadSeekCloser.Read(p)
}

// probeFor is a step that sends requests to all running members for the given time.
func (d *firstStartDrill) probeFor(period time.Duration) {
	d.interruptibleStep("send requests for "+period.String(), func() {
		for until := time.Now().Add(period); time.Now().Before(until); time.Sleep(period / 10) {
			d.probe()
		}
	})
}
