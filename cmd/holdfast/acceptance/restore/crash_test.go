//go:build gate

package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen/process"
	"holdfast/node/backup"
)

// errMissed indicates that a backup or restore finished before the member could be killed, which is likely with few
// keys.
var errMissed = errors.New("it exited before it was killed")

// tries is the maximum number of attempts to hit a kill point.
const tries = 20

// retryUntilKilled retries a step while it misses its kill point.
func (r *run) retryUntilKilled(moment string, step func() error) (err error) {
	for range tries {
		err = step()
		if !errors.Is(err, errMissed) {
			break
		}
		r.logf("%s: %v", moment, err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", moment, err)
	}
	return nil
}

// lastTable is the last table that a backup writes.
var lastTable = tableName(tables - 1)

// backupKill describes when to kill the member that is creating a backup.
type backupKill struct {
	moment string
	place  int
	leader bool // the member is the leader
	other  bool // another member retries the backup while the first is down
	// arm arranges for do to be called at the kill point.
	arm func(r *run, id string, do func())
}

var backupKills = []backupKill{
	{moment: "while the last shard is written", place: 1, leader: true, arm: func(r *run, id string, do func()) {
		r.service.on(http.MethodPut, "shard-1-"+lastTable+"-"+id, do)
	}},
	{moment: "before the manifest", place: 1, leader: true, other: true, arm: func(r *run, id string, do func()) {
		r.service.on(http.MethodPut, id+"-cluster-metadata.json", do)
	}},
	{moment: "when the first table is written", arm: func(r *run, id string, do func()) {
		go func() {
			for r.ctx.Err() == nil {
				if _, err := os.Stat(filepath.Join(r.places[0].(*directory).path,
					tableName(0)+"-"+id+"-metadata.json")); err == nil {
					do()
					return
				}
			}
		}()
	}},
}

// killDuringBackups kills members while they create backups, and then retries the backups.
func (r *run) killDuringBackups() error {
	number := 0
	for _, k := range backupKills {
		err := r.retryUntilKilled(k.moment, func() error {
			number++
			return r.killDuringBackup(k, fmt.Sprintf("killed-%02d", number))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// leaderAndFollower returns the leader and a follower.
func (r *run) leaderAndFollower() (leader, follower *process.Node, err error) {
	if leader, err = r.cluster.Leader(r.ctx); err == nil {
		follower, err = r.cluster.Follower(r.ctx)
	}
	return leader, follower, err
}

// kill kills a member and logs the kill point.
func (r *run) kill(m *process.Node, role, moment string) error {
	r.Kills++
	r.logf("killed %s, %s, %s", m.Name, role, moment)
	return m.Kill()
}

func (r *run) killDuringBackup(k backupKill, id string) error {
	p := r.places[k.place]
	leader, follower, err := r.leaderAndFollower()
	if err != nil {
		return err
	}
	worker := follower
	another := leader
	role := "a follower that makes a backup " + p.String()
	if k.leader {
		worker = leader
		another = follower
		role = "the leader, which makes a backup " + p.String()
	}
	killed := make(chan error, 1)
	k.arm(r, id, func() { killed <- r.kill(worker, role, k.moment) })
	saved := r.save(worker, id, p)
	select {
	case err = <-killed:
	case <-time.After(readyTimeout):
		err = errors.Join(errors.New("the backup did not get there"), saved)
	}
	if err != nil {
		return err
	}
	list, err := r.holdfast(another, "backup", "list", "--location", p.location())
	if err == nil && (saved == nil || strings.Contains(list, id)) {
		// If the backup is complete, the kill came too late.
		r.Kills--
		return cmp.Or(r.start(worker), r.expectBackup(worker, id, p), errMissed)
	}
	if err == nil && !k.other {
		another = worker
		err = r.start(worker)
	}
	if err != nil {
		return err
	}
	if err := r.step("repeat that backup with "+another.Name, func() error { return r.save(another, id, p) }); err != nil {
		return err
	}
	if k.other {
		if err := r.start(worker); err != nil {
			return err
		}
	}
	return r.expectBackup(another, id, p)
}

// expectBackup checks that a backup contains the changed state, and that earlier attempts left no files.
func (r *run) expectBackup(m *process.Node, id string, p backupLocation) error {
	if err := checkFiles(p); err != nil {
		return err
	}
	if err := r.restore(m, id, p.location(), backup.Overwrite); err != nil {
		return err
	}
	return r.expect(m, r.changed)
}

// restoreKill describes when to kill a member during a restore.
type restoreKill struct {
	moment  string
	place   int
	leads   bool // the leader runs the restore, rather than a follower
	worker  bool // kill the member that runs the restore, rather than the leader
	reached func(t []backup.TableProgress) bool
}

var restoreKills = []restoreKill{
	{moment: "while a table is copied", worker: true, reached: func(t []backup.TableProgress) bool {
		return slices.ContainsFunc(t[tables/4:], func(t backup.TableProgress) bool {
			return t.State == backup.Copying && t.KeysDone > 0
		})
	}},
	{moment: "at the swap of a table", place: 1, leads: true, worker: true, reached: atSwap},
	{moment: "at the swap of a table", place: 1, reached: atSwap},
	{
		moment:  "after the swap of a table",
		leads:   true,
		worker:  true,
		reached: func(t []backup.TableProgress) bool { return t[tables/2].State == backup.Completed },
	},
}

// atSwap reports whether all nodes of a table have been copied. With few keys, this state may be too brief to observe.
func atSwap(t []backup.TableProgress) bool {
	at := t[tables/2]
	return at.State == backup.Copying && at.KeysDone == at.Keys || at.State == backup.Completed
}

// killDuringRestores kills members during restores. It starts and ends with the changed state.
func (r *run) killDuringRestores() error {
	for _, k := range restoreKills {
		p := r.places[k.place]
		err := r.retryUntilKilled(k.moment, func() error {
			err := r.killDuringRestore(k, p)
			if err != nil && !errors.Is(err, errMissed) {
				return err
			}
			return cmp.Or(r.restore(r.cluster.Members[0], "changed", p.location(), backup.Overwrite), err)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *run) killDuringRestore(k restoreKill, p backupLocation) error {
	leader, follower, err := r.leaderAndFollower()
	if err != nil {
		return err
	}
	worker := follower
	victim := leader
	witness := follower
	role := "the leader"
	switch {
	case k.leads:
		worker = leader
		role = "the leader, which restores " + p.from()
	case k.worker:
		victim = follower
		witness = leader
		role = "a follower that restores " + p.from()
	}
	restoring, ended := context.WithCancel(r.ctx)
	killed := make(chan error, 1)
	go func() {
		err := await(restoring, witness, k.reached)
		if err == nil {
			err = r.kill(victim, role, k.moment)
		}
		if _, local := p.(*directory); local && err == nil {
			err = r.start(victim) // the files may exist only on this member
		}
		killed <- err
	}()
	err = r.step("overwrite all tables "+p.from()+" meanwhile", func() error {
		return r.restore(worker, "old", p.location(), backup.Overwrite)
	})
	ended()
	killing := <-killed
	if err != nil && errors.Is(killing, errMissed) {
		return err
	}
	if err = errors.Join(err, killing); err != nil {
		return err
	}
	if !victim.Running() {
		if err := r.start(victim); err != nil {
			return err
		}
	}
	return r.expect(victim, r.old)
}

// await waits until a member reports that the restore of the old state has reached a given point. The context is
// canceled when the restore finishes.
func await(restoring context.Context, m *process.Node, reached func([]backup.TableProgress) bool) error {
	for restoring.Err() == nil {
		p, err := restoreProgress(m)
		if err != nil {
			return err
		}
		if p != nil && p.BackupID == "old" && p.Status == backup.Running && reached(p.Tables) {
			return nil
		}
	}
	return errMissed
}

// restoreProgress queries a member for the status of the most recent restore.
func restoreProgress(m *process.Node) (p *backup.RestoreProgress, err error) {
	response, err := http.Get(m.ClientURL + "/api/v1/restore")
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	if err == nil {
		err = json.Unmarshal(content, &p)
	}
	return p, err
}
