package process

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLedgerDetectsLostKeys(t *testing.T) {
	var l Ledger
	for _, key := range []string{"/a/kept", "/a/changed", "/a/missing", "/b/missing"} {
		l.Add(key, "v")
	}
	found := map[string]string{"/a/kept": "v", "/a/changed": "other", "/a/unacknowledged": "v"}
	assert.ErrorContains(t, l.Check("n1", "/a/", found), "n1 is missing 2 keys, starting with /a/changed")
	assert.Equal(t, 3, l.Remove("/a/"))
	assert.NoError(t, l.Check("n1", "/a/", found))
	assert.ErrorIs(t, l.Check("n1", "/b/", found), ErrLost)
}
