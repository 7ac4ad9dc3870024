package main

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/ctl"
	"holdfast/cmd/internal/program"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/urfave/cli/v3"
)

// etcdctlGlobalFlags lists the flags of "etcdctl options" in etcd 3.7, with a value if they take one.
const etcdctlGlobalFlags = `--auth-jwt-token=1 --cacert=1 --cert=1 --command-timeout=1s --debug --dial-timeout=1s -d=1 --discovery-srv=1
	--discovery-srv-name=1 --endpoints=1 --hex --insecure-discovery --insecure-skip-tls-verify
	--insecure-transport --keepalive-time=1s --keepalive-timeout=1s --key=1 --max-recv-bytes=1
	--max-request-bytes=1 --password=1 --user=1 -w=1 --write-out=1`

// etcdctlCommands lists the commands in the help of etcdctl 3.7, except for "completion", which the flag library
// implements. It omits the flags of the commands that Holdfast lacks.
var etcdctlCommands = map[string]string{
	"compaction": "",
	"del":        "--from-key --prefix --prev-kv --range",
	"get": `--consistency=1 --count-only --from-key --keys-only --limit=1 --max-create-rev=1 --max-mod-rev=1
		--min-create-rev=1 --min-mod-rev=1 --order=1 --prefix --print-value-only --rev=1 --sort-by=1 --stream`,
	"lease grant":            "",
	"lease keep-alive":       "",
	"lease list":             "",
	"lease revoke":           "",
	"lease timetolive":       "",
	"put":                    "--ignore-lease --ignore-value --lease=1 --prev-kv",
	"txn":                    "",
	"watch":                  "-i --interactive --prefix --prev-kv --progress-notify --rev=1",
	"alarm disarm":           "",
	"alarm list":             "",
	"defrag":                 "",
	"downgrade cancel":       "",
	"downgrade enable":       "",
	"downgrade validate":     "",
	"endpoint hashkv":        "",
	"endpoint health":        "",
	"endpoint status":        "",
	"member add":             "--learner --peer-urls=http://10.0.0.1:2380",
	"member list":            "--consistency=1",
	"member promote":         "",
	"member remove":          "",
	"member update":          "--peer-urls=http://10.0.0.1:2380",
	"move-leader":            "",
	"snapshot save":          "",
	"elect":                  "",
	"lock":                   "--ttl=1",
	"auth disable":           "",
	"auth enable":            "",
	"auth status":            "",
	"role add":               "",
	"role delete":            "",
	"role get":               "",
	"role grant-permission":  "--from-key --prefix",
	"role list":              "",
	"role revoke-permission": "--from-key --prefix",
	"user add":               "--interactive --new-user-password=1 --no-password",
	"user delete":            "",
	"user get":               "--detail",
	"user grant-role":        "",
	"user list":              "",
	"user passwd":            "--interactive",
	"user revoke-role":       "",
	"check datascale":        "",
	"check perf":             "",
	"help":                   "",
	"make-mirror":            "",
	"options":                "",
	"version":                "",
}

// assertAcceptedOrExplained checks that a command line either reaches its command with the given operands, or fails with
// specific advice. The command does not run.
func assertAcceptedOrExplained(t *testing.T, args, operands []string) {
	var stderr strings.Builder
	app := newApp(nil, io.Discard, &stderr)
	require.NoError(t, app.Walk(func(cmd *cli.Command) error {
		if cmd.Action != nil {
			cmd.Action = func(_ context.Context, cmd *cli.Command) error {
				assert.ElementsMatch(t, operands, cmd.Args().Slice(), args)
				return nil
			}
		}
		return nil
	}))
	if code := ctl.Execute(t.Context(), app, append([]string{"holdfast"}, args...)); code != program.ExitSuccess {
		assert.Equal(t, program.ExitUsage, code, args)
		assert.Regexp(t, `is not supported; .+; see|must follow the command|does not apply to this command`, stderr.String(), args)
		assert.NotContains(t, stderr.String(), "to start a node", args)
	}
}

func TestEtcdctlCommandLinesAreAcceptedOrExplained(t *testing.T) {
	for name, own := range etcdctlCommands {
		command := strings.Fields(name)
		assertAcceptedOrExplained(t, command, nil)

		flags := strings.Fields(own)
		if slices.Contains([]string{"get", "put", "del", "watch", "user add"}, name) {
			flags = append(flags, strings.Fields(etcdctlGlobalFlags)...)
		}
		// After a single operand, "put" could mistake a flag for its value.
		operand := []string{"k"}
		for _, flag := range flags {
			for _, words := range [][]string{{flag}, strings.SplitN(flag, "=", 2)} {
				assertAcceptedOrExplained(t, slices.Concat(words, command, operand), operand)
				assertAcceptedOrExplained(t, slices.Concat(command, words, operand), operand)
				if name != "lock" { // the rest is another program's command line
					assertAcceptedOrExplained(t, slices.Concat(command, operand, words), operand)
				}
			}
		}
	}
}
