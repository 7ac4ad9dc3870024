package keystore

import (
	"context"
	"os"
	"strings"
	"testing"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/node/internal/replica"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var background = context.Background()

func causeOf(t *testing.T, err error) Cause {
	var refusal *RequestError
	require.ErrorAs(t, err, &refusal)
	return refusal.Cause
}

// A secret can be stored, replaced and deleted. The state contains only ciphertext, and List returns no values.
func TestSetAndDeleteSecret(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		k := StartCluster(t, 1)[0]
		k.set(t, "b", "first value")
		created := k.List()[0].Created
		k.set(t, "a", strings.Repeat("v", MaxValueBytes))
		k.set(t, "b", "second value")
		k.gives(t, "a", strings.Repeat("v", MaxValueBytes))
		k.gives(t, "b", "second value")
		list := k.List()
		require.Len(t, list, 2)
		assert.Equal(t, "a", list[0].Name)
		assert.Equal(t, created, list[1].Created)
		assert.NoError(t, k.Check())
		for _, s := range k.replica.Load().Applied().Secrets {
			assert.NotContains(t, s.Sealed, "value")
			assert.NotContains(t, s.Sealed, "vvvv")
		}
		info, err := os.Stat(k.file)
		require.NoError(t, err)
		assert.Equal(t, os.FileMode(0o600), info.Mode())

		require.NoError(t, k.Delete(background, replica.Unprivileged(), "b"))
		_, err = k.Resolve("b")
		assert.ErrorContains(t, err, "holdfast secrets set b")
		assert.ErrorContains(t, err, "set B for this process")
		assert.Equal(t, NotFound, causeOf(t, k.Delete(background, replica.Unprivileged(), "b")))
		for name, value := range map[string]string{"a/b": "v", "": "v", "a": "", "c": strings.Repeat("v", MaxValueBytes+1)} {
			_, err := k.Set(background, replica.Unprivileged(), name, value)
			assert.Equal(t, Invalid, causeOf(t, err))
			assert.NotContains(t, err.Error(), "vvv")
		}
	})
}

// Secrets that are not stored come from environment variables with Antfly's names.
func TestMissingSecretsComeFromEnvironment(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for name, variable := range map[string]string{
			"openai.api_key":     "OPENAI_API_KEY",
			"my-db.Key":          "MY_DB_KEY",
			"google.credentials": "GOOGLE_APPLICATION_CREDENTIALS",
			"google.project":     "GOOGLE_CLOUD_PROJECT",
			"google.location":    "GOOGLE_CLOUD_LOCATION",
		} {
			assert.Equal(t, variable, EnvironmentName(name))
		}
		t.Setenv("AWS_SESSION_TOKEN", "from the environment")
		t.Setenv("GOSSIP_KEY", "key")
		k := New("", "a ${secret:gossip.key} and ${secret:aws.session_token}", "${secret:unset}")
		var names []string
		for _, e := range k.List() {
			names = append(names, e.Name)
			assert.True(t, e.InEnvironment && !e.Stored)
		}
		assert.Equal(t, []string{"aws.session_token", "gossip.key"}, names)

		k = StartCluster(t, 1)[0]
		k.gives(t, "aws.session_token", "from the environment")
		k.set(t, "aws.session_token", "stored")
		k.gives(t, "aws.session_token", "stored")
		e := k.List()[0]
		assert.True(t, e.InEnvironment && e.Stored)
	})
}

func TestExpandSubstitutesSecretReferences(t *testing.T) {
	t.Setenv("A_KEY", "one")
	t.Setenv("B", "${secret:a.key}")
	k := New("")
	for text, want := range map[string]string{
		"":                                 "",
		"plain $ {secret}":                 "plain $ {secret}",
		"${secret:a.key}":                  "one",
		"<${secret:a-key}${secret:a.key}>": "<oneone>",
		"${secret:b}":                      "${secret:a.key}",
	} {
		got, err := k.Expand(text)
		require.NoError(t, err)
		assert.Equal(t, want, got)
	}
	for text, want := range map[string]string{
		"hidden ${secret:a.key": `is missing the closing "}"`,
		"hidden ${secret:}":     "invalid secret name",
		"hidden ${secret:a b}":  "invalid secret name",
		"hidden ${secret:none}": "environment variable NONE is not set",
	} {
		got, err := k.Expand(text)
		require.ErrorContains(t, err, want)
		assert.Empty(t, got)
		assert.NotContains(t, err.Error(), "hidden")
	}
}

// Without the right key, a member can list and delete secrets but not change them, and reports the problem. Adding the
// key as a second line of the key file makes them readable.
func TestWrongKeyAllowsOnlyListAndDelete(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		k := StartCluster(t, 1)[0]
		k.set(t, "a.b", "value")
		right, err := os.ReadFile(k.file)
		require.NoError(t, err)
		wrong := keys{newKey()}
		for name, change := range map[string]func() error{
			"this member has no encryption key":   func() error { return os.Remove(k.file) },
			"not a base64-encoded 32-byte key":    func() error { return os.WriteFile(k.file, []byte("damaged"), 0o600) },
			"encrypted with a key that is not in": func() error { return wrong.write(k.file) },
		} {
			require.NoError(t, change())
			list := k.List()
			require.Len(t, list, 1)
			require.ErrorContains(t, list[0].Problem, name)
			require.ErrorContains(t, k.Check(), name)
			_, err := k.Resolve("a.b")
			require.ErrorContains(t, err, name)
			_, err = k.Set(background, replica.Unprivileged(), "c", "value")
			require.ErrorContains(t, err, name)
			require.Equal(t, Unavailable, causeOf(t, err))
			_, err = k.Rotate(background, replica.Unprivileged())
			require.ErrorContains(t, err, name)
			require.NoError(t, os.WriteFile(k.file, right, 0o600))
			require.NoError(t, k.Check())
		}
		require.NoError(t, wrong.write(k.file))
		t.Setenv("A_B", "from the environment")
		k.gives(t, "a.b", "from the environment")
		require.NoError(t, k.Check())
		text, err := os.ReadFile(k.file)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(k.file, append(text, right...), 0o600))
		k.gives(t, "a.b", "value")
		require.NoError(t, wrong.write(k.file))
		require.NoError(t, k.Delete(background, replica.Unprivileged(), "a.b"))
		k.set(t, "a.b", "value")
	})
}

// Write access to the log is not enough to swap or modify secrets.
func TestTamperedSecretIsRejected(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		k := StartCluster(t, 1)[0]
		k.set(t, "a", "one")
		k.set(t, "b", "two")
		secrets := k.replica.Load().Applied().Secrets
		list, err := readKeys(k.file)
		require.NoError(t, err)
		_, err = k.decrypt(kernel.Secret{Name: "a", Sealed: secrets[1].Sealed}, list)
		assert.ErrorIs(t, err, errFormat, "the value of another secret")
		for i := range secrets[0].Sealed {
			altered := []byte(secrets[0].Sealed)
			altered[i] ^= 1
			_, err = k.decrypt(kernel.Secret{Name: "a", Sealed: string(altered)}, list)
			assert.Error(t, err, "byte %d", i)
			_, err = k.decrypt(kernel.Secret{Name: "a", Sealed: secrets[0].Sealed[:i]}, list)
			assert.Error(t, err, "cut at %d", i)
		}
	})
}

// With several voters, changes are rejected with a suggested fix. All members list the stored secrets.
func TestSecretChangesRequireSingleVoterCluster(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, k := range StartCluster(t, 3) {
			_, err := k.Set(background, replica.Unprivileged(), "db.key", "value")
			require.ErrorContains(t, err, "set DB_KEY in each member's environment")
			require.Equal(t, Unavailable, causeOf(t, err))
			require.Equal(t, Unavailable, causeOf(t, k.Delete(background, replica.Unprivileged(), "db.key")))
			_, err = k.Rotate(background, replica.Unprivileged())
			require.Equal(t, Unavailable, causeOf(t, err))
			require.Empty(t, k.List())
		}
	})
}
