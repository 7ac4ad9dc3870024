package jepsen

import (
	"encoding/base64"
	"testing"
	"time"

	"holdfast/jepsen/internal/access"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/argon2"

	"holdfast/kernel"
)

// ask applies a change to users and roles, and returns the operation.
func (s *runBuilder) ask(o Operation, next *kernel.Access) *Operation {
	o.Process, o.User, o.Member, o.Call, o.Outcome = 2, Root, at1, s.now, OK
	s.now += 10 * ms
	require.Nil(s.t, s.entry(next.Replace())[0].Err)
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
			next = *a.WithRole(kernel.Role{Name: worker, Read: []string{"/*"}, Write: []string{"/*"}})
		case o.Key == "/roles/"+visitor:
			next = *a.WithRole(kernel.Role{Name: visitor})
		case o.Key == "/roles/guest":
			next = *a.WithRole(kernel.Role{Name: "guest", Read: []string{"/rights/a"}})
		default:
			name := o.Key[len("/users/"):]
			next = *a.WithUser(kernel.User{Name: name, Password: hashOf(name), Roles: []string{name}})
		}
		s.ask(o, &next)
	}
}

// hashOf returns a cheap argon2id hash.
func hashOf(password string) string {
	return "$argon2id$v=19$m=8,t=1,p=1$c2FsdA$" + base64.RawStdEncoding.EncodeToString(argon2.IDKey([]byte(password), []byte("salt"), 1, 8, 1, 32))
}

// allow grants or revokes the visitor's read and write permission on /rights/a.
func (s *runBuilder) allow(grant bool) {
	role, both := kernel.Role{Name: visitor}, access.Keys(visitKeys[:1], visitKeys[:1])
	request := access.RoleRequest{Role: visitor, Revoke: both}
	if grant {
		role.Read, role.Write, request = both.KV.Read, both.KV.Write, access.RoleRequest{Role: visitor, Grant: both}
	}
	s.ask(putRole(request), s.k.Access().WithRole(role))
}

func (s *runBuilder) refuse(o Operation) {
	o.Process, o.Member, o.Call, o.Return, o.Outcome, o.ErrorCode = 3, at1, s.now, s.now+10*ms, Fail, codeUnauthorized
	s.now += 20 * ms
	s.r.History = append(s.r.History, o)
}

// changesRights builds a run in which permissions change while users read, write and watch.
func changesRights(s *runBuilder) {
	s.do(Operation{Op: Write, Key: "/rights/a", Arg: "0"})
	before := s.archive()
	s.prepare()
	s.refuse(Operation{Op: Write, Key: "/rights/a", Arg: "1", User: visitor})
	s.allow(true)
	s.do(Operation{Op: Write, Key: "/rights/a", Arg: "2", User: visitor})
	s.do(Operation{Op: LocalRead, Key: "/rights/a", User: visitor})
	s.do(Operation{Op: LocalRead, Key: "/rights/a"})
	s.do(Operation{Op: Read, Key: "/rights/none", User: worker})
	s.poll(Operation{Key: "/rights/a", User: visitor, RaftIndex: uint64(s.log)}, func() {
		s.do(Operation{Op: Write, Key: "/rights/a", Arg: "3", User: worker})
		s.watched = []Event{s.last[0].visible()}
	})
	s.r.History[len(s.r.History)-1].Events = s.watched
	s.ask(Operation{Op: PostAccess, Key: "/tokens", Arg: `{"role":"visitor"}`, Result: "t"}, s.k.Access().WithToken(kernel.Token{ID: "t", Hash: "h", Role: visitor}, 0))
	s.do(Operation{Op: Read, Key: "/rights/a", User: "token t"})
	s.ask(Operation{Op: DeleteAccess, Key: "/tokens/t"}, s.k.Access().WithoutToken("t"))
	s.refuse(Operation{Op: Read, Key: "/rights/a", User: "token t"})
	with := s.archive()
	s.allow(false)
	s.refuse(Operation{Op: Read, Key: "/rights/a", User: visitor})
	s.refuse(Operation{Op: Read, Key: "/rights/a", User: absent})
	s.restore(before)
	s.refuse(Operation{Op: Read, Key: "/rights/a", User: visitor})
	s.restore(with)
	s.do(Operation{Op: Read, Key: "/rights/a", User: visitor})
}

func TestRightsTellsApart(t *testing.T) {
	at := func(s *runBuilder, op Kind, user string) *Operation {
		for i := range s.r.History {
			if o := &s.r.History[i]; o.Op == op && o.User == user {
				return o
			}
		}
		t.Fatalf("no %s of %s", op, user)
		return nil
	}
	tellsApart(t, "rights", changesRights, []bend{
		{"a write without the right", func(s *runBuilder) { s.do(Operation{Op: Write, Key: "/rights/b", Arg: "9", User: visitor}) }, "do not allow it"},
		{"a write without the right and without an answer", func(s *runBuilder) {
			s.forgetAnswer(s.do(Operation{Op: Write, Key: "/rights/b", Arg: "9", User: visitor})).User = visitor
		}, "took effect"},
		{"a read of a user that there is not", func(s *runBuilder) { s.do(Operation{Op: Read, Key: "/rights/a", User: absent}) }, "do not allow it"},
		{"a read with a revoked token", func(s *runBuilder) { s.do(Operation{Op: Read, Key: "/rights/a", User: "token t"}) }, "do not allow it"},
		{"who does not exist learns that there is no key", func(s *runBuilder) { s.do(Operation{Op: Read, Key: "/rights/x", User: absent}) }, "do not allow it"},
		{"a listing of more than may be seen", func(s *runBuilder) { s.do(Operation{Op: List, Key: "/rights", User: visitor}) }, "do not allow it"},
		{"a read with an old password", func(s *runBuilder) {
			s.ask(putUser(access.UserRequest{User: visitor, Password: otherPassword}), s.k.Access().WithUser(kernel.User{Name: visitor, Password: hashOf(otherPassword), Roles: []string{visitor}}))
			s.do(Operation{Op: Read, Key: "/rights/a", User: visitor})
		}, "do not allow it"},
		{"a change that sets another password", func(s *runBuilder) {
			s.ask(putUser(access.UserRequest{User: visitor, Password: otherPassword}), s.k.Access().WithUser(kernel.User{Name: visitor, Password: hashOf("x"), Roles: []string{visitor}}))
		}, "no authorized client"},
		{"a deleted role that its user keeps", func(s *runBuilder) {
			next := s.k.Access().WithoutRole(visitor)
			next.Users = s.k.Access().Users
			s.ask(Operation{Op: DeleteAccess, Key: "/roles/" + visitor}, next)
		}, "no authorized client"},
		{"a write with permission to read", func(s *runBuilder) { s.do(Operation{Op: Write, Key: "/rights/a", Arg: "9"}) }, "do not allow it"},
		{"a watch without the right", func(s *runBuilder) { at(s, Watch, visitor).User = absent }, "started at"},
		{"an event after the right was taken away", func(s *runBuilder) {
			log := uint64(s.log)
			s.poll(Operation{Key: "/rights/a", User: visitor, RaftIndex: log}, func() {
				s.allow(false)
				s.allow(true)
				s.do(Operation{Op: Write, Key: "/rights/a", Arg: "9", User: worker})
				s.watched = []Event{s.last[0].visible()}
			})
			s.r.History[len(s.r.History)-1].Events = s.watched
		}, "received event"},
		{"a refusal in spite of the right", func(s *runBuilder) { s.refuse(Operation{Op: Read, Key: "/rights/a", User: visitor}) }, "was denied"},
		{"a change that nobody asked for", func(s *runBuilder) { s.r.Management = s.r.Management[:len(s.r.Management)-1] }, "no authorized client"},
		{"a change that did not take place", func(s *runBuilder) {
			o := s.r.Management[3]
			o.Call, o.Return = s.now, s.now+ms
			s.r.Management = append(s.r.Management, o)
		}, "no member applied"},
		{"a restore that keeps the users", func(s *runBuilder) { s.r.Access = s.r.Access[:len(s.r.Access)-len(memberNames)] }, "differs from the users and roles in its archive"},
		{"members that disagree", func(s *runBuilder) { s.r.Access[len(s.r.Access)-1].Is.Enabled = false }, "members disagree"},
	})
}

// Restoring an archive without users keeps the current users. They may change in the same entry, but only at a client's
// request.
func TestChangeInTheEntryOfARestore(t *testing.T) {
	s := newRunBuilder(t)
	s.do(Operation{Op: Write, Key: "/a", Arg: "0"})
	old := s.archive()
	s.prepare()
	s.restore(old)
	swap, reported := uint64(s.log)-1, len(s.r.Access)
	s.allow(true)
	for i := reported; i < len(s.r.Access); i++ {
		s.r.Access[i].LogIndex = swap
	}
	r := s.end()
	assert.Empty(t, findings(t, r, "rights"))
	r.Management = r.Management[:len(r.Management)-1]
	assert.Len(t, findings(t, r, "rights"), 1)
	for i := reported; i < len(r.Access); i++ {
		r.Access[i].Is.Revision++
	}
	assert.Len(t, findings(t, r, "rights"), 1, "the restore has changed them, too")
}

// No request may be denied if no users exist.
func TestRefusedWithoutUsers(t *testing.T) {
	s := newRunBuilder(t)
	s.do(Operation{Op: Write, Key: "/a", Arg: "0"})
	s.refuse(Operation{Op: Write, Key: "/a", Arg: "1"})
	assert.Len(t, findings(t, s.end(), "rights"), 1)
}

// While a member catches up, a request may be served from a state older than the member had applied.
func TestSpan(t *testing.T) {
	s := newRunBuilder(t)
	s.do(Operation{Op: Write, Key: "/a", Arg: "0"})
	s.do(Operation{Op: Write, Key: "/a", Arg: "1"})
	r := s.end()
	p, o := newProgress(r), &Operation{Member: at1, Call: s.now, Return: s.now}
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
func TestLateReaderLosesItsRight(t *testing.T) {
	for user, found := range map[string]int{visitor: 0, worker: 1} {
		s := newRunBuilder(t)
		s.prepare()
		s.allow(true)
		s.chat("", 50*time.Millisecond)
		i := s.poll(Operation{Key: "/rights/a", User: user, RaftIndex: uint64(s.log)}, func() {
			s.allow(false)
			s.do(Operation{Op: Write, Key: "/rights/a", Arg: "1", User: worker})
			s.chat("", time.Second)
		})
		s.r.History[i].Conduct = Pauses
		assert.Len(t, findings(t, s.end(), "watch"), found, user)
	}
}

// If several requests with an unknown outcome can explain a change, a later change may need the first of them.
func TestAmbiguousCause(t *testing.T) {
	s := newRunBuilder(t)
	s.prepare()
	s.allow(true)
	first := len(s.r.Management)
	s.allow(true) // changes nothing, as would setting the visitor's current password
	rehashed := "$argon2id$v=19$m=8,t=1,p=1$cGVwcGVy$" + base64.RawStdEncoding.EncodeToString(argon2.IDKey([]byte(visitor), []byte("pepper"), 1, 8, 1, 32))
	s.ask(putUser(access.UserRequest{User: visitor, Password: visitor}), s.k.Access().WithUser(kernel.User{Name: visitor, Password: rehashed, Roles: []string{visitor}}))
	r := s.end()
	grant, password := &r.Management[first], &r.Management[first+1]
	grant.Outcome, password.Outcome, password.Call, password.Return = Unknown, Unknown, grant.Call, grant.Return-1
	*grant, *password = *password, *grant
	assert.Empty(t, findings(t, r, "rights"))
	r.Management = r.Management[:first+1]
	assert.Len(t, findings(t, r, "rights"), 1, "one request cannot explain both changes")
}
