package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/node/internal/datadir"
	"holdfast/node/internal/wait"
	"holdfast/transport"
	"holdfast/transport/certs"

	"github.com/stretchr/testify/require"
)

// nameServer resolves names in the in-memory network.
type nameServer struct {
	mu      sync.Mutex
	records map[string][]string
	delay   time.Duration
}

const silent = time.Hour // a delay that no lookup outlasts

func (s *nameServer) set(delay time.Duration, records map[string][]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delay = delay
	s.records = records
}

func (s *nameServer) lookupHost(ctx context.Context, name string) ([]string, error) {
	s.mu.Lock()
	ips := s.records[name]
	delay := s.delay
	s.mu.Unlock()
	if !wait.Sleep(ctx, delay) {
		return nil, &net.DNSError{Err: "i/o timeout", Name: name, IsTimeout: true}
	}
	if ips == nil {
		return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}
	return ips, nil
}

func peerAt(ips ...string) map[string][]string { return map[string][]string{"peer": ips} }

const oldIP, newIP = "10.0.0.1", "10.0.0.2"

func (c *fixture) newResolver(network transport.Network) (*resolver, *nameServer) {
	dns := &nameServer{records: peerAt(oldIP)}
	return newResolver(c.t.Context(), &Config{Network: network, LookupHost: dns.lookupHost}), dns
}

func (c *fixture) listen(ip string) net.Listener {
	l, err := c.memory.Host(ip).Listen(ip + ":2380")
	require.NoError(c.t, err)
	c.t.Cleanup(func() { l.Close() })
	return l
}

// dialPeer dials the name "peer", and returns the address that it reached.
func dialPeer(t *testing.T, r *resolver, timeout time.Duration) (ip string, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	conn, err := r.Dial(ctx, "peer:2380")
	if err != nil {
		return "", err
	}
	return strings.TrimSuffix(conn.RemoteAddr().String(), ":2380"), conn.Close()
}

func requireReaches(t *testing.T, r *resolver, timeout time.Duration, want string) {
	t.Helper()
	ip, err := dialPeer(t, r, timeout)
	require.NoError(t, err)
	require.Equal(t, want, ip)
}

// exitTimeout is less than the time in which the exit detector needs the result of a dial.
const exitTimeout = 50 * time.Millisecond

func TestDialFallsBackToLastAddress(t *testing.T) {
	for name, delay := range map[string]time.Duration{"no such host": 0, "late failure": time.Second, "silent": silent} {
		t.Run(name, func(t *testing.T) {
			runTest(t, func(t *testing.T, c *fixture) {
				r, dns := c.newResolver(c.memory.Host("self"))
				l := c.listen(oldIP)
				requireReaches(t, r, exitTimeout, oldIP)

				dns.set(delay, nil)
				for range 3 {
					requireReaches(t, r, exitTimeout, oldIP)
					time.Sleep(lookupTimeout)
				}
				require.NoError(t, l.Close())
				_, err := dialPeer(t, r, exitTimeout)
				require.True(t, transport.IsRefused(err), "%v", err)

				_, err = r.resolve(t.Context(), "peer:2380")
				require.Error(t, err, "a join list has no fallback")
			})
		})
	}
}

func TestLookupCorrectsStaleAddress(t *testing.T) {
	for name, test := range map[string]func(*testing.T, *fixture, *resolver, *nameServer){
		"before the dial": func(t *testing.T, _ *fixture, r *resolver, dns *nameServer) {
			dns.set(lookupHeadStart/2, peerAt(newIP))
			requireReaches(t, r, exitTimeout, newIP)
		},
		"during the dial": func(t *testing.T, c *fixture, r *resolver, dns *nameServer) {
			c.memory.Cut("self", oldIP)
			dns.set(time.Second, peerAt(newIP))
			requireReaches(t, r, 2*time.Second, newIP)
		},
		"after the dial": func(t *testing.T, _ *fixture, r *resolver, dns *nameServer) {
			dns.set(5*time.Second, peerAt(newIP))
			requireReaches(t, r, exitTimeout, oldIP)
			time.Sleep(6 * time.Second)
			requireReaches(t, r, exitTimeout, newIP)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runTest(t, func(t *testing.T, c *fixture) {
				r, dns := c.newResolver(c.memory.Host("self"))
				c.listen(oldIP) // keeps accepting connections, like another node that has taken the address
				c.listen(newIP)
				requireReaches(t, r, exitTimeout, oldIP)
				test(t, c, r, dns)
			})
		})
	}
}

// A wrong response does not displace the address that worked, but that address is used only while lookups fail.
func TestAddressThatWorkedSurvivesWrongResponse(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		r, dns := c.newResolver(c.memory.Host("self"))
		c.listen(oldIP)
		requireReaches(t, r, exitTimeout, oldIP)
		dns.set(0, peerAt(newIP))
		_, err := dialPeer(t, r, exitTimeout)
		require.True(t, transport.IsRefused(err), "%v", err)
		dns.set(0, nil)
		requireReaches(t, r, exitTimeout, oldIP)
	})
}

// A lookup that takes longer than a dial may wait still helps the next dial.
func TestSlowLookupOutlivesDial(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		r, dns := c.newResolver(c.memory.Host("self"))
		c.listen(oldIP)
		dns.set(5*time.Second, peerAt(oldIP))
		_, err := dialPeer(t, r, 4*time.Second)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "lookup peer")
		requireReaches(t, r, 4*time.Second, oldIP)
	})
}

func TestDialTriesEveryAddressAndRemembersWhichWorked(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		r, dns := c.newResolver(c.memory.Host("self"))
		c.memory.Cut("self", oldIP)
		c.listen(newIP)
		dns.set(0, peerAt("fd00::1", oldIP, newIP))
		requireReaches(t, r, time.Second, newIP)
		requireReaches(t, r, exitTimeout, newIP)
	})
}

func TestFallbackVerifiesCertificateAgainstName(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		certFile := filepath.Join(c.dir, "crt")
		keyFile := filepath.Join(c.dir, "key")
		issued, err := certs.SelfSigned([]string{"peer"}, time.Hour)
		require.NoError(t, err)
		require.NoError(t, issued.Save(certFile, keyFile))
		store, err := certs.Open(certs.Options{CertFile: certFile, KeyFile: keyFile, CAFile: certFile})
		require.NoError(t, err)
		config := transport.TLSConfig{Server: store.Server, Client: store.Client}
		l, err := transport.TLS(c.memory.Host(oldIP), config).Listen(oldIP + ":2380")
		require.NoError(t, err)
		mux := transport.NewMux(l, transport.ClusterIdentity{})
		defer mux.Close()

		r, dns := c.newResolver(transport.TLS(c.memory.Host("self"), config))
		requireReaches(t, r, exitTimeout, oldIP)
		dns.set(silent, map[string][]string{})
		requireReaches(t, r, exitTimeout, oldIP)

		r.restore(map[string][]string{"other": {oldIP}})
		_, err = r.Dial(t.Context(), "other:2380")
		require.ErrorContains(t, err, "valid for peer, not other")
	})
}

// Gossip can make a node dial any number of names. They neither grow the table nor displace the members.
func TestResolverIsBounded(t *testing.T) {
	for _, delay := range []time.Duration{0, silent} {
		runTest(t, func(t *testing.T, c *fixture) {
			r, dns := c.newResolver(c.memory.Host("self"))
			c.listen(oldIP)
			requireReaches(t, r, exitTimeout, oldIP)
			r.checkMembers([]string{"peer:2380"})

			dns.set(delay, nil)
			var err error
			for i := range maxNames + 10 {
				ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
				_, err = r.Dial(ctx, fmt.Sprintf("name%d:2380", i))
				cancel()
			}
			require.Equal(t, delay == silent, errors.Is(err, errTooManyLookups), "%v", err)
			require.Len(t, r.names, maxNames)
			requireReaches(t, r, exitTimeout, oldIP)
		})
	}
}

// Static members report an outage and its end, and find each other if they all restart during it.
func TestClusterSurvivesDNSOutage(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		records := map[string][]string{"n1": {"10.0.0.1"}, "n2": {"10.0.0.2"}, "n3": {"10.0.0.3"}}
		dns := &nameServer{records: records}
		var log *logBuffer // of n3
		startAll := func() (managers []*Manager) {
			for i := 1; i <= 3; i++ {
				cfg := c.staticConfig(i)
				cfg.Network = c.memory.Host(records[cfg.Name][0])
				cfg.ListenPeer = []string{":2380"}
				cfg.LookupHost = dns.lookupHost
				cfg, log = withLog(cfg)
				mgr, err := StartManager(t.Context(), cfg)
				require.NoError(t, err)
				managers = append(managers, mgr)
			}
			return managers
		}
		closeAll := func(managers []*Manager) {
			for _, mgr := range managers {
				require.NoError(t, mgr.Close())
			}
		}
		const warning = "the DNS lookup of peer n1 is failing; using its last known address, 10.0.0.1"
		warns := func(mgr *Manager) bool { return strings.Contains(fmt.Sprint(mgr.Health()), warning) }

		managers := startAll()
		time.Sleep(2 * nameRefreshInterval)
		saved, err := os.Stat(datadir.AddressesPath(c.data(3)))
		require.NoError(t, err)
		require.False(t, warns(managers[2]))
		dns.set(silent, nil)
		eventually(t, "a warning without any dial", func() bool { return warns(managers[2]) })

		closeAll(managers)
		managers = startAll()
		defer closeAll(managers)
		time.Sleep(2 * lookupTimeout)
		for _, mgr := range managers {
			put(t, mgr.Member(), "/k", "v")
		}
		require.True(t, warns(managers[2]))

		dns.set(0, records)
		eventually(t, "the warning clears", func() bool { return !warns(managers[2]) })
		require.Equal(t, 1, log.count(warning))
		require.Equal(t, 1, log.count("lookups of n1 succeed again"))
		current, err := os.Stat(datadir.AddressesPath(c.data(3)))
		require.NoError(t, err)
		require.True(t, os.SameFile(saved, current) && saved.ModTime().Equal(current.ModTime()), "rewritten")
	})
}

func TestDamagedAddressesFileIsIgnored(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		require.NoError(t, os.MkdirAll(filepath.Join(c.dir, "a"), 0o700))
		require.NoError(t, os.WriteFile(datadir.AddressesPath(filepath.Join(c.dir, "a")), []byte(`{"b":[`), 0o600))
		a := c.first("a")
		a.waitForLog("ignoring the saved peer addresses")
		a.waitForVoters(1)
	})
}
