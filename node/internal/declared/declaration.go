package declared

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast/kernel/access"
	"holdfast/node/auth"
)

// passwordPlaceholder marks a declared user that has a password file. It is as long as a hash, so that it counts against the limit.
var passwordPlaceholder = strings.Repeat("*", 60)

// declaration is the meaning of a users file, without the passwords, their paths, the order of the entries and the comments.
type declaration struct {
	// present holds the users and roles that must exist. A password is passwordPlaceholder or empty.
	present *access.Access
	// absent holds the names of those that must not exist.
	absent *access.Access
}

// encoded is a declaration in a message between members.
type encoded struct{ Present, Absent []byte }

func (d *declaration) encode() encoded {
	return encoded{Present: d.present.Append(nil), Absent: d.absent.Append(nil)}
}

func (e encoded) decode() (*declaration, error) {
	present, presentErr := access.Decode(string(e.Present))
	absent, absentErr := access.Decode(string(e.Absent))
	return &declaration{present: present, absent: absent}, errors.Join(presentErr, absentErr)
}

// digest identifies a declaration. The first encoding is self-delimiting, so the concatenation is unambiguous.
func (e encoded) digest() string {
	return fmt.Sprintf("%x", sha256.Sum256(slices.Concat(e.Present, e.Absent)))
}

// apply returns a copy of a that matches the declaration, and describes each change. hashes has an element for each present user: the
// hash of the password, or "" to keep the stored one. A user with a password file is not created without a hash.
func (d *declaration) apply(a *access.Access, hashes []string) (_ *access.Access, changes []string) {
	record := func(format, name string) { changes = append(changes, fmt.Sprintf(format, name)) }
	for _, user := range d.absent.Users {
		if a.User(user.Name) != nil {
			a = a.WithoutUser(user.Name)
			record("removed user %q", user.Name)
		}
	}
	for _, role := range d.absent.Roles {
		if a.Role(role.Name) != nil {
			a = a.WithoutRole(role.Name)
			record("removed role %q", role.Name)
		}
	}
	for _, role := range d.present.Roles {
		switch stored := a.Role(role.Name); {
		case stored == nil:
			record("added role %q", role.Name)
		case !sameRole(stored, &role):
			record("changed the permissions of role %q", role.Name)
		default:
			continue
		}
		a = a.WithRole(role)
	}

	for i, user := range d.present.Users {
		stored := a.User(user.Name)
		switch {
		case user.Password == "":
		case hashes[i] != "":
			user.Password = hashes[i]
		case stored != nil:
			user.Password = stored.Password
		default:
			continue
		}
		switch {
		case sameUser(stored, &user):
			continue
		case stored == nil:
			record("added user %q", user.Name)
		case stored.Password == user.Password:
			record("changed the roles of user %q", user.Name)
		case sameSet(stored.Roles, user.Roles):
			record("changed the password of user %q", user.Name)
		default:
			record("changed the password and roles of user %q", user.Name)
		}
		a = a.WithUser(user)
	}
	return a, changes
}

// checkChange returns an [auth.Error] if a user or role of the declaration differs between before and after. It allows the removal of
// an absent one. path is for the message.
func (d *declaration) checkChange(before, after *access.Access, path string) error {
	for _, role := range slices.Concat(d.present.Roles, d.absent.Roles) {
		next := after.Role(role.Name)
		if !sameRole(before.Role(role.Name), next) && (next != nil || d.absent.Role(role.Name) == nil) {
			return auth.DeclaredError("role", role.Name, path)
		}
	}
	for _, user := range slices.Concat(d.present.Users, d.absent.Users) {
		next := after.User(user.Name)
		if !sameUser(before.User(user.Name), next) && (next != nil || d.absent.User(user.Name) == nil) {
			return auth.DeclaredError("user", user.Name, path)
		}
	}
	return nil
}

// sameUser reports whether two users have the same hash and roles, or are both nil.
func sameUser(a, b *access.User) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Password == b.Password && sameSet(a.Roles, b.Roles)
}

// sameRole reports whether two roles list the same permissions, or are both nil.
func sameRole(a, b *access.Role) bool {
	if a == nil || b == nil {
		return a == b
	}
	return sameSet(a.Read, b.Read) && sameSet(a.Write, b.Write) && slices.Equal(normalized(*a).Ranges, normalized(*b).Ranges)
}

// normalized returns a copy of a role with sorted permissions, and one permission for each span.
func normalized(role access.Role) access.Role {
	sorted := slices.SortedFunc(slices.Values(role.Ranges), func(a, b access.RangePermission) int {
		return cmp.Or(strings.Compare(a.Key, b.Key), strings.Compare(a.End, b.End))
	})
	var ranges []access.RangePermission
	for _, p := range sorted {
		if len(ranges) == 0 || ranges[len(ranges)-1].Span != p.Span {
			ranges = append(ranges, p)
		}
		last := &ranges[len(ranges)-1]
		last.Read = last.Read || p.Read
		last.Write = last.Write || p.Write
	}
	return access.Role{Name: role.Name, Read: sortedSet(role.Read), Write: sortedSet(role.Write), Ranges: ranges}
}

func sortedSet(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }

func sameSet(a, b []string) bool { return slices.Equal(sortedSet(a), sortedSet(b)) }
