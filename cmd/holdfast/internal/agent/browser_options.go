package agent

import (
	"net"
	"net/url"
	"slices"
	"strings"

	"holdfast/httpd"
)

// browserPolicy parses --cors and --host-whitelist. Without a whitelist, the Host header is checked only if all client
// URLs are loopback addresses, because other nodes may be reached under any name.
func (p *optionParser) browserPolicy(o *Options) (policy httpd.BrowserPolicy) {
	for _, origin := range p.list("cors") {
		origin = strings.TrimSuffix(origin, "/")
		if u, err := url.Parse(origin); origin != "*" && (err != nil || u.Host == "" || !strings.EqualFold(origin, u.Scheme+"://"+u.Host) || strings.Contains(origin, "*")) {
			p.fail("cors", origin+" is not an origin", "use https://HOST, https://HOST:PORT, or * for all origins")
		}
		policy.Origins = append(policy.Origins, origin)
	}
	for _, host := range p.list("host-whitelist") {
		if name, _, err := net.SplitHostPort(host); err == nil && !strings.Contains(host, "/") {
			host = name
		}
		if host != "*" && strings.ContainsAny(host, "/* ") {
			p.fail("host-whitelist", host+" is not a host name", "list full names such as store.example.com, or * for all")
		}
		policy.Hosts = append(policy.Hosts, strings.TrimSuffix(host, "."))
	}
	if len(policy.Hosts) == 0 && isExposed(o.ListenClientURLs) {
		policy.Hosts = []string{"*"}
	}
	for _, u := range o.AdvertiseClientURLs {
		if host := urlHost(u); host != "localhost" && net.ParseIP(host) == nil && !slices.Contains(policy.Hosts, "*") {
			policy.Hosts = append(policy.Hosts, host)
		}
	}
	return policy
}
