package auth

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"maps"
	"runtime"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/singleflight"

	"holdfast/internal/fair"
	"holdfast/kernel/access"
	"holdfast/node/internal/metric"
)

var (
	// ErrWrong indicates an unknown user, an incorrect password, an invalid token or a malformed header, without
	// revealing which.
	ErrWrong = errors.New("insufficient credentials")
	// ErrBusy indicates that too many password checks are queued.
	ErrBusy = errors.New("too many password checks in progress: the request was not processed; try again")
)

const (
	// maxRunning is the maximum number of hashes computed concurrently.
	maxRunning = 2
	// MaxWaiting is the maximum number of requests queued for a password check.
	MaxWaiting = 1024
	// MaxWaitingPerClient is the maximum number of queued requests per client.
	MaxWaitingPerClient = 64
	// maxProofs limits the clients that Recognize remembers, and maxOriginBytes the unverified part of their names.
	maxProofs      = 4096
	maxOriginBytes = 64
)

// Checker verifies credentials. It is safe for concurrent use.
type Checker struct {
	key   [sha256.Size]byte // random key for hashCredentials, so that no fast unkeyed password hash is kept
	cost  int               // of new hashes
	queue fair.Queue
	// checks deduplicates concurrent checks of the same credentials.
	checks singleflight.Group

	mu       sync.RWMutex
	verified map[[sha256.Size]byte]Identity // cache of verified credentials; a password change invalidates the entry
	proven   map[proof]struct{}             // see Recognize
}

// proof records that a client has presented valid credentials.
type proof struct {
	credentials [sha256.Size]byte
	client      fair.Client
}

// NewChecker returns a Checker with an empty cache. cost is the bcrypt cost of new hashes, and is capped at
// [MaxBcryptCost]. As in etcd, a cost below [MinBcryptCost] selects the default.
func NewChecker(cost int) *Checker {
	if cost < MinBcryptCost {
		cost = DefaultBcryptCost
	}
	running := max(1, min(maxRunning, runtime.GOMAXPROCS(0)/2)) // leaves half of the CPUs to other requests
	c := &Checker{
		cost:     min(cost, MaxBcryptCost),
		queue:    fair.Queue{Running: running, Waiting: MaxWaiting, WaitingPerClient: MaxWaitingPerClient},
		verified: map[[sha256.Size]byte]Identity{},
		proven:   map[proof]struct{}{},
	}
	_, _ = rand.Read(c.key[:]) // never fails
	return c
}

// Waiting returns the number of requests queued for a password check.
func (c *Checker) Waiting() metric.Gauge {
	waiting, rejected := c.queue.Load()
	return metric.Gauge{Now: uint64(waiting), Limit: MaxWaiting, Rejected: rejected}
}

// Hash returns the hash to store for password. client identifies the requester for fair queuing. The error may be
// ErrPasswordTooLong or ErrBusy.
func (c *Checker) Hash(password string, client fair.Client) (string, error) {
	if len(password) > MaxPasswordBytes {
		return "", ErrPasswordTooLong
	}
	if !c.queue.Acquire(client) {
		return "", ErrBusy
	}
	defer c.queue.Release()
	return hashPassword(password, c.cost)
}

// HashTruncated is like Hash, but accepts a password of more than [MaxPasswordBytes], as older versions of etcd do. The hash of
// such a password matches any password with the same first MaxPasswordBytes.
func (c *Checker) HashTruncated(password string, client fair.Client) (string, error) {
	hash, err := c.Hash(password[:min(len(password), MaxPasswordBytes)], client)
	if err != nil || len(password) <= MaxPasswordBytes {
		return hash, err
	}
	return etcdHashVersion + hash[len(hashVersion):], nil
}

// Matches reports whether a login with password would succeed for a user with this hash. The error may be ErrBusy.
func (c *Checker) Matches(hash, password string, client fair.Client) (bool, error) {
	if !c.queue.Acquire(client) {
		return false, ErrBusy
	}
	defer c.queue.Release()
	return IsSupportedHash(hash) && matches(hash, password), nil
}

// Identify authenticates the password or token in an Authorization header. An empty header identifies a guest.
func (c *Checker) Identify(a *access.Access, authorization []byte, client fair.Client) (Identity, error) {
	if len(authorization) == 0 {
		return Identity{}, nil
	}
	if token, ok := tokenIn(authorization); ok {
		return checkToken(a, token)
	}
	name, password, ok := parseBasic(authorization)
	if !ok {
		return Identity{}, ErrWrong
	}
	user, err := c.Verify(a, name, password, client)
	if err == nil {
		c.remember(proof{credentials: c.hashCredentials(name, password), client: client})
	}
	return user, err
}

// Recognize is like Identify, but never hashes a password or waits. It returns a guest unless the credentials are a valid
// token, or a password that Identify has accepted from the same client. The cache would otherwise let anyone test
// guesses quickly.
func (c *Checker) Recognize(a *access.Access, authorization []byte, client fair.Client) Identity {
	if token, ok := tokenIn(authorization); ok {
		who, _ := checkToken(a, token) // on error, who is a guest
		return who
	}
	name, password, _ := parseBasic(authorization)
	credentials := c.hashCredentials(name, password)
	if !c.isProven(proof{credentials: credentials, client: client}) {
		return Identity{}
	}
	if user, ok := c.cached(a, credentials); ok {
		return user
	}
	return Identity{}
}

func (c *Checker) isProven(p proof) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	_, ok := c.proven[p]
	return ok
}

func (c *Checker) remember(p proof) {
	if len(p.client.Origin) > maxOriginBytes || c.isProven(p) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.proven) >= maxProofs {
		clear(c.proven) // each client's next request proves it again
	}
	c.proven[p] = struct{}{}
}

// Verify authenticates a user by password. The error is ErrWrong or ErrBusy.
func (c *Checker) Verify(a *access.Access, name, password string, client fair.Client) (Identity, error) {
	if len(name)+len(password) > MaxBytes { // no user has such credentials, and they must not occupy the queue
		return Identity{}, ErrWrong
	}
	// Reject before checking the cache. Otherwise a throttled client could test guesses against it without the cost of
	// hashing.
	if c.queue.Rejects(client) {
		return Identity{}, ErrBusy
	}
	cacheKey := c.hashCredentials(name, password)
	if user, ok := c.cached(a, cacheKey); ok {
		return user, nil
	}
	// Concurrent requests with the same credentials share one check, if they see the same revision of the users.
	checkKey := strconv.FormatUint(a.Revision, 10) + " " + string(cacheKey[:])
	user, err, _ := c.checks.Do(checkKey, func() (any, error) {
		if !c.queue.Acquire(client) {
			return Identity{}, ErrBusy
		}
		defer c.queue.Release()
		if user, ok := c.cached(a, cacheKey); ok { // another check completed while this one was queued
			return user, nil
		}
		return c.checkPassword(a, name, password, cacheKey)
	})
	return user.(Identity), err
}

// checkPassword checks a user's password and, if it is correct, caches the identity under cacheKey.
func (c *Checker) checkPassword(a *access.Access, name, password string, cacheKey [sha256.Size]byte) (Identity, error) {
	stored := a.User(name)
	// Hash the password even for an unknown user, so that the response time does not reveal who exists.
	unknown := unknownUserHash(c.cost)
	hash := unknown
	if stored != nil && IsSupportedHash(stored.Password) {
		hash = stored.Password
	}
	if !matches(hash, password) || hash == unknown {
		return Identity{}, ErrWrong
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	// Keep the cache small by dropping users who were deleted or have changed their password. Each user has one entry,
	// although many passwords match a hash that etcd has created from a truncated password.
	maps.DeleteFunc(c.verified, func(_ [sha256.Size]byte, old Identity) bool { return old.name == name || !old.hasPassword(a) })
	user := Identity{name: stored.Name, hash: stored.Password}
	c.verified[cacheKey] = user
	return user, nil
}

// cached returns the identity that was verified for the hashed credentials, unless its password has changed since.
func (c *Checker) cached(a *access.Access, sum [sha256.Size]byte) (user Identity, ok bool) {
	c.mu.RLock()
	user, ok = c.verified[sum]
	c.mu.RUnlock()
	if !ok {
		return Identity{}, false
	}
	return user, user.hasPassword(a)
}

// hasPassword reports whether the user still exists and has the password that was verified.
func (i Identity) hasPassword(a *access.Access) bool {
	u := a.User(i.name)
	return u != nil && u.Password == i.hash
}

// hashCredentials returns the keyed hash of credentials. The hash never leaves this process, so prefixing the key is
// sufficient and HMAC is not needed.
func (c *Checker) hashCredentials(name, password string) [sha256.Size]byte {
	var memory [256]byte
	b := append(memory[:0], c.key[:]...)
	b = binary.AppendUvarint(b, uint64(len(name)))
	b = append(b, name...)
	b = append(b, password...)
	return sha256.Sum256(b)
}

// NameIn returns the unverified name in an Authorization header. It returns "" if a has no such user or token, because
// the name could be a mistyped password. If a is nil, that check is skipped; use this when another node has
// accepted the credentials.
func NameIn(a *access.Access, authorization []byte) string {
	if text, ok := tokenIn(authorization); ok {
		id, _, _ := parseToken(text)
		if a != nil && a.Token(id) == nil {
			return ""
		}
		return Identity{name: id, isToken: true}.Name()
	}
	name, _, _ := parseBasic(authorization)
	if a == nil || a.User(name) != nil {
		return name
	}
	return ""
}

// parseBasic returns the name and password in a Basic authentication header.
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
