package keystore

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/internal/replica"
)

// Keystore provides access to secrets on one member. It is safe for concurrent use.
type Keystore struct {
	file    string
	listed  []string // names that List looks up in the environment
	replica atomic.Pointer[replica.Replica]

	changes sync.Mutex // held while secrets or keys are changed
	// keyFile is held to write the key file, and to read it consistently with the state. The file always contains every
	// key needed for the current state.
	keyFile sync.RWMutex
}

// awsNames lists the secrets used to access S3.
var awsNames = []string{"aws.access_key_id", "aws.secret_access_key", "aws.session_token"}

// New returns a keystore that uses the keys in keyFile, which the first Set creates if necessary. configured holds
// configuration values that may contain ${secret:name} references; List looks up those names in the environment.
//
// Until SetReplica is called, secrets come only from the environment.
func New(keyFile string, configured ...string) *Keystore {
	k := &Keystore{file: keyFile, listed: slices.Clone(awsNames)}
	for _, text := range configured {
		k.listed = append(k.listed, referencedSecrets(text)...)
	}
	slices.Sort(k.listed)
	k.listed = slices.Compact(k.listed)
	return k
}

// SetReplica sets the replica that stores the secrets.
func (k *Keystore) SetReplica(r *replica.Replica) { k.replica.Store(r) }

// Entry describes a secret, without its value.
type Entry struct {
	Name string
	// Stored reports whether the secret is stored in the cluster. InEnvironment reports whether the environment
	// variable named by Variable is set.
	Stored, InEnvironment bool
	Variable              string
	// Created and Updated are zero if the secret is not stored.
	Created, Updated time.Time
	// Problem is non-nil if this member cannot decrypt the stored secret.
	Problem error
}

// List returns all stored secrets, plus the AWS and configured secrets that are set in the environment, sorted by name.
// It requires neither a leader nor the key.
func (k *Keystore) List() []Entry {
	var stored []kernel.Secret
	var fileKeys keys
	var keyErr error
	if r := k.replica.Load(); r != nil {
		k.keyFile.RLock()
		stored = r.Applied().Secrets
		fileKeys, keyErr = readKeys(k.file)
		k.keyFile.RUnlock()
	}
	entries := make([]Entry, 0, len(stored)+len(k.listed))
	for _, secret := range stored {
		entries = append(entries, k.describe(secret, fileKeys, keyErr))
	}
	for _, name := range k.listed {
		isStored := slices.ContainsFunc(stored, func(secret kernel.Secret) bool { return secret.Name == name })
		inEnvironment := os.Getenv(EnvironmentName(name)) != ""
		if inEnvironment && !isStored {
			entries = append(entries, Entry{Name: name, InEnvironment: true, Variable: EnvironmentName(name)})
		}
	}
	slices.SortFunc(entries, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
	return entries
}

// describe returns the entry for a stored secret, and tries to decrypt it with fileKeys to detect problems. keyErr is
// the error from reading the key file, if any.
func (k *Keystore) describe(secret kernel.Secret, fileKeys keys, keyErr error) Entry {
	entry := Entry{Name: secret.Name, Stored: true, Variable: EnvironmentName(secret.Name)}
	entry.InEnvironment = os.Getenv(entry.Variable) != ""
	if h, err := headerOf(secret); err == nil {
		entry.Created = h.created
		entry.Updated = h.updated
	}
	if keyErr != nil {
		entry.Problem = keyErr
	} else {
		_, entry.Problem = k.decrypt(secret, fileKeys)
	}
	return entry
}

// decrypt decrypts a secret with the matching key in list.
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
		return "", fmt.Errorf(
			"this member has no encryption key; copy the key file from the member that stored the secret to %s",
			k.file)
	}
	return "", fmt.Errorf(
		"the secret was encrypted with a key that is not in %s; add that key to the file on a separate line",
		k.file)
}

// Check returns an error if a stored secret cannot be decrypted and is not set in the environment.
func (k *Keystore) Check() error {
	var unreadable []string
	var cause error
	for _, e := range k.List() {
		if e.Problem != nil && !e.InEnvironment {
			unreadable = append(unreadable, e.Name)
			cause = e.Problem
		}
	}
	if cause == nil {
		return nil
	}
	const maxNames = 3
	examples := unreadable[:min(maxNames, len(unreadable))]
	return fmt.Errorf("this member cannot decrypt %d of the stored secrets (%s): %w",
		len(unreadable), strings.Join(examples, ", "), cause)
}

// CheckAtStart waits until this member has caught up and then logs any error from Check.
func (k *Keystore) CheckAtStart(log *logs.Logger) {
	r := k.replica.Load()
	if !r.WaitReady(context.Background()) {
		return
	}
	if err := k.Check(); err != nil {
		log.Warnf("secrets: %v; see docs/guides/secrets.md", err)
	}
}

// keysAndView returns the keys and a view that is consistent with them.
func (k *Keystore) keysAndView(readView func() (replica.View, error)) (keys, replica.View, error) {
	k.keyFile.RLock()
	defer k.keyFile.RUnlock()
	view, err := readView()
	if err != nil {
		return nil, view, err
	}
	fileKeys, err := readKeys(k.file)
	if err != nil {
		err = reject(Unavailable, "secrets: %v", err)
	}
	return fileKeys, view, err
}

func (k *Keystore) writeKeys(list keys) error {
	k.keyFile.Lock()
	defer k.keyFile.Unlock()
	if err := list.write(k.file); err != nil {
		return reject(Unavailable, "secrets: %v", err)
	}
	return nil
}

// Cause classifies a RequestError.
type Cause uint8

// Possible causes.
const (
	// Invalid means that the secret's name or value is invalid.
	Invalid Cause = iota
	// NotFound means that the secret does not exist.
	NotFound
	// Unavailable means that the operation is not possible now or on this member.
	Unavailable
)

// RequestError is the error for a rejected operation. Nothing was changed. The message suggests a fix.
type RequestError struct {
	Cause Cause
	text  string
}

// Error implements error.
func (e *RequestError) Error() string { return e.text }

func reject(c Cause, format string, args ...any) error {
	return &RequestError{Cause: c, text: fmt.Sprintf(format, args...)}
}
