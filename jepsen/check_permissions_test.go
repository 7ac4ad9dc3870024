package jepsen

import (
	"encoding/base64"
	"testing"
	"time"

	"holdfast/jepsen/internal/access"
	"holdfast/kernel"
	kernelaccess "holdfast/kernel/access"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/argon2"
)

// requestChange applies a change to users and roles, and returns the operation.
func (s *runBuilder) requestChange(o Operation, next *kernelaccess.Access) *Operation {
	o.Process = 2
	o.User = Root
	o.Member = at1
	o.Call = s.now
	o.Outcome = OK
	s.now += 10 * ms
	require.Nil(s.t, s.entry(kernel.NewReplaceAccess(next))[0].Err)
	s.now += 10 * ms
	o.Return = s.now
	s.now += 10 * ms
	s.r.Management = append(s.r.Management, o)
	return &s.r.Management[len(s.r.Management)-1]
}

// prepare creates the workload's users.
func (s *runBuilder) prepare() {
	for _, o := range preparations {
		a := s.k.Access()
		next := *a
		switch {
		case o.Key == "/enable":
			next.Enabled = true
		case o.Key == "/roles/"+worker:
			next = *a.WithRole(kernelaccess.Role{Name: worker, Read: []string{"/*"}, Write: []string{"/*"}})
		case o.Key == "/roles/"+visitor:
			next = *a.WithRole(kernelaccess.Role{Name: visitor})
		case o.Key == "/roles/guest":
			next = *a.WithRole(kernelaccess.Role{Name: "guest", Read: []string{"/access/a"}})
		default:
			name := o.Key[len("/users/"):]
			next = *a.WithUser(kernelaccess.User{Name: name, Password: hashOf(name), Roles: []string{name}})
		}
		s.requestChange(o, &next)
	}
}

// hashOf returns a cheap argon2id hash.
func hashOf(password string) string {
	return "$argon2id$v=19$m=8,t=1,p=1$c2FsdA$" +
		base64.RawStdEncoding.EncodeToString(argon2.IDKey([]byte(password), []byte("salt"), 1, 8, 1, 32))
}

// allow grants or revokes the visitor's read and write permission on /access/a.
func (s *runBuilder) allow(grant bool) {
	role := kernelaccess.Role{Name: visitor}
	both := access.Keys(visitKeys[:1], visitKeys[:1])
	request := access.RoleRequest{Role: visitor, Revoke: both}
	if grant {
		role.Read = both.KV.Read
		role.Write = both.KV.Write
		request = access.RoleRequest{Role: visitor, Grant: both}
	}
	s.requestChange(putRole(request), s.k.Access().WithRole(role))
}

func (s *runBuilder) deny(o Operation) {
	o.Process = 3
	o.Member = at1
	o.Call = s.now
	o.Return = s.now + 10*ms
	o.Outcome = Fail
	o.ErrorCode = codeUnauthorized
	s.now += 20 * ms
	s.r.History = append(s.r.History, o)
}

// changesPermissions builds a run in which permissions change while users read, write and watch.
func changesPermissions(s *runBuilder) {
	s.do(Operation{Op: Write, Key: "/access/a", Arg: "0"})
	before := s.archive()
	s.prepare()
	s.deny(Operation{Op: Write, Key: "/access/a", Arg: "1", User: visitor})
	s.allow(true)
	s.do(Operation{Op: Write, Key: "/access/a", Arg: "2", User: visitor})
	s.do(Operation{Op: LocalRead, Key: "/access/a", User: visitor})
	s.do(Operation{Op: LocalRead, Key: "/access/a"})
	s.do(Operation{Op: Read, Key: "/access/none", User: worker})
	s.poll(Operation{Key: "/access/a", User: visitor, RaftIndex: uint64(s.log)}, func() {
		s.do(Operation{Op: Write, Key: "/access/a", Arg: "3", User: worker})
		s.watched = []Event{s.last[0].visible()}
	})
	s.r.History[len(s.r.History)-1].Events = s.watched
	s.requestChange(Operation{Op: PostAccess, Key: "/tokens", Arg: `{"role":"visitor"}`, Result: "t"},
		s.k.Access().WithToken(kernelaccess.Token{ID: "t", Hash: "h", Role: visitor}, 0))
	s.do(Operation{Op: Read, Key: "/access/a", User: "token t"})
	s.requestChange(Operation{Op: DeleteAccess, Key: "/tokens/t"}, s.k.Access().WithoutToken("t"))
	s.deny(Operation{Op: Read, Key: "/access/a", User: "token t"})
	with := s.archive()
	s.allow(false)
	s.deny(Operation{Op: Read, Key: "/access/a", User: visitor})
	s.deny(Operation{Op: Read, Key: "/access/a", User: unknownUser})
	s.restore(before)
	s.deny(Operation{Op: Read, Key: "/access/a", User: visitor})
	s.restore(with)
	s.do(Operation{Op: Read, Key: "/access/a", User: visitor})
}

func TestPermissionsCheckerDetectsViolations(t *testing.T) {
	at := func(s *runBuilder, op Kind, user string) *Operation {
		for i := range s.r.History {
			if o := &s.r.History[i]; o.Op == op && o.User == user {
				return o
			}
		}
		t.Fatalf("no %s of %s", op, user)
		return nil
	}
	requireDetects(t, "permissions", changesPermissions, []corruption{
		{
			name:     "a write without permission",
			describe: func(s *runBuilder) { s.do(Operation{Op: Write, Key: "/access/b", Arg: "9", User: visitor}) },
			want:     "do not allow it",
		},
		{name: "an unacknowledged write without permission", describe: func(s *runBuilder) {
			s.dropResponse(s.do(Operation{Op: Write, Key: "/access/b", Arg: "9", User: visitor})).User = visitor
		}, want: "took effect"},
		{
			name:     "a read by an unknown user",
			describe: func(s *runBuilder) { s.do(Operation{Op: Read, Key: "/access/a", User: unknownUser}) },
			want:     "do not allow it",
		},
		{
			name:     "a read with a revoked token",
			describe: func(s *runBuilder) { s.do(Operation{Op: Read, Key: "/access/a", User: "token t"}) },
			want:     "do not allow it",
		},
		{
			name:     "an unknown user learns that a key is absent",
			describe: func(s *runBuilder) { s.do(Operation{Op: Read, Key: "/access/x", User: unknownUser}) },
			want:     "do not allow it",
		},
		{
			name:     "a listing includes unreadable keys",
			describe: func(s *runBuilder) { s.do(Operation{Op: List, Key: "/access", User: visitor}) },
			want:     "do not allow it",
		},
		{name: "a read with an old password", describe: func(s *runBuilder) {
			s.requestChange(putUser(access.UserRequest{User: visitor, Password: otherPassword}),
				s.k.Access().WithUser(kernelaccess.User{
					Name:     visitor,
					Password: hashOf(otherPassword),
					Roles:    []string{visitor},
				}))
			s.do(Operation{Op: Read, Key: "/access/a", User: visitor})
		}, want: "do not allow it"},
		{name: "a change that sets another password", describe: func(s *runBuilder) {
			s.requestChange(putUser(access.UserRequest{User: visitor, Password: otherPassword}),
				s.k.Access().WithUser(kernelaccess.User{Name: visitor, Password: hashOf("x"), Roles: []string{visitor}}))
		}, want: "no authorized client"},
		{name: "a deleted role that its user keeps", describe: func(s *runBuilder) {
			next := s.k.Access().WithoutRole(visitor)
			next.Users = s.k.Access().Users
			s.requestChange(Operation{Op: DeleteAccess, Key: "/roles/" + visitor}, next)
		}, want: "no authorized client"},
		{
			name:     "a write with permission to read",
			describe: func(s *runBuilder) { s.do(Operation{Op: Write, Key: "/access/a", Arg: "9"}) },
			want:     "do not allow it",
		},
		{
			name:     "a watch without permission",
			describe: func(s *runBuilder) { at(s, Watch, visitor).User = unknownUser },
			want:     "started at",
		},
		{name: "an event after the permission was revoked", describe: func(s *runBuilder) {
			log := uint64(s.log)
			s.poll(Operation{Key: "/access/a", User: visitor, RaftIndex: log}, func() {
				s.allow(false)
				s.allow(true)
				s.do(Operation{Op: Write, Key: "/access/a", Arg: "9", User: worker})
				s.watched = []Event{s.last[0].visible()}
			})
			s.r.History[len(s.r.History)-1].Events = s.watched
		}, want: "received event"},
		{
			name:     "a denial despite the permission",
			describe: func(s *runBuilder) { s.deny(Operation{Op: Read, Key: "/access/a", User: visitor}) },
			want:     "was denied",
		},
		{
			name:     "a change that no client requested",
			describe: func(s *runBuilder) { s.r.Management = s.r.Management[:len(s.r.Management)-1] },
			want:     "no authorized client",
		},
		{name: "a change that did not take place", describe: func(s *runBuilder) {
			o := s.r.Management[3]
			o.Call = s.now
			o.Return = s.now + ms
			s.r.Management = append(s.r.Management, o)
		}, want: "no member applied"},
		{
			name:     "a restore that keeps the users",
			describe: func(s *runBuilder) { s.r.Access = s.r.Access[:len(s.r.Access)-len(memberNames)] },
			want:     "differs from the users and roles in its archive",
		},
		{
			name:     "members that disagree",
			describe: func(s *runBuilder) { s.r.Access[len(s.r.Access)-1].Is.Enabled = false },
			want:     "members disagree",
		},
	})
}

// Restoring an archive without users keeps the current users. They may change in the same entry, but only at a client's
// request.
func TestPermissionChangesDuringRestore(t *testing.T) {
	s := newRunBuilder(t)
	s.do(Operation{Op: Write, Key: "/a", Arg: "0"})
	old := s.archive()
	s.prepare()
	s.restore(old)
	swap := uint64(s.log) - 1
	reported := len(s.r.Access)
	s.allow(true)
	for i := reported; i < len(s.r.Access); i++ {
		s.r.Access[i].LogIndex = swap
	}
	r := s.end()
	assert.Empty(t, findings(t, r, "permissions"))
	r.Management = r.Management[:len(r.Management)-1]
	assert.Len(t, findings(t, r, "permissions"), 1)
	for i := reported; i < len(r.Access); i++ {
		r.Access[i].Is.Revision++
	}
	assert.Len(t, findings(t, r, "permissions"), 1, "the restore has changed them, too")
}

// No request may be denied if no users exist.
func TestCheckerReportsDeniedRequestWhenNoUsersExist(t *testing.T) {
	s := newRunBuilder(t)
	s.do(Operation{Op: Write, Key: "/a", Arg: "0"})
	s.deny(Operation{Op: Write, Key: "/a", Arg: "1"})
	assert.Len(t, findings(t, s.end(), "permissions"), 1)
}

// While a member catches up, a request may be served from a state older than the member had applied.
func TestCheckerAllowsStalePermissionsWhileMemberCatchesUp(t *testing.T) {
	s := newRunBuilder(t)
	s.do(Operation{Op: Write, Key: "/a", Arg: "0"})
	s.do(Operation{Op: Write, Key: "/a", Arg: "1"})
	r := s.end()
	p := newProgress(r)
	o := &Operation{Member: at1, Call: s.now, Return: s.now}
	from, to := p.span(r, o)
	assert.Equal(t, []uint64{uint64(s.log), uint64(s.log)}, []uint64{from, to})
	p.members["n3"] = p.members["n3"][:1]
	from, _ = p.span(r, o)
	assert.Equal(t, uint64(s.log), from)
	r.Roles = append(r.Roles, Role{Member: "n1", Life: 2, At: s.now})
	from, _ = p.span(r, o)
	assert.Equal(t, r.Commits[0].LogIndex, from)
}

// A paused client may be slow to notice that a revoked permission terminated its watch. A client that keeps the
// permission must not miss events.
func TestSlowWatcherMayNoticeRevocationLate(t *testing.T) {
	for user, found := range map[string]int{visitor: 0, worker: 1} {
		s := newRunBuilder(t)
		s.prepare()
		s.allow(true)
		s.chat("", 50*time.Millisecond)
		i := s.poll(Operation{Key: "/access/a", User: user, RaftIndex: uint64(s.log)}, func() {
			s.allow(false)
			s.do(Operation{Op: Write, Key: "/access/a", Arg: "1", User: worker})
			s.chat("", time.Second)
		})
		s.r.History[i].Behavior = Pauses
		assert.Len(t, findings(t, s.end(), "watch"), found, user)
	}
}

// If several requests with an unknown outcome can explain a change, a later change may need the first of them.
func TestAmbiguousPermissionChangeIsAccepted(t *testing.T) {
	s := newRunBuilder(t)
	s.prepare()
	s.allow(true)
	first := len(s.r.Management)
	s.allow(true) // changes nothing, as would setting the visitor's current password
	rehashed := "$argon2id$v=19$m=8,t=1,p=1$cGVwcGVy$" +
		base64.RawStdEncoding.EncodeToString(argon2.IDKey([]byte(visitor), []byte("pepper"), 1, 8, 1, 32))
	s.requestChange(putUser(access.UserRequest{User: visitor, Password: visitor}), s.k.Access().WithUser(kernelaccess.User{
		Name:     visitor,
		Password: rehashed,
		Roles:    []string{visitor},
	}))
	r := s.end()
	grant := &r.Management[first]
	password := &r.Management[first+1]
	grant.Outcome = Unknown
	password.Outcome = Unknown
	password.Call = grant.Call
	password.Return = grant.Return - 1
	*grant, *password = *password, *grant
	assert.Empty(t, findings(t, r, "permissions"))
	r.Management = r.Management[:first+1]
	assert.Len(t, findings(t, r, "permissions"), 1, "one request cannot explain both changes")
}
