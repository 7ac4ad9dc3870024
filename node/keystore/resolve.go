package keystore

import (
	"errors"
	"os"
	"strings"

	"holdfast/kernel"
	"holdfast/node/internal/replica"
)

// environmentOverrides maps secret names to environment variables that do not follow the naming convention.
var environmentOverrides = map[string]string{
	"google.credentials": "GOOGLE_APPLICATION_CREDENTIALS",
	"google.project":     "GOOGLE_CLOUD_PROJECT",
	"google.location":    "GOOGLE_CLOUD_LOCATION",
}

// EnvironmentName returns the environment variable for a secret, such as OPENAI_API_KEY for openai.api_key.
func EnvironmentName(name string) string {
	if variable, ok := environmentOverrides[name]; ok {
		return variable
	}
	return strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(name))
}

// Resolve returns a secret's stored value, falling back to the environment. The value can change, so callers should not
// cache it.
func (k *Keystore) Resolve(name string) (string, error) {
	if !kernel.ValidSecretName(name) {
		return "", reject(Invalid, `invalid secret name %.64q; use only letters, digits, ".", "_" and "-"`, name)
	}
	value, storeErr := k.stored(name)
	if storeErr == nil {
		return value, nil
	}
	variable := EnvironmentName(name)
	if value := os.Getenv(variable); value != "" {
		return value, nil
	}
	switch {
	case errors.Is(storeErr, errNoState):
		// A server lists its bucket before it has a cluster, and an optional credential may then be absent.
		return "", reject(NotFound,
			"secret %s: environment variable %s is not set, and stored secrets are not available during startup; set the variable and restart",
			name, variable)
	case errors.Is(storeErr, errNotStored):
		return "", reject(NotFound,
			"secret %s not found in the store or the environment; run 'holdfast secrets set %s', or set %s for this process",
			name, name, variable)
	}
	return "", reject(Unavailable,
		"secret %s: environment variable %s is not set, and the stored secret cannot be used: %v", name, variable, storeErr)
}

var (
	errNotStored = errors.New("not stored")
	// errNoState indicates that the keystore has no replica, or that its cluster is still being created. There is never a replica when
	// flags are expanded, even during a reload.
	errNoState = errors.New("the replicated state is not available")
)

// stored decrypts a secret from this member's local state. It returns errNoState if there is no cluster yet, and
// errNotStored if there is no such secret.
func (k *Keystore) stored(name string) (string, error) {
	member := k.replica.Load()
	if member == nil || member.Applied().ClusterVersion == "" {
		return "", errNoState
	}
	fileKeys, view, err := k.keysAndView(func() (replica.View, error) { return member.Local() })
	if err != nil {
		return "", err
	}
	secret, exists := view.Secret(name)
	if !exists {
		return "", errNotStored
	}
	return k.decrypt(secret, fileKeys)
}

// ReferenceStart is the prefix of a secret reference.
const ReferenceStart, referenceEnd = "${secret:", "}"

// Expand replaces each ${secret:name} in text with the secret's value. Values are not expanded recursively. Errors
// include the secret's name but not the surrounding text.
func (k *Keystore) Expand(text string) (string, error) {
	var out strings.Builder
	for {
		before, rest, found := strings.Cut(text, ReferenceStart)
		out.WriteString(before)
		if !found {
			return out.String(), nil
		}
		name, after, closed := strings.Cut(rest, referenceEnd)
		if !closed {
			return "", reject(Invalid, `secret reference is missing the closing "}"; use ${secret:NAME}`)
		}
		value, err := k.Resolve(name)
		if err != nil {
			return "", err
		}
		out.WriteString(value)
		text = after
	}
}

// referencedSecrets returns the names of the secrets referenced in text.
func referencedSecrets(text string) (names []string) {
	for _, part := range strings.Split(text, ReferenceStart)[1:] {
		if name, _, closed := strings.Cut(part, referenceEnd); closed && kernel.ValidSecretName(name) {
			names = append(names, name)
		}
	}
	return names
}
