package main

import (
	"crypto/tls"
	"io"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/program"
)

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "10": 10 * time.Second, " 010\n": 10 * time.Second, "1.5": 1500 * time.Millisecond, "1e3": 1000 * time.Second,
		"250ms": 250 * time.Millisecond, "7d": 7 * 24 * time.Hour, "1d12h": 36 * time.Hour, "3153600000": 3153600000 * time.Second,
	} {
		got, err := parseDuration(text, time.Second)
		require.NoError(t, err, text)
		assert.Equal(t, want, got, text)
	}
	for _, text := range []string{"", "-1", "-1s", "soon", "NaN", "Inf", "1e30", "d", "1d2", "1.2.3d4h", "1d-1h", "999999d"} {
		_, err := parseDuration(text, time.Second)
		assert.Error(t, err, text)
	}
	_, err := parseDuration("3", 0)
	assert.Error(t, err)
}

// All numbers, durations and lists use the types in flag_values.go.
func TestFlagTypes(t *testing.T) {
	require.NoError(t, newApp(nil, io.Discard, io.Discard).Walk(func(cmd *cli.Command) error {
		for _, f := range cmd.Flags {
			switch f.(type) {
			case *cli.IntFlag, *cli.Int64Flag, *cli.UintFlag, *cli.Uint64Flag, *cli.DurationFlag, *cli.StringSliceFlag:
				t.Errorf("%s --%s: use numberFlag, durationFlag or listFlag", cmd.Name, f.Names()[0])
			}
		}
		return nil
	}))
}

// Each of etcd's flags is in exactly one table, and is documented.
func TestEtcdFlagTables(t *testing.T) {
	own := program.FlagNames(agentFlags())
	assert.Subset(t, own, sharedWithEtcd)
	seen := map[string]bool{}
	for _, name := range etcdOnlyFlags() {
		assert.NotContains(t, own, name)
		assert.False(t, seen[name], name)
		seen[name] = true
	}
	doc, err := os.ReadFile("../../docs/etcd.md")
	require.NoError(t, err)
	for name := range etcdRejected {
		assert.Contains(t, string(doc), "`--"+name+"`")
	}
}

// The agent accepts what templates produce, with the same result as for the plain form.
func TestAgentAcceptsTemplates(t *testing.T) {
	const key = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="
	assert.Equal(t,
		optionsOf(t, "--server", "--retry-join=a,b", "--join=c", "--listen-client-urls=http://127.0.0.1:1", "--backup-dirs=/a,/b", "--encrypt="+key,
			"--cors=https://a", "--election-timeout=1000", "--heartbeat-interval=50", "--snapshot-count=1000000", "--dead-server-after=72h", "--max-clock-offset=5s", "--quota-backend-bytes=8GiB"),
		optionsOf(t, "--server=yes", "--retry-join=a,", "--retry-join", "b", "--join=,c", "--listen-client-urls=http://127.0.0.1:1/,\n http://127.0.0.1:1,",
			"--backup-dirs=/a, /b,", "--encrypt="+key+",\n", "--cors=https://a,", "--election-timeout=1s", "--heartbeat-interval=050", "--snapshot-count=1e+06",
			"--dead-server-after=3d", "--max-clock-offset=5", "--quota-backend-bytes=8.589934592e+09"))
	assert.Equal(t, []uint16{tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_AES_128_GCM_SHA256},
		optionsOf(t, "--cipher-suites=TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305, TLS_AES_128_GCM_SHA256,").TLS.CipherSuites)
	for _, zone := range []string{"%eth0", "%25eth0"} {
		o := optionsOf(t, "--listen-peer-urls=http://[fe80::1"+zone+"]:1", "--initial-cluster=default=http://[fe80::1%eth0]:1,")
		assert.Equal(t, "http://[fe80::1%25eth0]:1", o.InitialAdvertisePeerURL)
		assert.Equal(t, "[fe80::1%eth0]:1", listenAddr(o.ListenPeerURLs[0]))
	}
}
