package kernel

import (
	"errors"
	"fmt"

	"holdfast/kernel/access"
	"holdfast/kernel/author"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
)

// V3 is the key space of etcd's v3 API. It shares the log, snapshots and quota with the v2 key space, but has its own
// keys and its own revision.
type V3 struct {
	Keys   *mvcc.Store
	Leases *lease.Table
	// ResetUnixMilli is the leader's wall clock when a restore last discarded the history, or 0.
	ResetUnixMilli int64

	authors author.Cache // empty in copies
}

func newV3() V3 { return V3{Keys: mvcc.New(), Leases: lease.New()} }

func (v V3) view() V3 {
	return V3{Keys: v.Keys.View(), Leases: v.Leases.View(), ResetUnixMilli: v.ResetUnixMilli}
}

func (v V3) copy() V3 {
	return V3{Keys: v.Keys.Copy(), Leases: v.Leases.Copy(), ResetUnixMilli: v.ResetUnixMilli}
}

// size returns how many bytes the keys and leases count against the quota. The history has its own limit.
func (v V3) size() int64 { return v.Keys.Size() + int64(v.Leases.Len())*lease.SizeBytes }

// V3 returns the v3 key space. The caller must not modify it, or use it while the state changes; see [View.V3].
func (s *State) V3() V3 { return s.v3 }

// V3Result is the result of a [V3Command] that was authorized. It can be arbitrarily large.
type V3Result struct {
	// Err is ErrLeaseDenied, ErrDeferred or an error of package mvcc or lease. If it is not nil, the command had no
	// effect.
	Err error
	// Result is the result of a V3Write. A Revert sets only its Revision and Events, and other commands its Revision.
	mvcc.Result
	// TTLs holds the TTL in seconds of each granted or renewed lease, 0 for a lease that does not exist, or DeniedTTL.
	TTLs []int64
	// Scanned is the part of V3Write.MaxScan that the command has spent, even if it failed.
	Scanned int
}

// v3Env implements mvcc.Env.
type v3Env State

func (s *v3Env) HasLease(id int64) bool {
	_, ok := s.v3.Leases.Get(id)
	return ok
}

func (s *v3Env) HasSpace(bytes int64) bool { return (*State)(s).Usage().Check(bytes) == nil }

func (s *v3Env) Now() int64 { return int64(s.clock.now) }

func (s *v3Env) Stamp() author.Stamp {
	return author.Stamp{UnixMilli: s.unixMilli, Author: s.author}
}

// envOf returns the environment for the changes of an author. It is valid until the next call.
func (s *State) envOf(a author.Author) *v3Env {
	s.author = s.v3.authors.Intern(a)
	return (*v3Env)(s)
}

// applyV3 calls run to execute a v3 command, unless its authorization is outdated or it uses a lease that its proposer
// may not use. run fills in the parts of the result that are specific to the command.
func (s *State) applyV3(c V3Command, run func(result *V3Result) error) Result {
	header := c.Header()
	if failure := s.checkAccessRevision(header.AccessRevision); failure != nil {
		return Result{Err: failure}
	}

	result := &V3Result{}
	if s.mayUseLeases(c) {
		result.Err = run(result)
	} else {
		result.Err = ErrLeaseDenied
	}
	result.Revision = s.v3.Keys.Revision()
	return Result{V3: result}
}

// revokeLease removes a lease and its keys, and reports whether it existed.
func (s *State) revokeLease(id int64, by author.Author) bool {
	if !s.v3.Leases.Revoke(id) {
		return false
	}
	deleted := s.v3.Keys.DeleteLeased(id, s.envOf(by))
	s.changes = append(s.changes, deleted...)
	s.activity.Revoked++
	s.activity.Ops.CountWritten(deleted)
	return true
}

// V3Command is a command of the v3 key space. Its result is in [Result.V3], unless it fails with CodeAccessChanged.
type V3Command interface {
	Command
	// Header returns the fields that all v3 commands share.
	Header() *V3Header
}

// V3Header is embedded in every [V3Command].
type V3Header struct {
	// AccessRevision is as in [KeyCommand].
	AccessRevision uint64
	// Restricted is set if the proposer lacks the root role. The command may then use a lease only if Roles may write
	// its keys; see ErrLeaseDenied. The proposer checks all other permissions, which do not depend on the keys.
	Restricted bool
	// Roles may be omitted unless [UsesRoles] reports true.
	Roles []string
	// ClientName and ClientAddress are recorded as the author of the command's changes; see [author.Author].
	ClientName, ClientAddress string
}

func (h *V3Header) author() author.Author {
	return author.Author{Kind: author.Client, Name: h.ClientName, Address: h.ClientAddress}
}

// Header implements V3Command.
func (h *V3Header) Header() *V3Header { return h }

func (h *V3Header) fields(c *codec) {
	number(c, &h.AccessRevision)
	if h.AccessRevision != 0 { // at revision 0, the command fails anyway if authentication is on
		c.flags(&h.Restricted)
		list(c, &h.Roles, access.MaxBytes, func(name *string) { c.sharedText("role", name, MaxNameBytes) })
	}
	c.sharedText("client name", &h.ClientName, author.MaxBytes)
	c.sharedText("client address", &h.ClientAddress, author.MaxBytes)
}

// V3Write executes an operation on the v3 keys; see [mvcc.Store.Do].
//
// Op must pass [mvcc.Validate]. That is checked when the command is decoded, but not when it is encoded, because the
// proposer has already applied its own, stricter limits. Proposing an invalid operation would stop every member.
type V3Write struct {
	V3Header
	Op mvcc.Op
	// MaxScan limits the cost of the comparisons over ranges; see [mvcc.Store.EstimateScan]. The command fails with
	// ErrDeferred if they need more. It must be 0 if there are none.
	MaxScan int
}

func (*V3Write) opcode() opcode { return opV3Write }

// fields encodes or decodes the command. It validates the operation only when decoding, because a proposer has already
// done so.
func (w *V3Write) fields(c *codec) {
	w.V3Header.fields(c)
	c.op(&w.Op, 0)
	if c.Err == nil && mvcc.Scans(w.Op) {
		number(c, &w.MaxScan)
		c.require(w.MaxScan >= 0, "negative scan limit")
	}
	if !c.decoding || c.Err != nil {
		return
	}
	if err := mvcc.Validate(w.Op); err != nil {
		c.check(fmt.Errorf("%w: %w", ErrMalformed, err))
	}
}

func (w *V3Write) apply(s *State) Result {
	return s.applyV3(w, func(r *V3Result) (err error) {
		if w.MaxScan > 0 && s.scanned >= maxEntryScan {
			return ErrDeferred
		}
		r.Result, r.Scanned, err = s.v3.Keys.DoWithin(w.Op, s.envOf(w.author()), w.MaxScan)
		s.scanned += r.Scanned
		if errors.Is(err, mvcc.ErrUnderestimated) {
			return ErrDeferred
		}
		if err != nil {
			return err
		}
		s.changes = append(s.changes, r.Events...)
		s.activity.Ops.Count(w.Op, &r.Result)
		return nil
	})
}

// v3WriteOverhead is the typical size of an encoded V3Write without its operation.
const v3WriteOverhead = 64

// opBytes estimates the encoded size of an operation, so that its values are not copied again as the buffer grows.
func opBytes(op mvcc.Op) int {
	const overhead = 24
	size := overhead
	switch op := op.(type) {
	case *mvcc.Range:
		size += len(op.Key) + len(op.End)
	case *mvcc.Put:
		size += len(op.Key) + len(op.Value)
	case *mvcc.Delete:
		size += len(op.Key) + len(op.End)
	case *mvcc.Txn:
		for _, c := range op.If {
			size += overhead + len(c.Key) + len(c.End) + len(c.Value)
		}
		for _, branch := range [...][]mvcc.Op{op.Then, op.Else} {
			for _, inner := range branch {
				size += opBytes(inner)
			}
		}
	}
	return size
}

// The kinds of operations in an encoded V3Write.
const (
	kindRange = 1 + iota
	kindPut
	kindDelete
	kindTxn
)

// op encodes or decodes an operation: its kind, and then its fields. depth is the number of transactions that enclose it.
func (c *codec) op(target *mvcc.Op, depth int) {
	if c.decoding {
		*target = newOp(c.Byte())
	}
	switch op := (*target).(type) {
	case *mvcc.Range:
		c.encodeKind(kindRange)
		c.span(&op.Span)
		c.flags(&op.CountOnly, &op.Descending)
		number(c, &op.SortBy)
		number(c, &op.Revision)
		number(c, &op.Limit)
		number(c, &op.MinMod)
		number(c, &op.MaxMod)
		number(c, &op.MinCreate)
		number(c, &op.MaxCreate)
	case *mvcc.Put:
		c.encodeKind(kindPut)
		c.text("key", &op.Key, mvcc.MaxRequestBytes)
		c.text("value", &op.Value, mvcc.MaxRequestBytes)
		number(c, &op.Lease)
		c.flags(&op.IgnoreValue, &op.IgnoreLease)
	case *mvcc.Delete:
		c.encodeKind(kindDelete)
		c.span(&op.Span)
	case *mvcc.Txn:
		c.encodeKind(kindTxn)
		c.require(depth <= mvcc.MaxTxnDepth, "transactions nested too deeply")
		list(c, &op.If, mvcc.MaxTxnOps, c.compare)
		nestedOp := func(nested *mvcc.Op) { c.op(nested, depth+1) }
		list(c, &op.Then, mvcc.MaxTxnOps, nestedOp)
		list(c, &op.Else, mvcc.MaxTxnOps, nestedOp)
	default:
		c.Fail("unknown v3 operation")
	}
}

// encodeKind appends the kind of an operation. It does nothing when decoding, because the kind has already been read.
func (c *codec) encodeKind(kind byte) {
	if !c.decoding {
		c.out = append(c.out, kind)
	}
}

// newOp returns an empty operation of an encoded kind, or nil if the kind is unknown.
func newOp(kind byte) mvcc.Op {
	switch kind {
	case kindRange:
		return new(mvcc.Range)
	case kindPut:
		return new(mvcc.Put)
	case kindDelete:
		return new(mvcc.Delete)
	case kindTxn:
		return new(mvcc.Txn)
	}
	return nil
}

func (c *codec) span(s *mvcc.Span) {
	c.text("key", &s.Key, mvcc.MaxRequestBytes)
	c.text("range end", &s.End, mvcc.MaxRequestBytes)
}

func (c *codec) compare(test *mvcc.Compare) {
	c.span(&test.Span)
	number(c, &test.Field)
	number(c, &test.Relation)
	c.text("value", &test.Value, mvcc.MaxRequestBytes)
	number(c, &test.Number)
}

// Compact discards the v3 history before a revision; see [mvcc.Store.Compact].
type Compact struct {
	V3Header
	Revision int64
}

func (*Compact) opcode() opcode { return opCompact }

func (k *Compact) fields(c *codec) {
	k.V3Header.fields(c)
	number(c, &k.Revision)
}

func (k *Compact) apply(s *State) Result {
	return s.applyV3(k, func(*V3Result) error {
		if err := s.v3.Keys.Compact(k.Revision); err != nil {
			return err
		}
		s.activity.Compacted = true
		return nil
	})
}

// GrantLease creates a lease with a nonzero ID and a TTL in seconds. It fails with mvcc.ErrNoSpace, lease.ErrTooMany
// or an error of [lease.Table.Grant].
type GrantLease struct {
	V3Header
	ID, TTL int64
	// Owner is the proposer if it is Restricted, and otherwise ""; see [access.Access.HasIdentity].
	Owner string
}

func (*GrantLease) opcode() opcode { return opGrantLease }

func (g *GrantLease) fields(c *codec) {
	g.V3Header.fields(c)
	number(c, &g.ID)
	number(c, &g.TTL)
	if g.AccessRevision != 0 && g.Restricted {
		c.text("owner", &g.Owner, MaxNameBytes)
	}
	c.require(g.ID != 0, "lease ID 0")
}

func (g *GrantLease) apply(s *State) Result {
	return s.applyV3(g, func(r *V3Result) error {
		env := s.envOf(g.author())
		if !env.HasSpace(lease.SizeBytes) {
			return mvcc.ErrNoSpace
		}
		if !s.mayOwnAnotherLease(g) {
			return lease.ErrTooMany
		}
		requested := lease.Lease{ID: g.ID, TTL: g.TTL, Owner: g.Owner, Granted: env.Stamp(), Revision: s.v3.Keys.Revision()}
		granted, err := s.v3.Leases.Grant(requested, env.Now())
		r.TTLs = []int64{granted.TTL}
		if err == nil {
			s.activity.GrantedTTLs = append(s.activity.GrantedTTLs, granted.TTL)
		}
		return err
	})
}

// DeniedTTL is the result of a renewal whose proposer may not write all keys of the lease. The lease is unchanged.
const DeniedTTL = -1

// RenewLeases restarts the TTLs of up to MaxRenewals leases. Each renewal succeeds or fails independently.
type RenewLeases struct {
	V3Header
	IDs []int64
}

// RenewsLeases reports whether an encoded command is a [RenewLeases]. It does not validate the command.
func RenewsLeases(b []byte) bool { return opcodeOf(b) == opRenewLeases }

func (*RenewLeases) opcode() opcode { return opRenewLeases }

func (k *RenewLeases) fields(c *codec) {
	k.V3Header.fields(c)
	list(c, &k.IDs, MaxRenewals, func(id *int64) { number(c, id) })
}

func (k *RenewLeases) apply(s *State) Result {
	return s.applyV3(k, func(r *V3Result) error {
		writable := s.writableBy(&k.V3Header)
		for _, id := range k.IDs {
			ttl := int64(DeniedTTL)
			if !k.Restricted || writable.CoversLease(s.v3.Keys, id) {
				ttl = s.v3.Leases.Renew(id, int64(s.clock.now)).TTL
			}
			if ttl > 0 {
				s.activity.Renewed++
			}
			r.TTLs = append(r.TTLs, ttl)
		}
		return nil
	})
}

// RevokeLease removes a lease, and deletes its keys in one revision. It fails with mvcc.ErrLeaseNotFound.
type RevokeLease struct {
	V3Header
	ID int64
}

func (*RevokeLease) opcode() opcode { return opRevokeLease }

func (k *RevokeLease) fields(c *codec) {
	k.V3Header.fields(c)
	number(c, &k.ID)
}

func (k *RevokeLease) apply(s *State) Result {
	return s.applyV3(k, func(*V3Result) error {
		if !s.revokeLease(k.ID, k.author()) {
			return mvcc.ErrLeaseNotFound
		}
		return nil
	})
}
