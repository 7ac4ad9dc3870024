package agent

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd"
	"holdfast/httpd/client"
	"holdfast/kernel"
	"holdfast/node/cluster"
	"holdfast/node/schedule"
	"holdfast/transport/certs"

	"github.com/hashicorp/go-hclog"
	"github.com/urfave/cli/v3"
)

// Values of --initial-cluster-state.
const (
	stateNew      = "new"
	stateExisting = "existing"
)

// Limits on flag values.
const (
	maxTokenBytes     = 256
	maxURLs           = 8  // per flag
	maxInitialMembers = 15 // a larger quorum slows down writes and barely improves availability
	minHeartbeat      = 10 * time.Millisecond
	maxElection       = 50 * time.Second // etcd's limit
	// minElectionHeartbeats is the minimum ratio of election timeout to heartbeat interval, as in etcd. With a lower
	// ratio, one late heartbeat could trigger an election.
	minElectionHeartbeats = 5
	minSnapshotCount      = 100
	// minDeadServerAfter leaves enough time for a member with a large store to restart.
	minDeadServerAfter = time.Minute
)

// Options holds the agent's validated settings. URLs have the form http://host:port; client and operations URLs may
// also use https.
type Options struct {
	Name    string
	DataDir string

	ListenClientURLs        []string
	AdvertiseClientURLs     []string
	ListenPeerURLs          []string
	InitialAdvertisePeerURL string
	ListenOpsURLs           []string
	Browsers                httpd.BrowserPolicy
	ClientMetrics           bool                    // serve /metrics on the client port
	UI                      bool                    // serve the web console
	InitialCluster          []cluster.InitialMember // in flag order; nil for a single-member cluster
	Discovery               *url.URL                // discovery token URL, or nil
	InitialClusterState     string                  // stateNew or stateExisting
	InitialClusterToken     string
	HeartbeatInterval       time.Duration
	ElectionTimeout         time.Duration
	SnapshotCount           uint64        // log entries between snapshots; 0 if not set
	HistoryEvents           int           // initial value for a new cluster; 0 if not set
	QuotaBytes              int64         // initial value for a new cluster; 0 if not set
	WatchProgressInterval   time.Duration // 0 if not set
	Pprof                   bool          // serve /debug/pprof/ on the ops port
	LogLevel                hclog.Level
	LogFormat               string // logText or logJSON
	AuditLog                string // file path, "-" for standard output, or empty to disable

	Mode              cluster.Mode
	Bootstrap         bool
	BootstrapExpect   int
	Datacenter        string
	DeadServerAfter   time.Duration // 0 if not set
	MaxClockOffset    time.Duration
	SocketDir         string
	LicenseKey        ed25519.PublicKey // nil disables license verification
	Join, RetryJoin   []string          // host:port
	JoinAuthorization string            // Authorization header value, from --join-credential-file
	Encrypt           [][]byte          // keys of gossip.KeyBytes bytes; a nil entry means "none" (see encryptFlag)

	TLS certs.Options // TLS settings for client connections
	// ExpiryWarning is how long before a certificate expires to start warning about it.
	ExpiryWarning time.Duration
	AutoTLS       bool // generate a self-signed certificate
	// CertificateUsers enables using the common name of a client certificate as the user name.
	CertificateUsers bool
	PeerTLS          certs.Options // TLS settings for peer connections
	// PeerTLSUse is peerTLSPrefer, peerTLSRequire, or empty if peer TLS is disabled.
	PeerTLSUse string

	SecretsKeyFile string // if empty, the key is stored in DataDir
	// SecretReferences lists the flag values that reference secrets.
	SecretReferences []string
	BackupDirs       []string          // absolute paths
	Schedule         schedule.Config   // scheduled snapshots
	settings         map[string]string // flag values, keyed by flag name
}

// parseAgentOptions parses and validates the flags. An error is a usage error that includes the flag, its value and a
// suggested fix.
func parseAgentOptions(cmd *cli.Command) (Options, error) {
	p := &optionParser{cmd: cmd}
	o := Options{
		Name:                  p.name(), // consulOptions may override the default
		DataDir:               p.required("data-dir"),
		ListenClientURLs:      p.listenURLs("listen-client-urls"),
		ListenPeerURLs:        p.listenURLs("listen-peer-urls"),
		ListenOpsURLs:         p.listenURLs("listen-ops-urls"),
		ClientMetrics:         cmd.Bool("metrics-on-client-port"),
		UI:                    cmd.Bool("ui"),
		InitialClusterState:   p.state(),
		InitialClusterToken:   p.token(),
		HeartbeatInterval:     p.millis("heartbeat-interval"),
		ElectionTimeout:       p.millis("election-timeout"),
		SnapshotCount:         p.snapshotCount(),
		HistoryEvents:         p.historyEvents(),
		QuotaBytes:            p.quota(),
		WatchProgressInterval: p.watchProgressInterval(),
		Pprof:                 cmd.Bool("enable-pprof"),
		LogLevel:              p.logLevel(),
		LogFormat:             p.logFormat(),
		AuditLog:              p.optional("audit-log"),
	}
	o.AdvertiseClientURLs = p.advertisedURLs("advertise-client-urls", "listen-client-urls", o.ListenClientURLs)
	o.InitialAdvertisePeerURL = p.only("initial-advertise-peer-urls",
		p.advertisedURLs("initial-advertise-peer-urls", "listen-peer-urls", o.ListenPeerURLs[:min(1, len(o.ListenPeerURLs))]))
	o.InitialCluster = p.initialCluster(o.Name, o.InitialAdvertisePeerURL, o.DataDir)
	o.Discovery = p.discovery()
	o.DeadServerAfter, o.MaxClockOffset = p.deadServerAfter(), p.maxClockOffset()
	o.SocketDir, o.LicenseKey = p.optional("socket-dir"), p.licenseKey()
	o.BackupDirs, o.Browsers = p.backupDirs(), p.browserPolicy(&o)
	p.consulOptions(&o)
	p.secretOptions(&o)
	o.Schedule = p.scheduleOptions(&o)
	p.tlsOptions(&o)
	p.peerTLSOptions(&o)
	p.checkTimes(o.HeartbeatInterval, o.ElectionTimeout)
	p.checkSharedPorts(o)
	return o, p.err
}

// optionParser records the first error, so that parseAgentOptions does not need to check each call.
type optionParser struct {
	cmd *cli.Command
	err error
	// securePeers is set if any peer URL uses https.
	securePeers bool
}

// fail records an error about a flag's value.
func (p *optionParser) fail(flag, cause, advice string) {
	if p.err == nil {
		p.err = &program.UsageError{Text: fmt.Sprintf("%s: --%s %q: %s; %s", program.CommandName(p.cmd), flag, cmdline.FormatValue(p.cmd.Value(flag)), cause, advice)}
	}
}

func (p *optionParser) required(flag string) string {
	text := p.cmd.String(flag)
	if text == "" {
		p.fail(flag, "must not be empty", "set a value or omit the flag")
	}
	return text
}

// optional returns the value of an optional flag. It rejects an explicitly empty value, which usually comes from an
// unset shell variable.
func (p *optionParser) optional(flag string) string {
	if !p.cmd.IsSet(flag) {
		return ""
	}
	return p.required(flag)
}

// list returns the entries of an optional list. Like optional, it rejects an empty value.
func (p *optionParser) list(flag string) []string {
	list := cmdline.SplitList(cmdline.FormatValue(p.cmd.Value(flag)))
	if len(list) == 0 && p.cmd.IsSet(flag) {
		p.fail(flag, "must not be empty", "set a value or omit the flag")
	}
	return list
}

func (p *optionParser) name() string {
	name := p.required("name")
	if cause := badName(name); cause != "" {
		p.fail("name", cause, "use a name such as node1")
	}
	return name
}

func badName(name string) string {
	switch {
	case name == "":
		return "the name is empty"
	case len(name) > kernel.MaxNameBytes:
		return fmt.Sprintf("exceeds %d bytes", kernel.MaxNameBytes)
	case strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r == '=' || r == ',' || r == 0x7f || r == 0xfffd }):
		return `must not contain spaces, control characters, "=" or ","`
	}
	return ""
}

func (p *optionParser) token() string {
	token := p.required("initial-cluster-token")
	if len(token) > maxTokenBytes {
		p.fail("initial-cluster-token", fmt.Sprintf("exceeds %d bytes", maxTokenBytes), "use a shorter token")
	}
	return token
}

func (p *optionParser) state() string {
	state := p.cmd.String("initial-cluster-state")
	if state != stateNew && state != stateExisting {
		p.fail("initial-cluster-state", "unknown state", "use new or existing")
	}
	if state == stateExisting && p.cmd.String("initial-cluster") == "" {
		p.fail("initial-cluster-state", "requires --initial-cluster", "use it to list the cluster's members")
	}
	return state
}

func (p *optionParser) millis(flag string) time.Duration {
	ms := p.cmd.Uint64(flag)
	if ms > uint64(maxElection/time.Millisecond) {
		p.fail(flag, fmt.Sprintf("must be at most %d milliseconds", maxElection/time.Millisecond), "use a smaller value")
		return maxElection
	}
	return time.Duration(ms) * time.Millisecond
}

func (p *optionParser) checkTimes(heartbeat, election time.Duration) {
	if heartbeat < minHeartbeat {
		p.fail("heartbeat-interval", fmt.Sprintf("must be at least %d milliseconds", minHeartbeat/time.Millisecond), "use a larger value")
	}
	if election < minElectionHeartbeats*heartbeat {
		p.fail("election-timeout",
			fmt.Sprintf("must be at least %d heartbeat intervals (%d ms each)", minElectionHeartbeats, heartbeat/time.Millisecond),
			fmt.Sprintf("set it to at least %d", minElectionHeartbeats*heartbeat/time.Millisecond))
	}
}

func (p *optionParser) deadServerAfter() time.Duration {
	const flag = "dead-server-after"
	text := p.optional(flag)
	if text == "" {
		return 0
	}
	d, err := cmdline.ParseDuration(text, 0)
	switch {
	case err != nil:
		p.fail(flag, "invalid duration", "use a value such as 72h or 30m")
	case d < minDeadServerAfter:
		p.fail(flag, fmt.Sprintf("must be at least %v to avoid removing members that are restarting", minDeadServerAfter), "use a larger value or omit the flag")
	}
	return d
}

func (p *optionParser) licenseKey() ed25519.PublicKey {
	const flag = "license-public-key"
	path := p.optional(flag)
	if path == "" {
		return nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		p.fail(flag, err.Error(), "specify a readable file")
		return nil
	}
	block, _ := pem.Decode(text)
	if block == nil {
		block = &pem.Block{}
	}
	key, err := x509.ParsePKIXPublicKey(block.Bytes)
	public, ok := key.(ed25519.PublicKey)
	if err != nil || !ok {
		p.fail(flag, "the file does not contain a PEM-encoded Ed25519 public key", "create one with: openssl pkey -in PRIVATE -pubout")
	}
	return public
}

func (p *optionParser) maxClockOffset() time.Duration {
	const flag = "max-clock-offset"
	d, err := cmdline.ParseDuration(p.required(flag), time.Second)
	if err != nil || d <= 0 {
		p.fail(flag, "must be a positive duration", "use a value such as 10s")
	}
	return d
}

// snapshotCount returns 0 if the flag is not set, in which case the interval also depends on the size of the last
// snapshot.
func (p *optionParser) snapshotCount() uint64 {
	if !p.cmd.IsSet("snapshot-count") {
		return 0
	}
	entries := p.cmd.Uint64("snapshot-count")
	if entries < minSnapshotCount {
		p.fail("snapshot-count", fmt.Sprintf("must be at least %d", minSnapshotCount),
			"use a larger value or omit the flag")
	}
	return entries
}

// historyEvents returns 0 if the flag is not set, in which case the cluster keeps its current setting.
func (p *optionParser) historyEvents() int {
	if !p.cmd.IsSet("history-events") {
		return 0
	}
	events := p.cmd.Uint64("history-events")
	if events < kernel.MinHistoryEvents || events > kernel.MaxHistoryEvents {
		p.fail("history-events", fmt.Sprintf("must be between %d and %d", kernel.MinHistoryEvents, kernel.MaxHistoryEvents), "use a number in this range")
		return kernel.MinHistoryEvents
	}
	return int(events)
}

// urls parses a flag's comma-separated URLs and removes duplicates.
func (p *optionParser) urls(flag string) []string {
	var list []string
	for _, text := range p.list(flag) {
		parse := ParseAddress
		if strings.Contains(flag, "peer") {
			parse = p.parsePeerAddress
		}
		u, err := parse(text)
		if err != nil {
			p.fail(flag, err.Error(), "use the form http://HOST:PORT")
			return nil
		}
		if !slices.Contains(list, u) {
			list = append(list, u)
		}
	}
	if len(list) > maxURLs {
		p.fail(flag, fmt.Sprintf("more than %d addresses", maxURLs), "shorten the list")
	}
	return list
}

// listenURLs parses listen URLs. As in etcd, host names other than localhost are rejected, because their addresses
// could change while the member is running.
func (p *optionParser) listenURLs(flag string) []string {
	list := p.urls(flag)
	for _, text := range list {
		host := urlHost(text)
		if host != "localhost" && net.ParseIP(host) == nil {
			p.fail(flag, fmt.Sprintf("%q is a host name", host), "listen on an IP address or localhost")
		}
	}
	return list
}

// advertisedURLs parses the URLs to advertise to clients or peers. They default to the listen URLs. Wildcard addresses
// such as 0.0.0.0 are rejected.
func (p *optionParser) advertisedURLs(flag, listenFlag string, listen []string) []string {
	list := listen
	if p.optional(flag) != "" {
		list = p.urls(flag)
	}
	for _, text := range list {
		if ip := net.ParseIP(urlHost(text)); ip != nil && ip.IsUnspecified() {
			p.fail(flag, fmt.Sprintf("--%s listens on all interfaces, so its address cannot be advertised", listenFlag),
				"set --"+flag+" to an address that is reachable from other machines")
		}
	}
	return list
}

// only returns the single element of list, and records an error if there are more.
func (p *optionParser) only(flag string, list []string) string {
	if len(list) == 0 {
		return "" // an error is already recorded
	}
	if len(list) > 1 {
		p.fail(flag, "a member can have only one peer URL", "specify a single URL")
	}
	return list[0]
}

// initialCluster parses --initial-cluster and checks that it includes this member's name and, for a new member, its
// peer URL.
func (p *optionParser) initialCluster(name, peerURL, dataDir string) []cluster.InitialMember {
	const flag = "initial-cluster"
	text := strings.Join(p.list(flag), ",")
	if text == "" {
		return nil
	}
	p.securePeers = p.securePeers || strings.Contains(text, "=https://")
	members, advice, err := parseInitialCluster(text)
	if err != nil {
		p.fail(flag, err.Error(), advice)
		return nil
	}
	self := slices.IndexFunc(members, func(m cluster.InitialMember) bool { return m.Name == name })
	switch {
	case self < 0:
		p.fail(flag, fmt.Sprintf("does not include this member (--name %s)", name), "add the member or check --name")
	case members[self].PeerURL != peerURL && !cluster.HasMember(dataDir): // an existing member may have changed its address
		p.fail(flag, fmt.Sprintf("lists %s=%s, but this member advertises %s", name, members[self].PeerURL, peerURL),
			"use the same URL in --initial-advertise-peer-urls")
	}
	return members
}

func (p *optionParser) discovery() *url.URL {
	const flag = "discovery"
	text := p.optional(flag)
	if text == "" {
		return nil
	}
	u, err := client.ParseURL(strings.TrimRight(text, "/"))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.Path == "" || u.RawQuery != "" {
		p.fail(flag, "invalid discovery URL", "use the form http://HOST:PORT/v2/keys/discovery/TOKEN")
		return nil
	}
	if p.cmd.IsSet("initial-cluster") {
		p.fail(flag, "cannot be combined with --initial-cluster", "remove one of the flags")
	}
	return u
}

// parseInitialCluster parses a member list in the format of --initial-cluster. On error, advice suggests a fix.
func parseInitialCluster(text string) (members []cluster.InitialMember, advice string, err error) {
	for _, entry := range cmdline.SplitList(text) {
		m, err := parseInitialMember(entry)
		if err != nil {
			return nil, "use the form NAME=http://HOST:PORT,NAME=http://HOST:PORT", err
		}
		if slices.ContainsFunc(members, func(o cluster.InitialMember) bool { return o.Name == m.Name || o.PeerURL == m.PeerURL }) {
			return nil, "list each member once", fmt.Errorf("%s=%s has a duplicate name or address", m.Name, m.PeerURL)
		}
		members = append(members, m)
	}
	if len(members) > maxInitialMembers {
		return nil, "shorten the list", fmt.Errorf("too many members: %d (maximum %d)", len(members), maxInitialMembers)
	}
	return members, "", nil
}

func parseInitialMember(entry string) (cluster.InitialMember, error) {
	name, address, found := strings.Cut(entry, "=")
	if !found {
		return cluster.InitialMember{}, fmt.Errorf("invalid member %q", entry)
	}
	if cause := badName(name); cause != "" {
		return cluster.InitialMember{}, fmt.Errorf("%q: %s", entry, cause)
	}
	peerURL, err := ParseAddress(address)
	if err != nil {
		return cluster.InitialMember{}, err
	}
	peerURL = plainPeerURL(peerURL)
	if ip := net.ParseIP(urlHost(peerURL)); ip != nil && ip.IsUnspecified() {
		return cluster.InitialMember{}, fmt.Errorf("%q is not a routable address", entry)
	}
	return cluster.InitialMember{Name: name, PeerURL: peerURL}, nil
}

// checkSharedPorts records an error if two listeners use the same address. This gives a clearer message than the
// operating system's error.
func (p *optionParser) checkSharedPorts(o Options) {
	owners := map[string]string{}
	claim := func(flag string, urls []string) {
		for _, u := range urls {
			address := HostPort(u)
			if other, ok := owners[address]; ok && !strings.HasSuffix(address, ":0") {
				p.fail(flag, fmt.Sprintf("%s is also used by --%s", address, other), "use different ports")
			}
			owners[address] = flag
		}
	}
	claim("listen-client-urls", o.ListenClientURLs)
	claim("listen-peer-urls", o.ListenPeerURLs)
	claim("listen-ops-urls", o.ListenOpsURLs)
}

// ParseAddress validates a URL of the form http://host:port or https://host:port, and returns it without a trailing
// slash.
func ParseAddress(text string) (string, error) {
	u, err := client.ParseURL(text)
	if err != nil {
		return "", fmt.Errorf("%q is not a URL", text)
	}
	if u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return "", fmt.Errorf("%q is not an http URL", text)
	}
	if strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "" || u.User != nil {
		return "", fmt.Errorf("%q must contain only a scheme, host and port", text)
	}
	if err := checkPort(u); err != nil {
		return "", fmt.Errorf("%q: %w", text, err)
	}
	return client.BaseURL(u), nil
}

func checkPort(u *url.URL) error {
	if u.Hostname() == "" {
		return errors.New("the host is missing")
	}
	if u.Port() == "" {
		return errors.New("the port is missing")
	}
	if _, err := strconv.ParseUint(u.Port(), 10, 16); err != nil {
		return fmt.Errorf("invalid port %s", u.Port())
	}
	return nil
}

// urlHost returns the host of a URL, without the port and the IPv6 zone.
func urlHost(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return "" // unreachable: the URL has already been validated
	}
	host, _, _ := strings.Cut(u.Hostname(), "%")
	return host
}
