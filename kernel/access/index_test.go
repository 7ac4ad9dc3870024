package access

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holdfast/kernel/internal/wire"
	"holdfast/kernel/mvcc"
)

// matchPatterns is the specification of what v2 patterns grant at a path.
func matchPatterns(patterns []string, path string) (granted Scope) {
	for _, pattern := range patterns {
		prefix, wildcard := strings.CutSuffix(pattern, "*")
		if wildcard && strings.HasPrefix(path, prefix) {
			return Scope{Self: true, Below: true}
		}
		granted.Self = granted.Self || pattern == path
		granted.Below = granted.Below || wildcard && path != "/" && prefix == path+"/"
	}
	return granted
}

func TestIndexGrantsWhatTheRolesList(t *testing.T) {
	text := func(minLength int, parts ...string) *rapid.Generator[string] {
		join := func(list []string) string { return strings.Join(list, "") }
		return rapid.Map(rapid.SliceOfN(rapid.SampledFrom(parts), minLength, 3), join)
	}
	patterns := rapid.SliceOfN(text(0, "/", "/a", "a", "*", "/*", "\x00", "\xff"), 0, 2)
	paths := text(0, "/", "a", "*", "\x00", "\xff")
	keys := text(1, "\x00", "a", "\xff")
	spans := rapid.Custom(func(t *rapid.T) mvcc.Span {
		return mvcc.Span{Key: keys.Draw(t, "key"), End: rapid.OneOf(rapid.Just(""), keys).Draw(t, "end")}
	})
	ranges := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) RangePermission {
		return RangePermission{Span: spans.Draw(t, "span"), Read: rapid.Bool().Draw(t, "read"), Write: rapid.Bool().Draw(t, "write")}
	}), 0, 2)
	names := append(strings.Split("abcdefghijklmnopqrstuvwxyz", ""), RootName)
	lists := rapid.OneOf(
		rapid.SliceOfN(rapid.SampledFrom(names), 0, fewRoles),
		rapid.SliceOfN(rapid.SampledFrom(names), fewRoles+1, fewRoles+2))

	rapid.Check(t, func(t *rapid.T) {
		a := new(Access)
		for range rapid.IntRange(0, 12).Draw(t, "changes") {
			name := rapid.SampledFrom(names).Draw(t, "name")
			switch rapid.IntRange(0, 4).Draw(t, "change") {
			case 0:
				a = a.WithoutRole(name)
			case 1:
				a = a.WithUser(User{Name: name, Roles: lists.Draw(t, "roles")})
			default:
				a = a.WithRole(Role{Name: name, Read: patterns.Draw(t, "read"), Write: patterns.Draw(t, "write"), Ranges: ranges.Draw(t, "ranges")})
			}
			if rapid.Bool().Draw(t, "install") {
				a = a.Successor(*a)
			}
		}
		checked := [][]string{lists.Draw(t, "other roles")}
		for _, user := range a.Users {
			checked = append(checked, user.Roles, slices.Clone(user.Roles))
		}
		for _, roles := range checked {
			var all Role
			for _, name := range roles {
				role := a.Role(name)
				if name == RootName {
					role = &Role{Read: []string{"*"}, Write: []string{"*"}, Ranges: []RangePermission{{Span: mvcc.All, Read: true, Write: true}}}
				}
				if role != nil {
					all.Read, all.Write = append(all.Read, role.Read...), append(all.Write, role.Write...)
					all.Ranges = append(all.Ranges, role.Ranges...)
				}
			}
			path := "/" + paths.Draw(t, "path")
			require.Equal(t, matchPatterns(all.Read, path), a.MayRead(roles, path))
			require.Equal(t, matchPatterns(all.Write, path), a.MayWrite(roles, path))

			var read, write []mvcc.Span
			for _, p := range all.Ranges {
				if p.Read {
					read = append(read, p.Span)
				}
				if p.Write {
					write = append(write, p.Span)
				}
			}
			scope := a.V3Scope(roles)
			require.Equal(t, mvcc.Union(read...), scope.Read.Flatten())
			require.Equal(t, mvcc.Union(write...), scope.Write.Flatten())
			require.Equal(t, slices.Contains(roles, RootName), scope.Root)
		}
	})
}

// withRoles returns roles that each grant their own ranges and patterns, and their names.
func withRoles(roles, perRole int) (a *Access, names []string) {
	a = new(Access)
	for r := range roles {
		role := Role{Name: fmt.Sprintf("%04d", r)}
		for i := range perRole {
			prefix := fmt.Sprintf("/%d/%d/", r, i)
			role.Read = append(role.Read, prefix+"*")
			role.Ranges = append(role.Ranges, RangePermission{Span: mvcc.Prefix(prefix), Read: true, Write: true})
		}
		a.Roles = append(a.Roles, role)
		names = append(names, role.Name)
	}
	return a, names
}

func TestChecksDoNotCopyPermissions(t *testing.T) {
	for _, roles := range []int{1, 100, 3000} {
		a, names := withRoles(roles, 3000/roles)
		installed := a.Successor(*a.WithUser(User{Name: "ann", Roles: names}))
		loaded := ReadRecord(&wire.Reader{Rest: AppendRecord(nil, 0, installed)[1:]})
		for _, a := range []*Access{installed, loaded} {
			var allowed bool
			allocations := testing.AllocsPerRun(1, func() {
				allowed = a.V3Scope(names).Write.Covers(mvcc.Span{Key: "/0/0/k"}) && a.MayRead(names, "/0/0/k").Self
			})
			assert.True(t, allowed, "%d roles", roles)
			assert.LessOrEqual(t, allocations, 2.0, "%d roles", roles)
		}
	}
}

func TestIndexOfManyUsersIsBounded(t *testing.T) {
	a, names := withRoles(100, 30)
	for i := range 90 {
		a = a.WithUser(User{Name: names[i], Roles: names[i:]})
	}
	a = a.Successor(*a)

	spans := 0
	for _, m := range a.index.merged {
		spans += m.grants.spans()
	}
	assert.LessOrEqual(t, spans, maxMergedSpans)
	assert.Equal(t, names, a.index.merged[0].roles, "the longest list comes first")
	for i, user := range a.Users {
		readable := a.V3Scope(user.Roles).Read
		assert.True(t, readable.Contains(fmt.Sprintf("/%d/0/k", i)))
		assert.False(t, readable.Contains(fmt.Sprintf("/%d/0/k", i-1)))
	}
}
