package etcdv3

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Bounds of a lease's TTL, in seconds.
const (
	minTTL = 2
	maxTTL = 9_000_000_000
)

// errorList collects the errors that apply to a request.
type errorList []error

func (l *errorList) addIf(condition bool, errs ...error) {
	if condition {
		*l = append(*l, errs...)
	}
}

func undefined(e protoreflect.Enum) bool { return e.Descriptor().Values().ByNumber(e.Number()) == nil }

// defects returns the errors that a request deserves whatever the state of the store. If there are any, the request must
// fail. It is unspecified which of them a member reports.
func (r *Request) defects() (errs errorList) {
	errs.addIf(r.Key == "" && r.Kind.is(Range, RangeStream, Put, Delete, Unlock, Proclaim, Resign), rpctypes.ErrEmptyKey)
	errs.addIf(undefined(r.SortOrder) || undefined(r.SortTarget), rpctypes.ErrInvalidSortOption)
	errs.addIf(r.IgnoreValue && r.Value != "", rpctypes.ErrValueProvided)
	errs.addIf(r.IgnoreLease && r.Lease != 0, rpctypes.ErrLeaseProvided)
	errs.addIf(r.TTL > maxTTL, rpctypes.ErrLeaseTTLTooLarge)
	switch r.Kind {
	case "": // an empty operation in a transaction
		return errorList{rpctypes.ErrKeyNotFound}
	case Txn:
		return r.txnDefects()
	case RangeStream:
		ascendsByKey := r.SortOrder == pb.RangeRequest_ASCEND && r.SortTarget == pb.RangeRequest_KEY
		errs.addIf(r.SortOrder != pb.RangeRequest_NONE && !ascendsByKey, errUnimplemented)
		errs.addIf(r.MinMod != 0 || r.MaxMod != 0 || r.MinCreate != 0 || r.MaxCreate != 0, errUnimplemented)
	case Compact:
		errs.addIf(r.Revision < 0, rpctypes.ErrCompacted)
	case CreateWatch:
		errs.addIf(r.Start < 0, rpctypes.ErrCompacted)
		errs.addIf(r.watched().empty(), errEmptyWatch)
		errs.addIf(r.WatchID == allWatches, errDuplicateWatch)
	}
	return append(errs, r.adminDefects()...)
}

// adminDefects is the part of defects for the administrative services. It relies on the generator, which never specifies
// an existing member, or a valid URL for a new one.
func (r *Request) adminDefects() (errs errorList) {
	switch r.Kind {
	case MemberAdd, MemberUpdate:
		return errorList{rpctypes.ErrMemberBadURLs}
	case MemberRemove, MemberPromote:
		return errorList{rpctypes.ErrMemberNotFound, rpctypes.ErrUnhealthy}
	case MoveLeader:
		return errorList{rpctypes.ErrNotLeader, rpctypes.ErrBadLeaderTransferee}
	case Downgrade:
		return errorList{errUnimplemented}
	case Alarm:
		errs.addIf(r.Action == int32(pb.AlarmRequest_ACTIVATE), errUnimplemented)
	case HealthCheck:
		errs.addIf(r.Service != "", errUnknownService)
	case UserAdd, UserChangePassword:
		errs.addIf(r.User == "", rpctypes.ErrUserEmpty)
		errs.addIf(r.HashedPassword != "" && !r.NoPassword, errUnimplemented)
	case RoleAdd:
		errs.addIf(r.Role == "", rpctypes.ErrRoleEmpty)
	case RoleGrantPermission:
		errs.addIf(r.Key == "" || r.empty() || undefined(r.Permission), rpctypes.ErrInvalidAuthMgmt)
	}
	return errs
}

func (r *Request) txnDefects() (errs errorList) {
	for _, c := range r.If {
		errs.addIf(c.Key == "", rpctypes.ErrEmptyKey)
		errs.addIf(undefined(c.Target) || undefined(c.Result), rpctypes.ErrKeyNotFound)
	}
	for _, branch := range [...][]Request{r.Then, r.Else} {
		var earlier []*Request
		for i := range branch {
			errs = append(errs, branch[i].defects()...)
			errs.addIf(branch[i].conflictsWith(earlier), rpctypes.ErrDuplicateKey)
			earlier = append(earlier, branch[i].all()...)
		}
	}
	return errs
}

// conflictsWith reports whether r may write a key that the earlier requests of its branch may write too. Deletions can
// overlap, and a complete put can follow a deletion without an upper bound.
func (r *Request) conflictsWith(earlier []*Request) bool {
	return r.has(func(second *Request) bool {
		return slices.ContainsFunc(earlier, func(first *Request) bool {
			if first.Kind == Delete && second.Kind == Put {
				return first.contains(second.Key) && (first.End != unbounded || second.needsKey())
			}
			return first.Kind == Put && second.Kind.is(Put, Delete) && second.contains(first.Key)
		})
	})
}

// needsKey reports whether the request is a put that fails unless its key exists.
func (r *Request) needsKey() bool { return r.IgnoreValue || r.IgnoreLease }

// width returns the lowest value of --max-txn-ops that allows the request.
func (r *Request) width() int {
	nested := 0
	for _, branch := range [...][]Request{r.Then, r.Else} {
		for i := range branch {
			nested = max(nested, branch[i].width())
		}
	}
	return nested + max(len(r.If), len(r.Then), len(r.Else))
}
