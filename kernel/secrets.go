package kernel

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Secret is an encrypted value with a name. The state never contains the key that decrypts it.
type Secret struct {
	// Name consists of letters, digits, ".", "_" and "-".
	Name string
	// Sealed is the encrypted value. The state machine does not know its form.
	Sealed string
}

// ValidSecretName reports whether a secret can have this name.
func ValidSecretName(name string) bool {
	return name != "" && len(name) <= MaxNameBytes && !strings.ContainsFunc(name, func(r rune) bool {
		letter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
		return !letter && (r < '0' || r > '9') && r != '.' && r != '_' && r != '-'
	})
}

func (o Op) onSecret() bool { return o == OpSecretSet || o == OpSecretDelete }

// checkSecret checks an operation on a secret.
func (c *Command) checkSecret() error {
	if !ValidSecretName(c.Path) {
		return fmt.Errorf(`command: secret name: %w; use only letters, digits, ".", "_" and "-"`, ErrMalformed)
	}
	if (c.Value == "") != (c.Op == OpSecretDelete) {
		return fmt.Errorf("command: secret value: %w", ErrMalformed)
	}
	return nil
}

// changeSecret applies an operation on a secret. Views share the list, so it is copied.
func (s *State) changeSecret(c *Command) *Error {
	i, exists := findSecret(s.secrets, c.Path)
	if c.Op == OpSecretSet {
		growth := itemSize(c.Path, c.Value)
		if exists {
			growth -= itemSize(c.Path, s.secrets[i].Sealed)
		}
		if failure := s.checkGrowth(growth); failure != nil {
			return failure
		}
	}
	switch {
	case c.Op == OpSecretDelete && !exists:
		return s.newError(CodeKeyNotFound, c.Path)
	case c.Op == OpSecretDelete:
		s.secrets = slices.Delete(slices.Clone(s.secrets), i, i+1)
	case exists:
		s.secrets = slices.Clone(s.secrets)
		s.secrets[i].Sealed = strings.Clone(c.Value)
	case len(s.secrets) >= MaxSecrets:
		return s.newError(CodeInvalidField, "there are "+strconv.Itoa(MaxSecrets)+" secrets already")
	default:
		s.secrets = slices.Insert(slices.Clone(s.secrets), i, Secret{strings.Clone(c.Path), strings.Clone(c.Value)})
	}
	s.updateOtherSize()
	return nil
}

func findSecret(list []Secret, name string) (int, bool) {
	return slices.BinarySearchFunc(list, name, func(s Secret, name string) int { return strings.Compare(s.Name, name) })
}

// Secret returns the secret with this name.
func (v *View) Secret(name string) (Secret, bool) {
	i, exists := findSecret(v.Secrets, name)
	if !exists {
		return Secret{}, false
	}
	return v.Secrets[i], true
}

func appendSecret(b []byte, s *Secret) []byte {
	return appendString(appendString(b, s.Name), s.Sealed)
}

// nextSecret reads a secret and appends it to a list. The order is that of the names.
func (r *reader) nextSecret(list []Secret) []Secret {
	s := Secret{r.string(MaxNameBytes, true), r.string(MaxSecretBytes, true)}
	if !ValidSecretName(s.Name) || s.Sealed == "" || len(list) >= MaxSecrets {
		r.fail("a secret")
		return list
	}
	if len(list) > 0 && list[len(list)-1].Name >= s.Name {
		r.fail("order of secrets")
	}
	return append(list, s)
}
