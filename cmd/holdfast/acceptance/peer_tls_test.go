//go:build gate

package acceptance_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/client"
	"holdfast/jepsen/process"
	"holdfast/node"
	"holdfast/transport"
	"holdfast/transport/certs"

	"github.com/stretchr/testify/require"
)

// A running three-member cluster enables peer TLS one member at a time while clients write. No acknowledged write is
// lost, and afterward a peer without a certificate is denied access.
func TestPeerTLSCanBeEnabledWithRollingRestart(t *testing.T) {
	dir := t.TempDir()
	flags := peerCertificate(t, dir)
	c := process.TestCluster(t, process.TestProgram(t), 3)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	w := startWriters(ctx, t, c.URLs())
	for _, use := range []string{"prefer", "require"} {
		restartEach(ctx, t, c, append(flags, "--peer-tls", use)...)
	}
	w.stop(ctx, t, c)
	for _, m := range c.Members {
		err := node.CheckPeer(ctx, transport.TCP(), strings.TrimPrefix(m.PeerURL, "http://"))
		require.Error(t, err)
		require.Contains(t, m.LogTail(), "the peer does not use TLS; start it with --peer-cert-file")
	}
	// Recovery must not treat the other members as lost just because they reject the connection.
	stopped := c.Members[0]
	require.NoError(t, stopped.Stop())
	_, err := node.OpenRecovery(ctx, stopped.DataDir, transport.TCP(), io.Discard)
	require.ErrorIs(t, err, transport.ErrNeedsTLS)
}

// restartEach restarts the members one at a time, with flags added to the static cluster flags.
func restartEach(ctx context.Context, t *testing.T, c *process.Cluster, flags ...string) {
	for _, m := range c.Members {
		require.NoError(t, m.Stop())
		m.Extra = flags
		require.NoError(t, m.Start())
		require.NoError(t, m.WaitReady(ctx))
	}
}

// peerCertificate creates a member certificate for this machine, and returns the flags that use it.
func peerCertificate(t *testing.T, dir string) []string {
	path := func(name string) string { return filepath.Join(dir, name) }
	ca, err := certs.NewAuthority("test", certs.AuthorityLife)
	require.NoError(t, err)
	require.NoError(t, ca.Save(path("ca.crt"), path("ca.key")))
	authority, err := certs.OpenAuthority(path("ca.crt"), path("ca.key"))
	require.NoError(t, err)
	member, err := authority.Issue(certs.Member, "member", []string{"127.0.0.1"}, certs.CertificateLife)
	require.NoError(t, err)
	require.NoError(t, member.Save(path("member.crt"), path("member.key")))
	return []string{
		"--peer-cert-file", path("member.crt"), "--peer-key-file", path("member.key"), "--peer-trusted-ca-file",
		path("ca.crt"),
	}
}

// writers write keys until they are stopped.
type writers struct {
	end    context.CancelFunc
	done   sync.WaitGroup
	ledger process.Ledger

	mu      sync.Mutex
	count   int
	last    time.Time
	longest time.Duration // longest gap between acknowledged writes
}

func startWriters(ctx context.Context, t *testing.T, urls []string) *writers {
	ctx, end := context.WithCancel(ctx)
	w := &writers{end: end, last: time.Now()}
	for i := range 4 {
		c, err := client.New(urls, time.Minute)
		require.NoError(t, err)
		w.done.Go(func() {
			defer c.Close()
			for n := 0; ctx.Err() == nil; n++ {
				c.Next()
				key := fmt.Sprintf("/load/%d-%d", i, n)
				if _, err := c.WriteKey(ctx, http.MethodPut, key, nil, url.Values{"value": {"v"}}); err == nil {
					w.acknowledge(key)
				}
			}
		})
	}
	return w
}

func (w *writers) acknowledge(key string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.ledger.Add(key, "v")
	w.count++
	w.longest = max(w.longest, now.Sub(w.last))
	w.last = now
}

// stop stops the writers and checks that every member has all acknowledged writes.
func (w *writers) stop(ctx context.Context, t *testing.T, c *process.Cluster) {
	w.end()
	w.done.Wait()
	t.Logf("%d writes, the longest pause took %v", w.count, w.longest)
	require.NotZero(t, w.count)
	for _, m := range c.Members {
		require.NoError(t, w.ledger.Check(m.Name, "/load/", readAll(ctx, t, m.ClientURL)))
	}
}

// readAll returns the keys and values below /load.
func readAll(ctx context.Context, t *testing.T, endpoint string) map[string]string {
	var listing struct {
		Node struct{ Nodes []struct{ Key, Value string } }
	}
	_, err := new(process.Client).Request(ctx, time.Minute, http.MethodGet, endpoint+"/v2/keys/load?quorum=true", nil, &listing)
	require.NoError(t, err)
	keys := map[string]string{}
	for _, n := range listing.Node.Nodes {
		keys[n.Key] = n.Value
	}
	return keys
}
