package engine

import (
	"context"
	"strings"

	"holdfast/sim/disk"

	"github.com/cespare/xxhash/v2"
	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"
	wasi "github.com/tetratelabs/wazero/imports/wasi_snapshot_preview1"
)

// maxNoteBytes is the maximum size of a note. Longer notes are truncated.
const maxNoteBytes = 16 << 20

// hostCall implements a function of the "sim" host module. It returns errInvalid if the guest passes an invalid memory
// range.
type hostCall func(p *Process, mem api.Memory, a []uint64) int32

// processKey is the key under which the context of a host call has its process.
type processKey struct{}

func caller(ctx context.Context) *Process { return ctx.Value(processKey{}).(*Process) }

func (e *Runtime) exportHostCalls(ctx context.Context) error {
	b := e.runtime.NewHostModuleBuilder("sim")
	for _, f := range []struct {
		name    string
		args    int
		results int
		call    hostCall
	}{
		{name: "net_doorbell", args: 1, call: netSetReadinessFile},
		{name: "net_news", args: 2, results: 1, call: netEvents},
		{name: "net_listen", args: 2, results: 1, call: netListen},
		{name: "net_accept", args: 1, results: 1, call: netAccept},
		{name: "net_dial", args: 2, results: 1, call: netDial},
		{name: "net_connected", args: 1, results: 1, call: netConnected},
		{name: "net_addr", args: 4, results: 1, call: netAddr},
		{name: "net_send", args: 3, results: 1, call: netSend},
		{name: "net_bind", args: 2, results: 1, call: netBind},
		{name: "net_send_to", args: 5, results: 1, call: netSendTo},
		{name: "net_recv", args: 3, results: 1, call: netRecv},
		{name: "net_close", args: 1, results: 1, call: netClose},
		{name: "net_shutdown", args: 1, results: 1, call: netShutdown},
		{name: "lookup_host", args: 4, results: 1, call: lookupHost},
		{name: "note", args: 3, call: takeNote},
		{name: "sync_micros", results: 1, call: syncMicros},
		{name: "disk_bytes", args: 1, results: 1, call: diskBytes},
	} {
		call := f.call
		b.NewFunctionBuilder().WithGoModuleFunction(api.GoModuleFunc(func(
			ctx context.Context, mod api.Module, stack []uint64,
		) {
			p := caller(ctx)
			p.enter()
			for i := range f.args {
				stack[i] = uint64(uint32(stack[i])) // the upper half of an i32's slot is undefined
			}
			rc := call(p, mod.Memory(), stack)
			if f.results > 0 {
				stack[0] = uint64(uint32(rc))
			}
		}), words(f.args), words(f.results)).Export(f.name)
	}
	b.NewFunctionBuilder().WithGoModuleFunction(api.GoModuleFunc(covered), words(2), nil).Export("covered")
	b.NewFunctionBuilder().WithGoModuleFunction(api.GoModuleFunc(mutant), words(2), words(1)).Export("mutant")
	_, err := b.Instantiate(ctx)
	return err
}

func words(n int) []api.ValueType {
	t := make([]api.ValueType, n)
	for i := range t {
		t[i] = api.ValueTypeI32
	}
	return t
}

func netSetReadinessFile(p *Process, _ api.Memory, a []uint64) int32 {
	p.readiness.fd = int32(a[0])
	p.step(opReadinessFile, a[0], 0, 0, nil)
	return 0
}

// netEvents fills the guest's buffer with the IDs of sockets that have pending events.
func netEvents(p *Process, mem api.Memory, a []uint64) int32 {
	buf, ok := mem.Read(uint32(a[0]), 4*uint32(min(a[1], maxSockets)))
	if !ok {
		return 0
	}
	n := p.readiness.take(buf)
	p.step(opEvents, uint64(n), 0, 0, buf[:4*n])
	return int32(n)
}

func netListen(p *Process, mem api.Memory, a []uint64) int32 {
	return p.open(opListen, mem, a, p.m.w.net.listen)
}

func netDial(p *Process, mem api.Memory, a []uint64) int32 {
	return p.open(opDial, mem, a, p.m.w.net.dial)
}

func netBind(p *Process, mem api.Memory, a []uint64) int32 {
	return p.open(opBind, mem, a, p.m.w.net.bind)
}

// open creates a socket for the address in guest memory and returns its ID.
func (p *Process) open(op opcode, mem api.Memory, a []uint64, connect func(*Process, string) (*socket, int32)) int32 {
	addr, ok := mem.Read(uint32(a[0]), uint32(a[1]))
	rc := int32(-errInvalid)
	if ok {
		s, errno := connect(p, string(addr))
		rc = -errno
		if errno == 0 {
			rc = s.id
		}
	}
	p.step(op, uint64(rc), 0, 0, addr)
	return rc
}

func netAccept(p *Process, _ api.Memory, a []uint64) int32 {
	rc := int32(-errBadFD)
	if l := p.sockets.get(int32(a[0])); l != nil && l.state == listening {
		rc = -errAgain
		if len(l.waiting) > 0 {
			s := l.waiting[0]
			l.waiting = l.waiting[1:]
			s.accepted = true
			rc = s.id
		}
	}
	p.step(opAccept, a[0], uint64(rc), 0, nil)
	return rc
}

func netConnected(p *Process, _ api.Memory, a []uint64) int32 {
	rc := int32(-errBadFD)
	if s := p.sockets.get(int32(a[0])); s != nil {
		switch {
		case s.state == connecting:
			rc = -errAgain
		case s.state == established:
			rc = 0
		case s.errno != 0:
			rc = -s.errno
		}
	}
	p.step(opConnected, a[0], uint64(rc), 0, nil)
	return rc
}

func netAddr(p *Process, mem api.Memory, a []uint64) int32 {
	rc := int32(-errBadFD)
	name := ""
	if s := p.sockets.get(int32(a[0])); s != nil {
		name = s.name(a[1] != 0)
		rc = int32(len(name))
		if len(name) > int(uint32(a[3])) || !mem.WriteString(uint32(a[2]), name) {
			rc = -errInvalid
		}
	}
	p.step(opAddr, a[0], a[1], uint64(rc), []byte(name))
	return rc
}

func netSend(p *Process, mem api.Memory, a []uint64) int32 {
	rc, b := transfer(p, mem, a, (*socket).send)
	p.step(opSend, a[0], uint64(rc), 0, b)
	return rc
}

func netSendTo(p *Process, mem api.Memory, a []uint64) int32 {
	addr, _ := mem.Read(uint32(a[3]), uint32(a[4])) // sendTo rejects an empty address
	rc, b := transfer(p, mem, a, func(s *socket, b []byte, at int64) int32 { return s.sendTo(b, string(addr), at) })
	p.step(opSendTo, a[0], uint64(rc), xxhash.Sum64(addr), b)
	return rc
}

func netRecv(p *Process, mem api.Memory, a []uint64) int32 {
	rc, b := transfer(p, mem, a, (*socket).recv)
	p.step(opRecv, a[0], uint64(rc), 0, b[:max(rc, 0)])
	return rc
}

// transfer moves bytes between guest memory and a socket.
func transfer(p *Process, mem api.Memory, a []uint64, move func(*socket, []byte, int64) int32) (int32, []byte) {
	s := p.sockets.get(int32(a[0]))
	b, ok := mem.Read(uint32(a[1]), uint32(a[2]))
	switch {
	case !ok:
		return -errInvalid, b
	case s == nil || s.state == listening:
		return -errBadFD, b
	}
	return move(s, b, p.local), b
}

func netClose(p *Process, _ api.Memory, a []uint64) int32 {
	rc := int32(-errBadFD)
	if s := p.sockets.get(int32(a[0])); s != nil {
		s.close(p.local)
		rc = 0
	}
	p.step(opClose, a[0], uint64(rc), 0, nil)
	return rc
}

// netShutdown shuts down the writing side of a connection.
func netShutdown(p *Process, _ api.Memory, a []uint64) int32 {
	rc := int32(-errBadFD)
	if s := p.sockets.get(int32(a[0])); s != nil && s.state != listening {
		rc = s.shutdown(p.local)
	}
	p.step(opShutdown, a[0], uint64(rc), 0, nil)
	return rc
}

func takeNote(p *Process, mem api.Memory, a []uint64) int32 {
	b, _ := mem.Read(uint32(a[1]), min(uint32(a[2]), maxNoteBytes))
	p.step(opNote, a[0], 0, 0, b)
	p.hooks.Note(int32(a[0]), b)
	return 0
}

// exportWASI exports wazero's WASI functions, replacing poll_oneoff with a version that waits in virtual time.
func (e *Runtime) exportWASI(ctx context.Context) error {
	b := e.runtime.NewHostModuleBuilder(wasi.ModuleName)
	wasi.NewFunctionExporter().ExportFunctions(b)
	b.NewFunctionBuilder().WithGoModuleFunction(api.GoModuleFunc(func(ctx context.Context, mod api.Module, stack []uint64) {
		p := caller(ctx)
		p.enter()
		stack[0] = uint64(p.poll(mod.Memory(), stack))
	}), words(4), words(1)).Export("poll_oneoff")
	_, err := b.Instantiate(ctx)
	return err
}

// wasmPages limits the memory of a process to 1 GiB, in 64 KiB pages.
const wasmPages = 1 << 30 / 65536

func runtimeConfig(cache wazero.CompilationCache) wazero.RuntimeConfig {
	c := wazero.NewRuntimeConfigCompiler().WithMemoryLimitPages(wasmPages)
	if cache != nil {
		c = c.WithCompilationCache(cache)
	}
	return c
}

func mutant(ctx context.Context, mod api.Module, stack []uint64) {
	name, ok := mod.Memory().Read(uint32(stack[0]), uint32(stack[1]))
	stack[0] = 0
	if ok && caller(ctx).hooks.Mutant(string(name)) {
		stack[0] = 1
	}
}

func covered(ctx context.Context, mod api.Module, stack []uint64) {
	if block, ok := mod.Memory().Read(uint32(stack[0]), uint32(stack[1])); ok {
		caller(ctx).hooks.Covered(block)
	}
}

// lookupHost writes the addresses of a name to a buffer, separated by spaces.
func lookupHost(p *Process, mem api.Memory, a []uint64) int32 {
	name, _ := mem.Read(uint32(a[0]), uint32(a[1]))
	ips, responds := p.resolve(string(name))
	if !responds {
		p.step(opAddr, 0, errAgain, 0, nil)
		return -errAgain
	}
	text := strings.Join(ips, " ")
	if len(text) > int(uint32(a[3])) || !mem.WriteString(uint32(a[2]), text) {
		return -errInvalid
	}
	p.step(opAddr, 0, 0, uint64(len(text)), []byte(text))
	return int32(len(text))
}

// diskBytes returns the capacity of the disk, or its free space if the argument is not 0.
func diskBytes(p *Process, _ api.Memory, a []uint64) int32 {
	n := p.m.Disk.Capacity()
	if a[0] != 0 {
		n = max(0, n-p.m.Disk.Used())
	}
	p.step(opDisk+opcode(disk.OpStat), a[0], uint64(n), 0, nil)
	return int32(n)
}

// hungPollMicros is the interval at which a blocked fsync checks Machine.DiskHung.
const hungPollMicros = 20_000

// syncMicros returns the duration of the next fsync in microseconds. A guest that calls it sleeps for that time itself,
// so that its other goroutines can run, and the fsync then takes no time. While the disk is hung, the duration is
// negated, and the guest must call again after its sleep.
func syncMicros(p *Process, _ api.Memory, _ []uint64) int32 {
	took := int64(0)
	switch c := &p.m.clock; {
	case c.stalled && c.limit.from > p.local: // with a stopped clock, the sleep would hang the disk too
	case p.m.DiskHung:
		took = -hungPollMicros
	default:
		took = (p.syncNanos() + 999) / 1000
	}
	if took >= 0 {
		p.slept++
	}
	p.step(opSyncTime, uint64(took), 0, 0, nil)
	return int32(took)
}
