package keystore

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node/internal/replica"
	"holdfast/wal/durable"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Rotate can be interrupted at each step: all secrets stay readable, and the next one completes it. If the old key were
// removed before all secrets are encrypted with the new one, this test would fail.
func TestInterruptedKeyRotationLosesNoSecrets(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		// Syncs take virtual time during the rotations, so a deadline always interrupts the same write. Without the delay,
		// a write could complete before Rotate notices the deadline.
		const syncTime = time.Millisecond
		var slow atomic.Bool
		original := durable.Do
		t.Cleanup(func() { durable.Do = original })
		durable.Do = func(op, path string, do func() error) error {
			if slow.Load() && op == "sync" {
				time.Sleep(syncTime)
			}
			return original(op, path, do)
		}

		k := StartCluster(t, 1)[0]
		const secrets = 8
		for i := range secrets {
			k.set(t, fmt.Sprint("s", i), fmt.Sprint("value ", i))
		}
		before, err := readKeys(k.file)
		require.NoError(t, err)
		slow.Store(true)
		halfway := 0
		for n, done := 0, false; !done; n++ {
			ctx, cancel := context.WithTimeout(background, time.Duration(n)*syncTime+time.Nanosecond) // just after n syncs
			_, err := k.Rotate(ctx, replica.Unprivileged())
			cancel()
			done = err == nil
			for i := range secrets {
				k.gives(t, fmt.Sprint("s", i), fmt.Sprint("value ", i))
			}
			list, err := readKeys(k.file)
			require.NoError(t, err)
			for _, s := range k.replica.Load().Applied().Secrets {
				if _, err := k.decrypt(s, list[:1]); err != nil { // the injected bug: only the new key is left
					halfway++
					break
				}
			}
		}
		slow.Store(false)
		assert.Greater(t, halfway, secrets/2, "a rotation that was interrupted needs the old key")
		after, err := readKeys(k.file)
		require.NoError(t, err)
		assert.Len(t, after, 1)
		assert.NotEqual(t, before[0].id, after[0].id)
		_, err = k.Rotate(background, replica.Unprivileged())
		require.NoError(t, err)
		assert.NoError(t, k.Check())
	})
}

// If the key file is a symlink, its target receives the new key.
func TestKeyRotationFollowsSymlinkedKeyFile(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		k := StartCluster(t, 1)[0]
		k.set(t, "s", "value")
		real := filepath.Join(t.TempDir(), "real")
		require.NoError(t, os.Rename(k.file, real))
		require.NoError(t, os.Symlink(real, k.file))
		before, err := readKeys(real)
		require.NoError(t, err)
		_, err = k.Rotate(background, replica.Unprivileged())
		require.NoError(t, err)
		after, err := readKeys(real)
		require.NoError(t, err)
		assert.NotEqual(t, before[0].id, after[0].id)
		link, err := os.Readlink(k.file)
		require.NoError(t, err)
		assert.Equal(t, real, link)
		k.gives(t, "s", "value")
	})
}

// The secrets in a backup need the key of their time, so no rotation may destroy a key.
func TestKeyRotationKeepsOldKeys(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		k := StartCluster(t, 1)[0]
		k.set(t, "s", "value")
		inBackup := k.replica.Load().Applied().Secrets[0]
		retired := k.file + retiredSuffix

		require.NoError(t, os.Mkdir(retired, 0o700))
		_, err := k.Rotate(background, replica.Unprivileged())
		require.ErrorContains(t, err, "save the old key")
		k.gives(t, "s", "value")
		require.NoError(t, os.Remove(retired))

		for range maxKeys + 1 { // the size of the key file does not limit the rotations
			_, err = k.Rotate(background, replica.Unprivileged())
			require.NoError(t, err)
		}
		info, err := os.Stat(retired)
		require.NoError(t, err)
		assert.Equal(t, os.FileMode(0o600), info.Mode())
		text, err := os.ReadFile(retired)
		require.NoError(t, err)
		lines := strings.Fields(string(text))
		require.NoError(t, os.WriteFile(k.file, []byte(lines[len(lines)-1]), 0o600))
		oldest, err := readKeys(k.file)
		require.NoError(t, err)
		value, err := k.decrypt(inBackup, oldest)
		require.NoError(t, err)
		assert.Equal(t, "value", value)
	})
}
