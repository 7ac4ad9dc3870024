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
	b = append(b, flags)

	b = binary.AppendUvarint(b, uint64(len(a.Users)))
	for i := range a.Users {
		user := &a.Users[i]
		b = wire.AppendString(b, user.Name)
		b = wire.AppendString(b, user.Password)
		b = appendOptional(b, user.Roles)
	}

	b = binary.AppendUvarint(b, uint64(len(a.Roles)))
	for i := range a.Roles {
		role := &a.Roles[i]
		b = wire.AppendString(b, role.Name)
		b = appendOptional(b, role.Read)
		b = appendOptional(b, role.Write)
		if flags&accessHasRanges != 0 {
			b = appendRanges(b, role.Ranges)
		}
	}

	b = binary.AppendUvarint(b, uint64(len(a.Tokens)))
	for i := range a.Tokens {
		token := &a.Tokens[i]
		b = wire.AppendString(b, token.ID)
		b = wire.AppendString(b, token.Hash)
		b = wire.AppendString(b, token.Role)
		b = binary.AppendUvarint(b, token.Expires)
		b = wire.AppendString(b, token.Creator)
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

// readRanges decodes the output of appendRanges. It fails r if a permission selects no keys or grants nothing.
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

// readOptional decodes the output of appendOptional: a byte that is 1 if the list is present, and then the list.
func readOptional(r *wire.Reader, maxStringBytes int) []string {
	switch r.Byte() {
	case 0:
		return nil
	case 1:
		return append([]string{}, r.Strings(MaxBytes, maxStringBytes)...) // not nil, even if it is empty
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

// readAccess decodes the output of Access.Append, and reports errors through r. The caller limits the input size.
func readAccess(r *wire.Reader) *Access {
	a := new(Access)
	flags := r.Byte()
	a.Enabled = flags&accessEnabled != 0
	if flags >= accessFlagsEnd {
		r.Fail("flags of users and roles")
	}
	withRanges := flags&accessHasRanges != 0

	if !a.readUsers(r) || !a.readRoles(r, withRanges) {
		return a
	}
	// Only the canonical encoding is accepted, in which the flag is not set needlessly.
	if a.hasRanges() != withRanges {
		r.Fail("flags of users and roles")
	}
	a.WasEnabled = flags&accessWasEnabled != 0
	a.Tokens = readTokens(r)

	if r.Err == nil {
		r.Err = a.check()
	}
	return a
}

// readUsers decodes the list of users into a. If their names are not in ascending order, it fails r and returns false.
func (a *Access) readUsers(r *wire.Reader) bool {
	previousName := ""
	for range r.Count(MaxBytes) {
		user := User{
			Name:     r.String(wire.MaxNameBytes),
			Password: r.String(wire.MaxNameBytes),
			Roles:    readOptional(r, wire.MaxNameBytes),
		}
		if user.Name <= previousName {
			r.Fail("order of users")
			return false
		}
		previousName = user.Name
		a.Users = append(a.Users, user)
	}
	return true
}

// readRoles decodes the list of roles into a. If their names are not in ascending order, it fails r and returns false.
// withRanges specifies whether each role is followed by its v3 permissions.
func (a *Access) readRoles(r *wire.Reader, withRanges bool) bool {
	previousName := ""
	for range r.Count(MaxBytes) {
		role := Role{
			Name:  r.String(wire.MaxNameBytes),
			Read:  readOptional(r, tree.MaxPathBytes),
			Write: readOptional(r, tree.MaxPathBytes),
		}
		if withRanges {
			role.Ranges = readRanges(r)
		}
		if role.Name <= previousName {
			r.Fail("order of roles")
			return false
		}
		previousName = role.Name
		a.Roles = append(a.Roles, role)
	}
	return true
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
	if r.Err == nil {
		a.index = newIndex(a)
	}
	return a
}

// readTokens decodes a list of tokens. It fails r unless their IDs are in ascending order.
func readTokens(r *wire.Reader) (tokens []Token) {
	for range r.Count(MaxBytes) {
		token := Token{
			ID:      r.String(wire.MaxNameBytes),
			Hash:    r.String(wire.MaxNameBytes),
			Role:    r.String(wire.MaxNameBytes),
			Expires: r.Uvarint(),
			Creator: r.String(wire.MaxNameBytes),
		}
		outOfOrder := len(tokens) > 0 && token.ID <= tokens[len(tokens)-1].ID
		if token.ID == "" || outOfOrder {
			r.Fail("order of tokens")
			return nil
		}
		tokens = append(tokens, token)
	}
	return tokens
}
