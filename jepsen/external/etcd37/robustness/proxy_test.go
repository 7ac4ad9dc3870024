//go:build linux

package robustness

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"golang.org/x/sys/unix"

	"holdfast/jepsen/process"
)

// peerProxy is the proxy in which etcd's network failpoints inject the faults of one member.
type peerProxy struct {
	member   string           // the member's name
	peerAddr string           // the address on which the member listens
	entrance string           // the address on which the proxy listens
	exit     *net.TCPListener // where the proxy forwards its connections
	mu       sync.Mutex       // pairs each connection to the entrance with one from the exit
}

// routeThroughProxies makes each peer connection pass the proxies of both of its ends. In etcd's setup, a proxy handles
// only the connections that its member accepts, so the member would remain reachable over those that it dials.
func routeThroughProxies(t *testing.T, cluster *e2e.EtcdProcessCluster) {
	listen := func(addr string) *net.TCPListener {
		listener, err := net.Listen("tcp4", addr)
		require.NoError(t, err)
		t.Cleanup(func() { listener.Close() })
		return listener.(*net.TCPListener)
	}
	var proxies []*peerProxy
	var advertised []net.Listener
	for _, member := range cluster.Procs {
		config := member.Config().Proxy
		url, err := process.FreeURL()
		require.NoError(t, err)
		p := &peerProxy{
			member:   member.Config().Name,
			peerAddr: config.To.Host,
			entrance: strings.TrimPrefix(url, "http://"),
			exit:     listen("127.0.0.1:0"),
		}
		proxies = append(proxies, p)
		advertised = append(advertised, listen(config.From.Host))
		config.From.Host = p.entrance
		config.To.Host = p.exit.Addr().String()
	}
	for i, listener := range advertised {
		go func() {
			for {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				go route(conn, proxies, proxies[i])
			}
		}()
	}
}

// route forwards conn to the target's member. If a member is down, it closes conn.
func route(conn net.Conn, proxies []*peerProxy, target *peerProxy) {
	source, err := findDialer(conn, proxies)
	if err == nil {
		conn, err = source.pass(conn)
	}
	if err == nil {
		conn, err = target.pass(conn)
	}
	if err == nil {
		err = forward(conn, target.peerAddr)
	}
	if err != nil {
		conn.Close()
	}
}

// findDialer returns the proxy of the member that dialed conn. It inspects only the children of this process, because
// a search of all sockets, as with ss, takes longer than the members wait for a connection.
func findDialer(conn net.Conn, proxies []*peerProxy) (*peerProxy, error) {
	lists, err := filepath.Glob("/proc/self/task/*/children")
	if err != nil {
		return nil, err
	}
	for _, list := range lists {
		children, _ := os.ReadFile(list) // threads and processes may exit at any time
		for pid := range strings.FieldsSeq(string(children)) {
			args, _ := os.ReadFile("/proc/" + pid + "/cmdline")
			for _, p := range proxies {
				if bytes.Contains(args, []byte("--name="+p.member+"\x00")) && hasDialed(pid, conn) {
					return p, nil
				}
			}
		}
	}
	return nil, errors.New("the connection does not belong to a running member")
}

// hasDialed reports whether a process has the other end of conn open.
func hasDialed(pid string, conn net.Conn) bool {
	id, _ := strconv.Atoi(pid)
	handle, err := unix.PidfdOpen(id, 0)
	if err != nil {
		return false
	}
	defer unix.Close(handle)
	files, _ := os.ReadDir("/proc/" + pid + "/fd")
	return slices.ContainsFunc(files, func(file os.DirEntry) bool {
		number, _ := strconv.Atoi(file.Name())
		fd, err := unix.PidfdGetfd(handle, number, 0)
		if err != nil {
			return false
		}
		defer unix.Close(fd)
		local, _ := unix.Getsockname(fd)
		remote, _ := unix.Getpeername(fd)
		return samePort(local, conn.RemoteAddr()) && samePort(remote, conn.LocalAddr())
	})
}

func samePort(socket unix.Sockaddr, addr net.Addr) bool {
	inet, ok := socket.(*unix.SockaddrInet4)
	return ok && inet.Port == addr.(*net.TCPAddr).Port
}

// pass forwards conn to the proxy, and returns the connection that leaves the proxy. On failure, it returns conn.
func (p *peerProxy) pass(conn net.Conn) (net.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := errors.Join(forward(conn, p.entrance), p.exit.SetDeadline(time.Now().Add(time.Minute))); err != nil {
		return conn, err
	}
	next, err := p.exit.Accept()
	if err != nil {
		return conn, err
	}
	return next, nil
}

// forward connects conn to addr, and copies in the background until either side is closed.
func forward(conn net.Conn, addr string) error {
	server, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	relay := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // the members see any error as a closed connection
		to.Close()
	}
	go relay(server, conn)
	go relay(conn, server)
	return nil
}
