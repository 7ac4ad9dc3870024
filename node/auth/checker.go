package auth

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"maps"
	"runtime"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/singleflight"

	"holdfast/kernel"
	"holdfast/node/replica"
	"holdfast/transport/fair"
)

var (
	// ErrWrong says that a user does not exist, that the password is another one, or that the header cannot be
	// read. It does not say which.
	ErrWrong = errors.New("insufficient credentials")
	// ErrBusy says that too many passwords wait to be checked.
	ErrBusy = errors.New("too many password checks in progress: the request was not processed; try again")
)

const (
	// maxRunning is how many hashes are computed at the same time.
	maxRunning = 2
	// MaxWaiting limits the requests that wait until their password is checked.
	MaxWaiting = 1024
	// MaxWaitingPerClient limits the waiting requests of one client.
	MaxWaitingPerClient = 64
)

// Checker checks credentials. Its methods may be called from any goroutine.
type Checker struct {
	key   [sha256.Size]byte // random; the memory of this process has no other hash of a password that is fast to guess
	turns fair.Queue
	// checks are under way, each for all requests with the same header.
	checks singleflight.Group

	mu       sync.RWMutex
	verified map[[sha256.Size]byte]Identity // what headers have proved; worth nothing once the user has another hash
}

// NewChecker returns a checker that remembers nothing.
func NewChecker() *Checker {
	running := max(1, min(maxRunning, runtime.GOMAXPROCS(0)/2)) // leaves half of the CPUs to other requests
	c := &Checker{
		turns:    fair.Queue{Running: running, Waiting: MaxWaiting, WaitingPerClient: MaxWaitingPerClient},
		verified: map[[sha256.Size]byte]Identity{},
	}
	_, _ = rand.Read(c.key[:]) // never fails
	return c
}

// Waiting returns the number of requests that wait until their password is checked.
func (c *Checker) Waiting() replica.Gauge {
	waiting, rejected := c.turns.Load()
	return replica.Gauge{Now: uint64(waiting), Limit: MaxWaiting, Refused: rejected}
}

// Hash returns the hash under which a password is stored. client is the address that asks for it.
func (c *Checker) Hash(password string, client fair.Client) (string, error) {
	if !c.turns.Acquire(client) {
		return "", ErrBusy
	}
	defer c.turns.Release()
	return hashOf(password), nil
}

// Identify returns whose name and password, or whose token, an Authorization header has. Without one it is a guest.
func (c *Checker) Identify(a *kernel.Access, authorization []byte, client fair.Client) (Identity, error) {
	if len(authorization) == 0 {
		return Identity{}, nil
	}
	if token, ok := tokenIn(authorization); ok {
		return checkToken(a, token)
	}
	// If a cached password succeeded while all others fail immediately, a client could guess without paying for hashes.
	if c.turns.Rejects(client) {
		return Identity{}, ErrBusy
	}
	sum := c.sum(authorization)
	if user, ok := c.remembered(a, sum); ok {
		return user, nil
	}
	name, password, ok := parseBasic(authorization)
	if !ok {
		return Identity{}, ErrWrong
	}
	// Many spellings of a header have the same meaning. Only the usual one is cached, so a user has one entry.
	sum = c.sum(base64.StdEncoding.AppendEncode([]byte("Basic "), []byte(name+":"+password)))
	if user, ok := c.remembered(a, sum); ok {
		return user, nil
	}
	// Clients that begin together with the same password wait for one check.
	check := strconv.FormatUint(a.Revision, 10) + " " + string(sum[:])
	user, err, _ := c.checks.Do(check, func() (any, error) {
		if !c.turns.Acquire(client) {
			return Identity{}, ErrBusy
		}
		defer c.turns.Release()
		if user, ok := c.remembered(a, sum); ok { // an earlier check has ended meanwhile
			return user, nil
		}
		return c.verify(a, name, password, sum)
	})
	return user.(Identity), err
}

// verify compares a password with that of a user, and remembers the sum of the header if it is right.
func (c *Checker) verify(a *kernel.Access, name, password string, sum [sha256.Size]byte) (Identity, error) {
	u, hash := a.User(name), unknownUser
	if u != nil {
		hash = u.Password
	}
	if !matches(hash, password) || u == nil {
		return Identity{}, ErrWrong
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.verified, func(_ [sha256.Size]byte, old Identity) bool { return !old.hasPassword(a) })
	user := Identity{name: u.Name, hash: u.Password}
	c.verified[sum] = user
	return user, nil
}

func (c *Checker) remembered(a *kernel.Access, sum [sha256.Size]byte) (user Identity, ok bool) {
	c.mu.RLock()
	user, ok = c.verified[sum]
	c.mu.RUnlock()
	if !ok {
		return Identity{}, false
	}
	return user, user.hasPassword(a)
}

// hasPassword reports whether the user still exists and has the password that was verified.
func (i Identity) hasPassword(a *kernel.Access) bool {
	u := a.User(i.name)
	return u != nil && u.Password == i.hash
}

// sum returns the keyed hash of a header. Nobody but this process sees it, so the key may simply come first.
func (c *Checker) sum(authorization []byte) [sha256.Size]byte {
	var memory [256]byte
	return sha256.Sum256(append(append(memory[:0], c.key[:]...), authorization...))
}

// NameIn returns the name in an Authorization header without verifying it. It returns "" if a has no user or token with
// this name, which could be a mistyped password. a is nil if another node has accepted the credentials.
func NameIn(a *kernel.Access, authorization []byte) string {
	if text, ok := tokenIn(authorization); ok {
		id, _, _ := parseToken(text)
		if a != nil && a.Token(id) == nil {
			return ""
		}
		return Identity{name: id, isToken: true}.Name()
	}
	if name, _, _ := parseBasic(authorization); a == nil || a.User(name) != nil {
		return name
	}
	return ""
}

// parseBasic returns the name and the password of a header for Basic authentication.
func parseBasic(authorization []byte) (name, password string, ok bool) {
	scheme, encoded, _ := bytes.Cut(authorization, []byte(" "))
	if !strings.EqualFold(string(scheme), "Basic") {
		return "", "", false
	}
	text, err := base64.StdEncoding.DecodeString(string(encoded))
	if err != nil {
		return "", "", false
	}
	return strings.Cut(string(text), ":")
}
