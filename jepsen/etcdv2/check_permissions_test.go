package etcdv2

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/access"
	"holdfast/jepsen/internal/runtest"
	"holdfast/kernel"
	kernelaccess "holdfast/kernel/access"
)

// requestChange applies a change to users and roles, and returns the operation.
func (s *runBuilder) requestChange(o jepsen.Operation, next *kernelaccess.Access) *jepsen.Operation {
	o.Process = 2
	o.User = jepsen.Root
	o.Member = at1
	o.Call = s.Now
	o.Outcome = jepsen.OK
	s.Now += 10 * ms
	require.Nil(s.T, s.Entry(kernel.NewReplaceAccess(next))[0].Err)
	s.Now += 10 * ms
	o.Return = s.Now
	s.Now += 10 * ms
	s.Run.Management = append(s.Run.Management, o)
	return &s.Run.Management[len(s.Run.Management)-1]
}

// prepare creates the workload's users.
func (s *runBuilder) prepare() {
	for _, o := range preparations {
		a := s.Kernel.Access()
		next := *a
		switch {
		case o.Key == "/enable":
			next.Enabled = true
		case o.Key == "/roles/"+jepsen.Worker:
			next = *a.WithRole(kernelaccess.Role{Name: jepsen.Worker, Read: []string{"/*"}, Write: []string{"/*"}})
		case o.Key == "/roles/"+jepsen.Visitor:
			next = *a.WithRole(kernelaccess.Role{Name: jepsen.Visitor})
		case o.Key == "/roles/guest":
			next = *a.WithRole(kernelaccess.Role{Name: "guest", Read: []string{"/access/a"}})
		default:
			name := o.Key[len("/users/"):]
			next = *a.WithUser(kernelaccess.User{Name: name, Password: hashOf(name), Roles: []string{name}})
		}
		s.requestChange(o, &next)
	}
}

// hashOf returns a cheap hash with a new salt.
func hashOf(password string) string {
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		panic(err)
	}
	return string(hash)
}

// allow grants or revokes the visitor's read and write permission on /access/a.
func (s *runBuilder) allow(grant bool) {
	role := kernelaccess.Role{Name: jepsen.Visitor}
	both := access.Keys(visitKeys[:1], visitKeys[:1])
	request := access.RoleRequest{Role: jepsen.Visitor, Revoke: both}
	if grant {
		role.Read = both.KV.Read
		role.Write = both.KV.Write
		request = access.RoleRequest{Role: jepsen.Visitor, Grant: both}
	}
	s.requestChange(putRole(request), s.Kernel.Access().WithRole(role))
}

func (s *runBuilder) deny(o jepsen.Operation) {
	o.Process = 3
	o.Member = at1
	o.Call = s.Now
	o.Return = s.Now + 10*ms
	o.Outcome = jepsen.Fail
	o.ErrorCode = jepsen.CodeUnauthorized
	s.Now += 20 * ms
	s.Run.History = append(s.Run.History, o)
}

// changesPermissions builds a run in which permissions change while users read, write and watch.
func changesPermissions(s *runBuilder) {
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/access/a", Arg: "0"})
	before := s.archive()
	s.prepare()
	s.deny(jepsen.Operation{Op: jepsen.Write, Key: "/access/a", Arg: "1", User: jepsen.Visitor})
	s.allow(true)
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/access/a", Arg: "2", User: jepsen.Visitor})
	s.do(jepsen.Operation{Op: jepsen.LocalRead, Key: "/access/a", User: jepsen.Visitor})
	s.do(jepsen.Operation{Op: jepsen.LocalRead, Key: "/access/a"})
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/access/none", User: jepsen.Worker})
	s.poll(jepsen.Operation{
		Key:      "/access/a",
		User:     jepsen.Visitor,
		Response: jepsen.Response{RaftIndex: uint64(s.LogIndex)},
	}, func() {
		s.do(jepsen.Operation{Op: jepsen.Write, Key: "/access/a", Arg: "3", User: jepsen.Worker})
		s.watched = []jepsen.Event{visible(s.LastEvents[0])}
	})
	s.Run.History[len(s.Run.History)-1].Events = s.watched
	s.requestChange(jepsen.Operation{Op: jepsen.PostAccess, Key: "/tokens", Arg: `{"role":"visitor"}`, Result: "t"},
		s.Kernel.Access().WithToken(kernelaccess.Token{ID: "t", Hash: "h", Role: jepsen.Visitor}, 0))
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/access/a", User: "token t"})
	s.requestChange(jepsen.Operation{Op: jepsen.DeleteAccess, Key: "/tokens/t"}, s.Kernel.Access().WithoutToken("t"))
	s.deny(jepsen.Operation{Op: jepsen.Read, Key: "/access/a", User: "token t"})
	with := s.archive()
	s.allow(false)
	s.deny(jepsen.Operation{Op: jepsen.Read, Key: "/access/a", User: jepsen.Visitor})
	s.deny(jepsen.Operation{Op: jepsen.Read, Key: "/access/a", User: jepsen.UnknownUser})
	s.restore(before)
	s.deny(jepsen.Operation{Op: jepsen.Read, Key: "/access/a", User: jepsen.Visitor})
	s.restore(with)
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/access/a", User: jepsen.Visitor})
}

func TestPermissionsCheckerDetectsViolations(t *testing.T) {
	at := func(s *runBuilder, op jepsen.Kind, user string) *jepsen.Operation {
		for i := range s.Run.History {
			if o := &s.Run.History[i]; o.Op == op && o.User == user {
				return o
			}
		}
		t.Fatalf("no %s of %s", op, user)
		return nil
	}
	requireDetects(t, "permissions", changesPermissions, []corruption{
		{
			name: "a write without permission",
			describe: func(s *runBuilder) {
				s.do(jepsen.Operation{Op: jepsen.Write, Key: "/access/b", Arg: "9", User: jepsen.Visitor})
			},
			want: "do not allow it",
		},
		{name: "an unacknowledged write without permission", describe: func(s *runBuilder) {
			s.dropResponse(s.do(jepsen.Operation{Op: jepsen.Write, Key: "/access/b", Arg: "9", User: jepsen.Visitor})).User = jepsen.Visitor
		}, want: "took effect"},
		{
			name: "a read by an unknown user",
			describe: func(s *runBuilder) {
				s.do(jepsen.Operation{Op: jepsen.Read, Key: "/access/a", User: jepsen.UnknownUser})
			},
			want: "do not allow it",
		},
		{
			name:     "a read with a revoked token",
			describe: func(s *runBuilder) { s.do(jepsen.Operation{Op: jepsen.Read, Key: "/access/a", User: "token t"}) },
			want:     "do not allow it",
		},
		{
			name: "an unknown user learns that a key is absent",
			describe: func(s *runBuilder) {
				s.do(jepsen.Operation{Op: jepsen.Read, Key: "/access/x", User: jepsen.UnknownUser})
			},
			want: "do not allow it",
		},
		{
			name:     "a listing includes unreadable keys",
			describe: func(s *runBuilder) { s.do(jepsen.Operation{Op: jepsen.List, Key: "/access", User: jepsen.Visitor}) },
			want:     "do not allow it",
		},
		{name: "a read with an old password", describe: func(s *runBuilder) {
			s.requestChange(putUser(access.UserRequest{User: jepsen.Visitor, Password: jepsen.OtherPassword}),
				s.Kernel.Access().WithUser(kernelaccess.User{
					Name:     jepsen.Visitor,
					Password: hashOf(jepsen.OtherPassword),
					Roles:    []string{jepsen.Visitor},
				}))
			s.do(jepsen.Operation{Op: jepsen.Read, Key: "/access/a", User: jepsen.Visitor})
		}, want: "do not allow it"},
		{name: "a change that sets another password", describe: func(s *runBuilder) {
			s.requestChange(putUser(access.UserRequest{User: jepsen.Visitor, Password: jepsen.OtherPassword}),
				s.Kernel.Access().WithUser(kernelaccess.User{Name: jepsen.Visitor, Password: hashOf("x"), Roles: []string{jepsen.Visitor}}))
		}, want: "no authorized client"},
		{name: "a deleted role that its user keeps", describe: func(s *runBuilder) {
			next := s.Kernel.Access().WithoutRole(jepsen.Visitor)
			next.Users = s.Kernel.Access().Users
			s.requestChange(jepsen.Operation{Op: jepsen.DeleteAccess, Key: "/roles/" + jepsen.Visitor}, next)
		}, want: "no authorized client"},
		{
			name:     "a write with permission to read",
			describe: func(s *runBuilder) { s.do(jepsen.Operation{Op: jepsen.Write, Key: "/access/a", Arg: "9"}) },
			want:     "do not allow it",
		},
		{
			name:     "a watch without permission",
			describe: func(s *runBuilder) { at(s, jepsen.Watch, jepsen.Visitor).User = jepsen.UnknownUser },
			want:     "started at",
		},
		{name: "an event after the permission was revoked", describe: func(s *runBuilder) {
			log := uint64(s.LogIndex)
			s.poll(jepsen.Operation{Key: "/access/a", User: jepsen.Visitor, Response: jepsen.Response{RaftIndex: log}}, func() {
				s.allow(false)
				s.allow(true)
				s.do(jepsen.Operation{Op: jepsen.Write, Key: "/access/a", Arg: "9", User: jepsen.Worker})
				s.watched = []jepsen.Event{visible(s.LastEvents[0])}
			})
			s.Run.History[len(s.Run.History)-1].Events = s.watched
		}, want: "received event"},
		{
			name:     "a denial despite the permission",
			describe: func(s *runBuilder) { s.deny(jepsen.Operation{Op: jepsen.Read, Key: "/access/a", User: jepsen.Visitor}) },
			want:     "was denied",
		},
		{
			name:     "a change that no client requested",
			describe: func(s *runBuilder) { s.Run.Management = s.Run.Management[:len(s.Run.Management)-1] },
			want:     "no authorized client",
		},
		{name: "a change that did not take place", describe: func(s *runBuilder) {
			o := s.Run.Management[3]
			o.Call = s.Now
			o.Return = s.Now + ms
			s.Run.Management = append(s.Run.Management, o)
		}, want: "no member applied"},
		{
			name:     "a restore that keeps the users",
			describe: func(s *runBuilder) { s.Run.Access = s.Run.Access[:len(s.Run.Access)-len(runtest.MemberNames)] },
			want:     "differs from the users and roles in its archive",
		},
		{
			name:     "members that disagree",
			describe: func(s *runBuilder) { s.Run.Access[len(s.Run.Access)-1].Is.Enabled = false },
			want:     "members disagree",
		},
	})
}

// Restoring an archive without users keeps the current users. They may change in the same entry, but only at a client's
// request.
func TestPermissionChangesDuringRestore(t *testing.T) {
	s := newRunBuilder(t)
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a", Arg: "0"})
	old := s.archive()
	s.prepare()
	s.restore(old)
	swap := uint64(s.LogIndex) - 1
	reported := len(s.Run.Access)
	s.allow(true)
	for i := reported; i < len(s.Run.Access); i++ {
		s.Run.Access[i].LogIndex = swap
	}
	r := s.End()
	assert.Empty(t, findings(t, r, "permissions"))
	r.Management = r.Management[:len(r.Management)-1]
	assert.Len(t, findings(t, r, "permissions"), 1)
	for i := reported; i < len(r.Access); i++ {
		r.Access[i].Is.Revision++
	}
	assert.Len(t, findings(t, r, "permissions"), 1, "the restore has changed them, too")
}

// Restoring an archive with users but without authentication keeps the current users.
func TestRestoreMustNotDisableAuthentication(t *testing.T) {
	s := newRunBuilder(t)
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a", Arg: "0"})
	s.requestChange(putRole(access.RoleRequest{Role: "early"}), s.Kernel.Access().WithRole(kernelaccess.Role{Name: "early"}))
	open := s.archive()
	disabled := s.Kernel.Access()
	s.prepare()
	s.restore(open)
	swap := uint64(s.LogIndex) - 1
	r := s.End()
	assert.Empty(t, findings(t, r, "permissions"))

	report := r.Access[len(r.Access)-1]
	report.LogIndex = swap
	report.Is = *s.Kernel.Access().Successor(*disabled)
	r.Access = append(r.Access, report)
	assert.NotEmpty(t, findings(t, r, "permissions"))
}

// A restore remembers that authentication was enabled, so the same archive can have different results.
func TestRestoreMustRememberThatAuthenticationWasEnabled(t *testing.T) {
	restoresTwice := func(s *runBuilder) {
		s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a", Arg: "0"})
		s.requestChange(putRole(access.RoleRequest{Role: "early"}), s.Kernel.Access().WithRole(kernelaccess.Role{Name: "early"}))
		open := s.archive()
		s.restore(open)
		s.prepare()
		disabled := *s.Kernel.Access()
		disabled.Enabled = false
		disabled.WasEnabled = true
		s.requestChange(jepsen.Operation{Op: jepsen.DeleteAccess, Key: "/enable"}, &disabled)
		s.restore(open)
	}
	setWasEnabled := func(s *runBuilder, revision uint64, value bool) {
		for i := range s.Run.Access {
			if a := &s.Run.Access[i].Is; a.Revision == revision {
				a.WasEnabled = value
			}
		}
	}
	requireDetects(t, "permissions", restoresTwice, []corruption{
		{
			name:     "the first restore sets the flag",
			describe: func(s *runBuilder) { setWasEnabled(s, 2, true) },
			want:     "differs from the users and roles in its archive",
		},
		{
			name:     "the second restore clears the flag",
			describe: func(s *runBuilder) { setWasEnabled(s, s.Kernel.Access().Revision, false) },
			want:     "differs from the users and roles in its archive",
		},
	})
}

// No request may be denied if no users exist.
func TestCheckerReportsDeniedRequestWhenNoUsersExist(t *testing.T) {
	s := newRunBuilder(t)
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a", Arg: "0"})
	s.deny(jepsen.Operation{Op: jepsen.Write, Key: "/a", Arg: "1"})
	assert.Len(t, findings(t, s.End(), "permissions"), 1)
}

func TestClusterWithInitialPasswordMustStartClosed(t *testing.T) {
	run := func(steps ...func(*runBuilder)) *jepsen.Run {
		s := newRunBuilder(t)
		s.Run.InitialPassword = true
		for _, step := range steps {
			step(s)
		}
		return s.End()
	}
	write := func(s *runBuilder) { s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a", Arg: "0", User: jepsen.Root}) }
	enable := func(s *runBuilder) {
		closed := s.Kernel.Access().WithUser(kernelaccess.User{Name: jepsen.Root, Password: hashOf(jepsen.Root), Roles: []string{jepsen.Root}})
		closed.Enabled = true
		s.requestChange(jepsen.Operation{Op: jepsen.PutAccess, Key: "/enable"}, closed)
		s.Run.Management = nil // the leader did this by itself
	}
	assert.Empty(t, findings(t, run(enable, write), "permissions"))
	assert.Len(t, findings(t, run(write, enable), "permissions"), 1)
	assert.Len(t, findings(t, run(write), "permissions"), 1)
}

// While a member catches up, a request may be served from a state older than the member had applied.
func TestCheckerAllowsStalePermissionsWhileMemberCatchesUp(t *testing.T) {
	s := newRunBuilder(t)
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a", Arg: "0"})
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a", Arg: "1"})
	r := s.End()
	p := newProgress(r)
	o := &jepsen.Operation{Member: at1, Call: s.Now, Return: s.Now}
	from, to := p.span(r, o)
	assert.Equal(t, []uint64{uint64(s.LogIndex) - 1, uint64(s.LogIndex)}, []uint64{from, to}, "the last entry may not be visible yet")
	r.History = append(r.History, jepsen.Operation{
		Op: jepsen.Read, Member: at1, Call: s.Now, Return: s.Now, Outcome: jepsen.OK,
	})
	r.History[len(r.History)-1].RaftIndex = uint64(s.LogIndex)
	afterRead := newProgress(r)
	from, _ = afterRead.span(r, &jepsen.Operation{Member: at1, Call: s.Now + 1, Return: s.Now + 1})
	assert.Equal(t, uint64(s.LogIndex), from, "a read has seen the last entry")
	p.members["n3"] = p.members["n3"][:1]
	from, _ = p.span(r, o)
	assert.Equal(t, uint64(s.LogIndex)-1, from)
	r.Roles = append(r.Roles, jepsen.Role{Member: "n1", Life: 2, At: s.Now})
	from, _ = p.span(r, o)
	assert.Equal(t, r.Commits[0].LogIndex-1, from)
}

// A paused client may be slow to notice that a revoked permission terminated its watch. A client that keeps the
// permission must not miss events.
func TestSlowWatcherMayNoticeRevocationLate(t *testing.T) {
	for user, found := range map[string]int{jepsen.Visitor: 0, jepsen.Worker: 1} {
		s := newRunBuilder(t)
		s.prepare()
		s.allow(true)
		s.chat("", 50*time.Millisecond)
		i := s.poll(jepsen.Operation{
			Key:      "/access/a",
			User:     user,
			Response: jepsen.Response{RaftIndex: uint64(s.LogIndex)},
		}, func() {
			s.allow(false)
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/access/a", Arg: "1", User: jepsen.Worker})
			s.chat("", time.Second)
		})
		s.Run.History[i].Behavior = jepsen.Pauses
		assert.Len(t, findings(t, s.End(), "watch"), found, user)
	}
}

// A revocation can prevent the delivery of an earlier event, but does not excuse one that was already overdue.
func TestRevocationMayOvertakeEvent(t *testing.T) {
	for name, tc := range map[string]struct {
		user     string
		behavior jepsen.Behavior
		delay    time.Duration
		found    int
	}{
		"immediate revocation": {user: jepsen.Visitor, behavior: jepsen.Pauses},
		"late revocation":      {user: jepsen.Visitor, behavior: jepsen.Pauses, delay: time.Second, found: 1},
		"unaffected user":      {user: jepsen.Worker, behavior: jepsen.Pauses, found: 1},
		"watch stays open":     {user: jepsen.Visitor, found: 1},
	} {
		s := newRunBuilder(t)
		s.prepare()
		s.allow(true)
		s.chat("", 50*time.Millisecond)
		watch := jepsen.Operation{Key: "/access/a", User: tc.user, Response: jepsen.Response{RaftIndex: uint64(s.LogIndex)}}
		i := s.poll(watch, func() {
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/access/a", Arg: "1", User: jepsen.Worker})
			s.chat("", tc.delay)
			s.allow(false)
			s.chat("", time.Second)
		})
		s.Run.History[i].Behavior = tc.behavior
		assert.Len(t, findings(t, s.End(), "watch"), tc.found, name)
	}
}

// If several requests with an unknown outcome can explain a change, a later change may need the first of them.
func TestAmbiguousPermissionChangeIsAccepted(t *testing.T) {
	s := newRunBuilder(t)
	s.prepare()
	s.allow(true)
	first := len(s.Run.Management)
	s.allow(true) // changes nothing, as would setting the visitor's current password
	s.requestChange(putUser(access.UserRequest{User: jepsen.Visitor, Password: jepsen.Visitor}), s.Kernel.Access().WithUser(kernelaccess.User{
		Name:     jepsen.Visitor,
		Password: hashOf(jepsen.Visitor),
		Roles:    []string{jepsen.Visitor},
	}))
	r := s.End()
	grant := &r.Management[first]
	password := &r.Management[first+1]
	grant.Outcome = jepsen.Unknown
	password.Outcome = jepsen.Unknown
	password.Call = grant.Call
	password.Return = grant.Return - 1
	*grant, *password = *password, *grant
	assert.Empty(t, findings(t, r, "permissions"))
	r.Management = r.Management[:first+1]
	assert.Len(t, findings(t, r, "permissions"), 1, "one request cannot explain both changes")
}
