//go:build unix && gate

package acceptance_test

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/jepsen/process"

	"github.com/stretchr/testify/require"
)

// serviceTime bounds the wait for a notification to the service manager.
const serviceTime = 30 * time.Second

// manager is the socket of a service manager.
type manager struct {
	t *testing.T
	*net.UnixConn
}

// manage connects a member to a fake service manager, and sets its extra arguments.
func manage(t *testing.T, m *process.Node, args ...string) manager {
	path := filepath.Join(t.TempDir(), "notify")
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	require.NoError(t, err)
	t.Cleanup(func() { _ = socket.Close() })
	m.Env = append(m.Env, "NOTIFY_SOCKET="+path)
	m.Extra = append(m.Extra, args...)
	t.Cleanup(func() {
		if m.Running() {
			require.NoError(t, m.Stop())
		}
	})
	return manager{t: t, UnixConn: socket}
}

// hears returns the notifications up to the first that contains line, and fails on timeout.
func (s manager) hears(line string) (all []string) {
	s.t.Helper()
	require.NoError(s.t, s.SetReadDeadline(time.Now().Add(serviceTime)))
	buffer := make([]byte, 4096)
	for {
		n, err := s.Read(buffer)
		require.NoError(s.t, err, "waiting for %s after %q", line, all)
		all = append(all, string(buffer[:n]))
		for l := range strings.Lines(string(buffer[:n])) {
			if strings.HasPrefix(l, line) {
				return all
			}
		}
	}
}

// The service manager receives the ready, watchdog, reloading and stopping notifications.
func TestSystemdIsNotified(t *testing.T) {
	m, err := process.Place(process.TestProgram(t), t.TempDir())
	require.NoError(t, err)
	s := manage(t, m)
	m.Env = append(m.Env, "WATCHDOG_USEC=300000")
	require.NoError(t, m.Start())
	started := s.hears("READY=1")
	require.Contains(t, strings.Join(started, "\n"), "STATUS=serving clients as leader")
	require.NoError(t, m.WaitReady(t.Context()))
	s.hears("WATCHDOG=1")
	require.NoError(t, syscall.Kill(m.PID(), syscall.SIGHUP))
	reloading := s.hears("RELOADING=1")
	require.Contains(t, reloading[len(reloading)-1], "\nMONOTONIC_USEC=")
	s.hears("READY=1")
	s.hears("WATCHDOG=1")
	require.NoError(t, m.Stop())
	s.hears("STOPPING=1")
}

// A member that restarts without a quorum does not report readiness until it serves clients.
func TestMemberIsNotReadyWithoutQuorum(t *testing.T) {
	c := process.TestCluster(t, process.TestProgram(t), 2)
	require.NoError(t, c.StopAll())
	s := manage(t, c.Members[0])
	require.NoError(t, c.Members[0].Start())
	for _, message := range s.hears("STATUS=waiting to catch up with a leader") {
		require.NotContains(t, message, "READY=1")
	}
	require.NoError(t, c.Members[1].Start())
	s.hears("READY=1")
	require.NoError(t, c.Members[0].WaitReady(t.Context()))
}

// Servers and client agents that are waiting for a cluster report readiness.
func TestUnjoinedNodesNotifySystemd(t *testing.T) {
	program := process.TestProgram(t)
	for mode, status := range map[string]string{"--server": "not part of a cluster", "--client": "no known servers"} {
		m, err := process.New(program, t.TempDir(), "n")
		require.NoError(t, err)
		s := manage(t, m, mode)
		require.NoError(t, m.Start())
		require.Contains(t, strings.Join(s.hears("READY=1"), "\n"), "STATUS="+status)
	}
}

// SIGHUP applies reloadable settings, logs the others, and never terminates the member.
func TestReloadOnSIGHUP(t *testing.T) {
	m, err := process.Place(process.TestProgram(t), t.TempDir())
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "holdfast.yaml")
	s := manage(t, m, "--config", file)
	hangup := func(content string, lines ...string) {
		t.Helper()
		require.NoError(t, os.WriteFile(file, []byte(content), 0o600))
		require.NoError(t, syscall.Kill(m.PID(), syscall.SIGHUP))
		s.hears("READY=1")
		for _, line := range lines {
			require.Contains(t, m.LogTail(), line)
		}
	}
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	require.NoError(t, m.Start())
	s.hears("READY=1")
	hangup("", "reloaded "+file+" with no changes")
	hangup("log-level: warn\nsnapshot-count: 500\ndead-server-after: 72h\nheartbeat-interval: 50\nencrypt: AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=\n",
		`changed --snapshot-count from "100000" to "500"`, `changed --dead-server-after from "" to "72h"`,
		`--heartbeat-interval changed from "100" to "50" in `+file+`; restart this node to apply the change`,
		`--encrypt changed in `)
	require.NotContains(t, m.LogTail(), "AQEB")
	hangup("log-level: wran\n", `reload failed, keeping the current settings: agent: --log-level "wran": unknown level`)
	hangup("log-level: [\n", "reload failed, keeping the current settings: agent: --config "+file+": yaml: ")
	require.NoError(t, os.Remove(file))
	require.NoError(t, syscall.Kill(m.PID(), syscall.SIGHUP))
	s.hears("READY=1")
	require.Contains(t, m.LogTail(), "no such file or directory")
	logged := len(m.LogTail())
	hangup("log-level: warn\n") // nothing is logged below the current level
	require.NotContains(t, m.LogTail()[logged:], "[INFO]")

	require.NoError(t, m.Stop())
	m.Extra = m.Extra[:len(m.Extra)-2]
	require.NoError(t, m.Start())
	s.hears("READY=1")
	require.NoError(t, syscall.Kill(m.PID(), syscall.SIGHUP))
	s.hears("READY=1")
	require.Contains(t, m.LogTail(), "nothing to reload because the node was started without --config")
}

// If the audit log was renamed, SIGHUP starts a new file.
func TestSIGHUPReopensAuditLog(t *testing.T) {
	m, err := process.Place(process.TestProgram(t), t.TempDir())
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "audit")
	s := manage(t, m, "--audit-log", file)
	require.NoError(t, m.Start())
	s.hears("READY=1")
	for _, name := range []string{"users", "roles"} {
		resp, err := http.Get(m.ClientURL + "/v2/auth/" + name)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.NoError(t, os.Rename(file, file+name))
		require.NoError(t, syscall.Kill(m.PID(), syscall.SIGHUP))
		s.hears("READY=1")
	}
	second, err := os.ReadFile(file + "roles")
	require.NoError(t, err)
	require.Equal(t, 1, strings.Count(string(second), "\n"))
	require.Contains(t, string(second), `"path":"/v2/auth/roles"`)
}

// Ports in use are not a configuration error for the running member itself, but they are for another node.
func TestConfigCheckAllowsOwnPorts(t *testing.T) {
	program := process.TestProgram(t)
	m := process.TestCluster(t, program, 1).Members[0]
	check := func(dir string) (string, error) {
		var said bytes.Buffer
		command := exec.Command(program.Path, append(m.Args(), "--check-config", "--data-dir", dir)...)
		command.Stdout = &said
		command.Stderr = &said
		err := command.Run()
		return said.String(), err
	}
	said, err := check(m.DataDir)
	require.NoError(t, err, said)
	require.Equal(t, "the configuration is valid\n", said)
	said, err = check(t.TempDir())
	require.Error(t, err)
	require.Contains(t, said, "address already in use; stop the process that is using the port, or choose another port")
}

// A member serves requests and stops in order, whatever happens to the reader of its log and its audit log.
func TestMemberOutlivesLogReader(t *testing.T) {
	for name, breakPipe := range map[string]func(reader, writer *os.File) error{
		"closed": func(reader, _ *os.File) error { return reader.Close() },
		"full": func(_, writer *os.File) error {
			err := writer.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
			_, _ = writer.Write(make([]byte, 4<<20)) // times out once the pipe is full
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			program := process.TestProgram(t)
			m, err := process.Place(program, t.TempDir())
			require.NoError(t, err)
			s := manage(t, m, "--audit-log", "-")
			reader, writer, err := os.Pipe()
			require.NoError(t, err)
			defer reader.Close()
			defer writer.Close()
			require.NoError(t, breakPipe(reader, writer))

			ctx, cancel := context.WithTimeout(t.Context(), serviceTime)
			defer cancel()
			command := exec.CommandContext(ctx, program.Path, m.Args()...)
			command.Env = m.Env
			command.Stdout = writer
			command.Stderr = writer
			require.NoError(t, command.Start())
			s.hears("READY=1")
			resp, err := http.Get(m.ClientURL + "/v2/auth/users") // is audited
			require.NoError(t, err)
			require.NoError(t, resp.Body.Close())
			require.NoError(t, command.Process.Signal(syscall.SIGTERM))
			require.NoError(t, command.Wait())
		})
	}
}
