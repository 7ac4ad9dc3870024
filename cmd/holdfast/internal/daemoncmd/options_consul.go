package daemoncmd

import (
	"encoding/base64"
	"fmt"
	"net"
	"regexp"
	"strings"
	"sync"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/internal/textfile"
	"holdfast/kernel/access"
	"holdfast/node"
	"holdfast/node/auth"
)

// defaultPeerPort is used for join addresses that do not specify a port.
const defaultPeerPort = "2380"

// consulOptions parses the Consul-style flags, which select the mode of the node and how it finds its cluster.
func (p *optionParser) consulOptions(o *Options) {
	server := p.cmd.Bool("server")
	client := p.cmd.Bool("client")
	o.Bootstrap = p.cmd.Bool("bootstrap")
	o.BootstrapExpect = p.bootstrapExpect()
	o.Join = p.joinAddrs("join")
	o.RetryJoin = p.joinAddrs("retry-join")
	o.Encrypt = p.encryptKeys()
	switch {
	case server && client:
		p.fail("client", "cannot be combined with --server", "remove one of the flags")
	case server:
		o.Mode = node.ModeServer
	case client:
		o.Mode = node.ModeClient
	}
	p.checkFormationFlags(o)

	o.Datacenter = strings.ToLower(p.cmd.String("datacenter"))
	if !datacenterPattern().MatchString(o.Datacenter) {
		p.fail("datacenter", fmt.Sprintf("%q is not a valid name", o.Datacenter),
			"use 1 to 64 letters, digits, hyphens and underscores")
	}
	o.JoinAuthorization = p.joinAuthorization(o)
	o.InitialRootPassword = p.initialRootPassword(o)
	o.UsersFile = p.usersFile(o)
	p.checkBitnamiPassword(o)
	if o.Mode != node.ModeStatic && !p.cmd.IsSet("name") {
		o.Name = o.peerHost()
	}
}

// checkFormationFlags rejects cluster formation flags that conflict with each other or with the node's mode.
func (p *optionParser) checkFormationFlags(o *Options) {
	server := p.cmd.Bool("server")
	const needsMode = "requires --server or --client"
	switch {
	case o.Mode == node.ModeStatic && o.Join != nil:
		p.fail("join", needsMode, "add one of these flags")
	case o.Mode == node.ModeStatic && o.RetryJoin != nil:
		p.fail("retry-join", needsMode, "add one of these flags")
	case o.Mode == node.ModeClient && o.ForceNewCluster:
		p.fail("force-new-cluster", "a client agent has no data to recover", "use the flag on a member")
	case o.Bootstrap && !server:
		p.fail("bootstrap", "only a node started with --server can create a cluster", "add --server")
	case o.BootstrapExpect > 0 && !server:
		p.fail("bootstrap-expect", "only a node started with --server can create a cluster", "add --server")
	case o.Bootstrap && o.BootstrapExpect > 0:
		p.fail("bootstrap-expect", "cannot be combined with --bootstrap", "remove one of the flags")
	case o.Mode != node.ModeStatic && strings.Contains(strings.Join(o.AdvertisePeerURLs, ","), "%"):
		p.fail("initial-advertise-peer-urls", "gossip does not support IPv6 zones",
			"advertise an address that is not link-local, or use --initial-cluster")
	case o.Mode != node.ModeStatic && o.InitialCluster != nil:
		p.fail("initial-cluster", "cannot be combined with --server or --client", "remove one of the flags")
	}
}

// datacenterPattern matches the datacenter names that Consul accepts.
var datacenterPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[a-z0-9_-]{1,64}$`)
})

// joinAuthorization returns the Authorization header for the credential in --join-credential-file. The credential is
// only needed for joining, so the file may be deleted afterward.
func (p *optionParser) joinAuthorization(o *Options) string {
	const flag = "join-credential-file"
	path := p.optional(flag)
	if path == "" {
		return ""
	}
	file, err := cmdline.ReadPasswordFile(path)
	line := file.Line
	joins := o.Join != nil || o.RetryJoin != nil
	switch {
	case o.Mode != node.ModeServer || !joins:
		p.fail(flag, "only applies to a node that joins a cluster as a member",
			"use --server with either --join or --retry-join")
	case err != nil && node.HasMember(o.DataDir): // the node has already joined
		return ""
	case err != nil:
		p.fail(flag, err.Error(), "specify a readable file with the credential on its first line")
	case strings.TrimSpace(line) == "":
		p.fail(flag, "the first line of the file is empty", "put USER:PASSWORD or a token on that line")
	case strings.Contains(line, ":"):
		p.warnInvisible(flag, line)
		return "Basic " + base64.StdEncoding.EncodeToString([]byte(line))
	}
	return "Bearer " + strings.TrimSpace(line)
}

// initialRootPassword returns the password in --initial-root-password-file. A member needs the file too, because it may have
// stopped before its cluster was set up.
func (p *optionParser) initialRootPassword(o *Options) string {
	const flag = "initial-root-password-file"
	path := p.optional(flag)
	if path == "" {
		return ""
	}
	file, err := cmdline.ReadPasswordFile(path)
	password := file.Line
	switch {
	case o.Mode == node.ModeClient:
		p.fail(flag, "a client agent neither creates a cluster nor needs a password to join one", "use the flag only on members")
	case err != nil:
		p.fail(flag, err.Error(), "specify a readable file with the password on its first line")
	case password == "":
		p.fail(flag, "the first line of the file is empty", "put the password on that line")
	case len(password) > auth.MaxPasswordBytes && (o.createsCluster() || len(access.RootName+password) > auth.MaxBytes):
		p.fail(flag, fmt.Sprintf("the password is longer than %d bytes", auth.MaxPasswordBytes), "choose a shorter password")
	case len(password) > auth.MaxPasswordBytes: // root may have this password from etcd
		p.warn("--%s: as in older releases of etcd, only the first %d bytes of the password are checked; give root a shorter one", flag, auth.MaxPasswordBytes)
	}
	p.warnInvisible(flag, password)
	return password
}

// createsCluster reports whether the node has no data, and cannot be joining an existing cluster.
func (o *Options) createsCluster() bool {
	return !o.hasMember() && o.Join == nil && o.RetryJoin == nil && o.InitialClusterState != stateExisting
}

// warnInvisible warns if the password in a flag's file differs from what an operator would type.
func (p *optionParser) warnInvisible(flag, password string) {
	if invisible := textfile.InvisibleCharacters(password); invisible != "" {
		p.warn("--%s: %s", flag, invisible)
	}
}

func (p *optionParser) bootstrapExpect() int {
	const flag = "bootstrap-expect"
	n := p.cmd.Uint64(flag)
	if n > maxInitialMembers {
		p.fail(flag, fmt.Sprintf("must be at most %d", maxInitialMembers), "use 3 or 5")
		return 0
	}
	return int(n)
}

// PeerAddress converts a peer URL, such as one printed by "holdfast member list", to host:port. Other input is returned
// without any http:// or https:// prefix.
func PeerAddress(text string) string {
	if u, err := ParseAddress(text); err == nil {
		return HostPort(u)
	}
	return strings.TrimPrefix(strings.TrimPrefix(text, "https://"), "http://")
}

// joinAddrs parses a list of peer addresses. The port is optional.
func (p *optionParser) joinAddrs(flag string) (list []string) {
	for _, addr := range p.list(flag) {
		addr = PeerAddress(addr)
		if _, _, err := net.SplitHostPort(addr); err != nil {
			addr = net.JoinHostPort(strings.Trim(addr, "[]"), defaultPeerPort)
		}
		if strings.HasPrefix(addr, ":") {
			p.fail(flag, "contains an empty address", "use HOST or HOST:PORT")
		}
		list = append(list, addr)
	}
	return list
}
