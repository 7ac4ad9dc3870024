package daemoncmd

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"holdfast/node"
)

// etcdDefaultCluster is etcd's default for --initial-cluster, which its sample files repeat. It stands for a single
// member of any name.
const etcdDefaultCluster = defaultName + "=" + EtcdDefaultPeerURL

// EtcdDefaultPeerURL is the URL that etcd advertises by default, whatever it listens on.
const EtcdDefaultPeerURL = "http://localhost:2380"

// lookupTimeout bounds the DNS queries that compare two peer URLs.
const lookupTimeout = 10 * time.Second

// advertisedURLs parses the URLs to advertise to clients or peers. They default to the listen URLs. Other machines
// cannot reach a wildcard address such as 0.0.0.0, so it is accepted only where etcd accepts it.
func (p *optionParser) advertisedURLs(flag, listenFlag string, listen []string) []string {
	advertised := slices.DeleteFunc(slices.Clone(listen), isSocket) // clients on other machines cannot use a socket
	if len(advertised) == 0 {
		advertised = slices.Clone(listen)
	}
	if p.optional(flag) != "" {
		advertised = p.urls(flag)
	}
	advice := "set --" + flag + " to an address that is reachable from other machines"
	for i, text := range advertised {
		ip := net.ParseIP(urlHost(text))
		isWildcard := ip != nil && ip.IsUnspecified()
		if !isWildcard {
			continue
		}
		switch {
		case p.isStatic() && p.optional(flag) != "":
			p.warn("--%s %s works only on this host; %s", flag, text, advice)
		case p.isStatic() && (p.etcdFile || listenFlag == "listen-peer-urls"):
			// etcd advertises localhost by default in these cases.
			scheme, _, _ := strings.Cut(text, "://")
			advertised[i] = scheme + "://localhost:" + urlPort(text)
		default:
			p.fail(flag, fmt.Sprintf("--%s listens on all interfaces, so its address cannot be advertised", listenFlag),
				advice)
		}
	}
	return advertised
}

// peerOptions sets the advertised peer URLs and the initial cluster, and checks that they agree. An existing member
// needs no such agreement, because it may have changed its name or address since the cluster was created.
func (p *optionParser) peerOptions(o *Options) {
	const flag = "initial-advertise-peer-urls"
	if len(o.ListenPeerURLs) == 0 {
		return // an error is already recorded
	}

	// By default, advertise the first listen URL that other machines can reach.
	exposed := slices.IndexFunc(o.ListenPeerURLs, func(u string) bool { return isExposed([]string{u}) })
	preferred := max(exposed, 0) // the first URL if none is exposed
	advertised := p.advertisedURLs(flag, "listen-peer-urls", o.ListenPeerURLs[preferred:preferred+1])
	if len(advertised) == 0 {
		return
	}
	o.InitialCluster = p.initialCluster(o.Name)
	var listedURLs []string
	selfIndex := slices.IndexFunc(o.InitialCluster, func(m node.InitialMember) bool { return m.Name == o.Name })
	if selfIndex >= 0 {
		listedURLs = o.InitialCluster[selfIndex].PeerURLs
	}
	o.AdvertisePeerURLs = withListedHosts(advertised, listedURLs)
	o.DefaultPeerURLs = p.optional(flag) == ""
	agree := slices.Equal(addresses(o.AdvertisePeerURLs), addresses(listedURLs))
	if agree || o.hasMember() {
		return
	}
	listsOnlyDefault := len(o.InitialCluster) == 1 && slices.Equal(listedURLs, []string{EtcdDefaultPeerURL})
	switch {
	case listsOnlyDefault && p.optional(flag) == "":
		// No other member relies on the listed URL, and members that are added later need one that works.
		o.InitialCluster[selfIndex].PeerURLs = o.AdvertisePeerURLs
		p.warn("--initial-cluster lists %s, but this member does not listen there; it advertises %s instead",
			EtcdDefaultPeerURL, o.AdvertisePeerURLs[0])
	case selfIndex >= 0:
		p.fail("initial-cluster", fmt.Sprintf("lists %s=%s, but this member advertises %s",
			o.Name, strings.Join(listedURLs, ","), strings.Join(advertised, ",")),
			"use the same URLs in --"+flag)
	case o.InitialCluster != nil:
		p.fail("initial-cluster", fmt.Sprintf("does not include this member (--name %s)", o.Name),
			"add the member or check --name")
	case o.InitialClusterState == stateExisting:
		p.fail("initial-cluster-state", "requires --initial-cluster", "use it to list the cluster's members")
	}
}

// withListedHosts returns the advertised URLs, sorted. If one of them is another name for a URL that --initial-cluster
// lists, it gets the listed host, from which the member's ID is derived.
func withListedHosts(advertised, listed []string) (urls []string) {
	for _, u := range advertised {
		urls = append(urls, withListedHost(u, listed))
	}
	slices.Sort(urls)
	return slices.Compact(urls)
}

// withListedHost returns peerURL with the host of the first listed URL that refers to the same address. It returns
// peerURL unchanged if its host and port are listed as they are, or if no listed URL matches.
func withListedHost(peerURL string, listed []string) string {
	if slices.Contains(addresses(listed), HostPort(peerURL)) {
		return peerURL
	}
	for _, candidate := range listed {
		if sameAddress(peerURL, candidate) {
			scheme, _, _ := strings.Cut(peerURL, "://")
			_, host, _ := strings.Cut(candidate, "://")
			return scheme + "://" + host
		}
	}
	return peerURL
}

// addresses returns the distinct host:port addresses of URLs, sorted.
func addresses(urls []string) (list []string) {
	for _, u := range urls {
		list = append(list, HostPort(u))
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// sameAddress reports whether two URLs have the same port, and hosts that are equal or resolve to a common address.
func sameAddress(a, b string) bool {
	if urlPort(a) != urlPort(b) {
		return false
	}
	if urlHost(a) == urlHost(b) {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	ipsA, errA := net.DefaultResolver.LookupHost(ctx, urlHost(a))
	ipsB, errB := net.DefaultResolver.LookupHost(ctx, urlHost(b))
	if errA != nil || errB != nil {
		return false
	}
	return slices.ContainsFunc(ipsA, func(ip string) bool { return slices.Contains(ipsB, ip) })
}

// initialCluster parses --initial-cluster for the member with the given name.
func (p *optionParser) initialCluster(name string) []node.InitialMember {
	const flag = "initial-cluster"
	text := strings.Join(p.list(flag), ",")
	renamedDefault := text == etcdDefaultCluster && name != defaultName
	if text == "" || renamedDefault {
		return nil
	}
	p.securePeers = p.securePeers || strings.Contains(text, "=https://")
	members, advice, err := ParseInitialCluster(text)
	if err != nil {
		p.fail(flag, err.Error(), advice)
	}
	cfg := node.ClusterConfig{Initial: members, DataDir: dataDir(p.cmd), Existing: p.state() == stateExisting}
	if err := cfg.CheckInitialNames(); err != nil {
		p.fail(flag, err.Error(), "use names such as node1")
	}
	return members
}
