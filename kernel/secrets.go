package kernel

import (
	"slices"
	"strconv"
	"strings"

	"holdfast/kernel/internal/wire"
	"holdfast/kernel/sorted"
)

// Secret is an encrypted value with a name. The state never contains the key that decrypts it.
type Secret struct {
	// Name consists of letters, digits, ".", "_" and "-".
	Name string
	// Sealed is the ciphertext, opaque to the state machine.
	Sealed string
}

// ValidSecretName reports whether name has 1 to MaxNameBytes of the characters that Secret.Name allows.
func ValidSecretName(name string) bool {
	if name == "" || len(name) > MaxNameBytes {
		return false
	}
	for _, r := range name {
		isLetter := ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z')
		isDigit := '0' <= r && r <= '9'
		if !isLetter && !isDigit && !strings.ContainsRune("._-", r) {
			return false
		}
	}
	return true
}

func (c *codec) secretName(name *string) {
	c.text("secret name", name, MaxNameBytes)
	c.require(ValidSecretName(*name), `secret name (use only letters, digits, ".", "_" and "-")`)
}

// SetSecret creates or replaces a [Secret]. Sealed is 1 to MaxSecretBytes long. The command fails with
// CodeQuotaExceeded, or with CodeInvalidField if it would exceed MaxSecrets.
type SetSecret struct {
	Authorization
	Name, Sealed string
}

func (*SetSecret) opcode() opcode { return opSetSecret }

func (w *SetSecret) fields(c *codec) {
	number(c, &w.AccessRevision)
	c.secretName(&w.Name)
	c.text("encrypted secret", &w.Sealed, MaxSecretBytes)
	c.require(w.Sealed != "", "secret value")
}

// apply stores the secret in a copy of the list, and installs the copy if it is within the quota and MaxSecrets.
func (w *SetSecret) apply(s *State) Result {
	next := sorted.Upsert(s.secrets, Secret{Name: w.Name, Sealed: w.Sealed}, w.Name, compareSecret)
	growth := secretsSize(next) - secretsSize(s.secrets)
	if failure := s.Usage().Check(growth); failure != nil {
		return Result{Err: failure}
	}
	if len(next) > MaxSecrets {
		return reject(CodeInvalidField, "there are "+strconv.Itoa(MaxSecrets)+" secrets already")
	}
	s.secrets = next
	s.updateOtherSize()
	return Result{}
}

// DeleteSecret removes a secret. It fails with CodeKeyNotFound if there is none with this name.
type DeleteSecret struct {
	Authorization
	Name string
}

func (*DeleteSecret) opcode() opcode { return opDeleteSecret }

func (d *DeleteSecret) fields(c *codec) {
	number(c, &d.AccessRevision)
	c.secretName(&d.Name)
}

func (d *DeleteSecret) apply(s *State) Result {
	i, exists := slices.BinarySearchFunc(s.secrets, d.Name, compareSecret)
	if !exists {
		return reject(CodeKeyNotFound, d.Name)
	}
	s.secrets = slices.Delete(slices.Clone(s.secrets), i, i+1)
	s.updateOtherSize()
	return Result{}
}

func compareSecret(s Secret, name string) int { return strings.Compare(s.Name, name) }

// Secret returns the secret with this name, or false if there is none.
func (v *View) Secret(name string) (Secret, bool) {
	i, exists := slices.BinarySearchFunc(v.Secrets, name, compareSecret)
	if !exists {
		return Secret{}, false
	}
	return v.Secrets[i], true
}

func appendSecret(b []byte, s *Secret) []byte {
	return wire.AppendString(wire.AppendString(b, s.Name), s.Sealed)
}

// readSecret reads a secret and appends it to list, which must remain sorted by name.
func readSecret(r *wire.Reader, list []Secret) []Secret {
	s := Secret{Name: r.String(MaxNameBytes), Sealed: r.String(MaxSecretBytes)}
	if !ValidSecretName(s.Name) || s.Sealed == "" || len(list) >= MaxSecrets {
		r.Fail("a secret")
		return list
	}
	if len(list) > 0 && list[len(list)-1].Name >= s.Name {
		r.Fail("order of secrets")
	}
	return append(list, s)
}
