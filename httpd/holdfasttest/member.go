package holdfasttest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"holdfast"
)

// Member is one member of a [Cluster]. It keeps its endpoint and its data while it is stopped.
type Member struct {
	t      testing.TB
	config holdfast.Config
	port   *port
	daemon *holdfast.Daemon // nil while the member is stopped
}

// newMember returns a stopped member, and registers its cleanup.
func newMember(t testing.TB, name string, network holdfast.Network, peers map[string]string) *Member {
	t.Helper()
	dir := t.TempDir()
	m := &Member{
		t:      t,
		config: holdfast.Config{Name: name, DataDir: filepath.Join(dir, "data"), InitialCluster: peers, Network: network},
	}

	log, err := os.Create(filepath.Join(dir, "log"))
	m.check(err)
	m.config.Log = log
	t.Cleanup(func() { m.closeLog(log) })

	m.port, err = openPort()
	m.check(err)
	t.Cleanup(func() { m.check(m.port.close()) })
	t.Cleanup(m.Stop)
	return m
}

// closeLog closes the member's log, and prints it if the test has failed.
func (m *Member) closeLog(log *os.File) {
	m.check(log.Close())
	if m.t.Failed() {
		text, err := os.ReadFile(log.Name())
		m.check(err)
		m.t.Logf("log of %s:\n%s", m.Name(), text)
	}
}

func (m *Member) check(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatalf("holdfasttest: member %s: %v", m.Name(), err)
	}
}

// Name returns the member's name, such as "m1".
func (m *Member) Name() string { return m.config.Name }

// Endpoint returns the member's client URL, such as "http://127.0.0.1:41234".
func (m *Member) Endpoint() string { return "http://" + m.port.socket.Addr().String() }

func (m *Member) start() {
	m.t.Helper()
	m.config.ClientListener = m.port.listen()
	var err error
	m.daemon, err = holdfast.Start(context.Background(), m.config) // the test's context is canceled before its cleanups
	m.check(err)
}

// Stop shuts the member down gracefully, unless it is already stopped. Its endpoint then closes every connection.
func (m *Member) Stop() {
	m.t.Helper()
	if m.daemon == nil {
		return
	}
	err := m.daemon.Close()
	m.daemon = nil
	if !errors.Is(err, holdfast.ErrRemoved) { // a test may remove members through the API
		m.check(err)
	}
}

// Restart stops the member if it is running, and starts it again. It does not wait until the member is ready, because that
// may require other members to start.
func (m *Member) Restart() {
	m.t.Helper()
	m.Stop()
	m.start()
}

// WaitReady waits until the member has caught up with a leader since it started. The test fails after a minute, or if the
// member is stopped.
func (m *Member) WaitReady() {
	m.t.Helper()
	if m.daemon == nil {
		m.t.Fatalf("holdfasttest: member %s is stopped; call Restart first", m.Name())
	}
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	m.check(m.daemon.WaitReady(ctx))
}

// leads reports whether the member is the leader, and a majority confirms that.
func (m *Member) leads() bool { return m.daemon != nil && m.daemon.IsLeader(context.Background()) }
