package kernel

import (
	"fmt"
)

// The quota limits the size of the store. The size estimates memory use, but depends only on the replicated state, so
// that all members reject the same commands. It covers keys, directories, leases, secrets, users, roles and tokens. The
// nodes that a restore stages are limited to the quota separately, because they replace others. Members, labels and
// restore jobs have small limits of their own and do not count, so that a full cluster can still be operated.
const (
	// DefaultQuotaBytes is the default quota, as in etcd.
	DefaultQuotaBytes = 2 << 30
	// MinQuotaBytes and MaxQuotaBytes are the bounds of the quota.
	MinQuotaBytes = 1 << 10
	MaxQuotaBytes = 1 << 40
	// ItemOverheadBytes is the size charged per item in addition to its name and value. It covers the node and its
	// slots in the tree and the expiry queue. The queue slot is charged even without a TTL, so that a refresh never
	// grows the store.
	ItemOverheadBytes = 192
	// The event history is limited to the quota divided by historyDivisor, or to MinHistoryBytes if that is more.
	// The v3 history has a separate limit of the same form, which is 256 MiB with the default quota.
	historyDivisor   = 4
	v3HistoryDivisor = 8
	MinHistoryBytes  = 8 << 20
)

// Usage is the size of the store and its quota, in bytes. Quota is 0, meaning unlimited, until the cluster is
// initialized.
type Usage struct{ Size, Quota int64 }

// Check returns an error with CodeQuotaExceeded if growing by this many bytes would exceed the quota. A change that
// does not grow the store is always allowed.
func (u Usage) Check(growth int64) *Error {
	if growth <= 0 || u.Quota == 0 || u.Size+growth <= u.Quota {
		return nil
	}
	return &Error{
		Code:  CodeQuotaExceeded,
		Cause: fmt.Sprintf("the store would grow to %d bytes, and its quota is %d bytes", u.Size+growth, u.Quota),
	}
}

func itemSize(name, value string) int64 { return int64(ItemOverheadBytes + len(name) + len(value)) }

// Size returns how many bytes the node counts against the quota, without its descendants. A nil node has size 0.
func (n *Node) Size() int64 {
	if n == nil {
		return 0
	}
	return itemSize(n.Path, n.Value)
}

func nodesSize(list []*Node) (size int64) {
	for _, n := range list {
		size += n.Size()
	}
	return size
}

// TableSize returns how many bytes a table counts against the quota. See [RootTable] for how tables are named.
func (v *View) TableSize(table string) int64 {
	return nodesSize(v.tree.tableNodes(table))
}

func secretsSize(list []Secret) (size int64) {
	for _, s := range list {
		size += itemSize(s.Name, s.Sealed)
	}
	return size
}

// Size returns how many bytes users, roles and tokens count against the quota. Passwords, the root user and the guest
// role are exempt, so that a full cluster can still change a password, and enable or disable authentication.
//
// The proposer of a ReplaceAccess checks the quota instead of Apply, because a LogPreview must predict the result
// without the nodes. MaxAccessBytes bounds any overshoot.
func (a *Access) Size() (size int64) {
	if a == nil {
		return 0
	}
	add := func(name string, lists ...[]string) {
		size += itemSize(name, "")
		for _, list := range lists {
			for _, text := range list {
				size += int64(len(text))
			}
		}
	}
	for _, u := range a.Users {
		if u.Name != RootName {
			add(u.Name, u.Roles)
		}
	}
	for _, r := range a.Roles {
		if r.Name != GuestRole {
			add(r.Name, r.Read, r.Write)
		}
		for _, p := range r.Ranges {
			size += int64(len(p.Key) + len(p.End))
		}
	}
	for _, t := range a.Tokens {
		add(t.ID)
	}
	return size
}
