package apis

import (
	"holdfast/httpd"
	"holdfast/httpd/daemon"
	"holdfast/httpd/etcdv3"
	"holdfast/httpd/ops"
	"holdfast/internal/clustertest"
)

// All returns a server with every API and the default limits. It is a value for [clustertest.Config.NewServer].
func All(n *clustertest.Node) clustertest.Server {
	server := httpd.New(n.Node, httpd.Config{Network: n.ClientNetwork})
	daemon.Mount(server, n.Node, ops.Config{}, etcdv3.Config{})
	return server
}
