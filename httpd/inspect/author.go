package inspect

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/logs"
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

// The descriptions of a client without a name, and of the author of data from etcd.
const (
	anonymous   = "anonymous"
	unknownKind = "unknown"
)

var kindNames = map[author.Kind]string{
	author.Client:       "client",
	author.LeaseExpiry:  "lease expiry",
	author.TableRestore: "table restore",
}

// authorOf returns the author of a stamp, with its address only if the caller has the root role.
func authorOf(stamp author.Stamp, isRoot bool) Author {
	if stamp.Author == nil {
		return Author{Kind: unknownKind}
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

// String returns a description such as "alice (10.0.0.7)", "anonymous" or "lease expiry". It has one line, and different
// authors have different descriptions.
func (a Author) String() string {
	if a.Address == "" {
		return a.label()
	}
	return a.label() + " (" + logs.Escape(a.Address) + ")"
}

// Matches reports whether text identifies the author: it is the whole description, or the name or the address in it, or
// the host that the request came from. A quoted name also matches without its quotes, unless it could then pass for
// another author. What a client agent claims about its client is not enough.
func (a Author) Matches(text string) bool {
	host, _, _ := strings.Cut(a.Address, " for ")
	if _, proxy, ok := strings.Cut(host, " via "); ok {
		host = proxy
	}
	forms := []string{a.String(), a.label(), a.Address, host}
	if !resemblesOtherAuthor(a.Name) {
		forms = append(forms, a.Name, a.Name+" ("+a.Address+")")
	}
	return text != "" && slices.Contains(forms, text)
}

// resemblesOtherAuthor reports whether a client's name, without quotes, could identify a different author.
func resemblesOtherAuthor(name string) bool {
	_, err := strconv.QuotedPrefix(name)
	isQuoted := err == nil && name[0] == '"'
	return name == "" || isQuoted || isReserved(name) || slices.ContainsFunc(strings.Split(name, " ("), startsWithAddress)
}

// isReserved reports whether name is the label of an author that has no name.
func isReserved(name string) bool {
	return name == anonymous || name == unknownKind || slices.Contains(slices.Collect(maps.Values(kindNames)), name)
}

// startsWithAddress reports whether the first word of text is an IP address, which may close a parenthesis.
func startsWithAddress(text string) bool {
	firstWord, _, _ := strings.Cut(text, " ")
	_, err := netip.ParseAddr(strings.TrimSuffix(firstWord, ")"))
	return err == nil
}

// label returns the author's name, or its kind. A name is quoted if it could pass for another author. The web
// console's labelOf must return the same text.
func (a Author) label() string {
	switch {
	case a.Kind != kindNames[author.Client]:
		return a.Kind
	case a.Name == "":
		return anonymous
	}
	quoted := strconv.Quote(a.Name)
	hasEscapes := quoted != `"`+a.Name+`"`
	firstWord, _, _ := strings.Cut(a.Name, " ")
	_, err := netip.ParseAddr(firstWord)
	hasAddress := err == nil || strings.Contains(a.Name, "(")
	if hasEscapes || isReserved(a.Name) || hasAddress || strings.TrimSpace(a.Name) != a.Name {
		return quoted
	}
	return a.Name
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
