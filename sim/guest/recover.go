//go:build wasip1

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/daemon"
	"holdfast/jepsen"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/archive"
	"holdfast/node/cluster"
	"holdfast/node/replica"
	"holdfast/transport"
)

// drill runs the procedure in docs/disaster.md on a copy of a member's disk. The new clusters use a private network,
// isolated from the original cluster. If the process is killed, the drill starts over.
type drill struct {
	name, ip, knobs string
	network         transport.Network
	err             error // the first failure; later requests are skipped
}

// recoverCopy runs a drill. It returns an error if a step fails or loses data.
func recoverCopy(args []string) error {
	if len(args) != 4 {
		return fmt.Errorf("guest: recover: invalid arguments %q; expected NAME IP KNOBS APPLIED-LOG-INDEX", args)
	}
	applied, err := strconv.ParseUint(args[3], 10, 64)
	if err != nil {
		return fmt.Errorf("guest: recover: %w", err)
	}
	d := &drill{name: args[0], ip: args[1], knobs: args[2], network: transport.NewMemory().Host(args[1])}
	dir, restoredDir := "/"+d.name+".data", "/restored.data"
	switch err := d.recover(dir, kernel.LogIndex(applied)); {
	case errors.Is(err, cluster.ErrNoData), errors.Is(err, cluster.ErrNotMember):
		return nil // the member was still joining
	case err != nil && !errors.Is(err, cluster.ErrAlone):
		return fmt.Errorf("recover: %w", err)
	}
	var saved *kernel.State
	if d.serve(d.name, func() { saved = d.restoreOnline() }); d.err != nil {
		return fmt.Errorf("recovered member: %w", d.err)
	}
	if err = cluster.Restore(restoredDir, saved.Copy()); err == nil {
		err = checkSuccessor(saved, restoredDir)
	}
	if err != nil && !errors.Is(err, cluster.ErrHasData) {
		return fmt.Errorf("offline restore: %w", err)
	}
	if d.serve("restored", func() { d.request("PUT", "/v2/quota?bytes="+strconv.Itoa(2*drillQuota), nil) }); d.err != nil {
		return fmt.Errorf("restored member: %w", d.err)
	}
	return nil
}

// recover converts the member into a single-member cluster and checks that it retains every entry up to index applied.
func (d *drill) recover(dir string, applied kernel.LogIndex) error {
	r, err := cluster.OpenRecovery(context.Background(), dir, d.network, io.Discard)
	if err != nil {
		return err
	}
	if err := r.Close(); err != nil {
		return err
	}
	before, err := readState(dir)
	if err != nil || before.AppliedIndex() != r.Last {
		before = nil // the recovery uses data that was set aside for a join
	}
	if r, err = cluster.OpenRecovery(context.Background(), dir, d.network, io.Discard); err != nil {
		return err
	}
	if err := errors.Join(r.Run(), r.Close()); err != nil || before == nil {
		return err
	}
	if r.Last < applied {
		return fmt.Errorf("the log ends at index %d, but the member had applied index %d", r.Last, applied)
	}
	return checkSuccessor(before, dir)
}

func readState(dir string) (*kernel.State, error) {
	m, err := replica.OpenStopped(filepath.Join(dir, "raft"), io.Discard)
	if err != nil {
		return nil, err
	}
	return m.State, m.Close()
}

// checkSuccessor checks that dir holds a new single-member cluster with the same contents as old.
func checkSuccessor(old *kernel.State, dir string) error {
	if _, err := cluster.CheckDataDir(dir); err != nil {
		return err
	}
	s, err := readState(dir)
	if err != nil {
		return err
	}
	lost := func(m kernel.Member) bool { _, stays := s.Member(m.ID); return !stays && !s.MemberRemoved(m.ID) }
	switch {
	case s.Snapshot().StateHash() != old.Snapshot().StateHash() || s.Settings() != old.Settings() || s.Now() != old.Now():
		return errors.New("the keys, secrets, users, settings or cluster time have changed")
	case len(s.Members()) != 1 || slices.ContainsFunc(old.Members(), lost):
		return fmt.Errorf("the members changed from %v to %v; expected one member, and the others marked as removed", old.Members(), s.Members())
	case s.Lineage() == old.Lineage():
		return errors.New("the lineage has not changed, so the old members could rejoin")
	case s.Index() < max(old.Index()+1e9, kernel.StoreIndex(time.Now().Add(-time.Minute).UnixMicro())):
		return fmt.Errorf("the store index went from %d to %d, which the old cluster may have issued", old.Index(), s.Index())
	case s.V3().Keys.Revision() < old.V3().Keys.Revision()+1e9 || s.V3().Keys.History().Compacted != s.V3().Keys.Revision():
		return errors.New("the v3 history does not restart beyond the revisions that the old cluster may have issued")
	case s.Restoring().ID != "":
		return errors.New("an unfinished restore of the old cluster is still staged")
	case s.Replay(old.Index()+1, func(*kernel.Event) bool { return false }) == nil:
		return errors.New("watches can resume at an index of the old cluster")
	}
	return nil
}

// drillQuota is large enough for any run, and differs from every quota that a run uses.
const drillQuota = 100 << 20

// restoreOnline takes a snapshot, modifies secrets, and restores and returns the snapshot. Modifying secrets requires a
// single-member cluster.
func (d *drill) restoreOnline() *kernel.State {
	d.request("PUT", "/v2/quota?bytes="+strconv.Itoa(drillQuota), nil)
	for _, name := range []string{"a", "b"} {
		d.request("PUT", "/api/v1/secrets/"+name, []byte(`{"value":"saved"}`))
	}
	d.request("POST", "/api/v1/secrets/rotate", nil)
	body, saved := d.save()
	d.request("DELETE", "/api/v1/secrets/a", nil)
	d.request("PUT", "/api/v1/secrets/c", []byte(`{"value":"undone"}`))
	d.request("PUT", "/v2/quota?bytes="+strconv.Itoa(drillQuota+1), nil)
	d.request("PUT", "/v1/snapshot", body)
	_, now := d.save()
	if d.err == nil && (!reflect.DeepEqual(now.View().Secrets, saved.View().Secrets) || len(saved.View().Secrets) < 2 || now.Settings().QuotaBytes != drillQuota+1) {
		d.err = errors.New("a restore must replace the secrets and keep the quota")
	}
	return saved
}

// save downloads a snapshot and returns the archive and its decoded state.
func (d *drill) save() (body []byte, state *kernel.State) {
	if body = d.request("GET", "/v1/snapshot", nil); d.err == nil {
		_, d.err = archive.Read(bytes.NewReader(body), func(_ archive.Meta, from io.Reader) (err error) {
			state, err = kernel.Restore(from)
			return err
		})
	}
	return body, state
}

// drillTimeout bounds member startup and each request in a drill.
const drillTimeout = 10 * time.Second

// request sends a request as root and returns the response body. It records a failure in d.err.
func (d *drill) request(method, uri string, body []byte) []byte {
	if d.err != nil {
		return nil
	}
	var req fasthttp.Request
	var resp fasthttp.Response
	req.SetRequestURI("http://" + d.ip + ":2379" + uri)
	req.Header.SetMethod(method)
	req.Header.Set("Authorization", jepsen.Authorization(jepsen.Root))
	req.SetBody(body)
	req.SetConnectionClose()
	client := fasthttp.Client{Dial: func(addr string) (net.Conn, error) { return d.network.Dial(context.Background(), addr) }}
	var err error
	for until := time.Now().Add(drillTimeout); ; time.Sleep(drillTimeout / 20) { // retry, because a table restore may still be in progress
		if err = client.DoDeadline(&req, &resp, until); err != nil || resp.StatusCode() != fasthttp.StatusServiceUnavailable {
			break
		}
	}
	if err != nil {
		d.err = fmt.Errorf("%s %s: %w", method, uri, err)
	} else if resp.StatusCode() >= fasthttp.StatusMultipleChoices {
		d.err = fmt.Errorf("%s %s: status %d: %s", method, uri, resp.StatusCode(), resp.Body())
	}
	return resp.Body()
}

// serve starts the named member, calls use once it is ready, and then stops it.
func (d *drill) serve(name string, use func()) {
	cfg, err := configure(name, d.ip, d.knobs, d.network)
	if err != nil {
		d.err = err
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	cfg.Replica.Observer = nil
	run := daemon.Config{Started: func(m *node.Member) {
		go func() {
			defer stop()
			if !m.WaitReady(drillTimeout) {
				d.err = fmt.Errorf("not ready after %v", drillTimeout)
			}
			m.AwaitProgress()
			use()
		}()
	}}
	err = serveUntil(ctx, d.ip, *cfg, run)
	d.err = errors.Join(d.err, err)
}
