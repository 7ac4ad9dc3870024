package disk

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestInstallLeavesRunningProcessAlone(t *testing.T) {
	d, m := mounted()
	unsynced := write(t, m, "data", "12")
	d.Install("config", []byte("old"))
	open, errno := m.OpenFile("config", 0, 0)
	require.Zero(t, errno)
	d.Install("config", []byte("newer"))
	d.Install("removed", []byte("x"))
	d.Install("removed", nil)

	got := make([]byte, 8)
	n, errno := open.Read(got)
	require.Zero(t, errno)
	assert.Equal(t, "old", string(got[:n]))
	_, errno = unsynced.Write([]byte("3"))
	assert.Zero(t, errno)
	assert.Nil(t, d.SyncedPrefix("data"))
	assert.Equal(t, "newer", string(d.SyncedPrefix("config")))
	assert.Equal(t, []string{"config", "data"}, d.Files(""))
	assert.EqualValues(t, len("newer123"), d.Used())
}
