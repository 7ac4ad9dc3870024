package etcdv3

import (
	"fmt"
	"math"
	"slices"
	"strconv"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"holdfast/jepsen/internal/access"
	"holdfast/jepsen/internal/swarm"
	"holdfast/jepsen/internal/values"
)

// All keys are in allKeys, and no client writes idleKey. All clients write the keys in sharedDirectory.
var allKeys = Span{Key: "a", End: "z"}

const (
	idleKey         = "idle"
	sharedDirectory = "k"
)

// elections lists the names of locks and elections. One is a prefix of the other, but they must be independent.
var elections = []string{"e/a", "e/a", "e/ab"}

const (
	// distantRevision is never reached.
	distantRevision = 1 << 60
	// maxChosenLease bounds the absolute value of the lease IDs that clients choose. Members choose random IDs, which are
	// almost certainly higher.
	maxChosenLease = 1 << 40
	// A client remembers the last maxRemembered leases, candidates and permissions. It renews only the last
	// renewedLeases leases, so that it sees the others expire.
	maxRemembered = 8
	renewedLeases = 3
	// spareUser is a user that no client depends on.
	spareUser = "spare"
)

// vocabulary provides the values of request fields. It learns from responses, so that many values refer to existing keys
// and leases, or lie at a boundary.
type vocabulary struct {
	*client
	written int           // the number of unique values so far
	known   map[string]KV // the last observed version of each key; never iterated
	// subject is the last key that was chosen. The fields that follow it in a message relate to it.
	subject KV

	leases, endedLeases recent[int64]
	candidates          recent[KV]
	permitted           recent[Span]
}

// recent holds the last distinct elements that were added, newest first.
type recent[T comparable] []T

func (r *recent[T]) add(element T) {
	if !slices.Contains(*r, element) {
		*r = slices.Insert(r.newest(maxRemembered-1), 0, element)
	}
}

func (r *recent[T]) newest(n int) []T { return (*r)[:min(n, len(*r))] }

// valueFor returns a value for a field of [Request] in a request of some kind, or for a field of [Compare] if the kind is
// Txn. It panics if the field is unknown.
func (v *vocabulary) valueFor(field string, kind Kind) any {
	switch field {
	case "Key":
		v.subject = v.chooseSubject(kind)
		return v.subject.Key
	case "End":
		return v.rangeEnd(kind)
	case "Value":
		return v.value(kind)
	case "Revision", "Start":
		return v.revision(kind)
	case "Limit":
		return pick(v.client, 1, 1, 2, 3, v.rng.Int64N(int64(v.keyCount()))+1, pick[int64](v.client, -1, math.MaxInt64))
	case "MinMod", "MaxMod":
		return v.near(v.known[v.key()].Mod)
	case "MinCreate", "MaxCreate":
		return v.near(v.known[v.key()].Create)
	case "Mod":
		return v.near(v.subject.Mod)
	case "Create":
		return v.near(v.subject.Create)
	case "Version":
		return v.near(v.subject.Version)
	case "WatchID":
		return pick(v.client, 1, 1, 2, 2, 3, 1<<20, allWatches, -2)
	case "Lease":
		return v.lease(kind)
	case "TTL":
		return pick(v.client, 1, 2, 2, 2, 3, 3, 4, pick[int64](v.client, -1, 60, longTTL, longTTL+1, maxTTL, maxTTL+1))
	case "Election":
		return pick(v.client, elections...)
	}
	return v.adminValueFor(field, kind)
}

// adminValueFor is the part of valueFor for the administrative services. No value can change the cluster's membership or
// leader, or lock out root.
func (v *vocabulary) adminValueFor(field string, kind Kind) any {
	user, _ := access.SplitUser(v.env.Logins[0])
	switch field {
	case "User":
		if kind.is(Login, UserGet, UserDelete, UserRevokeRole) && v.oneIn(4) {
			return root
		}
		return pick(v.client, user, spareUser)
	case "Role":
		if kind.is(RoleGet, RoleDelete, UserRevokeRole) && v.oneIn(4) {
			return root
		}
		return pick(v.client, v.env.Roles...)
	case "Password":
		_, password := access.SplitUser(pick(v.client, v.env.Logins...))
		return password
	case "Member":
		return 1 + v.rng.IntN(3)
	case "PeerURLs":
		return pick(v.client, "", "host:2380", "ftp://host:2380", "http://host", "http://host:2380/path")
	case "HashedPassword", "TargetVersion", "Service":
		return "unsupported"
	}
	panic(fmt.Sprintf("no values for the field %q of %s", field, kind))
}

// near returns n or one of its neighbors.
func (v *vocabulary) near(n int64) int64 { return n + pick[int64](v.client, -1, 0, 0, 0, 1) }

// keyCount returns the number of shared keys.
func (v *vocabulary) keyCount() int {
	return swarm.Choose(v.env.Seed, "keys", 1, 3, 6, 6, 6, 12, 12, 24, 80)
}

// sharedKey returns the i-th shared key. Some are the immediate successors of others.
func sharedKey(i int) string {
	if i%6 == 5 {
		return sharedKey(i-1) + "\x00"
	}
	return sharedDirectory + "/" + strconv.Itoa(i)
}

// key returns a shared key. With some seeds, one key dominates.
func (v *vocabulary) key() string {
	if v.rng.IntN(100) < swarm.Choose(v.env.Seed, "dominant key", 0, 0, 0, 30, 90) {
		return sharedKey(0)
	}
	return sharedKey(v.rng.IntN(v.keyCount()))
}

// chooseSubject returns a key for a request, with what is known about it.
func (v *vocabulary) chooseSubject(kind Kind) KV {
	key := v.key()
	switch {
	case kind.area() == electionArea && v.candidates != nil:
		return pick(v.client, v.candidates.newest(pick(v.client, 1, maxRemembered))...)
	case kind.is(RoleGrantPermission, RoleRevokePermission) && v.permitted != nil && v.oneIn(2):
		key = pick(v.client, v.permitted...).Key
	case kind == Put || kind.area() == electionArea:
	case kind == CreateWatch && v.oneIn(6):
		key = idleKey
	case kind != Delete && v.oneIn(3), v.oneIn(12):
		key = pick(v.client, sharedKey(0), sharedKey(0), allKeys.Key, lowestKey)
	}
	subject := v.known[key]
	subject.Key = key
	return subject
}

// rangeEnd returns the end of a range that begins at the subject. The range may be empty.
func (v *vocabulary) rangeEnd(kind Kind) string {
	i := slices.IndexFunc(v.permitted, func(s Span) bool { return s.Key == v.subject.Key })
	switch {
	case kind == RoleRevokePermission && i >= 0:
		return v.permitted[i].End
	case v.subject.Key == idleKey:
		return idleKey + "\x00"
	case kind != Delete && v.oneIn(2), v.oneIn(5):
		return pick(v.client, directory(sharedDirectory).End, allKeys.End, unbounded)
	}
	other := v.key()
	return pick(v.client, other, max(other, v.key()), max(other, v.subject.Key)+"\x00")
}

// uniqueValue returns a short value that is unique within the run.
func (v *vocabulary) uniqueValue() string {
	v.written++
	return values.Writer(v.env.Process, v.slot) + "-" + strconv.Itoa(v.written)
}

// value returns a value to write or to compare with. A few writes repeat the key's value.
func (v *vocabulary) value(kind Kind) string {
	if kind == Txn || kind == Put && v.oneIn(16) {
		return v.subject.Value
	}
	value := v.uniqueValue()
	if v.env.Bulk > 0 && v.oneIn(max(3, v.keyCount()/2)) {
		return values.Long(value, len(value)+v.rng.IntN(v.env.Bulk))
	}
	return value
}

// revision returns a revision, often at a boundary of the history. A compaction never overtakes the mirror.
func (v *vocabulary) revision(kind Kind) int64 {
	latest := v.env.Shared.latest.Load()
	compacted := v.env.Shared.compacted.Load()
	switch {
	case v.oneIn(30):
		return pick[int64](v.client, -1, distantRevision)
	case kind == Compact:
		mirrored := v.env.Shared.mirrored.Load()
		return pick(v.client, mirrored, mirrored, max(0, mirrored-v.rng.Int64N(20)), min(mirrored, v.near(compacted)))
	case v.oneIn(8), kind == CreateWatch && v.oneIn(4):
		return pick(v.client, compacted-1, latest+1, latest+v.rng.Int64N(20))
	}
	age := pick(v.client, 0, v.rng.Int64N(5), v.rng.Int64N(20), v.rng.Int64N(200))
	return max(1, compacted, latest-age)
}

// lease returns a lease ID, or 0 if the client knows none.
func (v *vocabulary) lease(kind Kind) int64 {
	switch {
	case kind.is(Txn, Proclaim, Resign) && !v.oneIn(4):
		return v.subject.Lease
	case kind == Grant && v.oneIn(2):
		v.written++
		return pick[int64](v.client, 1, 1, -1) * (int64(v.process)<<20 + int64(v.written)) % maxChosenLease
	case v.endedLeases != nil && (v.oneIn(20) || kind == Grant && !v.oneIn(3)):
		return pick(v.client, v.endedLeases.newest(renewedLeases)...)
	case len(v.leases) == 0:
		return 0
	case kind == TimeToLive:
		return pick(v.client, v.leases...)
	}
	return pick(v.client, v.leases.newest(renewedLeases)...)
}

// learn updates the vocabulary with the result of an operation.
func (v *vocabulary) learn(o *Op) {
	for _, single := range splitRenewals(o) {
		if single.leaseGone() || o.failedWith(rpctypes.ErrLeaseNotFound) || o.Request.Kind == Revoke && o.Outcome == ok {
			for _, id := range single.Request.leases() {
				v.leases = slices.DeleteFunc(v.leases, func(other int64) bool { return other == id })
				v.endedLeases.add(id)
			}
		}
	}
	if o.failedWith(rpctypes.ErrCompacted) && o.Request.Kind != Compact {
		raise(&v.env.Shared.compacted, o.Request.Revision+1)
	}
	if o.Outcome == ok {
		for _, e := range executed(&o.Request, &o.Response) {
			v.learnExchange(e, o.Revision)
		}
	}
}

func (v *vocabulary) learnExchange(e exchange, revision int64) {
	resp := e.response
	switch e.Kind {
	case Put:
		v.known[e.Key] = e.written(v.known[e.Key], revision)
	case Delete:
		delete(v.known, e.Key)
	case Range:
		for _, kv := range resp.KVs {
			v.known[kv.Key] = kv
			if kv.Lease != 0 && e.Revision == 0 && len(v.leases) < renewedLeases {
				v.leases.add(kv.Lease)
			}
		}
	case Compact:
		raise(&v.env.Shared.compacted, e.Revision)
	case Grant:
		v.leases.add(resp.Lease)
	case Lock, Campaign:
		v.candidates.add(KV{Key: resp.Key, Create: resp.Create, Lease: e.Lease})
	case Leader:
		for _, kv := range resp.KVs {
			v.candidates.add(kv)
		}
	case RoleGrantPermission:
		v.permitted.add(e.Span)
	}
}
