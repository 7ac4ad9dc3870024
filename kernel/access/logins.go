package access

import (
	"cmp"
	"encoding/binary"
	"strings"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/internal/wire"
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
	Deadline clustertime.Time
}

// Logins is an immutable set of logins.
type Logins struct {
	byToken sorted.Map[string, *Login]
}

// Get returns the login with this token hash, or nil. The caller must not modify it.
func (l *Logins) Get(tokenHash string) *Login {
	login, _ := l.byToken.Get(tokenHash)
	return login
}

// All returns the logins, sorted by token hash. The caller must not modify them.
func (l *Logins) All() []*Login { return l.byToken.Values() }

// LoginTable holds the logins of a state. It is not safe for concurrent use; see [LoginTable.View].
type LoginTable struct {
	byToken   sorted.Map[string, *Login]
	deadlines clustertime.Queue[string] // token hashes
	byUser    sorted.Set[*Login]        // by user, deadline and token hash
	counts    sorted.Map[string, int]   // by user
	cached    *Logins                   // nil if the table has changed since the last view
}

// NewLoginTable returns an empty table.
func NewLoginTable() *LoginTable {
	less := func(a, b *Login) bool {
		return cmp.Or(
			strings.Compare(a.User, b.User),
			cmp.Compare(a.Deadline, b.Deadline),
			strings.Compare(a.TokenHash, b.TokenHash),
		) < 0
	}
	return &LoginTable{
		byToken:   sorted.NewMap[string, *Login](),
		deadlines: clustertime.NewQueue[string](),
		byUser:    sorted.NewSet(less),
		counts:    sorted.NewMap[string, int](),
	}
}

// Copy returns an independent copy in O(1).
func (t *LoginTable) Copy() *LoginTable {
	return &LoginTable{
		byToken:   t.byToken.Copy(),
		deadlines: t.deadlines.Copy(),
		byUser:    t.byUser.Copy(),
		counts:    t.counts.Copy(),
	}
}

// Deadlines returns the token hashes of the logins. The caller must not modify the queue.
func (t *LoginTable) Deadlines() clustertime.Queue[string] { return t.deadlines }

// View returns the current logins in O(1). The result is safe for concurrent use while the table changes.
func (t *LoginTable) View() *Logins {
	if t.cached == nil {
		t.cached = &Logins{byToken: t.byToken.Copy()}
	}
	return t.cached
}

// Put adds or replaces a login. If the table is full, it evicts another login first.
func (t *LoginTable) Put(l *Login) {
	t.Remove(l.TokenHash)
	if t.byToken.Len() >= MaxLogins {
		t.Remove(t.loginToEvict().TokenHash)
	}
	t.byToken.Set(l.TokenHash, l)
	t.deadlines.Add(l.TokenHash, l.Deadline)
	t.byUser.Set(l)
	t.adjustCount(l.User, 1)
}

// Remove removes the login with this token hash, if there is one.
func (t *LoginTable) Remove(tokenHash string) {
	l, ok := t.byToken.Delete(tokenHash)
	if !ok {
		return
	}
	t.deadlines.Remove(tokenHash, l.Deadline)
	t.byUser.Delete(l)
	t.adjustCount(l.User, -1)
}

// adjustCount records that a user has gained or lost a login, which makes the cached view stale. Users without logins
// have no count.
func (t *LoginTable) adjustCount(user string, change int) {
	t.cached = nil
	n, _ := t.counts.Delete(user)
	if n+change > 0 {
		t.counts.Set(user, n+change)
	}
}

// loginToEvict returns the login to evict from a full table. It picks from the user with the most logins, so that one
// user cannot log out the others.
func (t *LoginTable) loginToEvict() *Login {
	busiestUser := ""
	mostLogins := 0
	t.counts.Scan(func(user string, logins int) bool {
		if logins > mostLogins {
			busiestUser = user
			mostLogins = logins
		}
		return true
	})

	// The logins of a user are sorted by deadline, so the first one is the next to expire.
	var victim *Login
	t.byUser.Ascend(&Login{User: busiestUser}, func(login *Login) bool {
		victim = login
		return false
	})
	return victim
}

// Shift moves every deadline by the same amount, to compensate for a jump in cluster time.
func (t *LoginTable) Shift(by clustertime.Time) {
	for _, l := range t.byToken.Values() {
		t.Put(&Login{TokenHash: l.TokenHash, User: l.User, Password: l.Password, Deadline: max(l.Deadline+by, 0)})
	}
}

// AppendLogin appends the encoding of a login, as used in snapshots.
func AppendLogin(b []byte, l *Login) []byte {
	b = wire.AppendString(b, l.TokenHash)
	b = wire.AppendString(b, l.User)
	b = wire.AppendString(b, l.Password)
	return binary.AppendUvarint(b, uint64(l.Deadline))
}

// Load decodes the next login of a snapshot and adds it. It fails r unless the logins are sorted by token hash.
func (t *LoginTable) Load(r *wire.Reader) {
	l := &Login{
		TokenHash: r.String(wire.MaxNameBytes),
		User:      r.String(wire.MaxNameBytes),
		Password:  r.String(wire.MaxNameBytes),
		Deadline:  r.Time(clustertime.MaxDeadline),
	}
	if last, _, ok := t.byToken.Max(); ok && l.TokenHash <= last {
		r.Fail("order of logins")
	}
	t.Put(l)
}
