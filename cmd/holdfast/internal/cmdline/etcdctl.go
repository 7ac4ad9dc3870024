package cmdline

import (
	"net/url"
	"os"
	"slices"
	"strings"

	"holdfast/cmd/internal/program"

	"github.com/urfave/cli/v3"
)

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
