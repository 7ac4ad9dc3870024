//go:build gate

package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/jepsen/process"
	"holdfast/jepsen/script"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

// TestCommandScriptsPassAgainstRealDaemon runs the scripts that start the daemon. Some need curl or etcdctl.
func TestCommandScriptsPassAgainstRealDaemon(t *testing.T) { runLive(t, "testdata/live") }

// TestDaemonOpensDataOfPreviousReleases opens the golden data of every release.
func TestDaemonOpensDataOfPreviousReleases(t *testing.T) {
	archives, err := filepath.Glob("testdata/releases/*.tar.gz")
	require.NoError(t, err)
	require.NotEmpty(t, archives)
	for _, archive := range archives {
		path, err := filepath.Abs(archive)
		require.NoError(t, err)
		t.Run(filepath.Base(archive), func(t *testing.T) { runLive(t, "testdata/releases", "RELEASE="+path) })
	}
}

// TestDaemonStartsWithEtcdDeploymentSettings starts the daemon with the settings that etcd's installers and images use.
func TestDaemonStartsWithEtcdDeploymentSettings(t *testing.T) { runWithPorts(t, "testdata/manifests") }

// runLive is like runWithPorts, but makes the daemon listen on $CLIENT, $PEER and $OPS by default.
func runLive(t *testing.T, dir string, variables ...string) {
	listen := []string{
		"HOLDFAST_LISTEN_CLIENT_URLS=$CLIENT", "HOLDFAST_LISTEN_PEER_URLS=$PEER", "HOLDFAST_LISTEN_OPS_URLS=$OPS",
	}
	runWithPorts(t, dir, append(listen, variables...)...)
}

// runWithPorts runs scripts that start the daemon. $CLIENT, $PEER and $OPS are URLs with free ports, $CLIENT_TLS and so
// on are their https variants, and $CLIENT2 and so on are for additional daemons. variables have the form NAME=VALUE,
// and may refer to these.
func runWithPorts(t *testing.T, dir string, variables ...string) {
	testscript.Run(t, script.WithVerbs(testscript.Params{
		Dir: dir,
		Setup: func(env *testscript.Env) error {
			for _, name := range []string{"CLIENT", "PEER", "OPS", "CLIENT2", "PEER2", "OPS2", "CLIENT3", "PEER3", "OPS3"} {
				env.Setenv(name, freeURL(t))
			}
			for _, name := range []string{"CLIENT", "CLIENT2", "CLIENT3", "PEER", "PEER2", "OPS"} {
				env.Setenv(name+"_TLS", "https"+strings.TrimPrefix(env.Getenv(name), "http"))
			}
			env.Setenv("HOLDFAST_ENDPOINTS", env.Getenv("CLIENT"))
			env.Setenv("HOLDFAST_TIMEOUT", "1m")
			for _, variable := range variables {
				name, value, _ := strings.Cut(variable, "=")
				env.Setenv(name, os.Expand(value, env.Getenv))
			}
			return nil
		},
		Cmds: script.Cmds{"certificate": certificateCommand, "partialrequest": partialRequestCommand, "resave": resaveCommand},
	}))
}

// freeURL returns a loopback URL with a free port, which is reserved until the daemon listens on it.
func freeURL(t *testing.T) string {
	url, err := process.FreeURL()
	require.NoError(t, err)
	return url
}

// resaveCommand is "resave FILE...". It saves each file as programs on Windows do, with CRLF and a byte order mark: FILE.bom in
// UTF-8, and FILE.le and FILE.be in UTF-16.
func resaveCommand(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: resave FILE...")
	}
	for suffix, form := range map[string]encoding.Encoding{
		".bom": unicode.UTF8BOM,
		".le":  unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		".be":  unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		for _, name := range args {
			saved, err := form.NewEncoder().String(strings.ReplaceAll(ts.ReadFile(name), "\n", "\r\n"))
			ts.Check(err)
			ts.Check(os.WriteFile(ts.MkAbs(name+suffix), []byte(saved), 0o600))
		}
	}
}

// partialRequestCommand is "partialrequest URL". It sends only the beginning of a request. The server has
// read it when it responds with 100 Continue.
func partialRequestCommand(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: partialrequest URL")
	}
	c, err := net.Dial("tcp", strings.TrimPrefix(args[0], "http://"))
	ts.Check(err)
	ts.Defer(func() { _ = c.Close() })
	_, err = c.Write([]byte("PUT /v2/keys/h HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nContent-Length: 9\r\n\r\nvalue"))
	ts.Check(err)
	_, err = c.Read(make([]byte, 100))
	ts.Check(err)
}
