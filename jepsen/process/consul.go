package process

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
)

// consulArgs returns the command line of a Consul server, excluding its peers. Only the HTTP, server and LAN gossip
// ports are enabled.
func (m *Member) consulArgs() []string {
	return append([]string{
		"agent", "-server", "-node", m.Name, "-data-dir", m.DataDir, "-bind", "127.0.0.1", "-log-level", "warn",
		"-http-port", port(m.ClientURL), "-server-port", port(m.PeerURL), "-serf-lan-port", port(m.gossipURL),
		"-serf-wan-port", "-1", "-dns-port", "-1", "-hcl", "limits { http_max_conns_per_client = 20000 }",
	}, m.Extra...)
}

// consulPeers returns the arguments that join the servers of a new cluster.
func (c *Cluster) consulPeers() []string {
	args := []string{"-bootstrap-expect", strconv.Itoa(len(c.Members))}
	for _, m := range c.Members {
		args = append(args, "-retry-join", strings.TrimPrefix(m.gossipURL, "http://"))
	}
	return args
}

func port(url string) string { return url[strings.LastIndexByte(url, ':')+1:] }

// consulLeader queries a Consul server for the leader's server address.
func (m *Member) consulLeader(ctx context.Context) (string, error) {
	body, status, err := Fetch(ctx, m.ClientURL+"/v1/status/leader")
	address := strings.Trim(string(body), "\"\n")
	if err == nil && (status != http.StatusOK || address == "") {
		err = fmt.Errorf("/v1/status/leader: status %d: %.100s", status, body)
	}
	return address, err
}
