package inspect

import (
	"cmp"
	"time"

	"holdfast/kernel/author"
)

// Author is the origin of a change or a lease.
type Author struct {
	// Kind is "client", "lease expiry", "table restore" or, for data that was imported from etcd, "unknown".
	Kind string `json:"kind"`
	// Name is a client's user, token or certificate name, if it has one.
	Name string `json:"name,omitempty"`
	// Address is a client's address. Only the root role receives it.
	Address string `json:"address,omitempty"`
}

var kindNames = map[author.Kind]string{
	author.Client:       "client",
	author.LeaseExpiry:  "lease expiry",
	author.TableRestore: "table restore",
}

// authorOf returns the author of a stamp, with its address only if the caller has the root role.
func authorOf(stamp author.Stamp, isRoot bool) Author {
	if stamp.Author == nil {
		return Author{Kind: "unknown"}
	}
	a := Author{Kind: kindNames[stamp.Author.Kind], Name: stamp.Author.Name}
	if isRoot {
		a.Address = stamp.Author.Address
	}
	return a
}

// timeOf returns the time of a stamp, or the zero time if it is unknown.
func timeOf(stamp author.Stamp) time.Time {
	if stamp.Author == nil {
		return time.Time{}
	}
	return time.UnixMilli(stamp.UnixMilli).UTC()
}

// String returns a description such as "alice (10.0.0.7)", "anonymous" or "lease expiry".
func (a Author) String() string {
	if a.Kind != kindNames[author.Client] {
		return a.Kind
	}
	name := cmp.Or(a.Name, "anonymous")
	if a.Address == "" {
		return name
	}
	return name + " (" + a.Address + ")"
}

// Stamp is the time and the author of a change.
type Stamp struct {
	Time   time.Time `json:"time,omitzero"`
	Author Author    `json:"author,omitzero"`
}

// StampOf converts a stamp of the kernel, and includes the address only if the caller has the root role. It returns the
// zero value if the author is unknown.
func StampOf(stamp author.Stamp, isRoot bool) Stamp {
	if stamp.Author == nil {
		return Stamp{}
	}
	return Stamp{Time: timeOf(stamp), Author: authorOf(stamp, isRoot)}
}
