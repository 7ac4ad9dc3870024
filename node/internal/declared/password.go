package declared

import (
	"sync"

	"holdfast/internal/fair"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node/auth"
)

// password is the content of a password file. It remembers the results of bcrypt, which is too slow to repeat at every poll.
type password struct {
	text string
	// isFromStart is set if the file has had this text since the node started.
	isFromStart bool

	mu      sync.Mutex
	results map[string]bool // of matches, by hash
	hash    string          // a hash that matches, or ""
}

// matches reports whether the password is correct for a hash. The error may be [auth.ErrBusy].
func (p *password) matches(checker *auth.Checker, hash string) (bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if result, known := p.results[hash]; known {
		return result, nil
	}
	result, err := checker.Matches(hash, p.text, fair.Client{})
	if err == nil {
		p.remember(hash, result)
	}
	return result, err
}

// hashFor returns the hash of stored if it matches the password. stored may be nil. Any other result is the same for each call, so
// that the voters check it only once.
func (p *password) hashFor(checker *auth.Checker, stored *access.User) (string, error) {
	if stored != nil {
		if matches, err := p.matches(checker, stored.Password); matches || err != nil {
			return stored.Password, err
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hash == "" {
		hash, err := checker.HashTruncated(p.text, fair.Client{})
		if err != nil {
			return "", err
		}
		p.remember(hash, true)
	}
	return p.hash, nil
}

func (p *password) remember(hash string, matches bool) {
	if p.results == nil || len(p.results) > kernel.MaxMembers { // each member offers one hash at a time
		p.results = map[string]bool{}
	}
	p.results[hash] = matches
	if matches && p.hash == "" {
		p.hash = hash
	}
}
