package transport

import (
	"bytes"
	"context"
	"io"
	"math/rand"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
)

// networks are the implementations of Network that all tests in this file run on, each with an
// address to listen at. tcp_test.go adds TCP.
var networks = map[string]func() (Network, string){
	"memory": func() (Network, string) { return transporttest.NewMemory().Host("n1"), ":0" },
}

func eachNetwork(t *testing.T, test func(t *testing.T, nw Network, l net.Listener)) {
	for name, create := range networks {
		run := func(t *testing.T) {
			nw, addr := create()
			l, err := nw.Listen(addr)
			require.NoError(t, err)
			defer l.Close()
			test(t, nw, l)
		}
		if strings.HasSuffix(name, "tcp") {
			t.Run(name, run) // sockets need the real clock
		} else {
			t.Run(name, func(t *testing.T) { synctest.Test(t, run) })
		}
	}
}

// connect returns both ends of a connection.
func connect(t *testing.T, nw Network, l net.Listener) (dialled, accepted net.Conn) {
	t.Helper()
	type result struct {
		c   net.Conn
		err error
	}
	got := make(chan result, 1)
	go func() {
		c, err := l.Accept()
		got <- result{c: c, err: err}
	}()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	dialled, err := nw.Dial(ctx, l.Addr().String())
	require.NoError(t, err)
	r := <-got
	require.NoError(t, r.err)
	t.Cleanup(func() { dialled.Close(); r.c.Close() })
	return dialled, r.c
}

// Bytes arrive complete and in order, followed by io.EOF, also when both ends send much more than
// any buffer holds at the same time.
func TestNetworkDeliversBytesInOrder(t *testing.T) {
	eachNetwork(t, func(t *testing.T, nw Network, l net.Listener) {
		a, b := connect(t, nw, l)
		want := make([]byte, 3<<20)
		rand.New(rand.NewSource(1)).Read(want)
		echoed := make(chan error, 1)
		go func() {
			_, err := io.Copy(b, b)
			b.Close()
			echoed <- err
		}()
		sent := make(chan error, 1)
		go func() {
			_, err := a.Write(want)
			sent <- err
		}()
		got := make([]byte, len(want))
		_, err := io.ReadFull(a, got)
		require.NoError(t, err)
		require.NoError(t, <-sent)
		require.True(t, bytes.Equal(want, got))
		a.Close()
		require.NoError(t, <-echoed)
	})
}

func TestReadReturnsBufferedDataBeforeEOF(t *testing.T) {
	eachNetwork(t, func(t *testing.T, nw Network, l net.Listener) {
		a, b := connect(t, nw, l)
		_, err := a.Write([]byte("last words"))
		require.NoError(t, err)
		require.NoError(t, a.Close())
		got, err := io.ReadAll(b)
		require.NoError(t, err)
		require.Equal(t, "last words", string(got))
	})
}

// An end that has closed its sending direction can still read.
func TestHalfClosedConnectionCanStillRead(t *testing.T) {
	eachNetwork(t, func(t *testing.T, nw Network, l net.Listener) {
		a, b := connect(t, nw, l)
		_, err := a.Write([]byte("last"))
		require.NoError(t, err)
		require.NoError(t, a.(interface{ CloseWrite() error }).CloseWrite())
		_, err = a.Write([]byte("more"))
		require.Error(t, err)
		got, err := io.ReadAll(b)
		require.NoError(t, err)
		require.Equal(t, "last", string(got))
		_, err = b.Write([]byte("answer"))
		require.NoError(t, err)
		require.NoError(t, b.Close())
		got, err = io.ReadAll(a)
		require.NoError(t, err)
		require.Equal(t, "answer", string(got))
	})
}

func TestNetworkReadsAndWritesTimeOut(t *testing.T) {
	eachNetwork(t, func(t *testing.T, nw Network, l net.Listener) {
		a, _ := connect(t, nw, l)
		soon := func() time.Time { return time.Now().Add(20 * time.Millisecond) }

		require.NoError(t, a.SetReadDeadline(soon()))
		_, err := a.Read(make([]byte, 1))
		requireTimeout(t, err)

		require.NoError(t, a.SetWriteDeadline(soon()))
		block := make([]byte, 1<<20)
		for err = nil; err == nil; { // there is no reader, so the buffers fill up
			_, err = a.Write(block)
		}
		requireTimeout(t, err)

		require.NoError(t, a.SetReadDeadline(time.Now().Add(-time.Hour)))
		_, err = a.Read(make([]byte, 1))
		requireTimeout(t, err)
	})
}

func requireTimeout(t *testing.T, err error) {
	t.Helper()
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	var ne net.Error
	require.ErrorAs(t, err, &ne)
	require.True(t, ne.Timeout())
}

// A deadline that is set or removed while a read waits applies to that read.
func TestNetworkDeadlineUnblocksRead(t *testing.T) {
	eachNetwork(t, func(t *testing.T, nw Network, l net.Listener) {
		a, b := connect(t, nw, l)
		failed := make(chan error, 1)
		go func() {
			_, err := a.Read(make([]byte, 1))
			failed <- err
		}()
		require.NoError(t, a.SetReadDeadline(time.Now()))
		requireTimeout(t, <-failed)

		require.NoError(t, a.SetReadDeadline(time.Time{}))
		_, err := b.Write([]byte{7})
		require.NoError(t, err)
		var one [1]byte
		_, err = io.ReadFull(a, one[:])
		require.NoError(t, err)
		require.Equal(t, byte(7), one[0])
	})
}

func TestNetworkCloseUnblocksRead(t *testing.T) {
	eachNetwork(t, func(t *testing.T, nw Network, l net.Listener) {
		a, _ := connect(t, nw, l)
		failed := make(chan error, 1)
		go func() {
			_, err := a.Read(make([]byte, 1))
			failed <- err
		}()
		require.NoError(t, a.Close())
		require.ErrorIs(t, <-failed, net.ErrClosed)
		_, err := a.Write([]byte{1})
		require.ErrorIs(t, err, net.ErrClosed)
		require.ErrorIs(t, a.SetDeadline(time.Now()), net.ErrClosed)
		require.ErrorIs(t, a.Close(), net.ErrClosed)
	})
}

// Writing to a closed peer fails after a while.
func TestWriteFailsAfterPeerCloses(t *testing.T) {
	eachNetwork(t, func(t *testing.T, nw Network, l net.Listener) {
		a, b := connect(t, nw, l)
		require.NoError(t, b.Close())
		require.NoError(t, a.SetWriteDeadline(time.Now().Add(10*time.Second)))
		var err error
		for err == nil {
			_, err = a.Write(make([]byte, 4<<10))
		}
		require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
	})
}

func TestListenerCloseUnblocksAccept(t *testing.T) {
	eachNetwork(t, func(t *testing.T, nw Network, l net.Listener) {
		addr := l.Addr().String()
		failed := make(chan error, 1)
		go func() {
			_, err := l.Accept()
			failed <- err
		}()
		require.NoError(t, l.Close())
		require.ErrorIs(t, <-failed, net.ErrClosed)
		_, err := nw.Dial(context.Background(), addr)
		require.ErrorContains(t, err, "dial "+addr)
	})
}

func TestListenFailsIfAddressIsInUse(t *testing.T) {
	eachNetwork(t, func(t *testing.T, nw Network, l net.Listener) {
		_, err := nw.Listen(l.Addr().String())
		require.ErrorContains(t, err, "address already in use")
	})
}

func TestNetworkRejectsInvalidAddresses(t *testing.T) {
	eachNetwork(t, func(t *testing.T, nw Network, l net.Listener) {
		for _, addr := range []string{"", "nowhere", "n1:99999", "n1:x"} {
			if addr != "" { // for TCP, "" means any port of any address
				_, err := nw.Listen(addr)
				require.Error(t, err, addr)
			}
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			_, err := nw.Dial(ctx, addr)
			cancel()
			require.Error(t, err, addr)
		}
	})
}

func TestDialFailsWithCanceledContext(t *testing.T) {
	eachNetwork(t, func(t *testing.T, nw Network, l net.Listener) {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_, err := nw.Dial(ctx, l.Addr().String())
		require.Error(t, err)
	})
}
