package jepsen

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// RightsWorkload is the name of the workload that makes users and roles, and changes their rights.
const RightsWorkload = "rights"

// The chances of the client that changes rights, before a step: one in so many.
const (
	prepareOneIn  = 8 // to make all users and roles anew, because a restore may have taken them away
	openOneIn     = 8 // to disable authentication for a while
	revokeOneIn   = 6 // to revoke a token with the role root
	tokenOneIn    = 4 // to make a token for the visitor, or to revoke it
	overhearOneIn = 3 // to take a right away from a watch
)

const (
	// changesAtOnce is how many rights change in one step, at most.
	changesAtOnce = 4
	// rivalPlace and listenerPlace give the visitors that the first client sends along process numbers of their own, see
	// Places.
	rivalPlace    = 10
	listenerPlace = 11
	// overhearFor is how long a watch lasts before its right is taken away, and after the next event.
	overhearFor = 30 * time.Millisecond
)

// rivalDelay is how long after a change of rights begins the visitor uses them, at most.
const rivalDelay = 8 * time.Millisecond

// preparations makes all users and roles and switches authentication on. What there is already is refused, and stays
// as it is. The last one comes last, so that nobody is locked out in between.
var preparations = []Operation{
	putUser(Root, Root),
	{Op: PutAccess, Key: "/roles/" + worker, Arg: `{"role":"worker","permissions":{"kv":{"read":["/*"],"write":["/*"]}}}`},
	putUser(worker, worker),
	{Op: PutAccess, Key: "/roles/" + visitor, Arg: `{"role":"visitor"}`},
	putUser(visitor, visitor),
	{Op: PutAccess, Key: "/roles/guest", Arg: `{"role":"guest","permissions":{"kv":{"read":["/rights/a"],"write":null}}}`},
	{Op: PutAccess, Key: "/enable"},
}

func putUser(name, role string) Operation {
	return Operation{Op: PutAccess, Key: "/users/" + name, Arg: fmt.Sprintf(`{"user":%q,"password":%q,"roles":[%q]}`, name, name, role)}
}

// prepare makes all users and roles. It returns false if a member did not answer.
func (s *session) prepare() bool {
	for _, o := range preparations {
		if o = s.perform(o); o.Outcome != OK && (o.Status < 400 || o.Status >= 500) {
			s.moveAway()
			return false
		}
	}
	return true
}

// prepareFor tries prepare until some member has answered everything, or the time is up.
func (s *session) prepareFor(patience time.Duration) {
	for until := s.env.Now() + int64(patience); s.err == nil && !s.prepare() && s.env.Now() < until && s.sleep(finalPause); {
	}
}

// right is a part of the tree, with a key in it, that the visitor may use at times.
type right struct {
	pattern, key string
	readOnly     bool
}

var rights = []right{
	{pattern: "/rights/a", key: "/rights/a"},
	{pattern: "/rights/d*", key: "/rights/d/a"},
	{pattern: "/rights/r*", key: "/rights/r/a", readOnly: true},
	{pattern: "/rights*", key: "/rights/b"}, // all of them
}

// change returns the operation that gives the right to the visitor's role, or takes it away. Whoever may write a key may
// read it, too.
func (r *right) change(grant bool) Operation {
	what, write := "revoke", fmt.Sprintf("[%q]", r.pattern)
	if grant {
		what = "grant"
	}
	if r.readOnly {
		write = "null"
	}
	return Operation{Op: PutAccess, Key: "/roles/" + visitor, Arg: fmt.Sprintf(`{"role":"visitor",%q:{"kv":{"read":[%q],"write":%s}}}`, what, r.pattern, write)}
}

// workRights gives rights and takes them away, with the first client, which also runs the intruders. The others try what the
// visitor may do, and what it may not.
func workRights(s *session) {
	if s.index > 0 {
		s.visit()
		return
	}
	rival := s.visitor(s.ctx, rivalPlace)
	defer rival.client.Close()
	s.careless = careless{} // who hangs up changes little
	intruders := s.startIntruders()
	ready, granted := false, make([]bool, len(rights))
	for s.next() {
		switch {
		case !ready || s.oneIn(prepareOneIn):
			ready = s.prepare()
		case s.oneIn(openOneIn):
			intruders.reopen()
			ready = false
		case s.oneIn(revokeOneIn):
			intruders.revoke()
		case s.oneIn(tokenOneIn):
			s.changeToken(rival)
		default:
			for n := 1 + s.rng.IntN(changesAtOnce); ready && n > 0; n-- {
				i := s.rng.IntN(len(rights))
				if granted[len(rights)-1] { // it hides all others
					i = len(rights) - 1
				}
				if granted[i] = !granted[i]; !granted[i] && s.oneIn(overhearOneIn) {
					s.overhear(&rights[i])
					continue
				}
				ready = s.whileUsed(rights[i].change(granted[i]), &rights[i], rival).Outcome != Fail // there may be other users and roles then
			}
		}
	}
	s.err = errors.Join(s.err, rival.err, intruders.stop())
}

// visitor returns another client, which is the visitor.
func (s *session) visitor(ctx context.Context, place int) *session {
	v := newSession(ctx, &workload{name: RightsWorkload}, s.env, s.index+place*Places)
	v.client.User, v.careless = visitor, careless{}
	return v
}

// overhear takes a right away while the visitor watches a key with it. Then it changes the key, which the visitor must not
// learn.
func (s *session) overhear(r *right) {
	ctx, stop := context.WithCancel(s.ctx)
	listener := s.visitor(ctx, listenerPlace)
	var wg sync.WaitGroup
	wg.Go(func() { listener.perform(Operation{Op: []Kind{Watch, Stream}[s.values%2], Key: r.key}) })
	s.sleep(overhearFor)
	s.perform(r.change(false))
	s.perform(Operation{Op: Write, Key: r.key, Arg: s.fresh()})
	s.sleep(overhearFor)
	stop()
	wg.Wait()
	listener.client.Close()
	s.err = errors.Join(s.err, listener.err)
}

// whileUsed changes users and roles while the rival uses a right.
func (s *session) whileUsed(o Operation, r *right, rival *session) Operation {
	var wg sync.WaitGroup
	wg.Go(func() { rival.use(r) })
	o = s.perform(o)
	wg.Wait()
	if o.Outcome != OK && o.Status == 0 {
		s.moveAway()
	}
	return o
}

// changeToken makes a token for the rival, or revokes the one that it has while it uses it.
func (s *session) changeToken(rival *session) {
	if token := &rival.client.Token; token.Text != "" {
		s.whileUsed(Operation{Op: DeleteAccess, Key: "/tokens/" + token.ID}, &rights[s.rng.IntN(len(rights))], rival)
		*token = Token{}
	} else {
		*token = s.createToken(visitor)
	}
}

// createToken returns a new token with a role, or the zero value if that fails.
func (s *session) createToken(role string) Token {
	if s.perform(Operation{Op: PostAccess, Key: "/tokens", Arg: fmt.Sprintf(`{"role":%q}`, role)}).Outcome != OK {
		return Token{}
	}
	return s.client.Made
}

// use uses a right while it changes.
func (s *session) use(r *right) {
	s.move()
	s.sleep(time.Duration(s.rng.Int64N(int64(rivalDelay))))
	o := Operation{Op: s.choose([]chosen{{Write, 6}, {Read, 1}, {LocalRead, 1}}), Key: r.key}
	if o.Op == Write {
		o.Arg = s.fresh()
	}
	s.perform(o)
}

var visitKinds = []chosen{
	{Write, 20}, {CAS, 6}, {Create, 5}, {InOrder, 3}, {Delete, 4}, {RemoveAll, 2}, {Read, 14}, {LocalRead, 14}, {List, 6}, {LocalList, 6}, {Watch, 8}, {Stream, 12},
}

var visitPaths = []string{"/rights/a", "/rights/b", "/rights/d/a", "/rights/d/b", "/rights/r/a"}

// visitors says how often a client is who.
var visitors = []string{visitor, visitor, visitor, visitor, visitor, worker, worker, worker, "", absent}

// visit reads, changes and watches keys as one user after the other.
func (s *session) visit() {
	last := map[string]*seen{}
	for s.next() {
		s.client.User = pick(s, visitors)
		o := Operation{Op: s.choose(visitKinds), Key: pick(s, visitPaths)}
		switch o.Op {
		case InOrder, RemoveAll, List, LocalList:
			o.Key = pick(s, []string{"/rights", "/rights/d", "/rights/r"})
		case Watch, Stream:
			if o.Recursive = s.oneIn(2); o.Recursive {
				o.Key = pick(s, []string{"/rights", "/rights/d", "/rights/r"})
			}
			if s.latest > 0 && s.oneIn(4) {
				o.WaitIndex = s.latest - min(s.rng.Uint64N(20), s.latest-1)
			}
		}
		if last[o.Key] == nil {
			last[o.Key] = &seen{}
		}
		if o.Op == CAS && !s.condition(&o, *last[o.Key]) {
			o.Op = Create
		}
		if writes(o.Op) {
			o.Arg = s.fresh()
		}
		o = s.do(o)
		last[o.Key].learn(&o)
	}
}
