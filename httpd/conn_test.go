package httpd

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/internal/fair"
)

// A deadline is not set again if the one that is set is as late, or earlier by no more than the
// slack.
func TestConnectionSkipsRedundantDeadlineUpdate(t *testing.T) {
	at := func(s int) time.Time { return time.Unix(int64(1000+s), 0) }
	for _, row := range []struct {
		name        string
		wanted, set time.Time
		want        bool
	}{
		{name: "none, and none is set", wanted: time.Time{}, set: time.Time{}, want: false},
		{name: "none, but one is set", wanted: time.Time{}, set: at(0), want: true},
		{name: "the first", wanted: at(0), set: time.Time{}, want: true},
		{name: "the same", wanted: at(0), set: at(0), want: false},
		{name: "later by the slack", wanted: at(2), set: at(0), want: false},
		{name: "later by more", wanted: at(3), set: at(0), want: true},
		{name: "earlier", wanted: at(-1), set: at(0), want: true},
	} {
		t.Run(row.name, func(t *testing.T) {
			d := deadline{wanted: row.wanted, current: row.set}
			assert.Equal(t, row.want, d.needsSyscall(2*time.Second))
		})
	}
}

// countingConn counts the calls that set deadlines, and records whether it was closed.
type countingConn struct {
	net.Conn
	reads, writes, both int
	closed              bool
}

func (c *countingConn) Read(p []byte) (int, error)       { return len(p), nil }
func (c *countingConn) Write(p []byte) (int, error)      { return len(p), nil }
func (c *countingConn) SetReadDeadline(time.Time) error  { c.reads++; return nil }
func (c *countingConn) SetWriteDeadline(time.Time) error { c.writes++; return nil }
func (c *countingConn) SetDeadline(time.Time) error      { c.both++; return nil }

func (c *countingConn) Close() error {
	c.closed = true
	return nil
}

// Requests in quick succession set no deadlines. Each kind of wait gets its own deadline.
// SetDeadline resets what fasthttpConn remembers.
func TestDeadlineUpdatesAreCoalesced(t *testing.T) {
	bare := new(countingConn)
	server := &connections{deadlineSlack: time.Second, clientPort: port{traffic: fair.NewGate()}}
	c := &fasthttpConn{serverConn: server.newConn(bare, fair.Client{}, &server.clientPort)}
	var b [1]byte
	now := time.Unix(1000, 0)
	request := func(idle time.Duration) {
		require.NoError(t, c.SetReadDeadline(now.Add(idle)))
		_, err := c.Read(b[:])
		require.NoError(t, err)
		require.NoError(t, c.SetReadDeadline(now.Add(10*time.Second))) // the head's deadline, when the head is complete
		require.NoError(t, c.SetWriteDeadline(now.Add(30*time.Second)))
		_, err = c.Write(b[:])
		require.NoError(t, err)
		now = now.Add(time.Millisecond)
	}
	for range 100 {
		request(5 * time.Minute)
	}
	assert.Equal(t, countingConn{reads: 1, writes: 1}, *bare)

	_, err := c.Read(b[:]) // the rest of a head
	require.NoError(t, err)
	assert.Equal(t, 2, bare.reads)
	now = now.Add(time.Minute)
	request(5 * time.Minute)
	assert.Equal(t, countingConn{reads: 3, writes: 2}, *bare)

	require.NoError(t, c.SetDeadline(time.Time{}))
	_, err = c.Read(b[:])
	require.NoError(t, err)
	assert.Equal(t, countingConn{reads: 3, writes: 2, both: 1}, *bare)
}
