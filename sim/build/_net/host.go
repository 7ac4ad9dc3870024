//go:build wasip1

package net

import (
	"context"
	"internal/stringslite"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
	"unsafe"
)

// Package engine implements these host functions. Each returns a nonnegative result or a negated syscall.Errno. They
// never block; they return EAGAIN instead. When the operation can be retried, the readiness file becomes readable and
// hostReadySockets returns the socket.

//go:wasmimport sim net_doorbell
func hostSetReadinessFile(fd int32)

//go:wasmimport sim net_news
func hostReadySockets(ids *int32, n int32) int32

//go:wasmimport sim net_listen
func hostListen(addr string) int32

//go:wasmimport sim net_accept
func hostAccept(id int32) int32

//go:wasmimport sim net_dial
func hostDial(addr string) int32

//go:wasmimport sim net_connected
func hostConnected(id int32) int32

//go:wasmimport sim net_bind
func hostBind(addr string) int32

//go:wasmimport sim net_addr
func hostAddr(id, end int32, p *byte, n int32) int32

//go:wasmimport sim net_send
func hostSend(id int32, p *byte, n int32) int32

//go:wasmimport sim net_send_to
func hostSendTo(id int32, p *byte, n int32, addr string) int32

//go:wasmimport sim net_recv
func hostRecv(id int32, p *byte, n int32) int32

//go:wasmimport sim net_close
func hostClose(id int32) int32

//go:wasmimport sim net_shutdown
func hostShutdown(id int32) int32

//go:wasmimport sim lookup_host
func hostLookup(name string, p *byte, n int32) int32

const (
	// readinessPath is a file that is readable while any socket has pending events.
	readinessPath = "/dev/sim/doorbell"
	// maxCallBytes is the maximum number of bytes transferred per host call, analogous to a socket buffer size.
	maxCallBytes    = 64 << 10
	maxAddrBytes    = 64
	maxLookupBytes  = 1024
	maxReadySockets = 256 // per call of hostReadySockets
)

// Arguments of hostAddr.
const (
	localEnd  = 0
	remoteEnd = 1 // for a datagram socket, the sender of the last datagram that was read
)

func init() {
	syscall.SocketRead = simRecv
	syscall.SocketWrite = simSend
}

// hostResult splits the return value of a host function into a result and an error.
func hostResult(code int32) (int, error) {
	if code < 0 {
		return 0, syscall.Errno(-code)
	}
	return int(code), nil
}

func simRecv(id int32, p []byte) (int, error) {
	return hostResult(hostRecv(id, unsafe.SliceData(p), int32(min(len(p), maxCallBytes))))
}

func simSend(id int32, p []byte) (int, error) {
	return hostResult(hostSend(id, unsafe.SliceData(p), int32(min(len(p), maxCallBytes))))
}

// simAddr returns the address of one end of a socket, or the zero value if the socket has been closed.
func simAddr(id, end int32) netip.AddrPort {
	var text [maxAddrBytes]byte
	n := hostAddr(id, end, &text[0], maxAddrBytes)
	if n <= 0 {
		return netip.AddrPort{}
	}
	return netip.MustParseAddrPort(string(text[:n]))
}

// A lookup is repeated until the name server responds, for as long as the default settings of resolv.conf allow.
const (
	simLookupTimeout  = 10 * time.Second
	simLookupInterval = 250 * time.Millisecond
)

func simLookupHost(ctx context.Context, name string) ([]string, error) {
	var text [maxLookupBytes]byte
	n, err := hostResult(hostLookup(name, &text[0], maxLookupBytes))
	for waited := time.Duration(0); err == syscall.EAGAIN && waited < simLookupTimeout; waited += simLookupInterval {
		select {
		case <-ctx.Done():
			return nil, newDNSError(mapErr(ctx.Err()), name, "")
		case <-time.After(simLookupInterval):
		}
		n, err = hostResult(hostLookup(name, &text[0], maxLookupBytes))
	}
	switch {
	case err == syscall.EAGAIN:
		return nil, newDNSError(os.ErrDeadlineExceeded, name, "")
	case err != nil:
		return nil, newDNSError(err, name, "")
	case n == 0:
		return nil, newDNSError(errNoSuchHost, name, "")
	}
	return getFields(string(text[:n])), nil
}

func simLookupIP(ctx context.Context, name string) (addrs []IPAddr, err error) {
	ips, err := simLookupHost(ctx, name)
	for _, ip := range ips {
		addrs = append(addrs, IPAddr{IP: ParseIP(ip)})
	}
	return addrs, err
}

// simLookupCNAME returns the name itself, because there are no aliases.
func simLookupCNAME(ctx context.Context, name string) (string, error) {
	if _, err := simLookupHost(ctx, name); err != nil {
		return "", err
	}
	return stringslite.TrimSuffix(name, ".") + ".", nil
}

// simPoller waits for ready sockets on behalf of all goroutines. The runtime's poller would instead pass every socket
// to the host on each call.
type simPoller struct {
	mu      sync.Mutex
	sockets map[int32]*simSocket // keyed by ID; never iterated
}

// sharedPoller starts the poller of the process on first use.
var sharedPoller = sync.OnceValues(func() (*simPoller, error) {
	file, err := os.Open(readinessPath)
	if err != nil {
		return nil, err
	}
	raw, err := file.SyscallConn()
	if err != nil {
		return nil, err
	}
	// file.Fd would put the file into blocking mode.
	if err := raw.Control(func(fd uintptr) { hostSetReadinessFile(int32(fd)) }); err != nil {
		return nil, err
	}
	p := &simPoller{sockets: map[int32]*simSocket{}}
	go p.run(raw)
	return p, nil
})

func (p *simPoller) run(readiness syscall.RawConn) {
	var ids [maxReadySockets]int32
	// Read calls the function immediately and, because it returns false, again whenever the file is readable.
	err := readiness.Read(func(uintptr) bool {
		p.notify(ids[:hostReadySockets(&ids[0], maxReadySockets)])
		return false
	})
	panic(err)
}

func (p *simPoller) notify(ids []int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range ids {
		if s := p.sockets[id]; s != nil {
			s.reader.notify()
			s.writer.notify()
		}
	}
}

// add registers a socket that the host has opened.
func (p *simPoller) add(id int32) *simSocket {
	s := &simSocket{poller: p, id: id, reader: newSimWaiter(), writer: newSimWaiter()}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sockets[id] = s
	return s
}

// remove unregisters a socket and reports whether it was registered.
func (p *simPoller) remove(id int32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, found := p.sockets[id]
	delete(p.sockets, id)
	return found
}
