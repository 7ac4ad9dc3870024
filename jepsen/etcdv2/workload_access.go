package etcdv2

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/access"
	kernelaccess "holdfast/kernel/access"
)

// AccessWorkload is the name of the workload that changes users, roles and tokens while other clients use them.
const AccessWorkload = "access"

// Inverse probabilities of the administrator's steps.
const (
	prepareOneIn = 10 // re-create the basic users and roles, which a restore or a change may have removed
	openOneIn    = 10 // disable authentication for a while
	revokeOneIn  = 4  // revoke the root role during an upload
)

const (
	// changesPerStep is the maximum number of random changes in one step.
	changesPerStep = 5
	// Pipeline slots from which the administrator's other sessions derive their process numbers; see ProcessStride.
	secondAdminSlot = 9
	rivalSlot       = 10
	listenerSlot    = 11
	// watchSettleTime is how long listen waits after starting a watch, and again after writing the watched key.
	watchSettleTime = 30 * time.Millisecond
	// rivalDelay is the maximum time between the start of a change and a request that races with it.
	rivalDelay = 8 * time.Millisecond
)

// Keys and roles used by visitors. The paths in visitDirs never hold a value.
var (
	visitKeys  = []string{"/access/a", "/access/ab", "/access/d/a", "/access/d/b", "/access/da"}
	visitDirs  = []string{"/access", "/access/d", "/access/d", "/access/e"}
	visitRoles = []string{jepsen.Visitor, jepsen.Visitor, jepsen.ExtraRole, kernelaccess.GuestRole}
)

// preparations lists the requests that create the basic users and roles and enable authentication. Requests for
// existing users and roles are rejected.
var preparations = []jepsen.Operation{
	putUser(access.UserRequest{User: jepsen.Root, Password: jepsen.Root, Roles: []string{jepsen.Root}}),
	putRole(access.RoleRequest{Role: jepsen.Worker, Permissions: access.Keys([]string{"/*"}, []string{"/*"})}),
	putUser(access.UserRequest{User: jepsen.Worker, Password: jepsen.Worker, Roles: []string{jepsen.Worker}}),
	putRole(access.RoleRequest{Role: jepsen.Visitor}),
	putUser(access.UserRequest{User: jepsen.Visitor, Password: jepsen.Visitor, Roles: []string{jepsen.Visitor}}),
	putRole(access.RoleRequest{Role: kernelaccess.GuestRole, Permissions: access.Keys(visitKeys[:1], nil)}),
	{Op: jepsen.PutAccess, Key: "/enable"},
}

func putUser(r access.UserRequest) jepsen.Operation {
	return accessRequest(jepsen.PutAccess, "/users/"+r.User, r)
}
func putRole(r access.RoleRequest) jepsen.Operation {
	return accessRequest(jepsen.PutAccess, "/roles/"+r.Role, r)
}

func accessRequest(k jepsen.Kind, path string, body any) jepsen.Operation {
	text, _ := json.Marshal(body) // cannot fail: strings and numbers only
	return jepsen.Operation{Op: k, Key: path, Arg: string(text)}
}

// prepare sends the requests in preparations. It returns false if a member did not respond.
func (s *Session) prepare() bool {
	for _, o := range preparations {
		o = s.perform(o)
		if o.Outcome != jepsen.OK && (o.Status < 400 || o.Status >= 500) {
			s.moveAway()
			return false
		}
	}
	return true
}

// prepareFor retries prepare until it succeeds or the timeout expires.
func (s *Session) prepareFor(patience time.Duration) {
	for until := s.env.Now() + int64(patience); !s.prepare() && s.env.Now() < until && s.sleep(finalPause); {
	}
}

// change sends a request to the auth API. If the request creates a token, change shares the token with the other
// clients.
func (s *Session) change(o jepsen.Operation) jepsen.Operation {
	o = s.perform(o)
	switch {
	case o.Outcome == jepsen.OK && o.Op == jepsen.PostAccess:
		s.tokens.Add(s.client.CreatedTokens)
	case o.Outcome != jepsen.OK && o.Status == 0:
		s.moveAway()
	}
	return o
}

// PutAccess sends a request of kind [jepsen.PutAccess], with body encoded as JSON.
func (s *Session) PutAccess(path string, body any) {
	s.change(accessRequest(jepsen.PutAccess, path, body))
}

// createToken returns a new token, or the zero value if that fails.
func (s *Session) createToken(r access.TokenRequest) Token {
	if s.change(accessRequest(jepsen.PostAccess, "/tokens", r)).Outcome != jepsen.OK {
		return Token{}
	}
	return s.client.CreatedTokens
}

// administrator changes users, roles and tokens while its other sessions race with it.
type administrator struct {
	*Session
	rival       *Session // reads and writes keys
	secondAdmin *Session // makes concurrent changes, with credentials that may be revoked
	// readable is the last key that the rival read successfully.
	readable string
}

// workAccess runs the administrator and the intruders in the first client. The other clients are visitors.
func workAccess(s *Session) {
	if s.index > 0 {
		for last := map[string]*lastSeen{}; s.Next(); {
			s.switchUser()
			s.visit(visitKinds, last)
		}
		return
	}
	s.misbehavior = misbehavior{} // abandoned requests would make permission changes too rare
	a := &administrator{
		Session:     s,
		rival:       s.visitor(s.ctx, rivalSlot),
		secondAdmin: s.visitor(s.ctx, secondAdminSlot),
		readable:    visitKeys[0],
	}
	defer a.rival.client.Close()
	defer a.secondAdmin.client.Close()
	intruders := s.startIntruders()
	defer intruders.stop()
	// A restore would remove the token, and visitors would use up their steps.
	outlive := !s.env.Restores && s.env.Operations == 0
	for ready := false; s.Next(); {
		switch {
		case !ready || s.oneIn(prepareOneIn):
			if ready = s.prepare(); ready {
				// Random changes alone would leave the visitor without permissions most of the time.
				s.change(putRole(access.RoleRequest{
					Role:  jepsen.Visitor,
					Grant: access.Keys([]string{"/access/a*"}, visitKeys[:1]),
				}))
			}
		case outlive: // first, because it takes several seconds, and a fault would end the stream
			outlive = false
			a.useTokenPastExpiry()
		case s.oneIn(openOneIn):
			intruders.reopen()
			ready = false
		case s.oneIn(revokeOneIn):
			intruders.revoke()
		default:
			for range 1 + s.rng.IntN(changesPerStep) {
				a.race(s.drawChange())
			}
			if s.oneIn(2) {
				a.revokeDuringWatch()
			}
		}
	}
}

// visitor returns a new session with the visitor's credentials.
func (s *Session) visitor(ctx context.Context, place int) *Session {
	v := newSession(ctx, &Workload{Name: AccessWorkload}, s.env, s.index+place*jepsen.ProcessStride)
	v.client.User = jepsen.Visitor
	v.tokens = s.tokens
	v.misbehavior = misbehavior{}
	return v
}

// drawChange returns a random, possibly invalid, auth API request. It never affects the worker user or root's password.
func (s *Session) drawChange() jepsen.Operation {
	role := pick(s, visitRoles)
	user := jepsen.Visitor
	userRole := []string{pick(s, visitRoles)}
	if s.oneIn(2) {
		user = jepsen.Manager
		userRole = []string{pick(s, []string{jepsen.Root, jepsen.Root, jepsen.Root, jepsen.ExtraRole})}
	}
	method, path, body := access.Draw(s.rng, access.Subjects{
		Role:      role,
		User:      user,
		UserRoles: userRole,
		Password:  pick(s, []string{user, jepsen.OtherPassword}),
		TokenID:   s.tokens.Pick(s.rng).ID,
	})
	if method == "DELETE" {
		return jepsen.Operation{Op: jepsen.DeleteAccess, Key: path}
	}
	return accessRequest(jepsen.Kind(strings.ToLower(method)+"-access"), path, body)
}

// race performs the auth change o while the rival accesses keys and, sometimes, a second administrator makes another
// change.
func (a *administrator) race(o jepsen.Operation) {
	var wg sync.WaitGroup
	wg.Go(func() {
		a.rival.sleep(time.Duration(a.rival.rng.Int64N(int64(rivalDelay))))
		a.tryAccess()
	})
	if d := a.secondAdmin; d.oneIn(3) {
		d.move()
		d.manageAs(pick(d, []string{jepsen.Root, jepsen.Manager, jepsen.Manager + ":" + jepsen.OtherPassword, tokenPrefix}))
		wg.Go(func() { d.change(d.drawChange()) })
	}
	a.change(o)
	wg.Wait()
	a.tryAccess()
}

// tryAccess sends one request as the rival. The rival tends to keep valid credentials and to stay with the member that has
// cached them.
func (a *administrator) tryAccess() {
	r := a.rival
	if r.oneIn(4) {
		r.move()
	}
	switch o := r.visit(rivalKinds, map[string]*lastSeen{}); {
	case o.Denied() && r.oneIn(2), r.oneIn(8):
		r.switchUser()
	case o.Outcome == jepsen.OK && o.Op.Reads() && slices.Contains(visitKeys, o.Key):
		a.readable = o.Key
	}
}

// watchAndWrite starts a watch on key with the given credentials, calls during, and then writes the key while the watch is
// still open.
func (a *administrator) watchAndWrite(k jepsen.Kind, key, user string, token Token, during func()) {
	ctx, stop := context.WithCancel(a.ctx)
	l := a.visitor(ctx, listenerSlot)
	l.client.User = user
	l.client.Token = token
	l.client.WatchTimeout = 2 * a.env.WatchTimeout
	var wg sync.WaitGroup
	wg.Go(func() { l.perform(jepsen.Operation{Op: k, Key: key}) })
	a.sleep(watchSettleTime)
	during()
	a.perform(jepsen.Operation{Op: jepsen.Write, Key: key, Arg: a.uniqueValue()})
	a.sleep(watchSettleTime)
	stop()
	wg.Wait()
	l.client.Close()
}

// revokeDuringWatch revokes a permission of the rival during a watch, which must not receive the next event.
func (a *administrator) revokeDuringWatch() {
	c := a.rival.client
	role := pick(a.Session, visitRoles)
	ways := []jepsen.Operation{
		putRole(access.RoleRequest{Role: role, Revoke: access.Keys(access.Patterns, nil)}),
		{Op: jepsen.DeleteAccess, Key: "/roles/" + role},
	}
	if c.Token.Text != "" {
		ways = append(ways, jepsen.Operation{Op: jepsen.DeleteAccess, Key: "/tokens/" + c.Token.ID})
	} else {
		ways = append(ways, revocations(jepsen.Visitor, role, c.User)...)
	}
	a.watchAndWrite(pick(a.Session, []jepsen.Kind{jepsen.Watch, jepsen.Stream}), a.readable, c.User, c.Token,
		func() { a.change(pick(a.Session, ways)) })
}

// revocations returns alternative requests that each deprive user's credentials of role: changing the password,
// revoking the role, or deleting the user.
func revocations(user, role, credentials string) []jepsen.Operation {
	password := jepsen.OtherPassword
	if credentials != user {
		password = user
	}
	return []jepsen.Operation{
		putUser(access.UserRequest{User: user, Password: password}),
		putUser(access.UserRequest{User: user, Revoke: []string{role}}),
		{Op: jepsen.DeleteAccess, Key: "/users/" + user},
	}
}

// useTokenPastExpiry streams and reads with a token until well after its expiration. It changes no permissions in the
// meantime, because every change makes members reauthorize their watches.
func (a *administrator) useTokenPastExpiry() {
	token := a.createToken(access.TokenRequest{Role: jepsen.Worker, TTL: 1})
	key := visitKeys[0]
	if token.Text == "" {
		return
	}
	a.watchAndWrite(jepsen.Stream, key, "", token, func() {
		a.sleep(2*time.Second + wallTolerance) // the expiration is rounded up to whole seconds
		a.perform(jepsen.Operation{Op: jepsen.Write, Key: key, Arg: a.uniqueValue()})
		a.rival.client.Token = token
		a.tryAccess()
		a.sleep(expiryDelay + watchSettleTime)
	})
}

var (
	rivalKinds = []weightedKind{
		{kind: jepsen.Write, weight: 20},
		{kind: jepsen.Create, weight: 3},
		{kind: jepsen.Update, weight: 3},
		{kind: jepsen.CAS, weight: 5},
		{kind: jepsen.InOrder, weight: 4},
		{kind: jepsen.Delete, weight: 3},
		{kind: jepsen.RemoveAll, weight: 3},
		{kind: jepsen.MakeDir, weight: 5},
		{kind: jepsen.Refresh, weight: 5},
		{kind: jepsen.Read, weight: 10},
		{kind: jepsen.LocalRead, weight: 20},
		{kind: jepsen.List, weight: 4},
		{kind: jepsen.LocalList, weight: 6},
	}
	visitKinds = append([]weightedKind{
		{kind: jepsen.Watch, weight: 6},
		{kind: jepsen.Stream, weight: 6},
		{kind: jepsen.Head, weight: 2},
	}, rivalKinds...)
	// visitors lists the visitors' credentials, repeated by weight. tokenPrefix stands for a recent token.
	visitors = []string{
		jepsen.Visitor, jepsen.Visitor, jepsen.Visitor, jepsen.Visitor + ":" + jepsen.OtherPassword,
		jepsen.Visitor + ":" + jepsen.OtherPassword, tokenPrefix,
		tokenPrefix, tokenPrefix, jepsen.Worker, "", "", jepsen.UnknownUser,
	}
)

// switchUser picks random credentials for key requests.
func (s *Session) switchUser() {
	s.client.User = pick(s, visitors)
	s.client.Token = (Token{})
	if s.client.User == tokenPrefix {
		s.client.Token = s.tokens.Pick(s.rng)
	}
}

// manageAs sets the credentials for management requests. tokenPrefix stands for a recent token.
func (s *Session) manageAs(user string) {
	s.client.Manager = user
	if user == tokenPrefix {
		s.client.Token = s.tokens.Pick(s.rng)
		s.client.Manager = s.client.Token.User()
	}
}

// visit performs one random operation. last holds the last observed state of each key.
func (s *Session) visit(kinds []weightedKind, last map[string]*lastSeen) jepsen.Operation {
	o := jepsen.Operation{Op: s.choose(kinds), Key: pick(s, visitKeys)}
	onDir := slices.Contains([]jepsen.Kind{jepsen.InOrder, jepsen.RemoveAll, jepsen.MakeDir, jepsen.List, jepsen.LocalList}, o.Op) ||
		(o.Op.Reads() || o.Op == jepsen.Refresh) && s.oneIn(2)
	if onDir {
		o.Key = pick(s, visitDirs)
	}
	if (onDir && (o.Op.Reads() || o.Op == jepsen.InOrder) || o.Op == jepsen.LocalRead) && o.Op != jepsen.Head && s.oneIn(3) {
		o.Variants = trailingSlash
	}
	if last[o.Key] == nil {
		last[o.Key] = &lastSeen{}
	}
	switch {
	case o.Op.Watches():
		o.Recursive = onDir
		if s.latest > 0 && s.oneIn(4) {
			o.WaitIndex = s.latest - min(s.rng.Uint64N(20), s.latest-1)
		}
	case o.Op == jepsen.Refresh, o.Op == jepsen.MakeDir && s.oneIn(2):
		o.TTL = 60
	case o.Op == jepsen.CAS && !s.condition(&o, *last[o.Key]):
		o.Prev = "guess"
	}
	if writes(o.Op) {
		o.Arg = s.uniqueValue()
	}
	o = s.do(o)
	last[o.Key].learn(&o)
	return o
}

// CreateUsers creates the users required by Env.Users and enables authentication. It retries until ctx is done.
func CreateUsers(ctx context.Context, env jepsen.Env) error {
	env.Clients = 1
	env.Users = true
	if err := env.Complete(); err != nil {
		return err
	}
	s := newSession(ctx, &Workload{Name: AccessWorkload}, &env, 0)
	defer s.client.Close()
	for !s.prepare() && s.sleep(finalPause) {
	}
	return errors.Join(env.Recorder.Err(), ctx.Err())
}
