//go:build wasip1

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strconv"
	"time"

	"holdfast/jepsen/etcdv2"
	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node"
	"holdfast/node/backup/archive"
	"holdfast/sim/internal/note"
	"holdfast/transport/transporttest"
)

// drill runs the procedures in docs/guides/disaster.md on a copy of a member's disk. The new clusters use a private network,
// isolated from the original cluster. If the process is killed or a disk operation fails, the drill starts over.
type drill struct {
	note.Drill
	knobs  string
	memory *transporttest.Memory
}

// must exits if a step of a drill has failed.
func must(step string, err error) {
	if err != nil {
		fmt.Fprintf(os.Stderr, "drill: %s: %v\n", step, err)
		os.Exit(1)
	}
}

// mustFail exits unless err wraps want.
func mustFail(step string, err, want error) {
	if !errors.Is(err, want) {
		must(step, fmt.Errorf("got the error %q; expected %q", fmt.Sprint(err), want))
	}
}

// recoverCopy runs a drill. It exits with status 1 if a step fails or loses data.
func recoverCopy(args []string) error {
	d := &drill{memory: transporttest.NewMemory()}
	if len(args) != 2 || json.Unmarshal([]byte(args[0]), &d.Drill) != nil {
		return fmt.Errorf("guest: recover: invalid arguments %q; expected DRILL KNOBS", args)
	}
	d.knobs = args[1]
	dir := dataDir(d.Name)
	switch err := d.checkRecovery(dir); {
	case errors.Is(err, node.ErrNoData), errors.Is(err, node.ErrNotMember): // the member was still joining
	case errors.Is(err, node.ErrAlone) && hasLearner(dir):
		// No recovery is needed, and the later steps require a single member.
	case err != nil && !errors.Is(err, node.ErrAlone):
		return fmt.Errorf("recover: %w", err)
	case d.Adopt:
		d.adopt(dir)
	default:
		if !errors.Is(err, node.ErrAlone) {
			must("recover", d.recover(dir, d.Applied))
		}
		d.restore()
	}
	return nil
}

// restore restores a snapshot of the recovered member, first into the same cluster and then into a new cluster.
func (d *drill) restore() {
	const name = "restored"
	s := d.start(d.Name, d.IP, nil).awaitReady()
	saved := s.restoreOnline()
	s.stop()
	restored := node.RestoredMember{State: saved, Members: defaultMembers(), Self: 1}
	err := restored.Create(dataDir(name))
	created := !errors.Is(err, node.ErrHasData) // otherwise, an earlier attempt has restored another snapshot
	if created {
		must("offline restore", err)
		must("offline restore", checkRestored(saved, dataDir(name)))
	}
	s = d.start(name, d.IP, nil).awaitReady()
	s.request("PUT", "/v2/quota?force=true&bytes="+strconv.Itoa(2*drillQuota), nil)
	if created {
		must("start after the offline restore", checkNewLineage(saved.View(), s.Member().Applied()))
	}
	s.stop()
	if !d.Interrupted {
		mustFail("second offline restore", restored.Create(dataDir(name)), node.ErrHasData)
		d.injectOperatorErrors(name)
	}
}

func (d *drill) openRecovery(dir string) (*node.Recovery, error) {
	return node.OpenRecovery(context.Background(), dir, d.memory.Host(d.IP), io.Discard)
}

// checkRecovery returns the reason why dir cannot be recovered, if any.
func (d *drill) checkRecovery(dir string) error {
	r, err := d.openRecovery(dir)
	if err != nil {
		return err
	}
	return r.Close()
}

// recover converts the member into a single-member cluster and checks that it retains every entry up to index applied.
func (d *drill) recover(dir string, applied uint64) error {
	before, unreadable := node.ReadDataDir(dir)
	r, err := d.openRecovery(dir)
	if err != nil {
		return err
	}
	if unreadable != nil || before.AppliedIndex() != r.Last {
		before = nil // the recovery uses data that was set aside for a join
	}
	if err := errors.Join(r.Run(), r.Close()); err != nil || before == nil {
		return err
	}
	if uint64(r.Last) < applied {
		return fmt.Errorf("the log ends at index %d, but the member had applied index %d", r.Last, applied)
	}
	return checkSuccessor(before, dir)
}

// hasLearner reports whether the cluster of the sole voter in dir has another member.
func hasLearner(dir string) bool {
	s, err := node.ReadDataDir(dir)
	must("read "+dir, err)
	return len(s.Members()) > 1
}

// checkSuccessor checks that dir holds a new single-member cluster with the same contents as old.
func checkSuccessor(old *kernel.State, dir string) error {
	if _, err := node.CheckDataDir(dir); err != nil {
		return err
	}
	s, err := node.ReadDataDir(dir)
	if err != nil {
		return err
	}
	lost := func(m kernel.Member) bool { _, stays := s.Member(m.ID); return !stays && !s.MemberRemoved(m.ID) }
	switch {
	case s.Snapshot().StateHash() != old.Snapshot().StateHash() || s.Settings() != old.Settings() || s.Now() != old.Now():
		return errors.New("the keys, secrets, users, settings or cluster time have changed")
	case len(s.Members()) != 1 || slices.ContainsFunc(old.Members(), lost):
		return fmt.Errorf("the members changed from %v to %v; expected one member, and the others marked as removed",
			old.Members(), s.Members())
	case s.V3().Keys.History().Compacted != s.V3().Keys.Revision():
		return errors.New("the v3 history was not cleared")
	case s.Replay(old.Index()+1, func(*tree.Event) bool { return false }) == nil:
		return errors.New("watches can resume at an index of the old cluster")
	}
	return checkNewLineage(old.View(), s.View())
}

// checkNewLineage checks that neither the members nor the clients of the cluster that had the state old can mistake the
// cluster with the state v for it.
func checkNewLineage(old, v *kernel.View) error {
	switch {
	case v.Lineage == old.Lineage || v.Lineage == kernel.Lineage{}:
		return errors.New("the cluster has no new lineage, so the old members could rejoin")
	case v.Index < max(old.Index+1e8, tree.Index(etcdv2.ClockIndex(time.Now().Add(-time.Minute)))):
		return fmt.Errorf("the store index went from %d to %d, which the old cluster may have issued", old.Index, v.Index)
	case v.Index > etcdv2.MaxIndex || v.V3.Keys.Revision() > etcdv2.MaxIndex:
		return errors.New("the store index or the v3 revision has more than 14 digits")
	case v.V3.Keys.History().Compacted < old.V3.Keys.Revision()+1e8:
		return errors.New("the v3 history does not restart beyond the revisions that the old cluster may have issued")
	case v.Restoring.ID != "":
		return errors.New("an unfinished restore of the old cluster is still staged")
	}
	return nil
}

// checkRestored checks that the member in dir, which has not started yet, has the contents of snapshot.
func checkRestored(snapshot *kernel.State, dir string) error {
	if _, err := node.CheckDataDir(dir); err != nil {
		return err
	}
	s, err := node.ReadDataDir(dir)
	if err != nil {
		return err
	}
	if !slices.Equal(contents(s), contents(snapshot)) || s.Settings().QuotaOverride != snapshot.Settings().QuotaOverride {
		return errors.New("the keys, leases, secrets, users or quota have changed")
	}
	return nil
}

// contents describes each item that an offline restore keeps. It omits the deadlines, because the cluster time restarts.
func contents(s *kernel.State) []string {
	data := kernel.ImportOf(s)
	a := s.Access()
	items := []string{fmt.Sprint(s.View().Secrets, a.Enabled, a.Users, a.Roles, a.Tokens)}
	for _, n := range data.Nodes {
		items = append(items, fmt.Sprint(n.Dir, n.Created, n.Modified, n.Deadline != 0)+" "+n.Path+" "+n.Value)
	}
	for _, kv := range data.Keys {
		items = append(items, fmt.Sprint(kv.Create, kv.Mod, kv.Version, kv.Lease)+" "+kv.Key+" "+kv.Value)
	}
	for _, l := range data.Leases {
		items = append(items, fmt.Sprint(l.ID, l.TTL))
	}
	return items
}

// drillQuota is large enough for any run, and differs from every quota that a run uses.
const drillQuota = 100 << 20

// restoreOnline takes a snapshot, modifies secrets, and restores and returns the snapshot. Modifying secrets requires a
// single-member cluster.
func (s *server) restoreOnline() *kernel.State {
	s.request("PUT", "/v2/quota?force=true&bytes="+strconv.Itoa(drillQuota), nil)
	for _, name := range []string{"a", "b"} {
		s.request("PUT", "/api/v1/secrets/"+name, []byte(`{"value":"saved"}`))
	}
	s.request("POST", "/api/v1/secrets/rotate", nil)
	body, saved := s.save()
	if v := s.Member().Applied(); v.Restoring.ID != "" && !v.Job.Running() {
		// The disk of a sole voter was copied during a restore, or the drill was interrupted during its own. The leader
		// rejects other restores until that one has been idle for longer than a run lasts.
		return saved
	}
	s.request("DELETE", "/api/v1/secrets/a", nil)
	s.request("PUT", "/api/v1/secrets/c", []byte(`{"value":"undone"}`))
	s.request("PUT", "/v2/quota?force=true&bytes="+strconv.Itoa(drillQuota+1), nil)
	s.request("PUT", "/v1/snapshot", body)
	_, now := s.save()
	if !reflect.DeepEqual(now.View().Secrets, saved.View().Secrets) || len(saved.View().Secrets) < 2 ||
		now.Settings().QuotaBytes != drillQuota+1 {
		must("online restore", errors.New("a restore must replace the secrets and keep the quota"))
	}
	return saved
}

// save downloads a snapshot and returns the archive and its decoded state.
func (s *server) save() (body []byte, state *kernel.State) {
	body = s.request("GET", "/v1/snapshot", nil)
	return body, decodeArchive(body)
}

// decodeArchive returns the state in a snapshot archive.
func decodeArchive(body []byte) (state *kernel.State) {
	_, err := archive.Read(bytes.NewReader(body), func(_ archive.Meta, from io.Reader) (err error) {
		state, err = kernel.LoadSnapshot(from)
		return err
	})
	must("read snapshot", err)
	return state
}
