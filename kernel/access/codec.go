package access

import (
	"encoding/binary"
	"fmt"
	"slices"

	"holdfast/kernel/internal/wire"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
)

const (
	accessEnabled = 1 << iota
	accessWasEnabled
	accessHasRanges // every role is followed by its ranges
	accessFlagsEnd
)

// Append appends the encoding of everything but the revision.
func (a *Access) Append(b []byte) []byte {
	flags := wire.FlagIf(a.Enabled, accessEnabled) |
		wire.FlagIf(a.WasEnabled, accessWasEnabled) |
		wire.FlagIf(a.hasRanges(), accessHasRanges)
	b = binary.AppendUvarint(append(b, flags), uint64(len(a.Users)))
	for i := range a.Users {
		u := &a.Users[i]
		b = wire.AppendString(b, u.Name)
		b = wire.AppendString(b, u.Password)
		b = appendOptional(b, u.Roles)
	}
	b = binary.AppendUvarint(b, uint64(len(a.Roles)))
	for i := range a.Roles {
		r := &a.Roles[i]
		b = wire.AppendString(b, r.Name)
		b = appendOptional(b, r.Read)
		b = appendOptional(b, r.Write)
		if flags&accessHasRanges != 0 {
			b = appendRanges(b, r.Ranges)
		}
	}
	b = binary.AppendUvarint(b, uint64(len(a.Tokens)))
	for i := range a.Tokens {
		t := &a.Tokens[i]
		b = wire.AppendString(b, t.ID)
		b = wire.AppendString(b, t.Hash)
		b = wire.AppendString(b, t.Role)
		b = binary.AppendUvarint(b, t.Expires)
		b = wire.AppendString(b, t.Creator)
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
		b = wire.AppendString(b, p.Key)
		b = wire.AppendString(b, p.End)
		b = append(b, wire.FlagIf(p.Read, rangeRead)|wire.FlagIf(p.Write, rangeWrite))
	}
	return b
}

func readRanges(r *wire.Reader) (list []RangePermission) {
	for range r.Count(MaxBytes) {
		span := mvcc.Span{Key: r.String(MaxBytes), End: r.String(MaxBytes)}
		flags := r.Byte()
		selectsKeys := span.Key != "" && span.Contains(span.Key)
		validFlags := flags != 0 && flags&^(rangeRead|rangeWrite) == 0
		if !selectsKeys || !validFlags {
			r.Fail("a range permission")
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
	return wire.AppendStrings(append(b, 1), list)
}

func readOptional(r *wire.Reader, each int) []string {
	switch r.Byte() {
	case 0:
		return nil
	case 1:
		return append([]string{}, r.Strings(MaxBytes, each)...)
	}
	r.Fail("an optional list")
	return nil
}

// Decode decodes the output of [Access.Append]. The caller limits the input size. The error wraps kernel.ErrMalformed.
func Decode(value string) (*Access, error) {
	r := wire.Reader{Rest: []byte(value)}
	a := readAccess(&r)
	if err := r.End(); err != nil {
		return nil, fmt.Errorf("users and roles: %w", err)
	}
	return a, nil
}

// readAccess decodes the output of Access.Append. The caller limits the input size.
func readAccess(r *wire.Reader) *Access {
	a := new(Access)
	flags := r.Byte()
	a.Enabled = flags&accessEnabled != 0
	if flags >= accessFlagsEnd {
		r.Fail("flags of users and roles")
	}
	last := ""
	for range r.Count(MaxBytes) {
		u := User{
			Name:     r.String(wire.MaxNameBytes),
			Password: r.String(wire.MaxNameBytes),
			Roles:    readOptional(r, wire.MaxNameBytes),
		}
		if u.Name <= last {
			r.Fail("order of users")
			return a
		}
		last = u.Name
		a.Users = append(a.Users, u)
	}
	last = ""
	for range r.Count(MaxBytes) {
		role := Role{
			Name:  r.String(wire.MaxNameBytes),
			Read:  readOptional(r, tree.MaxPathBytes),
			Write: readOptional(r, tree.MaxPathBytes),
		}
		if flags&accessHasRanges != 0 {
			role.Ranges = readRanges(r)
		}
		if role.Name <= last {
			r.Fail("order of roles")
			return a
		}
		last = role.Name
		a.Roles = append(a.Roles, role)
	}
	if a.hasRanges() != (flags&accessHasRanges != 0) {
		r.Fail("flags of users and roles")
	}
	a.WasEnabled = flags&accessWasEnabled != 0
	a.Tokens = readTokens(r)
	if err := a.check(); err != nil && r.Err == nil {
		r.Err = err
	}
	return a
}

// AppendRecord appends the snapshot record of users and roles, or nothing if they were never changed.
func AppendRecord(b []byte, kind byte, a *Access) []byte {
	if a.Revision == 0 {
		return b
	}
	b = append(b, kind)
	b = binary.AppendUvarint(b, a.Revision)
	return a.Append(b)
}

// ReadRecord decodes the output of AppendRecord. The caller has already read the kind byte.
func ReadRecord(r *wire.Reader) *Access {
	revision := r.Uvarint()
	if len(r.Rest) > MaxBytes || revision == 0 {
		r.Fail("users and roles")
	}
	a := readAccess(r)
	a.Revision = revision
	return a
}

func readTokens(r *wire.Reader) (list []Token) {
	for range r.Count(MaxBytes) {
		t := Token{
			ID:      r.String(wire.MaxNameBytes),
			Hash:    r.String(wire.MaxNameBytes),
			Role:    r.String(wire.MaxNameBytes),
			Expires: r.Uvarint(),
			Creator: r.String(wire.MaxNameBytes),
		}
		outOfOrder := len(list) > 0 && t.ID <= list[len(list)-1].ID
		if t.ID == "" || outOfOrder {
			r.Fail("order of tokens")
			return nil
		}
		list = append(list, t)
	}
	return list
}
