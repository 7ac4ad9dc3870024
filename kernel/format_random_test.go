package kernel

import (
	"fmt"
	"math/rand/v2"

	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
)

// applyRandomCommands pins the rules of Apply that are not limits. It combines all commands in small, unequal clusters. Any
// change to the generator changes the log, so write another one for the commands of a later feature level.
func applyRandomCommands(g *pinnedLog) {
	for seed := range uint64(randomClusters) {
		g.s = New()
		g.open(ClockSession{Term: 1})
		g.add(&RaiseFeatureLevel{Level: 1, Lineage: Lineage{1}})
		r := &randomLog{pinnedLog: g, source: rand.NewPCG(seed, 0), saved: g.s.Copy()}
		states := uint64(0)
		for i := range randomEntries {
			r.addEntry()
			states = 31*states + g.recordsHash() // a later entry could overwrite a difference
			if i%100 == 99 {
				g.s = restored(g.t, snapshotBytes(g.t, g.s))
			}
		}
		g.pin("seed %d: states %016x", seed, states)
	}
}

const randomClusters, randomEntries = 16, 2000

// randomLog generates commands that often refer to the same few keys, leases, users and members.
type randomLog struct {
	*pinnedLog
	source  *rand.PCG
	saved   *State    // an earlier state, for restores
	pending []Command // the remaining commands of a restore
}

// below returns a number from 0 to n-1. Unlike the methods of rand.Rand, it cannot change with the Go release.
func (r *randomLog) below(n int) int { return int(r.source.Uint64() % uint64(n)) }

func (r *randomLog) oneIn(n int) bool { return r.below(n) == 0 }

func oneOf[T any](r *randomLog, choices ...T) T { return choices[r.below(len(choices))] }

func (r *randomLog) addEntry() {
	r.advance(oneOf(r, 0, 1, clustertime.Second/4, clustertime.Second))
	current := r.s.ClockSession()
	switch r.below(40) {
	case 0, 1, 2:
		r.open(ClockSession{Term: r.session.Term + uint64(r.below(2)), ArchiveRestores: current.ArchiveRestores})
	case 3:
		r.open(ClockSession{Term: r.session.Term + 1, ArchiveRestores: r.session.ArchiveRestores}) // outdated after a restore
	case 4:
		r.wallStep = clustertime.Time(r.below(4e9) - 2e9)
	case 5:
		r.saved = r.s.Copy()
	case 6:
		r.add(r.pending...)
		r.pending = nil
	}
	var commands []Command
	for range r.below(6) {
		generate := oneOf(r, r.v2, r.v2, r.v2, r.v3, r.v3, r.v3, r.lease, r.history, r.security, r.member, r.restoreStep)
		commands = append(commands, generate())
	}
	r.add(commands...)
}

// accessRevision returns the revision that authorizes a command, which is sometimes outdated.
func (r *randomLog) accessRevision() uint64 {
	if r.oneIn(30) {
		return r.s.access.Revision + 1
	}
	return r.s.access.Revision
}

func (r *randomLog) authorization() Authorization {
	return Authorization{AccessRevision: oneOf(r, r.accessRevision(), InternalRevision)}
}

func (r *randomLog) header() V3Header {
	return V3Header{
		AccessRevision: r.accessRevision(),
		Restricted:     r.oneIn(3),
		Roles:          []string{oneOf(r, "key", "range", "root", "unknown")},
		ClientName:     oneOf(r, "", "ann"),
	}
}

func (r *randomLog) value() string { return filler(oneOf(r, 0, 1, 1, 200), r.below(2)) }

func (r *randomLog) v2() Command {
	if r.oneIn(8) {
		return &Expire{}
	}
	c := &KeyCommand{
		Op:             oneOf(r, OpSet, OpSet, OpCreate, OpCreateInOrder, OpUpdate, OpCompareAndSwap, OpDelete, OpCompareAndDelete),
		Path:           oneOf(r, "/", "/a", "/b", "/k", "/_root/k", "/a/k", "/a/k", "/a/_k", "/a/dir", "/a/dir/k", "/b/k"),
		Value:          r.value(),
		Dir:            r.oneIn(5),
		Recursive:      r.oneIn(3),
		Refresh:        r.oneIn(5),
		HasTTL:         r.oneIn(3),
		TTLSeconds:     oneOf[uint64](r, 0, 1, 5, 100),
		PrevValue:      oneOf(r, "", r.value()),
		AccessRevision: r.accessRevision(),
	}
	if n := r.s.tree.Get(c.Path); n != nil && r.oneIn(2) {
		c.PrevIndex = n.Modified + tree.Index(r.below(2))
	}
	return c
}

// key returns a v3 key. Those that end with a lease's ID are in the queue of a lock while they have that lease.
func (r *randomLog) key() string {
	return oneOf(r, "k", "/a/k", "/a/l", "a/k", "/b/k", "/a/lock/1", "/a/lock/2")
}

func (r *randomLog) span() mvcc.Span {
	if r.oneIn(5) {
		return oneOf(r, mvcc.Prefix("/a/"), mvcc.Prefix("/b/"), mvcc.Span{Key: "/b/k", End: mvcc.Unbounded})
	}
	return mvcc.Span{Key: r.key()}
}

func (r *randomLog) leaseID() int64 { return int64(1 + r.below(3)) }

// revision returns a recent revision, or the next one.
func (r *randomLog) revision() int64 { return max(r.s.v3.Keys.Revision()+1-int64(r.below(8)), 0) }

func (r *randomLog) v3() Command {
	for {
		if op := r.op(); mvcc.Validate(op) == nil {
			return &V3Write{V3Header: r.header(), Op: op, MaxScan: oneOf(r, 1, 100)}
		}
	}
}

func (r *randomLog) op() mvcc.Op {
	switch r.below(10) {
	case 0:
		return &mvcc.Range{Span: r.span(), Revision: oneOf(r, 0, r.revision())}
	case 1:
		return &mvcc.Delete{Span: r.span()}
	case 2, 3:
		test := mvcc.Compare{
			Span:     r.span(),
			Field:    oneOf(r, mvcc.FieldVersion, mvcc.FieldCreate, mvcc.FieldMod, mvcc.FieldValue, mvcc.FieldLease),
			Relation: oneOf(r, mvcc.Equal, mvcc.Greater, mvcc.Less, mvcc.NotEqual),
			Value:    r.value(),
			Number:   oneOf(r, 0, 1, 2, r.revision()),
		}
		exists := mvcc.Compare{Span: r.span(), Field: mvcc.FieldVersion, Relation: mvcc.Greater}
		return &mvcc.Txn{If: []mvcc.Compare{test, exists}[:r.below(3)], Then: []mvcc.Op{r.op(), r.op()}, Else: []mvcc.Op{r.op()}}
	}
	put := &mvcc.Put{Key: r.key(), IgnoreValue: r.oneIn(8), IgnoreLease: r.oneIn(8)}
	if !put.IgnoreValue {
		put.Value = r.value()
	}
	if !put.IgnoreLease && r.oneIn(2) {
		put.Lease = r.leaseID()
	}
	return put
}

func (r *randomLog) lease() Command {
	switch r.below(6) {
	case 0:
		return &RevokeLease{V3Header: r.header(), ID: r.leaseID()}
	case 1, 2:
		return &RenewLeases{V3Header: r.header(), IDs: []int64{r.leaseID(), r.leaseID()}}
	}
	return &GrantLease{V3Header: r.header(), ID: r.leaseID(), TTL: oneOf[int64](r, 5, 60, 4000), Owner: oneOf(r, "ann", "token id")}
}

func (r *randomLog) history() Command {
	after, asOf := r.revision(), r.revision()
	if r.oneIn(6) {
		return &Compact{V3Header: r.header(), Revision: after}
	}
	events := []byte{byte(r.below(256)), byte(r.below(256))}[:1+r.below(2)]
	return &Revert{V3Header: r.header(), Events: string(events), After: min(after, asOf), AsOf: max(after, asOf)}
}

func (r *randomLog) security() Command {
	switch r.below(6) {
	case 0, 1:
		return &PutLogin{TokenHash: oneOf(r, "a", "b"), User: oneOf(r, "ann", "root"), TTL: oneOf(r, 1, 20*clustertime.Second)}
	case 2:
		return &SetSecret{Authorization: r.authorization(), Name: oneOf(r, "a", "b"), Sealed: "sealed" + r.value()}
	case 3:
		return &DeleteSecret{Authorization: r.authorization(), Name: oneOf(r, "a", "b")}
	}
	return NewReplaceAccess(&access.Access{
		Revision:   r.accessRevision(),
		Enabled:    r.oneIn(2),
		WasEnabled: r.oneIn(2),
		Users:      []access.User{{Name: "ann", Roles: []string{"key"}}, {Name: "root"}}[r.below(2):],
		Roles:      []access.Role{{Name: "key", Ranges: rangeOf("/a/k", "")}, {Name: "range", Ranges: rangeOf("/a/", "/a0")}},
		Tokens:     []access.Token{{ID: "id", Hash: "hash", Role: "key"}}[r.below(2):],
	})
}

func (r *randomLog) member() Command {
	by := r.authorization()
	id := uint64(1 + r.below(100))
	if members := r.s.Members(); len(members) > 0 && !r.oneIn(10) {
		id = oneOf(r, members...).ID
	}
	quota := func() int64 { return int64(2*kib + r.below(8*kib)) }
	urls := []string{oneOf(r, "http://a:2380", "http://b:2380")}
	switch r.below(12) {
	case 0, 1:
		add := &AddMember{Authorization: by, Member: Member{ID: uint64(1 + r.below(30)), UID: uint64(r.below(9)), Learner: r.oneIn(2)}}
		if add.Member.Learner && r.oneIn(2) {
			add.Replaces = id
		}
		return add
	case 2:
		return &RemoveMember{Authorization: by, ID: id}
	case 3:
		return &PromoteMember{Authorization: by, ID: id}
	case 4:
		return &PublishMember{ID: id, Name: oneOf(r, "a", "b"), ClientURLs: urls}
	case 5:
		self := r.oneIn(2)
		return &UpdateMember{Authorization: by, ID: id, PeerURLs: urls, Self: self, Unpin: self && r.oneIn(2)}
	case 6:
		return &SetLabel{Member: oneOf(r, 0, id), Name: oneOf(r, "a", "b"), Value: oneOf(r, "", "a", "b")}
	case 7:
		return &SetQuota{Authorization: by, Bytes: oneOf(r, 0, 0, quota())}
	case 8:
		return oneOf[Command](r, &SetClusterVersion{Version: "3.7.0"}, &RaiseFeatureLevel{Level: 1, Lineage: Lineage{2}})
	}
	return &PublishSettings{
		ID:            id,
		Capacity:      Capacity{Memory: quota(), Disk: 2 * quota()},
		QuotaBytes:    quota(),
		HistoryEvents: 1 + r.below(8),
		Retention:     Retention{Time: oneOf(r, 0, 3*clustertime.Second), Revisions: oneOf[int64](r, 0, 3, 10)},
	}
}

// restoreStep returns the next command of a restore or a job. Other commands run between them, and some are repeated.
func (r *randomLog) restoreStep() Command {
	job := r.s.Job()
	if job == nil {
		job = &RestoreJob{ID: "first"}
	}
	if r.oneIn(12) {
		return &AdvanceJob{
			Authorization: r.authorization(),
			JobID:         oneOf(r, fmt.Sprint("job ", r.index), job.ID, job.ID),
			Revision:      oneOf(r, job.Revision, job.Revision, max(job.Revision, 1)-1),
			Step:          RestoreStep{Member: uint64(r.below(2)), Ended: r.oneIn(2), AnyRevision: r.oneIn(4), Text: oneOf(r, "a", "b")},
		}
	}

	if len(r.pending) == 0 || r.oneIn(30) {
		id := oneOf(r, fmt.Sprint("restore ", r.index), job.RestoreID(r.below(2)), job.RestoreID(r.below(2)))
		r.pending = restoreCommands(r.t, id, r.saved, Swap{
			Table:         oneOf(r, "", "a", "a", "a", "b", "k", "_root", "_root/"),
			Overwrite:     r.oneIn(2),
			IncludeLeased: r.oneIn(2),
			MinIndex:      oneOf(r, 0, r.s.Index()+10),
		})
		for _, c := range r.pending {
			c.(Privileged).Authorize(InternalRevision)
		}
	}
	if staged := r.s.Restoring().ID; r.oneIn(25) {
		return &AbortRestore{RestoreID: oneOf(r, staged, staged, "other")}
	}
	next := r.pending[0]
	if !r.oneIn(8) {
		r.pending = r.pending[1:]
	}
	return next
}
