package limits

import (
	"context"
	"net"
	"testing"
	"testing/fstest"
	"time"

	"holdfast/httpd"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestLimitsScaleWithFilesAndMemory(t *testing.T) {
	for _, row := range []struct {
		files, memory uint64
		want          Limits
		warning       string
	}{
		{
			files:  unknown,
			memory: unknown,
			want:   Limits{ClientConns: httpd.DefaultMaxConns, PeerConns: 576, BodyBytes: 256 << 20, RestoreBytes: 0},
		},
		{
			files:  20_000,
			memory: unknown,
			want:   Limits{ClientConns: httpd.DefaultMaxConns, PeerConns: 576, BodyBytes: 256 << 20, RestoreBytes: 0},
		},
		{files: 4096, memory: unknown, want: Limits{ClientConns: 3264, PeerConns: 576, BodyBytes: 256 << 20, RestoreBytes: 0}},
		{
			files:   1024,
			memory:  unknown,
			want:    Limits{ClientConns: 512, PeerConns: 256, BodyBytes: 256 << 20, RestoreBytes: 0},
			warning: "limits: client connections are limited to 512: the open file limit is 1024 (ulimit -n); additional clients receive status 503 unless the limit is raised",
		},
		{
			files:   256,
			memory:  unknown,
			want:    Limits{ClientConns: 64, PeerConns: 64, BodyBytes: 256 << 20, RestoreBytes: 0},
			warning: "limited to 64:",
		},
		{
			files:   64,
			memory:  unknown,
			want:    Limits{ClientConns: 16, PeerConns: 16, BodyBytes: 256 << 20, RestoreBytes: 0},
			warning: "limited to 16:",
		},
		{files: 0, want: Limits{ClientConns: 1, PeerConns: 1, BodyBytes: 8 << 20, RestoreBytes: 0}, warning: "limited to 1:"},
		{files: 20_000, memory: 1 << 30, want: Limits{ClientConns: 4096, PeerConns: 576, BodyBytes: 128 << 20, RestoreBytes: 256 << 20}},
		{
			files:   unknown,
			memory:  64 << 20,
			want:    Limits{ClientConns: 256, PeerConns: 576, BodyBytes: 8 << 20, RestoreBytes: 16 << 20},
			warning: "limits: client connections are limited to 256: the cgroup or ulimit memory limit is 64 MiB; additional",
		},
	} {
		process := Process{Files: row.files, Memory: row.memory}
		got := For(process)
		assert.Equal(t, row.want, got, process)
		if row.warning == "" {
			assert.Empty(t, got.Warning(process), process)
		}
		assert.Contains(t, got.Warning(process), row.warning, process)
		if row.files >= 256 && row.files != unknown {
			assert.LessOrEqual(t, got.ClientConns+got.PeerConns+httpd.MaxOpsConns+64, int(row.files),
				"enough is left for the member")
		}
	}
	assert.GreaterOrEqual(t, ReadProcess().Files, uint64(64))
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
