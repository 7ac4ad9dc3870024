package process

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// Ports are below the range that systems use for outgoing connections. A client could take a port
// of that range while its member is down, and the member could not come back.
const (
	firstPort = 20000
	lastPort  = 32000
)

var ports struct {
	sync.Mutex
	given map[int]bool
}

// FreeURL returns a loopback URL with a free port that neither this program nor another running one
// has returned before. It returns an error if too many ports are in use.
func FreeURL() (string, error) {
	ports.Lock()
	defer ports.Unlock()
	if ports.given == nil {
		ports.given = map[int]bool{}
	}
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
		ports.given[p] = true // whether it is usable or not
		if !ours {
			continue
		}
		return "http://" + addr, nil
	}
	return "", fmt.Errorf("find a free port: all ports from 127.0.0.1:%d to %d are in use; stop some daemons", firstPort, lastPort)
}
