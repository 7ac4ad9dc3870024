package kernel

import (
	"encoding/binary"
	"slices"
	"strings"
)

const (
	// LoginTTL is the cluster time after which a login expires unless it is renewed.
	LoginTTL = 600 * Second
	// MaxLogins is the maximum number of logins. A further one replaces the oldest login of the user who has the most.
	MaxLogins = 16384
)

// Login records that a user has presented a password, and may present a token instead from now on. Logins are separate
// from [Access], because a change of Access.Revision fails the commands that are in flight. They do not count against
// the quota, so that users can log in to a full store, and a restore leaves them unchanged.
type Login struct {
	// TokenHash is the hash of the token, opaque to the state machine.
	TokenHash string
	// User is the user's name, and Password the value of [User.Password] that was verified. The login is valid only while
	// the user has this password.
	User, Password string
	// Deadline is the cluster time at which the login expires.
	Deadline Time
}

// Logins is an immutable table of logins.
type Logins struct {
	list []*Login // sorted by TokenHash
	next Time     // the earliest deadline, or 0 if list is empty
}

var noLogins = new(Logins)

func newLogins(list []*Login) *Logins {
	l := &Logins{list: list}
	for _, login := range list {
		l.observe(login.Deadline)
	}
	return l
}

func (l *Logins) observe(deadline Time) {
	if l.next == 0 || deadline < l.next {
		l.next = deadline
	}
}

func compareLogin(l *Login, tokenHash string) int { return strings.Compare(l.TokenHash, tokenHash) }

// Get returns the login with this token hash, or nil. The caller must not modify it.
func (l *Logins) Get(tokenHash string) *Login {
	if found := lookup(l.list, tokenHash, compareLogin); found != nil {
		return *found
	}
	return nil
}

func (l *Logins) without(remove func(*Login) bool) *Logins {
	return newLogins(slices.DeleteFunc(slices.Clone(l.list), remove))
}

// victim returns the login to evict from a full table. One user therefore cannot log out the others.
func (l *Logins) victim() (victim *Login) {
	counts := map[string]int{}
	for _, login := range l.list {
		counts[login.User]++
	}
	for _, login := range l.list {
		if victim == nil || counts[login.User] > counts[victim.User] || login.User == victim.User && login.Deadline < victim.Deadline {
			victim = login
		}
	}
	return victim
}

// PutLogin creates a login, or restarts the [LoginTTL] of an existing one. The fields are those of [Login].
type PutLogin struct{ TokenHash, User, Password string }

func (*PutLogin) opcode() opcode { return opPutLogin }

func (p *PutLogin) fields(c *codec) {
	c.text("token hash", &p.TokenHash, MaxNameBytes)
	c.text("user", &p.User, MaxNameBytes)
	c.text("password hash", &p.Password, MaxNameBytes)
}

func (p *PutLogin) apply(s *State) Result {
	if len(s.logins.list) >= MaxLogins && s.logins.Get(p.TokenHash) == nil {
		victim := s.logins.victim()
		s.logins = s.logins.without(func(l *Login) bool { return l == victim })
	}
	login := &Login{p.TokenHash, p.User, p.Password, s.clock.now + LoginTTL}
	s.logins = newLogins(upsert(s.logins.list, login, login.TokenHash, compareLogin))
	return Result{}
}

// at returns the table without the logins that have expired.
func (l *Logins) at(now Time) *Logins {
	if l.next == 0 || l.next > now {
		return l
	}
	return l.without(func(login *Login) bool { return login.Deadline <= now })
}

// shifted returns the table with every deadline moved by the same amount, for a jump of the cluster time.
func (l *Logins) shifted(by Time) *Logins {
	list := make([]*Login, len(l.list))
	for i, old := range l.list {
		list[i] = &Login{old.TokenHash, old.User, old.Password, max(old.Deadline+by, 1)}
	}
	return newLogins(list)
}

func appendLogin(b []byte, l *Login) []byte {
	return binary.AppendUvarint(appendString(appendString(appendString(b, l.TokenHash), l.User), l.Password), uint64(l.Deadline))
}

// load adds the next login of a snapshot to a table that is not shared yet.
func (l *Logins) load(r *reader) {
	login := &Login{r.string(MaxNameBytes, true), r.string(MaxNameBytes, true), r.string(MaxNameBytes, true), r.time(maxDeadline)}
	if n := len(l.list); login.Deadline == 0 || n >= MaxLogins || n > 0 && login.TokenHash <= l.list[n-1].TokenHash {
		r.fail("a login")
	}
	l.list = append(l.list, login)
	l.observe(login.Deadline)
}
