package certs

import (
	"crypto/x509"
	"sync"
	"time"
)

// pollInterval is how often monitored connections cause a store to look for changed files.
const pollInterval = time.Second

// Monitor returns a function that checks whether a peer that presented chain in a handshake is still trusted. The
// function verifies chain again only after the store's files have changed, and is safe for concurrent use.
//
// Validity periods are ignored. The handshake has checked them, and an expiry that closed established connections would
// stop a whole cluster at the same moment. With Tolerate or without a CAFile, there is nothing to check, and the result is nil.
func (s *Store) Monitor(chain []*x509.Certificate) (recheck func() error) {
	o := &s.options
	if o.Tolerate != nil || o.CAFile == "" {
		return nil
	}

	var (
		mu      sync.Mutex
		checked *loaded // nil at first, because the files may have changed during the handshake
		result  error
	)
	return func() error {
		mu.Lock()
		defer mu.Unlock()
		if current := s.poll(); current != checked {
			checked = current
			result = current.verifyEstablished(o, chain)
		}
		return result
	}
}

// poll is like refresh, but accesses the files at most once per pollInterval.
func (s *Store) poll() *loaded {
	s.mu.Lock()
	current := s.current
	due := time.Since(s.polled) >= pollInterval
	s.mu.Unlock()
	if due {
		return s.refresh()
	}
	return current
}

// verifyEstablished repeats the checks of a handshake that depend on the files, except for the validity periods.
func (l *loaded) verifyEstablished(o *Options, chain []*x509.Certificate) error {
	state, err := verifyChain(alwaysValid(chain), poolOf(alwaysValid(l.trusted)), x509.ExtKeyUsageAny)
	if err != nil {
		return err
	}
	return l.checkPeer(o, state)
}

// alwaysValid returns copies of the certificates with unlimited validity periods. Verifying at the time of the
// handshake would not be enough, because a CA that was renewed since then was not valid at that time.
func alwaysValid(list []*x509.Certificate) (copies []*x509.Certificate) {
	for _, c := range list {
		unlimited := *c
		unlimited.NotBefore = time.Time{}
		unlimited.NotAfter = time.Date(9999, time.December, 31, 0, 0, 0, 0, time.UTC)
		copies = append(copies, &unlimited)
	}
	return copies
}
