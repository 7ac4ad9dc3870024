package etcdv3

import (
	"cmp"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

// The types in this file represent etcd's messages in a history. The pb tag of a field lists the protobuf fields that it
// holds; see [bindings]. Values are in the short form of package values.

// Span is a key, or the keys [Key, End) if End is set.
type Span struct {
	Key string `json:"key,omitempty" pb:"key"`
	End string `json:"end,omitempty" pb:"range_end"`
}

const (
	// lowestKey precedes all other keys.
	lowestKey = "\x00"
	// unbounded is the End of a span without an upper bound.
	unbounded = "\x00"
)

// directory returns the span of the keys that begin with name and a slash.
func directory(name string) Span { return Span{Key: name + "/", End: name + "0"} }

func (s Span) contains(key string) bool {
	if s.End == "" {
		return key == s.Key
	}
	return key >= s.Key && (key < s.End || s.End == unbounded)
}

func (s Span) empty() bool { return !s.contains(s.Key) }

func (s Span) overlaps(other Span) bool { return s.contains(other.Key) || other.contains(s.Key) }

// Request holds the fields of all request types, with etcd's meanings.
type Request struct {
	Kind Kind `json:"kind"`
	// Stream lists the requests that were sent on a Watch or KeepAlive stream.
	Stream []Request `json:"stream,omitempty"`

	Span
	Value       string `json:"value,omitempty" pb:"value"`
	PrevKV      bool   `json:"prev_kv,omitempty" pb:"prev_kv"`
	IgnoreValue bool   `json:"ignore_value,omitempty" pb:"ignore_value"`
	IgnoreLease bool   `json:"ignore_lease,omitempty" pb:"ignore_lease"`

	Revision     int64                      `json:"revision,omitempty" pb:"revision"`
	Limit        int64                      `json:"limit,omitempty" pb:"limit"`
	SortOrder    pb.RangeRequest_SortOrder  `json:"sort_order,omitempty" pb:"sort_order"`
	SortTarget   pb.RangeRequest_SortTarget `json:"sort_target,omitempty" pb:"sort_target"`
	Serializable bool                       `json:"serializable,omitempty" pb:"serializable"`
	KeysOnly     bool                       `json:"keys_only,omitempty" pb:"keys_only"`
	CountOnly    bool                       `json:"count_only,omitempty" pb:"count_only"`
	MinMod       int64                      `json:"min_mod,omitempty" pb:"min_mod_revision"`
	MaxMod       int64                      `json:"max_mod,omitempty" pb:"max_mod_revision"`
	MinCreate    int64                      `json:"min_create,omitempty" pb:"min_create_revision"`
	MaxCreate    int64                      `json:"max_create,omitempty" pb:"max_create_revision"`
	Physical     bool                       `json:"physical,omitempty" pb:"physical"`

	If   []Compare `json:"if,omitempty" pb:"compare"`
	Then []Request `json:"then,omitempty" pb:"success"`
	Else []Request `json:"else,omitempty" pb:"failure"`

	WatchID  int64                              `json:"watch_id,omitempty" pb:"watch_id"`
	Start    int64                              `json:"start,omitempty" pb:"start_revision"`
	Filters  []pb.WatchCreateRequest_FilterType `json:"filters,omitempty" pb:"filters"`
	Progress bool                               `json:"progress,omitempty" pb:"progress_notify"`
	Fragment bool                               `json:"fragment,omitempty" pb:"fragment"`

	Lease    int64 `json:"lease,omitempty" pb:"lease,ID"`
	TTL      int64 `json:"ttl,omitempty" pb:"TTL"`
	ListKeys bool  `json:"list_keys,omitempty" pb:"keys"`

	Election string `json:"election,omitempty" pb:"LockRequest.name,CampaignRequest.name,LeaderRequest.name,LeaderKey.name"`
	Create   int64  `json:"create,omitempty" pb:"rev"`

	User           string                 `json:"user,omitempty" pb:"name,user"`
	Role           string                 `json:"role,omitempty" pb:"role,AuthRoleAddRequest.name,AuthRoleGrantPermissionRequest.name"`
	Password       string                 `json:"password,omitempty" pb:"password"`
	HashedPassword string                 `json:"hashed_password,omitempty" pb:"hashedPassword"`
	NoPassword     bool                   `json:"no_password,omitempty" pb:"no_password"`
	Permission     authpb.Permission_Type `json:"permission,omitempty" pb:"permType"`

	Member uint64 `json:"member,omitempty" pb:"memberID,targetID,MemberRemoveRequest.ID,MemberUpdateRequest.ID,MemberPromoteRequest.ID"`

	PeerURLs      []string     `json:"peer_urls,omitempty" pb:"peerURLs"`
	Learner       bool         `json:"learner,omitempty" pb:"isLearner"`
	Linearizable  bool         `json:"linearizable,omitempty" pb:"linearizable"`
	Action        int32        `json:"action,omitempty" pb:"action"`
	Alarm         pb.AlarmType `json:"alarm,omitempty" pb:"alarm"`
	TargetVersion string       `json:"target_version,omitempty" pb:"version"`
	Service       string       `json:"service,omitempty" pb:"service"`
}

// branch returns the requests that a transaction executes.
func (r *Request) branch(succeeded bool) []Request {
	if succeeded {
		return r.Then
	}
	return r.Else
}

// all returns the request and all requests within it, in both branches.
func (r *Request) all() []*Request {
	list := []*Request{r}
	for _, inner := range [...][]Request{r.Then, r.Else, r.Stream} {
		for i := range inner {
			list = append(list, inner[i].all()...)
		}
	}
	return list
}

// sent returns the messages that the client sends for the request.
func (r *Request) sent() []Request {
	if r.Kind.descriptor().IsStreamingClient() {
		return r.Stream
	}
	return []Request{*r}
}

// leases returns the leases that the request needs, in any branch.
func (r *Request) leases() (ids []int64) {
	for _, inner := range r.all() {
		if inner.Lease != 0 && !inner.Kind.is(Grant, Resign) && !slices.Contains(ids, inner.Lease) {
			ids = append(ids, inner.Lease)
		}
	}
	return ids
}

// has reports whether match is true for an element of r.all().
func (r *Request) has(match func(*Request) bool) bool { return slices.ContainsFunc(r.all(), match) }

// mayPut reports whether the request has a put of a key in the span, in any branch.
func (r *Request) mayPut(span Span) bool {
	if r.Kind.is(Lock, Campaign) {
		return span.overlaps(directory(r.Election))
	}
	return r.has(func(inner *Request) bool { return inner.Kind.is(Put, Proclaim) && span.contains(inner.Key) })
}

// readsLocally reports whether a member serves the request from its own keys and leases, which may be stale.
func (r *Request) readsLocally() bool {
	if r.Kind != Txn {
		return r.Serializable || r.Kind.is(Leases, Hash, HashKV)
	}
	needsQuorum := func(inner Request) bool { return !inner.Serializable }
	return len(r.Then)+len(r.Else) > 0 &&
		!slices.ContainsFunc(r.Then, needsQuorum) && !slices.ContainsFunc(r.Else, needsQuorum)
}

// watches returns the CreateWatch requests of a stream.
func (r *Request) watches() []*Request {
	return slices.DeleteFunc(r.all(), func(inner *Request) bool { return inner.Kind != CreateWatch })
}

// watched returns the keys that a CreateWatch request selects.
func (r *Request) watched() Span { return Span{Key: cmp.Or(r.Key, lowestKey), End: r.End} }

// Compare is a condition of a transaction. At most one of its operands is set.
type Compare struct {
	Span
	Target pb.Compare_CompareTarget `json:"target,omitempty" pb:"target"`
	Result pb.Compare_CompareResult `json:"result,omitempty" pb:"result"`

	Version int64  `json:"version,omitempty" pb:"version"`
	Create  int64  `json:"create,omitempty" pb:"create_revision"`
	Mod     int64  `json:"mod,omitempty" pb:"mod_revision"`
	Value   string `json:"value,omitempty" pb:"value"`
	Lease   int64  `json:"lease,omitempty" pb:"lease"`
}

// Header is the header of a response.
type Header struct {
	ClusterID uint64 `json:"cluster_id,omitempty" pb:"cluster_id"`
	MemberID  uint64 `json:"member_id,omitempty" pb:"member_id"`
	Revision  int64  `json:"revision,omitempty" pb:"revision"`
	Term      uint64 `json:"term,omitempty" pb:"raft_term"`
}

// Response holds the fields of all response types, except for [Message].
type Response struct {
	// Header is set only in the elements of Responses. The outermost header is in the Op.
	Header Header `json:"header,omitzero" pb:"header"`
	// Responses holds the results of a transaction, or the messages of a stream.
	Responses []Response `json:"responses,omitempty" pb:"responses"`
	Succeeded bool       `json:"succeeded,omitempty" pb:"succeeded"`
	// KVs holds the result of a range, the previous versions for a put or delete, or the leader of an election.
	KVs []KV `json:"kvs,omitempty" pb:"kvs,prev_kv,prev_kvs,kv"`
	// Count is the number of keys in the range, or of deleted keys.
	Count int64 `json:"count,omitempty" pb:"count,deleted"`
	More  bool  `json:"more,omitempty" pb:"more"`

	Lease      int64    `json:"lease,omitempty" pb:"ID,lease"`
	TTL        int64    `json:"ttl,omitempty" pb:"TTL"`
	GrantedTTL int64    `json:"granted_ttl,omitempty" pb:"grantedTTL"`
	Keys       []string `json:"keys,omitempty" pb:"keys"`
	Leases     []int64  `json:"leases,omitempty" pb:"LeaseStatus.ID"`

	Election string `json:"election,omitempty" pb:"name"`
	Key      string `json:"key,omitempty" pb:"key"`
	Create   int64  `json:"create,omitempty" pb:"rev"`

	Token        string       `json:"-" pb:"token"`
	Enabled      bool         `json:"enabled,omitempty" pb:"enabled"`
	AuthRevision uint64       `json:"auth_revision,omitempty" pb:"authRevision"`
	Names        []string     `json:"names,omitempty" pb:"users,roles"`
	Permissions  []Permission `json:"permissions,omitempty" pb:"perm"`

	Hash         uint32 `json:"hash,omitempty" pb:"hash"`
	HashRevision int64  `json:"hash_revision,omitempty" pb:"hash_revision"`
	Compacted    int64  `json:"compacted,omitempty" pb:"compact_revision"`

	Members   []Member      `json:"members,omitempty" pb:"members"`
	Alarms    []RaisedAlarm `json:"alarms,omitempty" pb:"alarms"`
	Errors    []string      `json:"errors,omitempty" pb:"errors"`
	Leader    uint64        `json:"leader,omitempty" pb:"StatusResponse.leader"`
	Size      int64         `json:"size,omitempty" pb:"dbSize"`
	SizeInUse int64         `json:"size_in_use,omitempty" pb:"dbSizeInUse"`
	Quota     int64         `json:"quota,omitempty" pb:"dbSizeQuota"`

	Health healthpb.HealthCheckResponse_ServingStatus `json:"health,omitempty" pb:"status"`
}

// KV is one version of a key. The zero value stands for a missing key.
type KV struct {
	Key     string `json:"key,omitempty" pb:"key"`
	Value   string `json:"value,omitempty" pb:"value"`
	Create  int64  `json:"create,omitempty" pb:"create_revision"`
	Mod     int64  `json:"mod,omitempty" pb:"mod_revision"`
	Version int64  `json:"version,omitempty" pb:"version"`
	Lease   int64  `json:"lease,omitempty" pb:"lease"`
}

// Permission is a role's permission for a span.
type Permission struct {
	Span
	Type authpb.Permission_Type `json:"type,omitempty" pb:"permType"`
}

// Member is a member of the cluster.
type Member struct {
	ID       uint64   `json:"id,omitempty" pb:"ID"`
	PeerURLs []string `json:"peer_urls,omitempty" pb:"peerURLs"`
}

// RaisedAlarm is an alarm of a member.
type RaisedAlarm struct {
	MemberID uint64       `json:"member_id,omitempty" pb:"memberID"`
	Type     pb.AlarmType `json:"type,omitempty" pb:"alarm"`
}

// Event is a change to one key. A deletion has only Key and Mod.
type Event struct {
	KV
	Deleted bool `json:"deleted,omitempty"`
	Prev    KV   `json:"prev,omitzero"`
}

// allWatches is the ID of a message that refers to no single watch.
const allWatches = -1

// Message is a response on a watch stream. At is its arrival time, on the same clock as Op.Call.
type Message struct {
	At        int64   `json:"at"`
	ID        int64   `json:"id"`
	Revision  int64   `json:"revision"`
	Created   bool    `json:"created,omitempty"`
	Canceled  bool    `json:"canceled,omitempty"`
	Reason    string  `json:"reason,omitempty"`
	Compacted int64   `json:"compacted,omitempty"`
	Fragment  bool    `json:"fragment,omitempty"`
	Events    []Event `json:"events,omitempty"`
}
