package etcdv2

import (
	"time"

	"holdfast/jepsen"
)

const (
	// minLockTTL and maxLockTTL limit the TTL of a lock, in seconds.
	minLockTTL = 2
	maxLockTTL = 4
	// lockPause is the maximum delay between attempts to acquire a lock.
	lockPause = 500 * time.Millisecond
)

// lockHolder is a client of a lock. The key name/holder exists while the lock is held, and guards the key name/data.
type lockHolder struct {
	*Session
	holder, data string
	mine         string // the value that this client writes to the holder key
	ttl          int64
	// token is the fencing token: the index at which the holder key was created. Later holders have higher tokens.
	token   uint64
	renewed int64 // time of the call that last created or renewed the lock
	at      uint64
	held    uint64 // a store index at which another client held the lock
}

// workLock acquires a lock by creating a key with a short TTL, updates the guarded key while renewing the lock, and
// then releases the lock. If the lock is taken, the client retries after a delay or watches for its release. Some
// holders stall until the lock expires and then continue, like a paused process. Fencing stops them: each update is a
// compare-and-swap on the data's index, and a holder starts only if that index is below its token.
func workLock(s *Session) {
	for s.Next() {
		name := pick(s, s.names)
		l := &lockHolder{
			Session: s,
			holder:  name + "/holder",
			data:    name + "/data",
			ttl:     minLockTTL + s.rng.Int64N(maxLockTTL-minLockTTL+1),
		}
		if l.acquire() {
			l.useLock()
		} else {
			l.await()
		}
	}
}

func (l *lockHolder) acquire() bool {
	l.mine = l.uniqueValue()
	l.renewed = l.env.Now()
	o := l.do(jepsen.Operation{Op: jepsen.Create, Key: l.holder, Arg: l.mine, TTL: l.ttl})
	switch {
	case o.Outcome == jepsen.OK:
		l.token = o.ModifiedIndex
	case o.ErrorCode == jepsen.CodeNodeExist:
		l.held = o.EtcdIndex
	case o.Outcome == jepsen.Unknown || l.oneIn(3): // the create may have succeeded
		o = l.do(jepsen.Operation{Op: jepsen.Read, Key: l.holder})
		if o.Outcome == jepsen.OK && o.Result == l.mine {
			l.token = o.CreatedIndex
		}
	}
	return l.token != 0
}

// await sleeps for a random time or watches for the lock's release.
func (l *lockHolder) await() {
	if l.held == 0 || l.oneIn(3) {
		l.sleep(time.Duration(l.rng.Int64N(int64(lockPause))))
		return
	}
	l.do(jepsen.Operation{Op: jepsen.Watch, Key: l.holder, WatchOptions: jepsen.WatchOptions{WaitIndex: l.held + 1}})
}

// useLock performs a few steps under the lock, and then releases the lock if the client still holds it.
func (l *lockHolder) useLock() {
	o := l.do(jepsen.Operation{Op: jepsen.Read, Key: l.data})
	l.at = o.ModifiedIndex // 0 if the key was never written
	if o.Outcome == jepsen.OK && l.at < l.token {
		for range 2 + l.rng.IntN(6) {
			if !l.Next() || !l.step() {
				break
			}
		}
	}
	l.do(jepsen.Operation{Op: jepsen.CAD, Key: l.holder, Condition: jepsen.Condition{Prev: l.mine}})
}

// step renews the lock, stalls, or updates the data. It returns false if the lock may have been lost.
func (l *lockHolder) step() bool {
	switch p := l.rng.IntN(100); {
	case p < 25:
		return l.renew()
	case p < 32:
		return l.sleep(time.Duration(l.ttl)*time.Second + time.Duration(l.rng.Int64N(int64(time.Second))))
	}
	return l.work()
}

// renew refreshes the lock's TTL. An unconditional refresh could extend another client's lock, so it is used only when
// the lock cannot have expired.
func (l *lockHolder) renew() bool {
	now := l.env.Now()
	mine := l.mine
	if l.oneIn(2) {
		mine = ""
	}
	if mine == "" && now-l.renewed > l.ttl*int64(time.Second)/2 {
		return true
	}
	o := l.do(jepsen.Operation{Op: jepsen.Refresh, Key: l.holder, TTL: l.ttl, Condition: jepsen.Condition{Prev: mine}})
	if o.Outcome == jepsen.OK {
		l.renewed = now
	}
	return o.Outcome == jepsen.Unknown || internal(o.ErrorCode) || o.Outcome == jepsen.OK && o.Result == l.mine
}

// work updates the data key, provided that it has not changed since this client last observed it.
func (l *lockHolder) work() bool {
	o := jepsen.Operation{Op: jepsen.CAS, Key: l.data, Arg: l.uniqueValue(), Condition: jepsen.Condition{PrevIndex: l.at}}
	if l.at == 0 {
		o.Op = jepsen.Create
	}
	o = l.do(o)
	l.at = o.ModifiedIndex
	return o.Outcome == jepsen.OK
}
