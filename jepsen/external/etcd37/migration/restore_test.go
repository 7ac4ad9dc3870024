//go:build linux

package migration

import (
	"context"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/process"
)

// version is a release of etcd, with the tool that restores its snapshots.
type version struct {
	name, server, restoreTool string
	canBump                   bool // the tool has --bump-revision
}

var versions = []version{
	{name: "3.4", server: "etcd", restoreTool: "etcdctl"},
	{name: "3.5", server: etcd37.Path("etcd35"), restoreTool: etcd37.Path("etcdutl35"), canBump: true},
	{name: "3.7", server: etcd37.Path("etcd37"), restoreTool: etcd37.Path("etcdutl37"), canBump: true},
}

var holdfastPath = etcd37.Path("holdfast")

// TestToolsRestoreOneCluster restores each member with a different tool. All three must serve.
func TestToolsRestoreOneCluster(t *testing.T) {
	const bump = 1_000_000_000_000 // more than any restore adds by itself
	for _, v := range versions {
		t.Run(v.name, func(t *testing.T) {
			etcd := process.TestCluster(t, program(t, v.server), 1, "--unsafe-no-fsync").Members[0]
			writeHistory(t, connectV3(t, etcd.ClientURL))
			for _, source := range []*process.Node{etcd, startWithHoldfastData(t).Node} {
				want := readStore(t, source.ClientURL)
				file := save(t, source)
				check := func(minRevision int64, tools []string, flags ...string) {
					cluster := restoreCluster(t, holdfastPath, file, tools, flags...)
					for _, m := range cluster.Members {
						got := readStore(t, m.ClientURL)
						require.Equal(t, want.keys, got.keys)
						require.ElementsMatch(t, want.leases, got.leases)
						require.Greater(t, got.revision, minRevision)
					}
					requireOneCluster(t, cluster)
					require.NoError(t, cluster.KillAll())
				}
				tools := []string{v.restoreTool, holdfastPath, etcd37.Path("etcdutl37")}
				check(want.revision, tools)
				if v.canBump {
					check(want.revision+bump, tools, "--initial-cluster-token=other", "--mark-compacted",
						fmt.Sprint("--bump-revision=", bump))
				}
			}
		})
	}
}

// TestHoldfastDataSurvivesUnlessEtcdServes checks the data that etcd has no place for. It is kept if etcd's tool only
// restored the file. Once etcd has served, its users and leases may have changed, and take precedence.
func TestHoldfastDataSurvivesUnlessEtcdServes(t *testing.T) {
	source := startWithHoldfastData(t)
	run(t, holdfastPath, "--endpoints", source.ClientURL, "auth", "enable")
	token := strings.TrimSpace(run(t, holdfastPath, "--endpoints", source.ClientURL, "-u", root,
		"token", "create", "--role", "app"))
	get := func(m *process.Node, credentials ...string) error {
		return process.Command(t.Context(), holdfastPath, "", "",
			append([]string{"--endpoints", m.ClientURL, "--api", "2", "get", "/app/size"}, credentials...)...)
	}
	withAuth := save(t, source.Node, "--user", root)
	run(t, holdfastPath, "--endpoints", source.ClientURL, "-u", root, "auth", "disable") // etcd cannot verify the password
	withoutAuth := save(t, source.Node)
	const warning = "etcd has used this database since Holdfast saved it"

	for _, v := range versions {
		t.Run(v.name, func(t *testing.T) {
			for _, m := range restoreCluster(t, holdfastPath, withAuth, []string{v.restoreTool, holdfastPath}).Members {
				require.NoError(t, get(m, "--token", token))
				require.NoError(t, get(m, "-u", "ann:passw0rd"))
				require.Error(t, get(m))
				require.NotContains(t, readLog(t, m), warning)
			}

			etcd := restoreCluster(t, v.server, withoutAuth, []string{v.restoreTool}).Members[0]
			c := connectV3(t, etcd.ClientURL)
			_, err := c.UserDelete(t.Context(), "ann")
			require.NoError(t, err)
			_, err = c.Revoke(t.Context(), source.lease)
			require.NoError(t, err)
			m := restoreCluster(t, holdfastPath, save(t, etcd), []string{v.restoreTool, holdfastPath}).Members[0]
			require.Contains(t, readLog(t, m), warning)
			require.Empty(t, readStore(t, m.ClientURL).leases)
			require.Equal(t, "root\n", run(t, holdfastPath, "--endpoints", m.ClientURL, "user", "list"))
			run(t, holdfastPath, "--endpoints", m.ClientURL, "auth", "enable")
			require.NoError(t, get(m, "-u", root))
			require.Error(t, get(m, "--token", token))
		})
	}
}

// TestUsedDirectoryIsRejected starts Holdfast on the directories of a stopped etcd cluster, and then runs the commands in
// its error messages.
func TestUsedDirectoryIsRejected(t *testing.T) {
	bin := t.TempDir()
	for name, path := range map[string]string{"holdfast": holdfastPath, "etcdctl": etcd37.Path("etcdctl37")} {
		require.NoError(t, os.Symlink(program(t, path).Path, filepath.Join(bin, name)))
	}
	file := save(t, startWithHoldfastData(t).Node)
	for _, v := range versions {
		for _, test := range []struct {
			name     string
			members  int
			restored bool // the log then begins like one that Holdfast accepts
			rotated  bool
			stop     func(*process.Cluster) error
		}{
			{name: "stopped", members: 1, restored: true, stop: (*process.Cluster).StopAll},
			{name: "killed", members: 3, restored: true, stop: (*process.Cluster).KillAll},
			{name: "rotated", members: 1, rotated: true, stop: (*process.Cluster).StopAll},
		} {
			t.Run(v.name+"/"+test.name, func(t *testing.T) {
				var etcd *process.Cluster
				if test.restored {
					etcd = restoreCluster(t, v.server, file, slices.Repeat([]string{v.restoreTool}, test.members))
				} else {
					etcd = process.TestCluster(t, program(t, v.server), test.members)
				}
				for _, m := range etcd.Members {
					readStore(t, m.ClientURL) // applies the members' URLs
					save(t, m)                // writes them to the database
				}
				_, err := connectV3(t, etcd.URLs()[0]).Put(t.Context(), "last", "write")
				require.NoError(t, err)
				want := readStore(t, etcd.URLs()[0])
				if test.rotated {
					rotateLog(t, etcd.Members[0])
				}
				require.NoError(t, test.stop(etcd))

				holdfast := new(process.Cluster)
				var commands [][]string // by member
				for _, m := range etcd.Members {
					m = m.With(program(t, holdfastPath))
					holdfast.Members = append(holdfast.Members, m)
					commands = append(commands, requireRejected(t, m))
				}
				dir := t.TempDir()
				paste := func(command string) {
					require.NoError(t, process.Command(t.Context(), "sh", dir, "", "-c", "PATH="+bin+":$PATH; "+command))
				}
				start(t, etcd)
				paste(commands[0][0])
				require.NoError(t, etcd.KillAll())
				for _, own := range commands {
					paste(own[1])
				}
				start(t, holdfast)
				require.Equal(t, want.keys, readStore(t, holdfast.URLs()[0]).keys)
				requireOneCluster(t, holdfast)
			})
		}
	}
}

// rotateLog fills the first file of a member's log with transactions that change nothing.
func rotateLog(t *testing.T, m *process.Node) {
	const fileBytes, valueBytes = 64_000_000, 1_000_000
	c := connectV3(t, m.ClientURL)
	for range fileBytes/valueBytes + 2 {
		_, err := c.Txn(t.Context()).Else(clientv3.OpPut("unused", strings.Repeat("x", valueBytes))).Commit()
		require.NoError(t, err)
	}
	files, err := filepath.Glob(m.DataDir + "/member/wal/*.wal")
	require.NoError(t, err)
	require.Len(t, files, 2)
}

// requireRejected checks that m exits without changing its directory, and returns the two commands that it suggests.
func requireRejected(t *testing.T, m *process.Node) (commands []string) {
	before := checksums(t, m.DataDir)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	output, err := exec.CommandContext(ctx, holdfastPath, m.Args()...).CombinedOutput()
	require.EqualError(t, err, "exit status 1")
	require.Contains(t, string(output), "because etcd has served from it")
	require.Equal(t, before, checksums(t, m.DataDir))
	// A command that has single quotes of its own is enclosed in double quotes.
	for _, match := range regexp.MustCompile(` (?:'([^']+)'|"([^"]+)")`).FindAllStringSubmatch(string(output), -1) {
		commands = append(commands, match[1]+match[2])
	}
	require.Len(t, commands, 2, "%s", output)
	return commands
}

// checksums describes everything in dir.
func checksums(t *testing.T, dir string) map[string]uint32 {
	all := map[string]uint32{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var content []byte
		if err == nil && entry.Type().IsRegular() {
			content, err = os.ReadFile(path)
		}
		all[path] = crc32.ChecksumIEEE(content)
		return err
	}))
	return all
}

const root = "root:passw0rd"

// holdfastSource is a member with keys of both APIs, a lease, a role with a v2 permission, and the users root and ann.
type holdfastSource struct {
	*process.Node
	lease clientv3.LeaseID
}

func startWithHoldfastData(t *testing.T) holdfastSource {
	m := process.TestCluster(t, program(t, holdfastPath), 1).Members[0]
	for _, command := range []string{
		"--api 2 set /app/size 3 --ttl 3600",
		"role add app",
		"--api 2 role grant app --path /app/* --read",
		"user add " + root,
		"user add ann:passw0rd",
		"user grant ann --roles app",
	} {
		run(t, holdfastPath, append(strings.Fields(command), "--endpoints", m.ClientURL)...)
	}
	c := connectV3(t, m.ClientURL)
	lease, err := c.Grant(t.Context(), 3600)
	require.NoError(t, err)
	_, err = c.Put(t.Context(), "leased", "value", clientv3.WithLease(lease.ID))
	require.NoError(t, err)
	return holdfastSource{Node: m, lease: lease.ID}
}

// restoreCluster restores one member with each tool, and starts them all with server.
func restoreCluster(t *testing.T, server, file string, tools []string, flags ...string) *process.Cluster {
	cluster, err := process.PlaceCluster(program(t, server), t.TempDir(), len(tools))
	require.NoError(t, err)
	var list []string
	for _, m := range cluster.Members {
		list = append(list, m.Name+"="+m.PeerURL)
	}
	for i, m := range cluster.Members {
		m.DataDir += " (restored)" // a shell needs this escaped
		m.Extra = []string{"--initial-cluster", strings.Join(list, ",")}
		run(t, tools[i], slices.Concat([]string{"snapshot", "restore", file, "--data-dir", m.DataDir, "--name", m.Name,
			"--initial-advertise-peer-urls", m.PeerURL}, m.Extra, flags)...)
	}
	start(t, cluster)
	return cluster
}

// start starts stopped members, and waits until they are ready.
func start(t *testing.T, cluster *process.Cluster) {
	t.Cleanup(func() { require.NoError(t, cluster.KillAll()) })
	for _, m := range cluster.Members {
		require.NoError(t, m.Start())
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, m := range cluster.Members {
		require.NoError(t, m.WaitReady(ctx))
	}
}

// requireOneCluster checks that every member returns a write through the first one.
func requireOneCluster(t *testing.T, cluster *process.Cluster) {
	_, err := connectV3(t, cluster.URLs()[0]).Put(t.Context(), "shared", "value")
	require.NoError(t, err)
	for _, url := range cluster.URLs() {
		response, err := connectV3(t, url).Get(t.Context(), "shared")
		require.NoError(t, err)
		require.Len(t, response.Kvs, 1, url)
	}
}

// save saves a snapshot with etcdctl, and returns its path.
func save(t *testing.T, m *process.Node, flags ...string) string {
	file := filepath.Join(t.TempDir(), "snapshot.db")
	run(t, etcd37.Path("etcdctl37"), append(flags, "--endpoints", m.ClientURL, "--dial-timeout=1m", "snapshot", "save", file)...)
	return file
}

func program(t *testing.T, path string) process.Program {
	p, err := process.FromPath(path)
	require.NoError(t, err)
	return p
}

// run runs a command that must succeed, and returns its standard output.
func run(t *testing.T, path string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	command := exec.CommandContext(ctx, path, args...)
	var stderr strings.Builder
	command.Stderr = &stderr
	output, err := command.Output()
	require.NoError(t, err, "%v: %s", command, &stderr)
	return string(output)
}

func readLog(t *testing.T, m *process.Node) string {
	log, err := os.ReadFile(m.LogFile)
	require.NoError(t, err)
	return string(log)
}
