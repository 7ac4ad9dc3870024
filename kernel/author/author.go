package author

import "strings"

// Stamp is the time and the author of a change. The zero value means that both are unknown, as they are for data that
// was imported from etcd.
type Stamp struct {
	// UnixMilli is the leader's wall clock when it added the change to the log. Unlike cluster time, it can go backward.
	UnixMilli int64
	// Author is shared between stamps, and must not be modified.
	Author *Author
}

// Kind distinguishes clients from the changes that the cluster applies on its own.
type Kind byte

// Kind values. The numbers are part of the snapshot format.
const (
	Client Kind = 1 + iota
	LeaseExpiry
	TableRestore
)

// MaxBytes is the maximum length of an author's name, and of its address.
const MaxBytes = 256

// Author is the origin of a change. Only a Client has a name and an address.
type Author struct {
	Kind Kind
	// Name is the authenticated user or token. While authentication is disabled, it is the common name in the client's
	// verified certificate, or "".
	Name string
	// Address is the client's network address without the port, or "" for the program that runs the node.
	Address string
}

// maxCached exceeds the number of clients that write to a large cluster, and limits a Cache to a few megabytes.
const maxCached = 8192

// Cache lets the stamps of one author share its memory. Its contents need not be equal on all members. The zero value is
// ready for use. It is not safe for concurrent use.
type Cache struct {
	authors map[Author]*Author
}

// Intern returns a copy of a, which shares no memory with a. It is usually the same copy as in earlier calls.
func (c *Cache) Intern(a Author) *Author {
	if shared, ok := c.authors[a]; ok {
		return shared
	}
	if c.authors == nil || len(c.authors) >= maxCached {
		c.authors = map[Author]*Author{}
	}
	shared := &Author{Kind: a.Kind, Name: strings.Clone(a.Name), Address: strings.Clone(a.Address)}
	c.authors[*shared] = shared
	return shared
}
