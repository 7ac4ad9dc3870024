package process

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// Ports are allocated below the ephemeral range. Otherwise, an outgoing connection could take a stopped member's port
// and prevent it from restarting. etcd's test framework uses fixed ports from 20000 on.
const (
	firstPort = 21000
	lastPort  = 32000
)

var ports = struct {
	sync.Mutex
	given map[int]bool
}{given: map[int]bool{}}

// FreeURL returns a loopback URL with a free port. The port is never returned again, by any process of this user,
// until this process exits. FreeURL fails if too many ports are in use.
func FreeURL() (string, error) {
	ports.Lock()
	defer ports.Unlock()
	for range 1000 {
		p := firstPort + rand.IntN(lastPort-firstPort)
		if ports.given[p] {
			continue
		}
		addr := fmt.Sprintf("127.0.0.1:%d", p)
		l, err := net.Listen("tcp", addr)
		if err != nil {
			continue
		}
		if err := l.Close(); err != nil {
			return "", fmt.Errorf("probe port %d: %w", p, err)
		}
		ours, err := reserve(p)
		if err != nil {
			return "", fmt.Errorf("reserve port %d: %w", p, err)
		}
		ports.given[p] = true // never try this port again, even if another process reserved it
		if ours {
			return "http://" + addr, nil
		}
	}
	return "", fmt.Errorf("find a free port: all ports from 127.0.0.1:%d to %d are in use; stop some daemons",
		firstPort, lastPort)
}
