package transport

import (
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/transport/certs"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
)

// testCA is a CA with its files.
type testCA struct {
	*certs.Authority
	dir string
}

func newTestCA(t *testing.T, life time.Duration) testCA {
	t.Helper()
	ca := testCA{dir: t.TempDir()}
	issued, err := certs.NewAuthority("test", life)
	require.NoError(t, err)
	require.NoError(t, issued.Save(ca.path("ca.crt"), ca.path("ca.key")))
	ca.Authority, err = certs.OpenAuthority(ca.path("ca.crt"), ca.path("ca.key"))
	require.NoError(t, err)
	ca.issue(t, certs.Member, "former")
	require.NoError(t, ca.Revoke(ca.path("ca.crl"), ca.path("former.crt")))
	return ca
}

func (ca testCA) path(name string) string { return filepath.Join(ca.dir, name) }

// issue issues a certificate for host that is valid for an hour, and returns the options of a peer port that uses it.
func (ca testCA) issue(t *testing.T, kind certs.Kind, host string) certs.Options {
	t.Helper()
	o := certs.Options{
		CertFile:      ca.path(host + ".crt"),
		KeyFile:       ca.path(host + ".key"),
		CAFile:        ca.path("ca.crt"),
		CRLFile:       ca.path("ca.crl"),
		VerifyClients: true,
		Members:       true,
	}
	issued, err := ca.Issue(kind, host, []string{host}, time.Hour)
	require.NoError(t, err)
	require.NoError(t, issued.Save(o.CertFile, o.KeyFile))
	return o
}

// withCertificate adds peer TLS to a network.
func withCertificate(t *testing.T, nw Network, o certs.Options) Network {
	t.Helper()
	store, err := certs.Open(o)
	require.NoError(t, err)
	return TLS(nw, TLSConfig{Server: store.Server, Client: store.Client, Monitor: store.Monitor, PeerPort: true})
}

// connectThroughMux opens a gossip connection, which is open to all kinds of nodes, to the peer port of n1.
func connectThroughMux(t *testing.T, listener, dialer Network) (dialed, accepted net.Conn) {
	t.Helper()
	l, err := listener.Listen("n1:2380")
	require.NoError(t, err)
	mux := NewMux(l, ClusterIdentity{})
	defer mux.Close()
	gossip := mux.Listener(ProtoGossip)
	dialed, _, err = DialProto(t.Context(), dialer, "n1:2380", ProtoGossip, ClusterIdentity{})
	require.NoError(t, err)
	accepted, err = gossip.Accept()
	require.NoError(t, err)
	t.Cleanup(func() {
		dialed.Close()
		accepted.Close()
	})
	return dialed, accepted
}

// Both ends notice changed files without a new handshake, whichever layers the connection has.
func TestChangedFilesApplyToOpenConnections(t *testing.T) {
	revoke := func(names ...string) func(*testing.T, testCA) {
		return func(t *testing.T, ca testCA) {
			for _, name := range names {
				require.NoError(t, ca.Revoke(ca.path("ca.crl"), ca.path(name)))
			}
		}
	}
	replaceCA := func(t *testing.T, ca testCA) {
		other := newTestCA(t, certs.AuthorityLife)
		require.NoError(t, os.Rename(other.path("ca.crt"), ca.path("ca.crt")))
		require.NoError(t, os.Rename(other.path("ca.crl"), ca.path("ca.crl")))
	}
	// renew returns a change that waits until all certificates have expired, and then renews some.
	renew := func(names ...string) func(*testing.T, testCA) {
		return func(t *testing.T, ca testCA) {
			time.Sleep(2*time.Hour + time.Minute)
			for _, name := range names {
				_, err := ca.Renew(ca.path("ca.crl"), ca.path(name), time.Hour)
				require.NoError(t, err)
				ca.Authority, err = certs.OpenAuthority(ca.path("ca.crt"), ca.path("ca.key"))
				require.NoError(t, err)
			}
		}
	}
	// truncate returns a change that revokes both ends, and leaves a file half written.
	truncate := func(name string) func(*testing.T, testCA) {
		return func(t *testing.T, ca testCA) {
			revoke("n1.crt", "n2.crt")(t, ca)
			info, err := os.Stat(ca.path(name))
			require.NoError(t, err)
			require.NoError(t, os.Truncate(ca.path(name), info.Size()/2))
		}
	}
	addCA := func(t *testing.T, ca testCA) {
		own, err := os.ReadFile(ca.path("ca.crt"))
		require.NoError(t, err)
		other, err := os.ReadFile(newTestCA(t, certs.AuthorityLife).path("ca.crt"))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(ca.path("ca.crt"), append(other, own...), 0o600))
	}
	for _, row := range []struct {
		name                 string
		change               func(*testing.T, testCA)
		prefer               bool
		atDialer, atListener string
	}{
		{name: "another certificate is revoked", change: revoke("former.crt")},
		{name: "the listener is revoked", change: revoke("n1.crt"), atDialer: "revoked"},
		{name: "the dialer is revoked", change: revoke("n2.crt"), atListener: "revoked"},
		{name: "the CA is replaced", change: replaceCA, atDialer: "unknown authority", atListener: "unknown authority"},
		{name: "a CA is added", change: addCA},
		{name: "the CRL is half written", change: truncate("ca.crl")},
		{name: "the CA file is half written", change: truncate("ca.crt"), atDialer: "revoked", atListener: "revoked"},
		{name: "the listener's key is half written", change: truncate("n1.key"), atDialer: "revoked", atListener: "revoked"},
		{name: "everything expires", change: renew()},
		{name: "everything is renewed after expiry", change: renew("ca.crt", "n1.crt", "n2.crt")},
		{name: "TLS is only preferred", change: revoke("n1.crt", "n2.crt"), prefer: true},
	} {
		for name, key := range map[string][]byte{"without a key": nil, "with a key": keyA} {
			t.Run(row.name+", "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					ca := newTestCA(t, 2*time.Hour)
					m := transporttest.NewMemory()
					network := func(host string) Network {
						o := ca.issue(t, certs.Member, host)
						if row.prefer {
							o.Tolerate = func(error) {}
						}
						return withKeys(withCertificate(t, m.Host(host), o), key)
					}
					dialed, accepted := connectThroughMux(t, network("n1"), network("n2"))
					time.Sleep(2 * recheckInterval)
					requireOpen(t, dialed, accepted)
					row.change(t, ca)
					time.Sleep(2 * recheckInterval)
					synctest.Wait()
					if row.atDialer == "" && row.atListener == "" {
						requireOpen(t, dialed, accepted)
					}
					for c, cause := range map[net.Conn]string{dialed: row.atDialer, accepted: row.atListener} {
						if cause != "" {
							_, err := c.Write([]byte{1})
							require.ErrorContains(t, err, cause)
							require.ErrorIs(t, err, net.ErrClosed)
						}
					}
				})
			})
		}
	}
}

// requireOpen sends a byte from one end of a connection to the other.
func requireOpen(t *testing.T, from, to net.Conn) {
	t.Helper()
	_, err := from.Write([]byte{1})
	require.NoError(t, err)
	_, err = to.Read(make([]byte, 1))
	require.NoError(t, err)
}

func TestWatchdogForgetsClosedConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := newTestCA(t, 2*time.Hour)
		m := transporttest.NewMemory()
		listener := withCertificate(t, m.Host("n1"), ca.issue(t, certs.Member, "n1"))
		dialer := withKeys(withCertificate(t, m.Host("n2"), ca.issue(t, certs.Member, "n2")), nil)
		w := listener.(*tlsNetwork).cfg.watchdog
		watched := func() (conns int, scheduled bool) {
			w.mu.Lock()
			defer w.mu.Unlock()
			return len(w.rechecks), w.scheduled
		}
		for range 2 { // the sweeps start again
			_, accepted := connectThroughMux(t, withKeys(listener, nil), dialer)
			conns, scheduled := watched()
			require.Equal(t, 1, conns)
			require.True(t, scheduled)

			require.NoError(t, accepted.Close())
			time.Sleep(2 * recheckInterval)
			conns, scheduled = watched()
			require.Zero(t, conns)
			require.False(t, scheduled)
		}
	})
}
