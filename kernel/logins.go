package kernel

import (
	"cmp"
	"encoding/binary"
	"strings"

	"holdfast/kernel/sorted"
)

// MaxLogins is the maximum number of logins. At the limit, a new login evicts the oldest login of the user with the
// most logins.
const MaxLogins = 16384

// Login records a successful password authentication, after which the user can authenticate with a token. Logins are
// separate from [Access], because a change of Access.Revision fails the commands that are in flight. They do not count
// against the quota, so that users can log in to a full store, and a restore leaves them unchanged.
type Login struct {
	// TokenHash is the hash of the token, opaque to the state machine.
	TokenHash string
	// User is the user's name, and Password the value of [User.Password] that was verified. The login is valid only
	// while the user has this password.
	User, Password string
	// Deadline is the cluster time at which the login expires.
	Deadline Time
}

// Logins is an immutable set of logins.
type Logins struct{ byToken sorted.Map[string, *Login] }

// Get returns the login with this token hash, or nil. The caller must not modify it.
func (l *Logins) Get(tokenHash string) *Login {
	login, _ := l.byToken.Get(tokenHash)
	return login
}

// loginTable holds the logins of a state.
type loginTable struct {
	byToken       sorted.Map[string, *Login]
	queue, byUser sorted.Set[*Login]      // by deadline, and by user and deadline
	counts        sorted.Map[string, int] // by user
	cached        *Logins                 // nil if the table has changed since the last view
}

func newLoginTable() loginTable {
	byDeadline := func(a, b *Login) int {
		return cmp.Or(cmp.Compare(a.Deadline, b.Deadline), strings.Compare(a.TokenHash, b.TokenHash))
	}
	return loginTable{
		byToken: sorted.NewMap[string, *Login](), counts: sorted.NewMap[string, int](),
		queue: sorted.NewSet(func(a, b *Login) bool { return byDeadline(a, b) < 0 }),
		byUser: sorted.NewSet(func(a, b *Login) bool {
			return cmp.Or(strings.Compare(a.User, b.User), byDeadline(a, b)) < 0
		}),
	}
}

func (t *loginTable) copy() loginTable {
	return loginTable{byToken: t.byToken.Copy(), queue: t.queue.Copy(), byUser: t.byUser.Copy(), counts: t.counts.Copy()}
}

func (t *loginTable) view() *Logins {
	if t.cached == nil {
		t.cached = &Logins{byToken: t.byToken.Copy()}
	}
	return t.cached
}

// put adds or replaces a login.
func (t *loginTable) put(l *Login) {
	if old, ok := t.byToken.Get(l.TokenHash); ok {
		t.remove(old)
	} else if t.byToken.Len() >= MaxLogins {
		t.remove(t.victim())
	}
	t.byToken.Set(l.TokenHash, l)
	t.queue.Set(l)
	t.byUser.Set(l)
	t.count(l.User, 1)
}

func (t *loginTable) remove(l *Login) {
	t.byToken.Delete(l.TokenHash)
	t.queue.Delete(l)
	t.byUser.Delete(l)
	t.count(l.User, -1)
}

func (t *loginTable) count(user string, change int) {
	t.cached = nil
	if n, _ := t.counts.Delete(user); n+change > 0 {
		t.counts.Set(user, n+change)
	}
}

// victim returns the login to evict from a full table. It picks from the user with the most logins, so that one user
// cannot log out the others.
func (t *loginTable) victim() (victim *Login) {
	var first Login
	most := 0
	t.counts.Scan(func(user string, n int) bool {
		if n > most {
			first.User = user
			most = n
		}
		return true
	})
	t.byUser.Ascend(&first, func(l *Login) bool { victim = l; return false })
	return victim
}

func (t *loginTable) expire(now Time) {
	for l, ok := t.queue.Min(); ok && l.Deadline <= now; l, ok = t.queue.Min() {
		t.remove(l)
	}
}

// shift moves every deadline by the same amount, to compensate for a jump in cluster time.
func (t *loginTable) shift(by Time) {
	for _, l := range t.byToken.Values() {
		t.put(&Login{TokenHash: l.TokenHash, User: l.User, Password: l.Password, Deadline: max(l.Deadline+by, 0)})
	}
}

// PutLogin creates a login, or renews an existing one.
type PutLogin struct {
	// TokenHash, User and Password are as in [Login].
	TokenHash, User, Password string
	// TTL is the cluster time after which the login expires unless it is renewed. It is at most MaxTTLSeconds.
	TTL Time
}

func (*PutLogin) opcode() opcode { return opPutLogin }

func (p *PutLogin) fields(c *codec) {
	c.text("token hash", &p.TokenHash, MaxNameBytes)
	c.text("user", &p.User, MaxNameBytes)
	c.text("password hash", &p.Password, MaxNameBytes)
	number(c, &p.TTL)
	c.require(p.TTL > 0 && p.TTL <= MaxTTLSeconds*Second, "TTL of a login")
}

func (p *PutLogin) apply(s *State) Result {
	s.logins.put(&Login{TokenHash: p.TokenHash, User: p.User, Password: p.Password, Deadline: s.clock.now + p.TTL})
	return Result{}
}

func appendLogin(b []byte, l *Login) []byte {
	return binary.AppendUvarint(appendString(appendString(appendString(b, l.TokenHash), l.User), l.Password),
		uint64(l.Deadline))
}

// load adds the next login of a snapshot.
func (t *loginTable) load(r *reader) {
	l := &Login{
		TokenHash: r.string(MaxNameBytes, true),
		User:      r.string(MaxNameBytes, true),
		Password:  r.string(MaxNameBytes, true),
		Deadline:  r.time(maxDeadline),
	}
	if last, _, ok := t.byToken.Max(); ok && l.TokenHash <= last {
		r.fail("order of logins")
	}
	t.put(l)
}
