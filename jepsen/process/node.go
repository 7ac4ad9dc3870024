package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// stopGrace is how long a member has to exit after SIGTERM.
	stopGrace = 10 * time.Second
	// pollInterval is how often a condition is checked while waiting for it.
	pollInterval = 20 * time.Millisecond
	// logTailBytes is the maximum amount of a member's log that is included in an error.
	logTailBytes = 4 << 10
)

// ErrNotRunning is returned if a member's process is not running.
var ErrNotRunning = errors.New("not running")

// Node is one daemon and its data directory. Changes to its settings take effect at the next start.
type Node struct {
	Program       Program
	Name          string
	DataDir       string
	LogFile       string // the daemon's output, appended across restarts
	Host          string // IP address
	ClientURL     string
	PeerURL       string
	ListenPeerURL string // empty unless PeerURL refers to a relay or a DNS name
	OpsURL        string // empty if the node has no ops port
	// Env lists "NAME=value" pairs to add to the environment.
	Env []string
	// Wrapper is a command that precedes the executable, such as nsenter. It must not fork.
	Wrapper []string
	// Formation lists the flags that form or join a cluster. [Cluster.Form] sets it.
	Formation []string
	// Extra lists additional command-line arguments.
	Extra []string
	// Client queries the node's health, role and metrics.
	Client Client

	mu       sync.Mutex
	cmd      *exec.Cmd
	done     chan struct{} // closed when the process exits
	end      error         // result of cmd.Wait; valid after done is closed
	signaled bool          // Kill or Stop has been called
}

// NewAt returns a member with the default ports of host and a data directory under dir. It does not start the member.
func NewAt(p Program, dir, name, host string) *Node {
	return &Node{
		Program:   p,
		Name:      name,
		DataDir:   filepath.Join(dir, name+".data"),
		LogFile:   filepath.Join(dir, name+".log"),
		Host:      host,
		ClientURL: "http://" + host + ":2379",
		PeerURL:   "http://" + host + ":2380",
		OpsURL:    "http://" + host + ":4200",
		Env:       p.Env,
	}
}

// New is like [NewAt], but uses free loopback ports.
func New(p Program, dir, name string) (*Node, error) {
	m := NewAt(p, dir, name, "127.0.0.1")
	m.OpsURL = ""
	urls := []*string{&m.ClientURL, &m.PeerURL}
	if p.Ops {
		urls = append(urls, &m.OpsURL)
	}
	for _, u := range urls {
		var err error
		if *u, err = FreeURL(); err != nil {
			return nil, fmt.Errorf("place member %s: %w", name, err)
		}
	}
	return m, nil
}

// With returns a member with the same addresses and directory that runs p instead. The new member is not started.
func (m *Node) With(p Program) *Node {
	return &Node{
		Name: m.Name, DataDir: m.DataDir, LogFile: m.LogFile, ClientURL: m.ClientURL, PeerURL: m.PeerURL, OpsURL: m.OpsURL,
		Host: m.Host, ListenPeerURL: m.ListenPeerURL, Wrapper: m.Wrapper, Formation: m.Formation, Client: m.Client,
		Env: p.Env, Extra: m.Extra, Program: p,
	}
}

// StartSingle starts a single-member cluster under dir and waits until it is ready. The extra arguments are appended to
// the command line.
func StartSingle(ctx context.Context, p Program, dir string, extra ...string) (*Node, error) {
	c, err := StartCluster(ctx, p, dir, 1, extra...)
	if err != nil {
		return nil, err
	}
	return c.Members[0], nil
}

// Place is like [StartSingle], but does not start the member.
func Place(p Program, dir string, extra ...string) (*Node, error) {
	m, err := New(p, dir, "n1")
	if err != nil {
		return nil, err
	}
	m.Formation = (&Cluster{Members: []*Node{m}}).FormationFlags("new")
	m.Extra = extra
	return m, nil
}

// Other returns a Node for an arbitrary program, so that it can be started and stopped like a store. Its URL fields
// are empty.
func Other(dir, name, path string, args ...string) *Node {
	return &Node{
		Name:    name,
		LogFile: filepath.Join(dir, name+".log"),
		Program: Program{Title: name, Path: path, Other: true},
		Extra:   args,
	}
}

// Args returns the member's command line without the executable.
func (m *Node) Args() []string {
	if m.Program.Other {
		return m.Extra
	}
	a := append([]string(nil), m.Program.Lead...)
	a = append(a, "--name", m.Name, "--data-dir", m.DataDir,
		"--listen-client-urls", m.ClientURL, "--advertise-client-urls", m.ClientURL,
		"--listen-peer-urls", cmp.Or(m.ListenPeerURL, m.PeerURL), "--initial-advertise-peer-urls", m.PeerURL)
	if m.OpsURL != "" && m.Program.Ops {
		a = append(a, "--listen-ops-urls", m.OpsURL)
	}
	return slices.Concat(a, m.Formation, m.Extra)
}

// Start starts the process, which must not be running. It does not wait for the member to become ready.
func (m *Node) Start() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cmd != nil {
		return fmt.Errorf("start %s: already running", m.Name)
	}
	log, err := os.OpenFile(m.LogFile, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return fmt.Errorf("start %s: %w", m.Name, err)
	}
	defer log.Close() // the process has its own descriptor
	args := slices.Concat(m.Wrapper, []string{m.Program.Path}, m.Args())
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.Env = append(os.Environ(), m.Env...)
	if err := startBound(cmd); err != nil {
		return fmt.Errorf("start %s: %w", m.Name, err)
	}
	done := make(chan struct{})
	m.cmd = cmd
	m.done = done
	m.signaled = false
	go func() {
		err := cmd.Wait()
		m.mu.Lock()
		m.cmd = nil
		m.end = err
		m.mu.Unlock()
		close(done)
	}()
	return nil
}

// Running reports whether the member's process is running.
func (m *Node) Running() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.cmd != nil
}

// PID returns the process ID, or 0 if the member is not running.
func (m *Node) PID() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cmd == nil {
		return 0
	}
	return m.cmd.Process.Pid
}

// Unexpected returns an error if the process exited without a call to Kill or Stop. The error includes the exit status
// and the end of the log.
func (m *Node) Unexpected() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cmd != nil || m.done == nil || m.signaled {
		return nil
	}
	how := "exit status 0"
	if m.end != nil {
		how = m.end.Error()
	}
	return fmt.Errorf("%s exited unexpectedly: %s; its last output:\n%s", m.Name, how, m.LogTail())
}

// signal sends sig and returns a channel that is closed when the process exits.
func (m *Node) signal(sig os.Signal) (<-chan struct{}, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cmd == nil {
		return nil, fmt.Errorf("signal %s: %w", m.Name, ErrNotRunning)
	}
	m.signaled = true
	if err := m.cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return nil, fmt.Errorf("signal %s: %w", m.Name, err)
	}
	return m.done, nil
}

// Kill sends SIGKILL and waits for the process to exit.
func (m *Node) Kill() error {
	done, err := m.signal(syscall.SIGKILL)
	if err != nil {
		return err
	}
	<-done
	return nil
}

// Stop sends SIGTERM and waits for the process to exit. It returns an error unless the process exits within 10 seconds,
// either with status 0 or by SIGTERM.
func (m *Node) Stop() error {
	if _, err := m.signal(syscall.SIGTERM); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopGrace)
	defer cancel()
	switch code, signal, err := m.Wait(ctx); {
	case err != nil:
		_ = m.Kill() // fails only if the process has just exited
		return fmt.Errorf("stop %s: still running %v after SIGTERM, killed; its last output:\n%s",
			m.Name, stopGrace, m.LogTail())
	case code != 0 && signal != syscall.SIGTERM: // etcd raises the signal again after cleaning up
		return fmt.Errorf("stop %s: %w; its last output:\n%s", m.Name, m.end, m.LogTail())
	}
	return nil
}

// WaitReady waits until /health reports that the member is healthy. If the process
// exits or ctx is canceled first, the error includes the end of the log.
func (m *Node) WaitReady(ctx context.Context) error { return m.waitUntil(ctx, m.healthy) }

// WaitServing is like [Node.WaitReady], but waits only until the node serves HTTP.
func (m *Node) WaitServing(ctx context.Context) error {
	return m.waitUntil(ctx, func(ctx context.Context) error { return m.query(ctx, "/version", nil) })
}

func (m *Node) waitUntil(ctx context.Context, check func(context.Context) error) error {
	err := Retry(ctx, func() error {
		if !m.Running() {
			return nil // reported below
		}
		return check(ctx)
	})
	if !m.Running() {
		err = fmt.Errorf("the process exited (%v): %w", m.end, ErrNotRunning)
	}
	if err != nil {
		return fmt.Errorf("wait for %s: %w; its last output:\n%s", m.Name, err, m.LogTail())
	}
	return nil
}

// healthy returns an error unless /health reports success.
func (m *Node) healthy(ctx context.Context) error {
	var report struct{ Health string }
	if err := m.query(ctx, "/health", &report); err != nil || report.Health == "true" {
		return err
	}
	return fmt.Errorf("/health reports %q", report.Health)
}

// Wait waits for the process to exit and returns its exit code, or -1 and the signal that terminated it. It fails if
// the process was never started or ctx is canceled first.
func (m *Node) Wait(ctx context.Context) (code int, signal syscall.Signal, err error) {
	m.mu.Lock()
	done := m.done
	m.mu.Unlock()
	if done == nil {
		return 0, 0, fmt.Errorf("wait for %s to exit: %w", m.Name, ErrNotRunning)
	}
	select {
	case <-done:
	case <-ctx.Done():
		return 0, 0, fmt.Errorf("wait for %s to exit: %w", m.Name, ctx.Err())
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	var exit *exec.ExitError
	if !errors.As(m.end, &exit) {
		return 0, 0, m.end
	}
	if ws, ok := exit.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
		return -1, ws.Signal(), nil
	}
	return exit.ExitCode(), 0, nil
}

// LogTail returns the last 4 KiB of the daemon's log.
func (m *Node) LogTail() string {
	b, err := os.ReadFile(m.LogFile)
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-logTailBytes):])
}
