package limits

import (
	"context"
	"net"
	"testing"
	"testing/fstest"
	"time"

	"holdfast/node"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestConnectionLimitsFollowFiles(t *testing.T) {
	for _, row := range []struct {
		files          uint64
		clients, peers int
		warning        string
	}{
		{files: 100_000, clients: 99_168, peers: 576},
		{files: 4096, clients: 3264, peers: 576},
		{files: 1024, clients: 512, peers: 256, warning: "limited to 512: the open file limit is 1024 (ulimit -n); additional"},
		{files: 256, clients: 64, peers: 64, warning: "limited to 64:"},
		{files: 64, clients: 16, peers: 16, warning: "limited to 16:"},
		{files: 0, clients: 1, peers: 1, warning: "limited to 1:"},
	} {
		machine := Machine{Files: row.files, Memory: unknown, Heap: unknown, Disk: unknown}
		got := For(machine)
		assert.Equal(t, row.clients, got.ClientConns, row.files)
		assert.Equal(t, row.peers, got.PeerConns, row.files)
		assert.Equal(t, row.warning == "", got.Warning(machine) == "", row.files)
		assert.Contains(t, got.Warning(machine), row.warning)
	}
}

func TestCapacityFollowsMemoryAndDisk(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	for _, row := range []struct{ memory, heap, disk, capacity uint64 }{
		{memory: 128 * mib, heap: unknown, disk: 100 * gib, capacity: 24 * mib},
		{memory: 512 * mib, heap: unknown, disk: 100 * gib, capacity: 108 * mib},
		{memory: 4 * gib, heap: unknown, disk: 100 * gib, capacity: 892 * mib},
		{memory: 64 * gib, heap: unknown, disk: unknown, capacity: 14*gib - 4*mib},
		{memory: 64 * gib, heap: 400 * mib, disk: 100 * gib, capacity: 100 * mib},
		{memory: 64 * gib, heap: unknown, disk: 10 * gib, capacity: gib},
	} {
		got := For(Machine{Files: unknown, Memory: row.memory, Heap: row.heap, Disk: row.disk})
		assert.EqualValues(t, row.capacity, got.Capacity.Bytes(), row)
		assert.Less(t, got.Heap, got.Critical, row)
		assert.Less(t, got.Critical, row.memory, row)
	}
}

func TestNeededLeavesHeadroom(t *testing.T) {
	for _, row := range []struct{ sizeMiB, memoryMiB, diskMiB uint64 }{
		{sizeMiB: 0, memoryMiB: 128, diskMiB: 128},
		{sizeMiB: 57, memoryMiB: 256, diskMiB: 768},
		{sizeMiB: 1000, memoryMiB: 2944, diskMiB: 12_544},
	} {
		memory, disk := Needed(int64(row.sizeMiB << 20))
		assert.Equal(t, row.memoryMiB<<20, memory, row)
		assert.Equal(t, row.diskMiB<<20, disk, row)
	}
}

// With a full store, the reserve that a member computes must leave the space that For has promised to backups.
func TestDiskHoldsLogAndTwoBackups(t *testing.T) {
	for _, disk := range []uint64{20 << 20, 100 << 20, 1 << 30, 1 << 40} {
		l := For(Machine{Files: unknown, Memory: unknown, Heap: unknown, Disk: disk})
		cfg := node.ReplicaConfig{SnapshotBytes: l.SnapshotLog, TrailingBytes: l.TrailingLog, SegmentBytes: int(l.LogSegment)}
		snapshot := uint64(l.Capacity.Disk) * 10 / 8
		assert.Less(t, cfg.DiskBytes(snapshot)+2*snapshot, disk-disk/20, disk)
		assert.Less(t, cfg.DiskBytes(0), disk/3, "an empty store")
	}
}

func TestClientLimitsFollowMemory(t *testing.T) {
	for _, row := range []struct{ mib, conns, streams int }{
		{mib: 128, conns: 440, streams: 528},
		{mib: 256, conns: 1140, streams: 1368},
		{mib: 4096, conns: 20_070, streams: 24_084},
		{mib: 65_536, conns: 322_470, streams: 386_964},
	} {
		got := For(Machine{Files: unknown, Memory: uint64(row.mib) << 20, Heap: unknown, Disk: unknown})
		assert.Equal(t, row.conns, got.ClientConns, row.mib)
		assert.Equal(t, row.conns, got.AgentConns, row.mib)
		assert.Equal(t, row.streams, got.Streams, row.mib)
	}
}

func TestMachineIsReadBeforeDataDirectoryExists(t *testing.T) {
	machine := ReadMachine(t.TempDir() + "/missing/data")
	assert.GreaterOrEqual(t, machine.Files, uint64(64))
	assert.Less(t, machine.Memory, uint64(unknown))
	assert.Less(t, machine.Disk, uint64(unknown))
}

func TestMemoryLimitIsReadFromCgroup(t *testing.T) {
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	for _, row := range []struct {
		name string
		root fstest.MapFS
		want uint64
	}{
		{"no groups", fstest.MapFS{}, unknown},
		{"no limit", fstest.MapFS{"proc/self/cgroup": file("0::/a\n"), "sys/fs/cgroup/a/memory.max": file("max\n")}, unknown},
		{"its own", fstest.MapFS{"proc/self/cgroup": file("0::/a\n"), "sys/fs/cgroup/a/memory.max": file("1000\n")}, 1000},
		{"above it", fstest.MapFS{
			"proc/self/cgroup":             file("0::/a/b\n"),
			"sys/fs/cgroup/a/b/memory.max": file("max\n"),
			"sys/fs/cgroup/a/memory.max":   file("900\n"),
		}, 900},
		{"in a container", fstest.MapFS{"proc/self/cgroup": file("0::/../host/c\n"), "sys/fs/cgroup/memory.max": file("800\n")}, 800},
		{"version 1, no limit", fstest.MapFS{
			"proc/self/cgroup":                           file("4:memory:/\n"),
			"sys/fs/cgroup/memory/memory.limit_in_bytes": file("9223372036854771712\n"),
		}, unknown},
		{"version 1", fstest.MapFS{
			"proc/self/cgroup": file("5:cpu:/x\n4:memory:/c\n0::/\nbroken\n"),
			"sys/fs/cgroup/memory/c/memory.limit_in_bytes": file("700\n"),
			"sys/fs/cgroup/memory/memory.limit_in_bytes":   file("9223372036854771712\n"),
			"sys/fs/cgroup/cpu/x/memory.limit_in_bytes":    file("1\n"),
		}, 700},
	} {
		t.Run(row.name, func(t *testing.T) { assert.Equal(t, row.want, cgroupMemory(row.root)) })
	}
}

// Connections above the limit are closed. Closing an accepted connection frees a slot.
func TestConnectionsAboveLimitAreClosed(t *testing.T) {
	memory := transporttest.NewMemory()
	l, err := LimitConns(memory.Host("server"), 2).Listen("server:1")
	require.NoError(t, err)
	defer l.Close()
	accepted := make(chan net.Conn)
	go func() {
		defer close(accepted)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			accepted <- c
		}
	}()
	dial := func() net.Conn {
		c, err := memory.Host("client").Dial(context.Background(), "server:1")
		require.NoError(t, err)
		require.NoError(t, c.SetDeadline(time.Now().Add(10*time.Second)))
		return c
	}
	defer dial().Close()
	first := <-accepted
	defer dial().Close()
	defer (<-accepted).Close()
	third := dial()
	_, err = third.Read(make([]byte, 1))
	require.Error(t, err, "closed")
	require.NoError(t, first.Close())
	_ = first.Close()
	defer dial().Close()
	defer (<-accepted).Close()
	fourth := dial()
	_, err = fourth.Read(make([]byte, 1))
	require.Error(t, err, "closing twice frees one place only")
	require.NoError(t, l.Close())
	<-accepted
}
