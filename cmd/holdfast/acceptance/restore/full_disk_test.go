//go:build gate

package restore

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"holdfast/node/backup"
)

// fullDisks tests backups and restores on full disks. It starts and ends with the changed state.
func (r *run) fullDisks() error {
	if err := r.step("save to a full disk, then to a disk with free space", r.saveOnFullDisk); err != nil {
		return err
	}
	return r.step("overwrite all tables while a member's disk is full", r.restoreOnFullDisk)
}

// saveOnFullDisk attempts a backup without enough disk space. There are no concurrent writes, so the member's log does
// not grow.
func (r *run) saveOnFullDisk() error {
	p, m := r.places[0], r.cluster.Members[0]
	smallest := int64(1 << 62)
	names, err := p.files()
	if err != nil {
		return err
	}
	for _, name := range names {
		if strings.HasPrefix(name, "shard-1-t") {
			info, err := os.Stat(p.(*directory).path + "/" + name)
			if err != nil {
				return err
			}
			smallest = min(smallest, info.Size())
		}
	}
	if err := m.LimitFiles(smallest / 2); err != nil {
		return err
	}
	err = r.save(m, "full", p)
	if lifted := m.LimitFiles(-1); lifted != nil {
		return lifted
	}
	if err == nil {
		return errors.New("a backup completed although the disk was full")
	}
	if !strings.Contains(err.Error(), "shard-1-t00-full.tar.zst: write") ||
		!strings.Contains(err.Error(), "file too large") {
		return fmt.Errorf("the error does not mention the disk: %w", err)
	}
	r.logf("the full disk: %s", err)
	if err := checkFiles(p); err != nil {
		return err
	}
	if err := r.save(m, "full", p); err != nil {
		return err
	}
	return checkFiles(p)
}

// restoreOnFullDisk restores while a follower cannot write its log. The follower exits, and recovers once disk space is
// available.
func (r *run) restoreOnFullDisk() error {
	leader, follower, err := r.leaderAndFollower()
	if err != nil {
		return err
	}
	// Leave enough space for the member to log the error.
	log, err := os.Stat(follower.LogFile)
	if err != nil {
		return err
	}
	if err := follower.LimitFiles(log.Size() + 4096); err != nil {
		return err
	}
	for _, id := range []string{"old", "changed"} {
		if err := r.restore(leader, id, r.places[0].location(), backup.Overwrite); err != nil {
			return err
		}
	}
	code, _, err := follower.Wait(r.ctx)
	if err != nil {
		return err
	}
	if reason := follower.LogTail(); code == 0 || !strings.Contains(reason, "file too large") {
		return fmt.Errorf("%s exited with code %d without explaining why: %s", follower.Name, code, reason)
	}
	if err := r.start(follower); err != nil {
		return err
	}
	return r.expect(follower, r.changed)
}
