//go:build wasip1

package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node"
	"holdfast/sim/internal/note"

	"github.com/valyala/fasthttp"
	"golang.org/x/crypto/bcrypt"
)

// writtenKeys is the entry of note.Script.Acknowledged that a first-start drill uses.
const writtenKeys = "first start"

// setupObserver checks each entry that a member of a first-start drill applies.
type setupObserver struct {
	drill *firstStartDrill
	host  *host
	// rootHash is the last hash of root's password that was found to be correct.
	rootHash string
}

// Applied checks that the initial data is loaded once, and that the cluster has its data, users and authentication before its
// version, which lets the members serve clients.
func (o *setupObserver) Applied(a node.AppliedState) {
	d := o.drill
	step := fmt.Sprintf("apply entry %d on %s", a.Index, o.host.dir)
	view := a.State.View()
	if a.Swapped != nil && view.Restored == kernel.InitialRestoreID {
		if d.loadedAt != 0 && d.loadedAt != a.Index {
			must(step, fmt.Errorf("the initial data was also loaded in entry %d", d.loadedAt))
		}
		d.loadedAt = a.Index
		note.Send(note.Probe, note.ProbeDataLoaded)
	}
	switch {
	case view.ClusterVersion == "":
	case view.Restored == "" && !d.isRestored:
		must(step, errors.New("the cluster has its version, but not its initial data"))
	case !a.Access.Enabled:
		must(step, errors.New("the cluster has its version, but no authentication"))
	case d.hasUsersFile && a.Access.Role(declaredUser) == nil:
		must(step, errors.New("the cluster has its version, but the users file has not been applied"))
	case a.Access.User(access.RootName).Password != o.rootHash:
		o.rootHash = a.Access.User(access.RootName).Password
		if bcrypt.CompareHashAndPassword([]byte(o.rootHash), []byte(access.RootName)) != nil {
			must(step, errors.New("the cluster has its version, but root has the password in the snapshot"))
		}
	}
}

// The remaining methods of node.Observer check nothing.

func (*setupObserver) Role(string, uint64)                        {}
func (*setupObserver) Voted(uint64, string, bool)                 {}
func (*setupObserver) Storing(_, _, _ uint64)                     {}
func (*setupObserver) Synced(uint64)                              {}
func (*setupObserver) Reading() func(_, _ uint64)                 { return func(_, _ uint64) {} }
func (*setupObserver) ChangingMembers(kernel.MemberChange) func() { return func() {} }
func (*setupObserver) Configured(node.ConfigurationState)         {}
func (*setupObserver) Reached(node.Probe)                         {}

// probe checks that no running member serves a guest, or a store that lacks the snapshot's key or an acknowledged write. It returns the
// number of members that have served root.
func (d *firstStartDrill) probe() (serving int) {
	for _, h := range d.members {
		if h.server == nil {
			continue
		}
		step := "read from " + h.dir
		status, _, err := h.server.sendAs("" /* user */, "GET", "/v2/keys/", nil, probeTimeout)
		if err == nil && status == fasthttp.StatusOK {
			must(step, errors.New("a guest was served"))
		}
		status, listing, err := h.server.sendOnce("GET", "/v2/keys/?quorum=true", nil, probeTimeout)
		if err != nil || status != fasthttp.StatusOK {
			continue
		}
		serving++
		for _, key := range append([]string{strings.TrimPrefix(h.key, "/v2/keys/")}, d.progress.Acknowledged[writtenKeys]...) {
			if !strings.Contains(string(listing), `"/`+key+`"`) {
				must(step, fmt.Errorf("the key %s is missing", key))
			}
		}
	}
	return serving
}

func (d *firstStartDrill) awaitData() {
	await("serve the data", func() bool { return d.probe() == len(d.members) })
}

// write creates a key through any member. All later probes expect it.
func (d *firstStartDrill) write(key string) {
	await("write "+key, func() bool {
		return slices.ContainsFunc(d.members, func(h *host) bool {
			if h.server == nil {
				return false
			}
			status, _, err := h.server.sendOnce("PUT", "/v2/keys/"+key+"?value=x", nil, probeTimeout)
			return err == nil && status < fasthttp.StatusMultipleChoices
		})
	})
	d.progress.Acknowledged[writtenKeys] = append(d.progress.Acknowledged[writtenKeys], key)
}

// checkUsers waits until all members have the users of the snapshot, and those of the users file.
func (d *firstStartDrill) checkUsers() {
	has := func(a *access.Access, name string) bool {
		user := a.User(name)
		return user != nil && bcrypt.CompareHashAndPassword([]byte(user.Password), []byte(name)) == nil
	}
	for _, h := range d.members {
		await("expect the users on "+h.dir, func() bool {
			a := h.server.awaitReady().Member().Applied().Access
			return has(a, access.RootName) && has(a, sourceUser) && has(a, declaredUser) == d.hasUsersFile
		})
	}
}
