package cmdline

import (
	"cmp"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

	"holdfast/cmd/internal/program"

	"github.com/urfave/cli/v3"
)

const (
	useEtcdctl  = "use etcdctl, which works with Holdfast"
	proxyAdvice = `run a client agent with "holdfast agent --client --retry-join HOST", or use etcd's own program for this command`

	compactionAdvice  = `the history is compacted automatically (see --auto-compaction-retention in "holdfast help agent"); to compact it now, ` + useEtcdctl
	outputAdvice      = "use --json, or select a format with -o"
	discoveryAdvice   = "DNS SRV records are not used, so list the client URLs in --endpoints"
	keepaliveAdvice   = "connections need no keepalive settings, so omit the flag; --timeout limits each request"
	sizeAdvice        = `the client has no size settings, so omit the flag; "holdfast agent --max-request-bytes" sets a node's limit`
	orderAdvice       = "keys are always in ascending order; to sort them differently, " + useEtcdctl
	filterAdvice      = `"-o extended" prints the revisions of each key, and "holdfast history" lists recent changes; to filter by revision, ` + useEtcdctl
	interactiveAdvice = `run one "holdfast watch" for each key or prefix, or ` + useEtcdctl
	permissionAdvice  = "select the keys with --prefix or RANGE_END, or " + useEtcdctl
)

// DeleteRangeAdvice describes what replaces etcdctl's deletion of a range.
const DeleteRangeAdvice = "select the keys with --prefix or --all; to delete another range, " + useEtcdctl

// etcdctlAdvice describes what replaces the commands and flags of etcd and etcdctl that Holdfast does not define. A flag
// that is not global follows the name of its command.
var etcdctlAdvice = map[string]string{
	"alarm":       `"holdfast status" reports problems, and "holdfast quota" manages the size limit`,
	"check":       `"holdfast status" checks the cluster's health, and "holdfast top" shows its load; for a load test, ` + useEtcdctl,
	"compact":     compactionAdvice,
	"compaction":  compactionAdvice,
	"defrag":      `the store needs no defragmentation, and "holdfast du" shows its size`,
	"downgrade":   "to roll back to an earlier release, follow docs/guides/upgrades.md",
	"elect":       `run a command on one machine at a time with "holdfast lock", or ` + useEtcdctl,
	"endpoint":    `"holdfast status" shows the health of the members, and "holdfast du" shows the size of the store; for hashes, ` + useEtcdctl,
	"locks":       `"holdfast lock --status" lists the locks and their holders`,
	"make-mirror": `copy keys once with "holdfast import", or ` + useEtcdctl,
	"move-leader": `use "holdfast member transfer-leader"`,
	"options":     `"holdfast help options" lists the global options`,
	"txn":         `write one key conditionally with "holdfast put --swap-with-value", or ` + useEtcdctl,

	"lease grant":      `"holdfast put --ttl" creates a lease for a key; otherwise, ` + useEtcdctl,
	"lease keep-alive": `"holdfast lock" renews its own lease; to renew another lease, ` + useEtcdctl,
	"lease timetolive": `use "holdfast lease show"`,

	"gateway":    proxyAdvice,
	"grpc-proxy": proxyAdvice,

	"--auth-jwt-token":           `use --username, or --token with a token from "holdfast token create"`,
	"--debug":                    `the client has no debug log; "holdfast status" and "holdfast events" help to diagnose a cluster`,
	"--dial-timeout":             "use --timeout, which includes the time to connect",
	"-d":                         discoveryAdvice,
	"--discovery-srv":            discoveryAdvice,
	"--discovery-srv-name":       discoveryAdvice,
	"--insecure-discovery":       discoveryAdvice,
	"--hex":                      `--json prints keys and values in Base64, and "holdfast get --decode" makes binary values readable`,
	"--insecure-skip-tls-verify": "the server's certificate is always verified, so specify its CA with --ca-file",
	"--insecure-transport":       "select TLS with https:// or plaintext with http:// in --endpoints",
	"--keepalive-time":           keepaliveAdvice,
	"--keepalive-timeout":        keepaliveAdvice,
	"--max-recv-bytes":           sizeAdvice,
	"--max-request-bytes":        sizeAdvice,
	"--password":                 "other users can see a command line, so use --password-file or HOLDFAST_PASSWORD, or enter the password at the prompt",
	"-w":                         outputAdvice,
	"--write-out":                outputAdvice,

	"get --consistency":    "v3 reads are always linearizable; for a serializable read, " + useEtcdctl,
	"get --from-key":       `specify RANGE_END, or read all keys with "holdfast get --prefix ''"; otherwise, ` + useEtcdctl,
	"get --max-create-rev": filterAdvice,
	"get --max-mod-rev":    filterAdvice,
	"get --min-create-rev": filterAdvice,
	"get --min-mod-rev":    filterAdvice,
	"get --order":          orderAdvice,
	"get --sort-by":        orderAdvice,
	"get --stream":         "large ranges are always read in pages, so omit the flag",

	"put --ignore-lease": `specify the key's lease with --lease ("holdfast get -o extended" prints it), or ` + useEtcdctl,
	"put --ignore-value": "specify the current value again, or " + useEtcdctl,

	"del --from-key": DeleteRangeAdvice,
	"del --range":    DeleteRangeAdvice,

	"watch -i":                interactiveAdvice,
	"watch --interactive":     interactiveAdvice,
	"watch --progress-notify": "only changes are printed; to see progress notifications, " + useEtcdctl,

	"member list --consistency":    "omit the flag; to select the consistency, " + useEtcdctl,
	"role grant --from-key":        permissionAdvice,
	"role revoke --from-key":       permissionAdvice,
	"user add --new-user-password": "enter the password at the prompt, or pipe it to standard input",
	"user add --no-password":       "to add a user who can authenticate only with a client certificate, " + useEtcdctl,
	"user get --detail":            `"holdfast role get" shows the permissions of each role`,
}

// etcdctlFlagAdvice returns the advice for a flag, such as "--hex", of the command at path. The result is "" if etcdctl
// lacks the flag too.
func etcdctlFlagAdvice(app *cli.Command, path []string, flag string) string {
	advice := etcdctlAdvice[flag]
	if len(path) == 0 {
		return advice
	}
	group := strings.Join(path[:len(path)-1], " ")
	for _, name := range commandAt(app, path).Names() { // path may end in an alias
		advice = cmp.Or(advice, etcdctlAdvice[strings.TrimSpace(group+" "+name+" "+flag)])
	}
	return advice
}

// commandAt returns the command at a valid path.
func commandAt(cmd *cli.Command, path []string) *cli.Command {
	for _, name := range path {
		cmd = cmd.Command(name)
	}
	return cmd
}

// etcdctlFlag returns an undefined flag as etcdctl's help spells it. arg is the whole argument, and name its name.
func etcdctlFlag(arg, name string) string {
	// etcdctl also accepts the value of a short flag without a space, as in -wjson.
	format, isFormat := strings.CutPrefix(arg, "-w")
	if isFormat && slices.Contains([]string{"fields", "json", "protobuf", "simple", "table"}, format) {
		return "-w"
	}
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + name
}

// ExplainUndefined returns a usage error with advice for [Line.Undefined], or nil if there is no specific advice.
func (l *Line) ExplainUndefined() error {
	if l.Undefined == "" {
		return nil
	}
	advice := etcdctlAdvice[l.Undefined]
	if strings.HasPrefix(l.Undefined, "-") {
		app := l.Command.Root()
		intended := commandAt(app, l.intended)
		if intended.Name == AgentCommand {
			return nil // its flags are etcd's, not etcdctl's
		}
		if slices.Contains(program.FlagNames(intended.Flags), strings.TrimLeft(l.Undefined, "-")) {
			return program.Usage(l.Command, "%s must follow the command %q", l.Undefined, strings.Join(l.intended, " "))
		}
		advice = etcdctlFlagAdvice(app, l.intended, l.Undefined)
	}
	if advice == "" {
		return nil
	}
	if l.maybeValue {
		advice += `; if it is the value, put "--" before KEY`
	}
	return program.Usage(l.Command, "%q is not supported; %s", l.Undefined, advice)
}

// etcdctlClusterVariables select the cluster for etcdctl. ETCDCTL_ENDPOINT and ETCDCTL_PEERS apply to its v2 commands.
var etcdctlClusterVariables = []string{"ETCDCTL_ENDPOINTS", "ETCDCTL_ENDPOINT", "ETCDCTL_PEERS", "ETCDCTL_DISCOVERY_SRV"}

// CheckDefaultEndpoint returns a usage error if the environment directs etcdctl to an address other than
// [DefaultEndpoint], because the user may expect the command to go there too. That address is never used, because during
// a migration it is the old etcd. The error omits it, because a URL may contain a password.
func CheckDefaultEndpoint(cmd *cli.Command) error {
	for _, variable := range etcdctlClusterVariables {
		if slices.ContainsFunc(SplitList(os.Getenv(variable)), isOtherAddress) {
			return program.Usage(cmd,
				"%s specifies an address other than the default, %s, but applies only to etcdctl; select the cluster with --endpoints or %s",
				variable, DefaultEndpoint, EnvName("endpoints"))
		}
	}
	return nil
}

// EtcdctlTLSVariable returns the name of an environment variable that makes etcdctl use TLS, or "".
func EtcdctlTLSVariable() string {
	for _, variable := range []string{"ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_CA_FILE", "ETCDCTL_CERT_FILE"} {
		if os.Getenv(variable) != "" {
			return variable
		}
	}
	for _, variable := range etcdctlClusterVariables {
		if slices.ContainsFunc(SplitList(os.Getenv(variable)), HasTLSScheme) {
			return variable
		}
	}
	if skips, _ := strconv.ParseBool(os.Getenv("ETCDCTL_INSECURE_SKIP_TLS_VERIFY")); skips {
		return "ETCDCTL_INSECURE_SKIP_TLS_VERIFY"
	}
	if insecure, err := strconv.ParseBool(os.Getenv("ETCDCTL_INSECURE_TRANSPORT")); err == nil && !insecure {
		return "ETCDCTL_INSECURE_TRANSPORT"
	}
	return ""
}

// HasTLSScheme reports whether an endpoint, as the user has typed it, starts with https://.
func HasTLSScheme(endpoint string) bool {
	return strings.HasPrefix(strings.ToLower(endpoint), "https://")
}

// isOtherAddress reports whether an endpoint of etcdctl may reach a different server than [DefaultEndpoint]. TLS does not
// change the server, and a connection to an unspecified address goes to 127.0.0.1.
func isOtherAddress(endpoint string) bool {
	if !strings.Contains(endpoint, "://") {
		endpoint = "http://" + endpoint
	}
	u, err := url.Parse(endpoint)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") {
		return true
	}
	isDefaultHost := slices.Contains([]string{"127.0.0.1", "localhost", "0.0.0.0", ""}, strings.ToLower(u.Hostname()))
	return !isDefaultHost || u.Port() != "2379"
}
