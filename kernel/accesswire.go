package kernel

import (
	"encoding/binary"
	"fmt"
	"slices"

	"holdfast/kernel/mvcc"
)

const (
	accessEnabled = 1 << iota
	accessWasEnabled
	accessHasRanges // every role is followed by its ranges
	accessFlagsEnd
)

// append appends the encoding of everything but the revision.
func (a *Access) append(b []byte) []byte {
	flags := flagIf(a.Enabled, accessEnabled) | flagIf(a.WasEnabled, accessWasEnabled) | flagIf(a.hasRanges(),
		accessHasRanges)
	b = binary.AppendUvarint(append(b, flags), uint64(len(a.Users)))
	for i := range a.Users {
		u := &a.Users[i]
		b = appendOptional(appendString(appendString(b, u.Name), u.Password), u.Roles)
	}
	b = binary.AppendUvarint(b, uint64(len(a.Roles)))
	for i := range a.Roles {
		r := &a.Roles[i]
		b = appendOptional(appendOptional(appendString(b, r.Name), r.Read), r.Write)
		if flags&accessHasRanges != 0 {
			b = appendRanges(b, r.Ranges)
		}
	}
	b = binary.AppendUvarint(b, uint64(len(a.Tokens)))
	for i := range a.Tokens {
		t := &a.Tokens[i]
		b = appendString(appendString(appendString(b, t.ID), t.Hash), t.Role)
		b = appendString(binary.AppendUvarint(b, t.Expires), t.Creator)
	}
	return b
}

func (a *Access) hasRanges() bool {
	return slices.ContainsFunc(a.Roles, func(r Role) bool { return len(r.Ranges) > 0 })
}

const (
	rangeRead = 1 << iota
	rangeWrite
)

func appendRanges(b []byte, list []RangePermission) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for _, p := range list {
		b = append(appendString(appendString(b, p.Key), p.End), flagIf(p.Read, rangeRead)|flagIf(p.Write, rangeWrite))
	}
	return b
}

func (r *reader) ranges() (list []RangePermission) {
	for range r.count(MaxAccessBytes) {
		span := mvcc.Span{Key: r.string(MaxAccessBytes, true), End: r.string(MaxAccessBytes, true)}
		flags := r.byte()
		if span.Key == "" || !span.Contains(span.Key) || flags == 0 || flags&^(rangeRead|rangeWrite) != 0 {
			r.fail("a range permission")
			return nil
		}
		list = append(list, RangePermission{Span: span, Read: flags&rangeRead != 0, Write: flags&rangeWrite != 0})
	}
	return list
}

// appendOptional preserves the difference between a nil and an empty list, which is visible in etcd's responses.
func appendOptional(b []byte, list []string) []byte {
	if list == nil {
		return append(b, 0)
	}
	return appendStrings(append(b, 1), list)
}

func (r *reader) optional(each int) []string {
	switch r.byte() {
	case 0:
		return nil
	case 1:
		return append([]string{}, r.strings(MaxAccessBytes, each)...)
	}
	r.fail("an optional list")
	return nil
}

func decodeAccess(value string) (*Access, error) {
	r := reader{b: []byte(value)}
	a := r.access()
	if err := r.end(); err != nil {
		return nil, fmt.Errorf("users and roles: %w", err)
	}
	return a, nil
}

// access decodes the output of Access.append. The caller limits the input size.
func (r *reader) access() *Access {
	a := new(Access)
	flags := r.byte()
	a.Enabled = flags&accessEnabled != 0
	if flags >= accessFlagsEnd {
		r.fail("flags of users and roles")
	}
	last := ""
	for range r.count(MaxAccessBytes) {
		u := User{
			Name:     r.string(MaxNameBytes, true),
			Password: r.string(MaxNameBytes, true),
			Roles:    r.optional(MaxNameBytes),
		}
		if u.Name <= last {
			r.fail("order of users")
			return a
		}
		last = u.Name
		a.Users = append(a.Users, u)
	}
	last = ""
	for range r.count(MaxAccessBytes) {
		role := Role{
			Name:   r.string(MaxNameBytes, true),
			Read:   r.optional(MaxPathBytes),
			Write:  r.optional(MaxPathBytes),
			Ranges: nil,
		}
		if flags&accessHasRanges != 0 {
			role.Ranges = r.ranges()
		}
		if role.Name <= last {
			r.fail("order of roles")
			return a
		}
		last = role.Name
		a.Roles = append(a.Roles, role)
	}
	if a.hasRanges() != (flags&accessHasRanges != 0) {
		r.fail("flags of users and roles")
	}
	a.WasEnabled = flags&accessWasEnabled != 0
	a.Tokens = r.tokens()
	if err := a.check(); err != nil && r.err == nil {
		r.err = err
	}
	return a
}

// appendAccess appends the record of users and roles, or nothing if they were never changed.
func appendAccess(b []byte, kind byte, a *Access) []byte {
	if a.Revision == 0 {
		return b
	}
	return a.append(binary.AppendUvarint(append(b, kind), a.Revision))
}

// accessRecord decodes the output of appendAccess. The caller has already read the kind byte.
func (r *reader) accessRecord() *Access {
	revision := r.uvarint()
	if len(r.b) > MaxAccessBytes || revision == 0 {
		r.fail("users and roles")
	}
	a := r.access()
	a.Revision = revision
	return a
}

func (r *reader) tokens() (list []Token) {
	for range r.count(MaxAccessBytes) {
		t := Token{
			ID:      r.string(MaxNameBytes, true),
			Hash:    r.string(MaxNameBytes, true),
			Role:    r.string(MaxNameBytes, true),
			Expires: r.uvarint(),
			Creator: r.string(MaxNameBytes, true),
		}
		if t.ID == "" || len(list) > 0 && t.ID <= list[len(list)-1].ID {
			r.fail("order of tokens")
			return nil
		}
		list = append(list, t)
	}
	return list
}
