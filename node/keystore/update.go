package keystore

import (
	"context"
	"fmt"
	"strings"
	"time"

	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/node/internal/replica"
)

// Set creates or replaces a secret. This member must be the cluster's only voter, because the key is not replicated.
//
// After replica.ErrUnknown, the secret may or may not have been stored. It is safe to retry.
func (k *Keystore) Set(ctx context.Context, caller replica.Caller, name, value string) (Entry, error) {
	variable := EnvironmentName(name)
	switch {
	case !kernel.ValidSecretName(name):
		return Entry{}, reject(Invalid, `invalid secret name; use at most %d letters, digits, ".", "_" and "-"`,
			kernel.MaxNameBytes)
	case value == "":
		return Entry{}, reject(Invalid, "secret %s: the value is empty; provide a value, or delete the secret", name)
	case len(value) > MaxValueBytes:
		return Entry{}, reject(Invalid,
			"secret %s: the value is %d bytes, which exceeds the limit of %d; use a shorter value",
			name, len(value), MaxValueBytes)
	}
	pending, err := k.lockForChange(ctx, caller, "set "+variable+" in each member's environment instead, and restart the members one at a time; "+
		"a value that is already stored overrides the variable until you move the key file for secrets away (see docs/guides/secrets.md)")
	if err != nil {
		return Entry{}, err
	}
	defer k.changes.Unlock()
	old, exists := pending.view.Secret(name)
	if !exists && len(pending.view.Secrets) >= kernel.MaxSecrets {
		return Entry{}, reject(Unavailable, "the limit of %d secrets has been reached; delete a secret first",
			kernel.MaxSecrets)
	}
	// Fail if existing secrets are unreadable, because generating a new key would mask the loss of the old key.
	if err := k.checkReadable(pending); err != nil {
		return Entry{}, err
	}
	if len(pending.keys) == 0 { // the first secret creates the key file
		pending.keys = keys{newKey()}
		if err := k.writeKeys(pending.keys); err != nil {
			return Entry{}, err
		}
	}

	// Replacing a secret keeps its creation time.
	now := time.Now()
	created := now
	if oldHeader, err := headerOf(old); exists && err == nil {
		created = oldHeader.created
	}
	sealed := pending.keys[0].seal(name, value, created, now)
	if err := pending.propose(ctx, name, &kernel.SetSecret{Name: name, Sealed: sealed.Sealed}); err != nil {
		return Entry{}, err
	}
	return k.describe(sealed, pending.keys, nil), nil
}

// Delete removes a stored secret. It requires a single-voter cluster, but not the key.
func (k *Keystore) Delete(ctx context.Context, caller replica.Caller, name string) error {
	if !kernel.ValidSecretName(name) {
		return reject(Invalid, `invalid secret name; use only letters, digits, ".", "_" and "-"`)
	}
	pending, err := k.lockForChange(ctx, caller,
		"the encrypted secret can be deleted only when the cluster has a single voter")
	if err != nil {
		return err
	}
	defer k.changes.Unlock()
	if _, exists := pending.view.Secret(name); !exists {
		return reject(NotFound, "secret %s not found; list the stored secrets with: holdfast secrets list", name)
	}
	return pending.propose(ctx, name, &kernel.DeleteSecret{Name: name})
}

// Rotate generates a new key, re-encrypts all secrets, and returns the count. The old key stays in the key file
// until no secret uses it, and then moves to the file of retired keys. If Rotate is interrupted, all secrets remain
// readable and it is safe to retry.
func (k *Keystore) Rotate(ctx context.Context, caller replica.Caller) (int, error) {
	pending, err := k.lockForChange(ctx, caller, "the key can be rotated only when the cluster has a single voter")
	if err != nil {
		return 0, err
	}
	defer k.changes.Unlock()
	if err := k.checkReadable(pending); err != nil {
		return 0, err
	}
	// First complete any interrupted rotation, which leaves a single key.
	if len(pending.keys) > 1 {
		if err := k.encryptAll(ctx, pending); err != nil {
			return 0, err
		}
	}
	pending.keys = append(keys{newKey()}, pending.keys...)
	if err := k.writeKeys(pending.keys); err != nil {
		return 0, err
	}
	if err := k.encryptAll(ctx, pending); err != nil {
		return 0, err
	}
	return len(pending.view.Secrets), nil
}

// encryptAll encrypts all secrets with the first key, and then retires the others.
func (k *Keystore) encryptAll(ctx context.Context, pending *change) error {
	for _, secret := range pending.view.Secrets {
		value, err := k.decrypt(secret, pending.keys)
		if err != nil {
			return reject(Unavailable, "secret %s: %v", secret.Name, err)
		}
		head, _ := headerOf(secret) // decrypt has validated the header
		if head.key == pending.keys[0].id {
			continue
		}
		sealed := pending.keys[0].seal(secret.Name, value, head.created, head.updated)
		command := &kernel.SetSecret{Name: secret.Name, Sealed: sealed.Sealed}
		if err := pending.propose(ctx, secret.Name, command); err != nil {
			return fmt.Errorf("secret %s: %w", secret.Name, err)
		}
	}
	// Use a linearizable read to confirm that the old keys are no longer needed.
	latest, err := pending.replica.Linearizable(ctx)
	if err != nil {
		return err
	}
	for _, secret := range latest.Secrets {
		if head, err := headerOf(secret); err != nil || head.key != pending.keys[0].id {
			return reject(Unavailable, "secret %s was modified concurrently; run the command again", secret.Name)
		}
	}
	if err := pending.keys[1:].retire(k.file); err != nil {
		return reject(Unavailable, "secrets: %v", err)
	}
	pending.view = latest
	pending.keys = pending.keys[:1]
	return k.writeKeys(pending.keys)
}

// change holds the state and keys on which a change to the secrets is based.
type change struct {
	replica *replica.Replica
	caller  replica.Caller
	view    replica.View
	keys    keys
}

// lockForChange checks that this member can change secrets, and reads the current keys and state. On success it returns
// with k.changes locked, and the caller must unlock it. multiVoterAdvice is appended to the error if the cluster has
// several voters.
func (k *Keystore) lockForChange(
	ctx context.Context, caller replica.Caller, multiVoterAdvice string,
) (pending *change, err error) {
	r := k.replica.Load()
	if r == nil {
		return nil, reject(Unavailable, "this node is not part of a cluster yet; see docs/reference/consul.md")
	}
	voters := r.Voters()
	switch {
	case len(voters) > 1:
		return nil, reject(Unavailable, "this cluster has %d voters, but the encryption key is not replicated: %s",
			len(voters), multiVoterAdvice)
	case len(voters) == 1 && voters[0].ID != r.Status().ID:
		return nil, reject(Unavailable,
			"this member is not a voter; send the request to the member with peer address %s", voters[0].Addr)
	}
	k.changes.Lock()
	defer func() {
		if err != nil {
			k.changes.Unlock()
		}
	}()
	pending = &change{replica: r, caller: caller}
	pending.keys, pending.view, err = k.keysAndView(func() (replica.View, error) { return r.Linearizable(ctx) })
	if err != nil {
		return nil, err
	}
	return pending, nil
}

// checkReadable returns an error if a stored secret cannot be decrypted.
func (k *Keystore) checkReadable(c *change) error {
	for _, s := range c.view.Secrets {
		if _, err := k.decrypt(s, c.keys); err != nil {
			return reject(Unavailable,
				"cannot read stored secret %s: %v; nothing was changed; if the key is lost, run: holdfast secrets delete %s",
				s.Name, err, s.Name)
		}
	}
	return nil
}

// propose proposes a command that changes the named secret. It converts a rejection by the state machine to a
// *RequestError.
func (c *change) propose(ctx context.Context, name string, command kernel.Command) error {
	result, err := c.replica.Propose(ctx, c.caller, command)
	switch {
	case err != nil:
		return err
	case result.Err == nil:
		return nil
	case result.Err.Code == kernel.CodeQuotaExceeded:
		return reject(Invalid, "secret %s: %s; delete keys, or %s", name, result.Err.Cause, health.QuotaAdvice(c.replica.Applied()))
	}
	return reject(Unavailable, "secret %s: %s", name, strings.ToLower(result.Err.Cause))
}
