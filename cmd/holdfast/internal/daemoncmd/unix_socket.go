package daemoncmd

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"
	"syscall"

	"holdfast/transport"
)

// socketPath returns the file of a Unix domain socket URL, or false for other URLs. As in etcd, the path is everything
// after unix:// or unixs://, so unix://localhost:2379 is a file in the working directory.
func socketPath(url string) (path string, ok bool) {
	scheme, path, _ := strings.Cut(url, "://")
	return path, scheme == "unix" || scheme == "unixs"
}

func isSocket(url string) bool {
	_, ok := socketPath(url)
	return ok
}

// parseClientAddress is like ParseAddress, but also accepts the URL of a socket.
func parseClientAddress(text string) (string, error) {
	path, ok := socketPath(text)
	if !ok {
		return ParseAddress(text)
	}
	if path == "" {
		return "", fmt.Errorf("%q: the path of the socket is missing", text)
	}
	return text, nil
}

// listenAddress returns the argument of clientNetwork.Listen for a validated URL.
func listenAddress(url string) string {
	if path, ok := socketPath(url); ok {
		return "unix://" + path
	}
	return HostPort(url)
}

// clientNetwork is the network of the client and operations ports. It can also listen on a socket.
type clientNetwork struct{ transport.Network }

// Listen implements transport.Network. addr is the result of listenAddress.
func (n clientNetwork) Listen(addr string) (net.Listener, error) {
	path, ok := socketPath(addr)
	if !ok {
		return n.Network.Listen(addr)
	}
	if isAbandonedSocket(path) {
		if err := os.Remove(path); err != nil {
			return nil, err
		}
	}
	return net.Listen("unix", path)
}

// isAbandonedSocket reports whether path is a socket on which no process listens, as is left behind by a crash.
func isAbandonedSocket(path string) bool {
	info, err := os.Lstat(path)
	if err != nil || info.Mode().Type() != fs.ModeSocket {
		return false
	}
	conn, err := net.Dial("unix", path)
	if err == nil {
		_ = conn.Close() // nothing was written
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}
