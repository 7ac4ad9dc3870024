package daemoncmd

import (
	"cmp"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd"
	"holdfast/httpd/etcdv3"
	"holdfast/internal/client"
	"holdfast/internal/textfile"
	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/backup/schedule"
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
	maxURLs           = kernel.MaxURLs // per flag
	maxInitialMembers = 15             // a larger quorum slows down writes and barely improves availability
	minHeartbeat      = 10 * time.Millisecond
	maxElection       = 50 * time.Second // etcd's limit
	// minElectionHeartbeats is the minimum ratio of election timeout to heartbeat interval, as in etcd. With a lower
	// ratio, one late heartbeat could trigger an election.
	minElectionHeartbeats = 5
	minSnapshotCount      = 100
	// minDeadServerAfter leaves enough time for a member with a large store to restart.
	minDeadServerAfter = time.Minute
)

// Options holds the daemon's validated settings. URLs have the form http://host:port; client and operations URLs may
// also use https, or specify a socket (see socketPath).
type Options struct {
	Name    string
	DataDir string
	// EtcdWALDir is etcd's --wal-dir. It is only read, to convert a snapshot that etcdutl has restored with that flag.
	EtcdWALDir string

	ListenClientURLs    []string
	HTTPOnlyURLs        []string // the end of ListenClientURLs, which comes from --listen-client-http-urls
	AdvertiseClientURLs []string
	ListenPeerURLs      []string
	AdvertisePeerURLs   []string // sorted, as in etcd
	DefaultPeerURLs     bool     // AdvertisePeerURLs was derived from ListenPeerURLs
	ListenOpsURLs       []string
	OptionalOpsPort     bool // ListenOpsURLs has its default value, so the node also starts without that port
	Browsers            httpd.BrowserPolicy
	EtcdMetricsPort     bool                 // the operations port was specified with etcd's flag; see ops.Config
	ClientMetrics       bool                 // serve /metrics on the client port
	UI                  bool                 // serve the web console
	InitialCluster      []node.InitialMember // in flag order; nil for a single-member cluster
	InitialClusterState string               // stateNew or stateExisting
	InitialClusterToken string
	ForceNewCluster     bool
	HeartbeatInterval   time.Duration
	ElectionTimeout     time.Duration
	SnapshotCount       uint64 // log entries between snapshots; 0 if not set
	HistoryEvents       int    // 0 if not set
	QuotaBytes          int64  // 0 if not set
	Retention           kernel.Retention
	Pprof               bool // serve /debug/pprof/
	LogLevel            hclog.Level
	LogFormat           string // cmdline.LogText or cmdline.LogJSON
	AuditLog            string // file path, "-" for standard output, or empty to disable

	V3            etcdv3.Config
	V3Limits      mvcc.Limits   // fields are 0 if not set
	LoginTimeout  time.Duration // 0 if not set
	BcryptCost    int           // 0 if not set
	DisabledPaths []string      // see httpd.Config
	HTTPOnlyPaths []string      // see httpd.Config
	MaxLearners   *int          // nil if not set

	Mode                node.Mode
	Bootstrap           bool
	BootstrapExpect     int
	Datacenter          string
	DeadServerAfter     time.Duration // 0 if not set
	MaxClockOffset      time.Duration
	SocketDir           string
	LicenseKey          ed25519.PublicKey // nil disables license verification
	Join, RetryJoin     []string          // host:port
	InitialRootPassword string            // from --initial-root-password-file
	InitialData         InitialData
	UsersFile           string
	JoinAuthorization   string   // Authorization header value, from --join-credential-file
	Encrypt             [][]byte // keys of gossip.KeyBytes bytes; a nil entry means "none" (see encryptFlag)

	TLS certs.Options // TLS settings for client connections
	// ExpiryWarning is how long before a certificate expires to start warning about it.
	ExpiryWarning time.Duration
	AutoTLS       bool          // generate a self-signed certificate
	AutoTLSLife   time.Duration // the lifetime of that certificate; 0 without AutoTLS
	// CertificateUsers enables using the common name of a client certificate as the user name.
	CertificateUsers bool
	PeerTLS          certs.Options // TLS settings for peer connections
	// PeerTLSUse is peerTLSPrefer, peerTLSRequire, or empty if peer TLS is disabled.
	PeerTLSUse string

	SecretsKeyFile string // if empty, the key is stored in DataDir
	// SecretReferences lists the flag values that reference secrets.
	SecretReferences []string
	BackupDirs       []string          // absolute paths
	SnapshotKeyFile  string            // if empty, the scheduled snapshots and the log are not encrypted
	Schedule         schedule.Config   // scheduled snapshots
	settings         map[string]string // flag values, keyed by flag name
}

// options parses and validates the daemon's flags.
func (p *optionParser) options() Options {
	cmd := p.cmd
	o := Options{
		Name:                p.name(), // consulOptions may override the default
		DataDir:             dataDir(cmd),
		ListenClientURLs:    p.listenURLs("listen-client-urls"),
		ListenPeerURLs:      p.listenURLs("listen-peer-urls"),
		ListenOpsURLs:       p.listenURLs("listen-ops-urls"),
		ClientMetrics:       cmd.Bool("metrics-on-client-port"),
		UI:                  cmd.Bool("ui"),
		InitialClusterState: p.state(),
		InitialClusterToken: p.token(),
		ForceNewCluster:     cmd.Bool("force-new-cluster"),
		HeartbeatInterval:   p.millis("heartbeat-interval"),
		ElectionTimeout:     p.millis("election-timeout"),
		SnapshotCount:       p.snapshotCount(),
		HistoryEvents:       p.historyEvents(),
		QuotaBytes:          p.quota(),
		Retention:           p.retention(),
		OptionalOpsPort:     !cmd.IsSet("listen-ops-urls"),
		Pprof:               cmd.Bool("enable-pprof"),
		LogLevel:            p.logLevel(),
		LogFormat:           p.logFormat(),
		AuditLog:            p.optional("audit-log"),
	}
	o.AdvertiseClientURLs = p.advertisedURLs("advertise-client-urls", "listen-client-urls", o.ListenClientURLs)
	o.HTTPOnlyURLs = p.listenURLs("listen-client-http-urls")
	o.ListenClientURLs = slices.Concat(o.ListenClientURLs, o.HTTPOnlyURLs)
	p.peerOptions(&o)
	o.DeadServerAfter = p.deadServerAfter()
	o.MaxClockOffset = p.maxClockOffset()
	o.SocketDir = p.optional("socket-dir")
	o.LicenseKey = p.licenseKey()
	o.BackupDirs = p.backupDirs()
	o.Browsers = p.browserPolicy(&o)
	p.consulOptions(&o)
	p.apiOptions(&o)
	p.secretOptions(&o)
	o.Schedule = p.scheduleOptions(&o)
	o.InitialData = p.initialData(&o)
	p.tlsOptions(&o)
	p.peerTLSOptions(&o)
	if !cmd.IsSet("election-timeout") { // a long interval on its own is a harmless variation
		o.ElectionTimeout = max(o.ElectionTimeout, min(minElectionHeartbeats*o.HeartbeatInterval, maxElection))
	}
	p.checkTimes(&o)
	p.checkDefaultDataDir(&o)
	p.disableConflictingOpsPort(&o)
	p.checkSharedPorts(o)
	return o
}

// optionParser records the first error, so that its callers do not need to check each call.
type optionParser struct {
	cmd *cli.Command
	// etcdFile is set if the settings come from etcd's configuration file.
	etcdFile bool
	// err is a usage error that includes the flag, its value and a suggested fix.
	err error
	// notes holds warnings about values that are accepted.
	notes []string
	// securePeers is set if any peer URL uses https.
	securePeers bool
}

// fail records an error about a flag's value, unless an earlier error has been recorded.
func (p *optionParser) fail(flag, cause, advice string) {
	if p.err == nil {
		p.err = &program.UsageError{
			Text: fmt.Sprintf("%s: --%s %q: %s; %s",
				program.CommandName(p.cmd), flag, cmdline.FormatValue(p.cmd.Value(flag)), cause, advice),
		}
	}
}

// failNumber is like fail, but names the ambiguity if that is why parsing failed with err.
func (p *optionParser) failNumber(flag string, err error, cause, advice string) {
	if errors.Is(err, cmdline.ErrAmbiguous) {
		cause, advice = err.Error(), cmdline.AmbiguousAdvice
	}
	p.fail(flag, cause, advice)
}

// warn records a warning.
func (p *optionParser) warn(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

func (p *optionParser) required(flag string) string {
	text := p.cmd.String(flag)
	if text == "" {
		p.fail(flag, "must not be empty", "set a value or omit the flag")
	}
	return text
}

// optional returns the value of an optional flag. It rejects an explicitly empty value, which usually comes from an
// unset shell variable, unless etcd accepts it.
func (p *optionParser) optional(flag string) string {
	if !p.cmd.IsSet(flag) {
		return ""
	}
	if slices.Contains(cmdline.EtcdOptional, flag) {
		return p.cmd.String(flag)
	}
	return p.required(flag)
}

// list returns the entries of an optional list. Like optional, it rejects an empty value.
func (p *optionParser) list(flag string) []string {
	list := cmdline.SplitList(cmdline.FormatValue(p.cmd.Value(flag)))
	if len(list) == 0 && p.cmd.IsSet(flag) && !slices.Contains(cmdline.EtcdOptional, flag) {
		p.fail(flag, "must not be empty", "set a value or omit the flag")
	}
	return list
}

func (p *optionParser) name() string {
	cfg := node.ClusterConfig{Name: p.required("name"), DataDir: dataDir(p.cmd)}
	if err := cfg.CheckOwnName(); err != nil {
		p.fail("name", err.Error(), "use a name such as node1")
	}
	return cfg.Name
}

// isStatic reports whether the node is started like etcd, without --server or --client.
func (p *optionParser) isStatic() bool { return !p.cmd.Bool("server") && !p.cmd.Bool("client") }

func (p *optionParser) token() string {
	token := cmp.Or(p.cmd.String("initial-cluster-token"), node.DefaultToken)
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

// checkTimes applies etcd's rules to the Raft timing, and then raises it to Holdfast's minimum.
func (p *optionParser) checkTimes(o *Options) {
	heartbeat, election := o.HeartbeatInterval, o.ElectionTimeout
	if heartbeat == 0 {
		p.fail("heartbeat-interval", "must be positive", "use a larger value")
	}
	if election < minElectionHeartbeats*heartbeat {
		p.fail("election-timeout",
			fmt.Sprintf("must be at least %d heartbeat intervals (%d ms each)",
				minElectionHeartbeats, heartbeat/time.Millisecond),
			fmt.Sprintf("set it to at least %d", minElectionHeartbeats*heartbeat/time.Millisecond))
	}
	if heartbeat > 0 && heartbeat < minHeartbeat {
		o.HeartbeatInterval = minHeartbeat
		o.ElectionTimeout = max(election, minElectionHeartbeats*minHeartbeat)
		p.warn("--heartbeat-interval is raised to its minimum, %v, with an election timeout of %v",
			o.HeartbeatInterval, o.ElectionTimeout)
	}
}

// deadServerAfter parses --dead-server-after. It returns 0 if the flag is not set.
func (p *optionParser) deadServerAfter() time.Duration {
	const flag = "dead-server-after"
	text := p.optional(flag)
	if text == "" {
		return 0
	}
	d, err := cmdline.ParseDuration(text, 0)
	switch {
	case err != nil:
		p.failNumber(flag, err, "invalid duration", "use a value such as 72h or 30m")
	case d < minDeadServerAfter:
		p.fail(flag,
			fmt.Sprintf("must be at least %v to avoid removing members that are restarting", minDeadServerAfter),
			"use a larger value or omit the flag")
	}
	return d
}

// licenseKey reads the file named by --license-public-key. It returns nil if the flag is not set.
func (p *optionParser) licenseKey() ed25519.PublicKey {
	const flag = "license-public-key"
	path := p.optional(flag)
	if path == "" {
		return nil
	}
	text, err := textfile.ReadFile(path, textfile.MaxSecretBytes)
	if err != nil {
		p.fail(flag, err.Error(), "specify a readable file")
		return nil
	}
	block, _ := pem.Decode(text)
	if block == nil {
		block = &pem.Block{} // fails to parse below
	}
	key, err := x509.ParsePKIXPublicKey(block.Bytes)
	public, ok := key.(ed25519.PublicKey)
	if err != nil || !ok {
		p.fail(flag, "the file does not contain a PEM-encoded Ed25519 public key",
			"create one with: openssl pkey -in PRIVATE -pubout")
	}
	return public
}

func (p *optionParser) maxClockOffset() time.Duration {
	const flag = "max-clock-offset"
	d, err := cmdline.ParseDuration(p.required(flag), time.Second)
	if err != nil || d <= 0 {
		p.failNumber(flag, err, "must be a positive duration", "use a value such as 10s")
	}
	return d
}

// snapshotCount returns the value of --snapshot-count, raised to its minimum, or 0 if the flag is not set.
func (p *optionParser) snapshotCount() uint64 {
	entries := p.cmd.Uint64("snapshot-count")
	if !p.cmd.IsSet("snapshot-count") || entries == 0 {
		return 0
	}
	if entries < minSnapshotCount {
		p.warn("--snapshot-count is raised to its minimum, %d", minSnapshotCount)
		return minSnapshotCount
	}
	return entries
}

// historyEvents returns the value of --history-events, or 0 if the flag is not set.
func (p *optionParser) historyEvents() int {
	if !p.cmd.IsSet("history-events") {
		return 0
	}
	events := p.cmd.Uint64("history-events")
	if events < kernel.MinHistoryEvents || events > kernel.MaxHistoryEvents {
		p.fail("history-events",
			fmt.Sprintf("must be between %d and %d", kernel.MinHistoryEvents, kernel.MaxHistoryEvents),
			"use a number in this range")
		return kernel.MinHistoryEvents
	}
	return int(events)
}

// The flags that set the retention of the v3 history, and the values of the mode.
const (
	retentionFlag      = "auto-compaction-retention"
	compactionModeFlag = "auto-compaction-mode"
	periodicMode       = "periodic"
	revisionMode       = "revision"
)

// revisionModeDelay is the interval at which etcd compacts in revision mode. Its clients therefore have time to finish
// a list even if only a few revisions are retained.
const revisionModeDelay = 5 * time.Minute

// retention parses the auto-compaction flags.
func (p *optionParser) retention() kernel.Retention {
	mode := cmp.Or(p.cmd.String(compactionModeFlag), periodicMode)
	amount := p.cmd.String(retentionFlag)
	switch {
	case mode != periodicMode && mode != revisionMode:
		p.fail(compactionModeFlag, "unknown mode", "use periodic or revision")
		return kernel.Retention{}
	case amount == "" || amount == "0":
		return kernel.Retention{}
	case mode == revisionMode:
		return kernel.Retention{Time: clustertime.Time(revisionModeDelay), Revisions: p.retainedRevisions(amount)}
	}
	duration, err := cmdline.ParseDuration(amount, time.Hour)
	if err != nil || duration < 0 {
		p.failNumber(retentionFlag, err, "must be a duration or a number of hours", "use a value such as 30m or 24")
	}
	return kernel.Retention{Time: min(clustertime.Time(duration), clustertime.Max)}
}

// retainedRevisions parses the value of --auto-compaction-retention in revision mode.
func (p *optionParser) retainedRevisions(amount string) int64 {
	revisions, err := strconv.ParseInt(amount, 10, 64)
	if err != nil {
		// As in etcd, a duration is accepted, and its nanoseconds count as revisions.
		if duration, durationErr := time.ParseDuration(amount); durationErr == nil {
			revisions, err = int64(duration), nil
			p.warn("--%s %s means %d revisions in revision mode; did you mean --%s periodic?",
				retentionFlag, amount, revisions, compactionModeFlag)
		}
	}
	if err != nil || revisions < 0 {
		p.failNumber(retentionFlag, cmdline.CheckSeparators(amount), "must be a number of revisions in revision mode", "use a value such as 10000")
	}
	return revisions
}

// urls parses a flag's comma-separated URLs and removes duplicates.
func (p *optionParser) urls(flag string) []string {
	parse := parseClientAddress
	if strings.Contains(flag, "peer") {
		parse = p.parsePeerAddress
	}

	var list []string
	for _, text := range p.list(flag) {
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

// ParseInitialCluster parses a member list in the format of --initial-cluster. As in etcd, a member with several peer
// URLs is listed once for each. On error, advice suggests a fix.
func ParseInitialCluster(text string) (members []node.InitialMember, advice string, err error) {
	for _, entry := range cmdline.SplitList(text) {
		name, peerURL, err := parseInitialEntry(entry)
		if err != nil {
			return nil, "use the form NAME=http://HOST:PORT,NAME=http://HOST:PORT", err
		}
		sharesAddress := func(m node.InitialMember) bool {
			return m.Name != name && slices.Contains(addresses(m.PeerURLs), HostPort(peerURL))
		}
		if slices.ContainsFunc(members, sharesAddress) {
			return nil, "give each member its own address", fmt.Errorf("%s has a duplicate address", entry)
		}
		i := slices.IndexFunc(members, func(m node.InitialMember) bool { return m.Name == name })
		if i < 0 {
			i = len(members)
			members = append(members, node.InitialMember{Name: name})
		}
		urls := append(members[i].PeerURLs, peerURL)
		slices.Sort(urls)
		members[i].PeerURLs = slices.Compact(urls)
		if len(members[i].PeerURLs) > maxURLs {
			return nil, "shorten the list", fmt.Errorf("%s has more than %d addresses", name, maxURLs)
		}
	}
	if len(members) > maxInitialMembers {
		return nil, "shorten the list", fmt.Errorf("too many members: %d (maximum %d)", len(members), maxInitialMembers)
	}
	return members, "", nil
}

// parseInitialEntry parses one NAME=URL pair. It accepts any name, because an existing member may keep an invalid one.
func parseInitialEntry(entry string) (name, peerURL string, err error) {
	name, address, found := strings.Cut(entry, "=")
	if !found || name == "" {
		return "", "", fmt.Errorf("invalid member %q", entry)
	}
	peerURL, err = ParseAddress(address)
	if err != nil {
		return "", "", err
	}
	return name, peerURL, nil
}

// disableConflictingOpsPort disables the default operations port if another flag uses its port number.
func (p *optionParser) disableConflictingOpsPort(o *Options) {
	port := urlPort(DefaultOpsURL)
	usesPort := func(u string) bool { return urlPort(u) == port }
	if o.OptionalOpsPort && slices.ContainsFunc(slices.Concat(o.ListenClientURLs, o.ListenPeerURLs), usesPort) {
		p.warn(
			"running without an operations port, because another flag uses port %s; set --listen-ops-urls to get one",
			port)
		o.ListenOpsURLs = nil
	}
}

// checkSharedPorts records an error if two listeners use the same address. This gives a clearer message than the
// operating system's error. Except for peers, one flag may list an address both with and without TLS; see listenAll.
func (p *optionParser) checkSharedPorts(o Options) {
	owners := map[string]string{}
	claim := func(flag string, urls []string) {
		for _, u := range urls {
			address := listenAddress(u)
			other, taken := owners[address]
			picksFreePort := strings.HasSuffix(address, ":0")
			servesBothSchemes := other == flag && flag != "listen-peer-urls"
			if taken && !picksFreePort && !servesBothSchemes {
				p.fail(flag, fmt.Sprintf("%s is also used by --%s", address, other), "use different ports")
			}
			owners[address] = flag
		}
	}
	claim("listen-client-urls", o.fullClientURLs())
	claim("listen-client-http-urls", o.HTTPOnlyURLs)
	claim("listen-peer-urls", o.ListenPeerURLs)
	claim("listen-ops-urls", o.ListenOpsURLs)
}

// fullClientURLs returns the client URLs that serve every API, which are those of --listen-client-urls.
func (o *Options) fullClientURLs() []string {
	return o.ListenClientURLs[:len(o.ListenClientURLs)-len(o.HTTPOnlyURLs)]
}

// ParseAddress validates a URL of the form http://host:port or https://host:port, and returns it without a trailing
// slash.
func ParseAddress(text string) (string, error) {
	u, err := client.ParseURL(text)
	if err != nil {
		return "", fmt.Errorf("%q is not a URL", text)
	}
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	if !isHTTP || u.Host == "" {
		return "", fmt.Errorf("%q is not an http URL", text)
	}
	hasPath := strings.Trim(u.Path, "/") != ""
	hasQueryOrFragment := u.RawQuery != "" || u.Fragment != ""
	if hasPath || hasQueryOrFragment || u.User != nil {
		return "", fmt.Errorf("%q must contain only a scheme, host and port", text)
	}
	if err := checkPort(u); err != nil {
		return "", fmt.Errorf("%q: %w", text, err)
	}
	return client.BaseURL(u), nil
}

// checkPort returns an error unless u has a host and a valid port.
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

// urlHost returns the host of a URL, without the port and the IPv6 zone. The host of a socket is localhost.
func urlHost(text string) string {
	if isSocket(text) {
		return "localhost"
	}
	u, err := url.Parse(text)
	if err != nil {
		return "" // unreachable: the URL has already been validated
	}
	host, _, _ := strings.Cut(u.Hostname(), "%")
	return host
}

// urlPort returns the port of a validated URL.
func urlPort(text string) string {
	_, port, _ := net.SplitHostPort(HostPort(text))
	return port
}
