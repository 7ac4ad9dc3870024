package daemoncmd

import (
	"fmt"
	"math"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/httpd"
	"holdfast/httpd/etcdv3"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/auth"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v3"
)

// maxLearners is the default and the maximum of --max-learners. A cluster needs one voter.
const maxLearners = kernel.MaxMembers - 1

// apiFlags returns etcd's flags for the v3 API. As in etcd, 0 selects the default.
func apiFlags(b flagBuilder) []cli.Flag {
	return []cli.Flag{
		b.text("max-request-bytes", "",
			"maximum `SIZE` of a v3 request, up to 10MiB (default: 1.5MiB, or 10MiB on a client agent with 512MiB of memory)"),
		b.number("max-txn-ops", mvcc.DefaultTxnOps,
			fmt.Sprintf("maximum `NUMBER` of operations in a v3 transaction, up to %d", mvcc.MaxTxnOps)),
		b.number("max-concurrent-streams", math.MaxUint32,
			"maximum `NUMBER` of concurrent calls on a gRPC connection"),
		b.text("grpc-keepalive-min-time", "", "minimum `INTERVAL` between the pings of a gRPC client (default: 5s)"),
		b.text("grpc-keepalive-interval", "", "ping a gRPC client that has been silent for this `DURATION` (default: 2h)"),
		b.text("grpc-keepalive-timeout", "",
			"disconnect a gRPC client that does not respond to a ping within this `DURATION` (default: 20s)"),
		b.text("watch-progress-notify-interval", "",
			"`INTERVAL` between progress notifications for idle v3 watches, at least 100ms (default: 5s)"),
		b.number("auth-token-ttl", uint64(node.DefaultLoginTimeout/time.Second),
			"`SECONDS` after its last use at which the token from a v3 login expires"),
		b.text("auth-token", "simple",
			"etcd's token `TYPE` with its options; tokens are never JWTs, but the ttl option of jwt replaces --auth-token-ttl"),
		b.number("bcrypt-cost", uint64(auth.DefaultBcryptCost),
			fmt.Sprintf("`COST` of new password hashes, from %d to %d; each step doubles the time of a login", auth.MinBcryptCost, auth.MaxBcryptCost)),
	}
}

// apiOptions parses the flags of the client APIs. Options whose flags are not set remain zero.
func (p *optionParser) apiOptions(o *Options) {
	o.V3Limits = mvcc.Limits{
		RequestBytes: p.requestBytes(),
		TxnOps:       int(p.upperBound("max-txn-ops", mvcc.MaxTxnOps)),
	}
	o.V3 = etcdv3.Config{
		ProgressInterval: p.optionalDuration("watch-progress-notify-interval", etcdv3.MinProgressInterval),
		MaxStreams:       p.maxStreams(),
		MinPingInterval:  p.optionalDuration("grpc-keepalive-min-time", 0),
		PingInterval:     p.optionalDuration("grpc-keepalive-interval", 0),
		PingTimeout:      p.optionalDuration("grpc-keepalive-timeout", 0),
	}
	o.LoginTimeout = p.loginTimeout()
	o.BcryptCost = p.bcryptCost()
	if p.cmd.IsSet("max-learners") {
		o.MaxLearners = new(int(p.upperBound("max-learners", maxLearners)))
	}
	if !p.cmd.Bool("enable-grpc-gateway") {
		o.DisabledPaths = append(o.DisabledPaths, "/v3")
	}
	if !p.cmd.Bool("enable-v2") {
		o.DisabledPaths = append(o.DisabledPaths, "/v2/keys") // the other paths manage the cluster
	}
	if o.HTTPOnlyURLs != nil {
		o.HTTPOnlyPaths = p.httpOnlyPaths()
	}
}

// httpOnlyPaths returns the path prefixes that --listen-client-http-urls serves. These URLs often lack the TLS of the
// other client URLs, so they must not serve anything that etcd would not. DisabledPaths also applies to them.
func (p *optionParser) httpOnlyPaths() []string {
	paths := []string{"/health", "/livez", "/readyz", "/version", "/metrics", "/debug/vars", "/debug/pprof", "/v3"}
	if p.cmd.IsSet("enable-v2") { // etcd's default is false
		paths = append(paths, "/v2/keys")
	}
	return paths
}

// upperBound returns the value of a numeric flag that only permits something, or 0 if the flag is not set. A value
// above maximum is lowered, because etcd's configurations often permit far more than their clients use.
func (p *optionParser) upperBound(flag string, maximum uint64) uint64 {
	if !p.cmd.IsSet(flag) {
		return 0
	}
	n := p.cmd.Uint64(flag)
	if n > maximum {
		p.warnLowered(flag, maximum)
		return maximum
	}
	return n
}

func (p *optionParser) warnLowered(flag string, maximum any) {
	p.warn("--%s is lowered to its maximum, %v", flag, maximum)
}

// bcryptCost returns 0 if the flag is not set. A high cost is rejected, because lowering it would weaken the hashes.
func (p *optionParser) bcryptCost() int {
	const flag = "bcrypt-cost"
	if !p.cmd.IsSet(flag) {
		return 0
	}
	cost := p.cmd.Uint64(flag)
	if cost > auth.MaxBcryptCost {
		p.fail(flag, fmt.Sprintf("Holdfast supports at most %d", auth.MaxBcryptCost), "use a smaller value")
		return 0
	}
	return int(cost)
}

// requestBytes parses --max-request-bytes. It returns 0 if the flag is not set.
func (p *optionParser) requestBytes() int {
	const flag = "max-request-bytes"
	text := p.optional(flag)
	if text == "" {
		return 0
	}
	bytes, err := cmdline.ParseSize(text)
	switch {
	case err != nil:
		p.failNumber(flag, err, "invalid size", "use a value such as 8MiB, or a number of bytes")
	case bytes > mvcc.MaxRequestBytes:
		p.warnLowered(flag, humanize.IBytes(mvcc.MaxRequestBytes))
		return mvcc.MaxRequestBytes
	}
	return int(bytes)
}

func (p *optionParser) maxStreams() uint32 {
	streams := p.upperBound("max-concurrent-streams", math.MaxUint32)
	if streams == math.MaxUint32 { // etcd's default, which generated configurations repeat
		return 0
	}
	return uint32(streams)
}

// optionalDuration returns 0 if the flag is not set or is not positive. As in etcd, other values are raised to minimum.
func (p *optionParser) optionalDuration(flag string, minimum time.Duration) time.Duration {
	text := p.optional(flag)
	if text == "" {
		return 0
	}
	if d, err := time.ParseDuration(text); err == nil && d < 0 {
		p.warn("--%s is negative, so its default is used", flag)
		return 0
	}
	d := p.duration(flag, 0)
	if d > 0 && d < minimum {
		p.warn("--%s is raised to its minimum, %v", flag, minimum)
		return minimum
	}
	return d
}

// loginTimeout parses --auth-token-ttl and --auth-token, whose form is TYPE,OPTION=VALUE,...
func (p *optionParser) loginTimeout() time.Duration {
	const flag = "auth-token"
	seconds := p.upperBound("auth-token-ttl", uint64(node.MaxLoginTimeout/time.Second))
	timeout := time.Duration(seconds) * time.Second
	kind, list, _ := strings.Cut(p.cmd.String(flag), ",")
	if kind == "simple" || kind == "" {
		return timeout
	}
	options := parseTokenOptions(list)
	switch {
	case kind != "jwt":
		p.fail(flag, "unknown type", "use simple or jwt")
	case options["priv-key"] == "": // etcd could not sign tokens, so the clients must get theirs elsewhere
		p.fail(flag, "tokens that are signed by another program are not supported",
			`let clients log in with a password, or use "holdfast token create"`)
	}
	p.warn("--auth-token: logins return opaque tokens instead of JWTs; clients that sign their own tokens are rejected")
	if options["ttl"] == "" {
		return timeout
	}
	timeout, err := time.ParseDuration(options["ttl"])
	if err != nil || timeout <= 0 {
		p.fail(flag, "invalid ttl", "use a value such as ttl=10m")
	}
	timeout = min(timeout, node.MaxLoginTimeout) // the warning shows the result
	p.warn(
		"--auth-token: ttl=%v counts from a token's last use, so unlike a JWT, a token that stays in use never expires",
		timeout)
	return timeout
}

// parseTokenOptions parses the comma-separated OPTION=VALUE pairs of --auth-token.
func parseTokenOptions(list string) map[string]string {
	options := map[string]string{}
	for _, option := range cmdline.SplitList(list) {
		name, value, _ := strings.Cut(option, "=")
		options[name] = value
	}
	return options
}

// requestLimits returns the node's limits on v3 requests, and raises the server's limits so that such requests fit.
func (o *Options) requestLimits(server httpd.Limits) (mvcc.Limits, httpd.Limits) {
	limits := o.V3Limits
	if o.Mode == node.ModeClient && limits.RequestBytes == 0 { // leave the limit to the members if the memory allows it
		largest := mvcc.Limits{RequestBytes: mvcc.MaxRequestBytes, TxnOps: limits.TxnOps}
		if etcdv3.ServerLimits(largest.OrDefault()).MaxClientMemory <= server.MaxClientMemory {
			limits = largest
		}
	}
	needed := etcdv3.ServerLimits(limits.OrDefault())
	server.MaxBodyBytes = needed.MaxBodyBytes
	// The default requests do not justify using more than the usual share of a small machine's memory.
	if o.V3Limits.RequestBytes > mvcc.DefaultRequestBytes || o.V3Limits.TxnOps > mvcc.DefaultTxnOps {
		server.MaxClientMemory = max(server.MaxClientMemory, needed.MaxClientMemory)
	}
	return limits, server
}

// isOrigin reports whether text consists of only a scheme and a host, without wildcards.
func isOrigin(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" {
		return false
	}
	return strings.EqualFold(text, u.Scheme+"://"+u.Host) && !strings.Contains(text, "*")
}

// browserPolicy parses --cors and --host-whitelist. Without a whitelist, a node that other machines can reach checks
// the Host header only for browsers, because its other clients may use any name.
func (p *optionParser) browserPolicy(o *Options) (policy httpd.BrowserPolicy) {
	policy.Origins = p.corsOrigins()
	policy.Hosts = p.whitelistedHosts()
	policy.BrowsersOnly = len(policy.Hosts) == 0 && isExposed(o.ListenClientURLs)

	// Clients must be able to use the names that the node advertises.
	for _, u := range o.AdvertiseClientURLs {
		host := urlHost(u)
		isName := host != "localhost" && net.ParseIP(host) == nil
		if isName && !slices.Contains(policy.Hosts, "*") {
			policy.Hosts = append(policy.Hosts, host)
		}
	}
	return policy
}

// corsOrigins returns the entries of --cors, without trailing slashes.
func (p *optionParser) corsOrigins() []string {
	var origins []string
	for _, origin := range p.list("cors") {
		origin = strings.TrimSuffix(origin, "/")
		if origin != "*" && !isOrigin(origin) {
			p.fail("cors", origin+" is not an origin", "use https://HOST, https://HOST:PORT, or * for all origins")
		}
		origins = append(origins, origin)
	}
	return origins
}

// whitelistedHosts returns the entries of --host-whitelist, without ports and trailing dots.
func (p *optionParser) whitelistedHosts() []string {
	var hosts []string
	for _, host := range p.list("host-whitelist") {
		if name, _, err := net.SplitHostPort(host); err == nil && !strings.Contains(host, "/") {
			host = name
		}
		if host != "*" && strings.ContainsAny(host, "/* ") {
			p.fail("host-whitelist", host+" is not a host name", "list full names such as store.example.com, or * for all")
		}
		hosts = append(hosts, strings.TrimSuffix(host, "."))
	}
	return hosts
}
