package keystore

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"holdfast/internal/golden"

	"github.com/stretchr/testify/require"
)

// The ciphertext is random. The data of each release, in cmd/holdfast/testdata/releases, has one that must remain readable.
func TestFormatOfSecretHeader(t *testing.T) {
	k, err := keyOf(bytes.Repeat([]byte{7}, KeyBytes))
	require.NoError(t, err)
	secret := k.seal("name", "value", time.Unix(301, 0), time.Unix(302, 0))
	var s golden.Section
	s.Add(fmt.Sprintf("secret of %d bytes, created 301, updated 302", len(secret.Sealed)), []byte(secret.Sealed[:headerBytes]))
	s.Check(t, golden.Files, "keystore")
}
