package keystore

import (
	"context"
	"testing"

	"holdfast/node/internal/replica"

	"github.com/stretchr/testify/require"
)

// StartCluster starts a cluster and returns the keystore of each member. It is set by the external tests, because package
// node imports this package.
var StartCluster func(t *testing.T, members int) []*Keystore

func (k *Keystore) set(t *testing.T, name, value string) {
	_, err := k.Set(context.Background(), replica.Unprivileged(), name, value)
	require.NoError(t, err)
}

// gives checks that a secret has this value.
func (k *Keystore) gives(t *testing.T, name, value string) {
	got, err := k.Resolve(name)
	require.NoError(t, err)
	require.Equal(t, value, got)
}
