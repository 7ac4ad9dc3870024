//go:build linux

package campaign

import (
	"context"
	"net"
	"net/netip"
	"os"
	"strings"

	"golang.org/x/net/dns/dnsmessage"
)

// resolverFile is the name of the file in Config.Dir that replaces /etc/resolv.conf for the nodes.
const resolverFile = "resolv.conf"

// domain is the suffix of the nodes' DNS names.
const domain = ".holdfast.test"

// dnsOutage drops all DNS responses. It also suspends a member, because names matter most during an election.
func dnsOutage(ctx context.Context, in *injection) error {
	victims, err := in.claim(ctx, in.members(), 1)
	if err != nil {
		return err
	}
	in.describe("names stop resolving")
	rules := map[*node][]string{}
	for _, n := range in.nodes {
		rules[n] = []string{"input udp sport 53 drop"}
	}
	return in.filter(ctx, rules, func() error {
		return in.suspend(victims, func() error { return in.expectService(ctx, victims[0]) })
	})
}

// withResolver returns a command line that runs args with file as /etc/resolv.conf, in a private mount namespace. It
// does not fork, so signals reach the program.
func withResolver(file string, args ...string) []string {
	const script = `mount --bind "$0" /etc/resolv.conf && exec "$@"`
	return append([]string{"unshare", "--mount", "sh", "-c", script, file}, args...)
}

// needsResolver checks that the nodes can be given their own resolver.
func needsResolver(r *runner) error {
	return r.network.hub.Run(context.Background(), "", withResolver(os.DevNull, "true")...)
}

// startNameServer names the nodes, and resolves their names in the hub until the network is closed.
func (c *cluster) startNameServer() (err error) {
	hosts := map[string][4]byte{}
	for _, n := range c.nodes {
		n.ListenPeerURL = n.PeerURL
		n.PeerURL = strings.Replace(n.PeerURL, n.Host, n.Name+domain, 1)
		n.Wrapper = withResolver(c.file(resolverFile), n.Wrapper...)
		hosts[n.Name+domain+"."] = netip.MustParseAddr(n.Host).As4()
	}
	if c.network.nameServer, err = c.network.hub.ListenUDP(hubHost + ":53"); err != nil {
		return err
	}
	go serveNames(c.network.nameServer, hosts)
	return os.WriteFile(c.file(resolverFile), []byte("nameserver "+hubHost+"\n"), 0o644)
}

// serveNames responds to DNS queries until conn is closed.
func serveNames(conn net.PacketConn, hosts map[string][4]byte) {
	buffer := make([]byte, 1500)
	for {
		size, client, err := conn.ReadFrom(buffer)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(buffer[:size]) != nil || len(m.Questions) != 1 {
			continue
		}
		m.Response = true
		m.Authoritative = true
		question := m.Questions[0]
		if host, ok := hosts[question.Name.String()]; ok && question.Type == dnsmessage.TypeA {
			m.Answers = []dnsmessage.Resource{{
				Header: dnsmessage.ResourceHeader{Name: question.Name, Class: question.Class},
				Body:   &dnsmessage.AResource{A: host},
			}}
		}
		if response, err := m.Pack(); err == nil {
			_, _ = conn.WriteTo(response, client) // the resolver repeats its query
		}
	}
}
