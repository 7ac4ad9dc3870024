package node

import (
	"context"

	"holdfast/node/keystore"
)

// Secrets describes the stored secrets and those in the environment, without their values.
func (m *Member) Secrets() []keystore.Entry { return m.node.cfg.Secrets.List() }

// SetSecret encrypts and stores a secret. If the name or the value is invalid, the error is a *keystore.RequestError.
func (m *Member) SetSecret(ctx context.Context, c Caller, name, value string) (keystore.Entry, error) {
	return m.node.cfg.Secrets.Set(ctx, m.node.proposer(c), name, value)
}

// DeleteSecret deletes a stored secret. If there is none, the error is a *keystore.RequestError.
func (m *Member) DeleteSecret(ctx context.Context, c Caller, name string) error {
	return m.node.cfg.Secrets.Delete(ctx, m.node.proposer(c), name)
}

// RotateSecrets re-encrypts all stored secrets with a new key, and returns the number of secrets.
func (m *Member) RotateSecrets(ctx context.Context, c Caller) (int, error) {
	return m.node.cfg.Secrets.Rotate(ctx, m.node.proposer(c))
}
