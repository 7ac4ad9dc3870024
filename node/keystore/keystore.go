package keystore

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/kernel"
	"holdfast/node/replica"
)

// Keystore has the secrets of one member. Its methods may be called from any goroutine.
type Keystore struct {
	file    string
	listed  []string // names that List looks up in the environment
	replica atomic.Pointer[replica.Replica]

	changes sync.Mutex // held while secrets or keys are changed
	// keyFile is held to write the key file, and to read it together with the state. At any moment the file
	// has every key that this member needs for the state.
	keyFile sync.RWMutex
}

// awsNames are secrets that the access to S3 uses.
var awsNames = []string{"aws.access_key_id", "aws.secret_access_key", "aws.session_token"}

// New returns a keystore with the keys in keyFile. The first Set creates the file. configured are strings of
// the configuration: List shows the secrets that they refer to, if they come from the environment.
//
// Before SetReplica there is only the environment.
func New(keyFile string, configured ...string) *Keystore {
	k := &Keystore{file: keyFile, listed: slices.Clone(awsNames)}
	for _, text := range configured {
		k.listed = append(k.listed, references(text)...)
	}
	slices.Sort(k.listed)
	k.listed = slices.Compact(k.listed)
	return k
}

// SetReplica sets the replica whose state has the secrets.
func (k *Keystore) SetReplica(r *replica.Replica) { k.replica.Store(r) }

// Entry describes a secret, without its value.
type Entry struct {
	Name string
	// Stored reports whether the cluster has the secret, and InEnvironment whether the environment of this
	// process has it in the variable Variable.
	Stored, InEnvironment bool
	Variable              string
	// Created and Updated are zero if the secret is not stored.
	Created, Updated time.Time
	// Problem says why this member cannot decrypt the stored secret, and what to do. It is nil if it can.
	Problem error
}

// List returns all stored secrets, and those in the environment that the configuration refers to, by name. It
// needs neither a leader nor the key.
func (k *Keystore) List() []Entry {
	var stored []kernel.Secret
	var list keys
	var keyErr error
	if r := k.replica.Load(); r != nil {
		k.keyFile.RLock()
		stored = r.Applied().Secrets
		list, keyErr = readKeys(k.file)
		k.keyFile.RUnlock()
	}
	entries := make([]Entry, 0, len(stored)+len(k.listed))
	for _, s := range stored {
		entries = append(entries, k.describe(s, list, keyErr))
	}
	for _, name := range k.listed {
		isStored := slices.ContainsFunc(stored, func(s kernel.Secret) bool { return s.Name == name })
		if value := os.Getenv(EnvironmentName(name)); value != "" && !isStored {
			entries = append(entries, Entry{Name: name, InEnvironment: true, Variable: EnvironmentName(name)})
		}
	}
	slices.SortFunc(entries, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
	return entries
}

func (k *Keystore) describe(s kernel.Secret, list keys, keyErr error) Entry {
	e := Entry{Name: s.Name, Stored: true, Variable: EnvironmentName(s.Name)}
	e.InEnvironment = os.Getenv(e.Variable) != ""
	if h, err := headerOf(s); err == nil {
		e.Created, e.Updated = h.created, h.updated
	}
	if keyErr != nil {
		e.Problem = keyErr
	} else {
		_, e.Problem = k.decrypt(s, list)
	}
	return e
}

// decrypt returns the value of a secret. list is what the key file has.
func (k *Keystore) decrypt(s kernel.Secret, list keys) (string, error) {
	h, err := headerOf(s)
	if err != nil {
		return "", err
	}
	used, found := list.find(h.key)
	switch {
	case found:
		return used.open(s)
	case len(list) == 0:
		return "", fmt.Errorf("this member has no encryption key; copy the key file from the member that stored the secret to %s", k.file)
	}
	return "", fmt.Errorf("the secret was encrypted with a key that is not in %s; add that key to the file on a separate line", k.file)
}

// Check returns an error if there are stored secrets that this member can neither decrypt nor take from the
// environment.
func (k *Keystore) Check() error {
	var unreadable []string
	var cause error
	for _, e := range k.List() {
		if e.Problem != nil && !e.InEnvironment {
			unreadable, cause = append(unreadable, e.Name), e.Problem
		}
	}
	if cause == nil {
		return nil
	}
	return fmt.Errorf("this member cannot decrypt %d of the stored secrets (%s): %w", len(unreadable), strings.Join(unreadable[:min(3, len(unreadable))], ", "), cause)
}

// CheckAtStart waits until this member has caught up with its cluster, and logs the error of Check.
func (k *Keystore) CheckAtStart(logf func(format string, args ...any)) {
	r := k.replica.Load()
	for !r.WaitReady(time.Minute) {
		select {
		case <-r.Done():
			return
		default:
		}
	}
	if err := k.Check(); err != nil {
		logf("secrets: %v; see docs/secrets.md", err)
	}
}

// state returns the keys and the state that they belong to.
func (k *Keystore) state(view func() (replica.View, error)) (keys, replica.View, error) {
	k.keyFile.RLock()
	defer k.keyFile.RUnlock()
	v, err := view()
	if err != nil {
		return nil, v, err
	}
	list, err := readKeys(k.file)
	if err != nil {
		err = reject(Unavailable, "secrets: %v", err)
	}
	return list, v, err
}

func (k *Keystore) write(list keys) error {
	k.keyFile.Lock()
	defer k.keyFile.Unlock()
	if err := list.write(k.file); err != nil {
		return reject(Unavailable, "secrets: %v", err)
	}
	return nil
}
