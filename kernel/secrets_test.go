package kernel

import (
	"fmt"
	"strings"
	"testing"

	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// sealed returns the command that stores a secret.
func sealed(name, value string) Command {
	return &SetSecret{Name: name, Sealed: value}
}

// Secrets are stored, replaced and removed. They take no store index, and make no event. Earlier views
// keep what they had.
func TestSecretChangesProduceNoEvents(t *testing.T) {
	l := newLeader(t)
	l.must(set("/a", ""))
	empty := l.s.Snapshot().StateHash()
	for _, name := range []string{"b", "a", "c", "a"} {
		assert.Equal(t, Result{}, l.do(sealed(name, name+"1")))
	}
	before := l.s.View()
	hash := l.s.Snapshot().StateHash()
	l.must(sealed("b", "b2"))
	l.must(&DeleteSecret{Name: "a"})
	assert.Equal(t, []Secret{{Name: "a", Sealed: "a1"}, {Name: "b", Sealed: "b1"}, {Name: "c", Sealed: "c1"}},
		before.Secrets)
	for _, s := range []*State{l.s, restored(t, snapshotBytes(t, l.s)), l.s.Copy()} {
		v := s.View()
		assert.Equal(t, []Secret{{Name: "b", Sealed: "b2"}, {Name: "c", Sealed: "c1"}}, v.Secrets)
		_, exists := v.Secret("a")
		assert.False(t, exists)
		b, _ := v.Secret("b")
		assert.Equal(t, Secret{Name: "b", Sealed: "b2"}, b)
		assert.Equal(t, tree.Index(1), v.Index)
	}
	assert.NotEqual(t, hash, l.s.Snapshot().StateHash())
	l.must(&DeleteSecret{Name: "b"})
	l.must(&DeleteSecret{Name: "c"})
	assert.Equal(t, empty, l.s.Snapshot().StateHash())
	assert.Equal(t, &Error{Code: CodeKeyNotFound, Cause: "c", Index: 1}, l.do(&DeleteSecret{Name: "c"}).Err)
}

// The number of secrets has a limit. At the limit they can still be replaced.
func TestSecretCountIsLimited(t *testing.T) {
	l := newLeader(t)
	for i := range MaxSecrets {
		l.must(sealed(fmt.Sprint("s", i), "1"))
	}
	assert.Equal(t, CodeInvalidField, l.do(sealed("more", "1")).Err.Code)
	l.must(sealed("s7", "2"))
	assert.Len(t, restored(t, snapshotBytes(t, l.s)).View().Secrets, MaxSecrets)
}

func TestInvalidSecretIsRejected(t *testing.T) {
	for name, c := range map[string]Command{
		"no name":           sealed("", "v"),
		"a path":            sealed("a/b", "v"),
		"a name in Unicode": sealed("ä", "v"),
		"no value":          sealed("a", ""),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := DecodeCommand(unchecked(c))
			require.ErrorIs(t, err, ErrMalformed)
		})
	}
	assert.True(t, ValidSecretName("aws.access_key-ID.0"))
	assert.False(t, ValidSecretName(strings.Repeat("a", MaxNameBytes+1)))
}
