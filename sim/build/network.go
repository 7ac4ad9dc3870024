package build

import (
	_ "embed" // for the files in _net

	"holdfast/sim/patch"
)

// The files in _net become part of the standard net package. The underscore hides them from the go command.
var (
	//go:embed _net/host.go
	netHost string
	//go:embed _net/interface.go
	netInterface string
	//go:embed _net/socket.go
	netSocket string
	//go:embed _net/datagram.go
	netDatagram string
	//go:embed _net/waiter.go
	netWaiter string
)

// network connects package net to the simulated network. On wasip1, the standard library implements sockets with an
// in-process fake. The edits replace that fake and the resolver, and leave the layers above them as they are.
var network = []patch.Edit{
	stdFile("net/net_fake.go", netSocket),
	stdFile("net/sim_host.go", netHost),
	stdFile("net/sim_datagram.go", netDatagram),
	stdFile("net/sim_waiter.go", netWaiter),
	stdFile("net/sim_interface.go", netInterface),

	stdPrologue("net/interface_stub.go", "func interfaceTable(ifindex int) ([]Interface, error)", "return simInterfaces(ifindex)"),
	stdPrologue("net/interface_stub.go", "func interfaceAddrTable(ifi *Interface) ([]Addr, error)", "return simInterfaceAddrs(ifi)"),

	stdPrologue("net/lookup_unix.go", "host string) (addrs []string, err error)", "return simLookupHost(ctx, host)"),
	stdPrologue("net/lookup_unix.go", "host string) (addrs []IPAddr, err error)", "return simLookupIP(ctx, host)"),
	stdPrologue("net/lookup_unix.go", "lookupCNAME(ctx context.Context, name string) (string, error)", "return simLookupCNAME(ctx, name)"),
	// The name server has no other records. A query for one, as by every gRPC client, would otherwise wait for a timeout.
	stdPrologue("net/dnsclient_unix.go", "qtype dnsmessage.Type) (dnsmessage.Parser, string, error)",
		`if r == nil || r.Dial == nil { return dnsmessage.Parser{}, "", newDNSError(errNoSuchHost, name, "") }`),

	// The engine always sends keep-alives and never coalesces segments, so these options have no effect.
	stdPrologue("net/sockopt_fake.go", "setKeepAlive(fd *netFD, keepalive bool) error", "return nil"),
	stdPrologue("net/tcpsockopt_stub.go", "setNoDelay(fd *netFD, noDelay bool) error", "return nil"),
	stdPrologue("net/tcpsockopt_stub.go", "setKeepAliveIdle(fd *netFD, d time.Duration) error", "return nil"),
	stdPrologue("net/tcpsockopt_stub.go", "setKeepAliveInterval(fd *netFD, d time.Duration) error", "return nil"),
	stdPrologue("net/tcpsockopt_stub.go", "setKeepAliveCount(fd *netFD, n int) error", "return nil"),

	// A syscall.RawConn exposes a descriptor that works with syscall.Read and syscall.Write.
	{Module: patch.GOROOT, File: "net/rawconn.go", Old: "pfd.RawControl(", New: "rawControl("},
	{Module: patch.GOROOT, File: "net/rawconn.go", Old: "pfd.RawRead(", New: "rawRead("},
	{Module: patch.GOROOT, File: "net/rawconn.go", Old: "pfd.RawWrite(", New: "rawWrite("},
	stdPrologue(wasiFiles, "func Read(fd int, b []byte) (int, error)",
		"if fd > SocketBase { return SocketRead(int32(fd-SocketBase), b) }"),
	stdPrologue(wasiFiles, "func Write(fd int, b []byte) (int, error)",
		"if fd > SocketBase { return SocketWrite(int32(fd-SocketBase), b) }"),
	stdFile("syscall/sim_socket.go", `package syscall

// SocketBase is added to the ID of a simulated socket to form its descriptor.
const SocketBase = 1 << 30

// Package net sets these functions, so that a program without it needs only WASI.
var SocketRead, SocketWrite func(id int32, b []byte) (int, error)
`),
}

// stdFile adds a file to the standard library, or replaces one.
func stdFile(file, source string) patch.Edit {
	return patch.Edit{Module: patch.GOROOT, File: file, New: source, Creates: true}
}

// stdPrologue inserts a statement at the start of a standard library function, given the end of its signature.
func stdPrologue(file, signature, statement string) patch.Edit {
	return patch.Edit{Module: patch.GOROOT, File: file, Old: signature + " {", New: signature + " { " + statement + ";"}
}
