package main

import (
	"strings"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/program"
)

// examples maps a command to its example arguments.
var examples = map[string][]string{
	"agent": {
		"--data-dir /var/lib/holdfast",
		"--config holdfast.yaml",
		"--name n1 --server --bootstrap-expect 3 --retry-join 10.0.0.1,10.0.0.2,10.0.0.3 \\\n" +
			"  --listen-client-urls http://10.0.0.1:2379 --listen-peer-urls http://10.0.0.1:2380",
	},
	"put": {
		"/config/color blue", "/sessions/42 active --ttl 30s", "/config/color green --swap-with-value blue",
	},
	"get": {
		"/config/color", "/config/color --print-value-only", "/config/ --prefix --keys-only", "/config/color --rev 42",
		"/registry/deployments/default/web --decode",
	},
	"del": {"/config/color", "/config/ --prefix"},
	"ls":  {"/config/", "/config --api 2 --recursive"},
	"du":  {"", "/registry/"},
	"history": {
		"/config/color", "--prefix /registry/deployments/ --since 10m", "--action delete",
		"--from s3://backups/holdfast --prefix /config/ --action delete --since 6h",
	},
	"revert": {
		"--revision 42",
		"--prefix /config/ --to 14:05 --dry-run",
		"--prefix /config/ --since 10m --author alice",
		"--match /registry/namespaces/shop --match '/registry/**/shop/*' --to 41",
	},
	"watch":                  {"/config/ --prefix", "/config/color --rev 42 --once"},
	"exec-watch":             {"/config/color -- printenv HOLDFAST_WATCH_VALUE", "--prefix /config/ -- ./reload.sh"},
	"lock":                   {"deploy -- ./deploy.sh", "--no-wait --ttl 1m nightly -- make report", "--status", "--status deploy"},
	"lease list":             {"", "/service/"},
	"lease show":             {"694d77aa9e38260f"},
	"lease revoke":           {"694d77aa9e38260f"},
	"mk":                     {"--api 2 /locks/deploy host1 --ttl 10m", "--api 2 /queue job1 --in-order"},
	"update":                 {"--api 2 /config/color red"},
	"mkdir":                  {"--api 2 /jobs"},
	"setdir":                 {"--api 2 /jobs"},
	"updatedir":              {"--api 2 /jobs --ttl 1h"},
	"rmdir":                  {"--api 2 /jobs"},
	"status":                 {"", "--wait --timeout 2m"},
	"events":                 {"", "--since 30m"},
	"ready":                  {"", "http://10.0.0.1:4200"},
	"top":                    {"", "--sort bytes", "--client kube-apiserver --limit 50 --once"},
	"member list":            {""},
	"member add":             {"n4 http://10.0.0.4:2380"},
	"member remove":          {"n3"},
	"member update":          {"n3 http://10.0.0.5:2380"},
	"member promote":         {"n4"},
	"member transfer-leader": {"n2"},
	"quota get":              {""},
	"quota set":              {"4GiB"},
	"snapshot save": {
		"store.snap", "s3://backups/holdfast/store.snap",
		"--from s3://backups/holdfast latest.snap",
		"--from s3://backups/holdfast --at 90210 before.snap",
		"--from /var/backups/holdfast --at 14:05 before.snap",
	},
	"snapshot restore": {"store.snap", "store.snap --data-dir /var/lib/holdfast --name n1 --initial-cluster n1=URL,n2=URL,n3=URL"},
	"snapshot take":    {""},
	"snapshot list":    {"", "s3://backups/holdfast"},
	"snapshot inspect": {"store.snap", "--from s3://backups/holdfast --snapshot-key-file backup.key"},
	"backup create":    {"--backup-id monday --location s3://backups/tables"},
	"backup list":      {"--location s3://backups/tables"},
	"backup status":    {""},
	"backup restore":   {"--backup-id monday --location s3://backups/tables"},
	"recover":          {"--data-dir /var/lib/holdfast"},
	"import": {
		"http://10.0.0.9:2379",
		"store.snap --prefix /config/ --dry-run",
		"etcd-snapshot.db",
		"https://10.0.0.9:2379 --from-ca-file etcd-ca.crt --from-username root",
		"config.json",
	},
	"export":             {"/config", "--v3"},
	"auth enable":        {""},
	"auth disable":       {"--username root"},
	"auth status":        {""},
	"user add":           {"alice"},
	"user get":           {"alice"},
	"user list":          {""},
	"user remove":        {"alice"},
	"user grant":         {"alice --roles app"},
	"user revoke":        {"alice --roles app"},
	"user passwd":        {"alice", "root --data-dir /var/lib/holdfast"},
	"role add":           {"app"},
	"role get":           {"app"},
	"role list":          {""},
	"role remove":        {"app"},
	"role grant":         {"app readwrite /app/ --prefix", "app --path '/app/*' --readwrite"},
	"role revoke":        {"app /app/ --prefix", "app --path '/app/*' --write"},
	"token create":       {"--role app --ttl 30d"},
	"token list":         {""},
	"token revoke":       {`"$TOKEN"`},
	"secrets list":       {""},
	"secrets set":        {"aws.secret_access_key"},
	"secrets delete":     {"aws.secret_access_key"},
	"secrets rotate":     {""},
	"cert init":          {""},
	"cert issue":         {"n1 10.0.0.1 localhost", "alice"},
	"cert renew":         {"n1", "--all"},
	"cert revoke":        {"alice"},
	"keygen":             {"", "--snapshot"},
	"wal inspect":        {"/var/lib/holdfast"},
	"wal verify":         {"/var/lib/holdfast"},
	"version":            {""},
	"help":               {"member add", "options"},
	"completion bash":    {""},
	"completion zsh":     {""},
	"completion fish":    {""},
	"completion pwsh":    {""},
	"cluster-health":     {""},
	"join":               {"10.0.0.1"},
	"members":            {"--status failed"},
	"info":               {""},
	"leave":              {""},
	"force-leave":        {"n3"},
	"bootstrap status":   {""},
	"bootstrap create":   {"--cluster-name prod --username admin"},
	"bootstrap join":     {"--node 10.0.0.1:2380 --username admin"},
	"bootstrap recover":  {"--file /srv/store.snap --username admin"},
	"bootstrap validate": {"join --node 10.0.0.1:2380 --username admin"},
	"restore":            {"--backup-id monday --location s3://backups/tables"},
}

// examplesOf returns the example command lines of a command. A command with subcommands shows the first example of its
// first few subcommands.
func examplesOf(cmd *cli.Command) (lines []string) {
	for _, args := range examples[program.CommandName(cmd)] {
		lines = append(lines, strings.TrimSpace(cmd.FullName()+" "+args))
	}
	const maxExamples = 3
	for _, sub := range cmd.VisibleCommands() {
		if subExamples := examplesOf(sub); len(subExamples) > 0 && len(lines) < maxExamples {
			lines = append(lines, subExamples[0])
		}
	}
	return lines
}
