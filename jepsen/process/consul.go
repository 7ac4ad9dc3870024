package process

import (
	"context"
	"errors"
	"strconv"
	"strings"
)

// consulArgs returns the command line of a Consul server, excluding its peers. Only the HTTP, server and LAN gossip
// ports are enabled.
func (m *Node) consulArgs() []string {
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
func (m *Node) consulLeader(ctx context.Context) (address string, err error) {
	err = m.query(ctx, "/v1/status/leader", &address)
	if err == nil && address == "" {
		err = errors.New("there is no leader")
	}
	return address, err
}
