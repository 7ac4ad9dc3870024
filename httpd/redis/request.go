package redis

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"holdfast/httpd/credentials"
	"holdfast/kernel"
)

// request is the body of an action. It has only the fields that have an effect.
type request struct {
	Action  string `json:"action"`
	Cluster struct {
		Name      string `json:"name"`
		Nodes     texts  `json:"nodes"`
		RackAware bool   `json:"rack_aware"`
	} `json:"cluster"`
	Credentials struct {
		Username string `json:"username"`
		Password string `json:"password"`
	} `json:"credentials"`
	Node struct {
		Identity struct {
			UID            uint64 `json:"uid"`
			Addr           string `json:"addr"`
			ExternalAddr   texts  `json:"external_addr"`
			RackID         string `json:"rack_id"`
			OverrideRackID bool   `json:"override_rack_id"`
		} `json:"identity"`
		Paths struct {
			Persistent string `json:"persistent_path"`
			Ephemeral  string `json:"ephemeral_path"`
		} `json:"paths"`
		BigstoreDriver string `json:"bigstore_driver"`
	} `json:"node"`
	Policy struct {
		RackAware bool `json:"rack_aware"`
	} `json:"policy"`
	License          string   `json:"license"`
	RecoveryFilename string   `json:"recovery_filename"`
	MaxRetries       *uint    `json:"max_retries"`
	RetryTime        *float64 `json:"retry_time"` // seconds

	overTLS bool // the request arrived over TLS
}

// texts is a list of strings. One alone may come without the list.
type texts []string

// UnmarshalJSON implements json.Unmarshaler.
func (t *texts) UnmarshalJSON(b []byte) error {
	var one string
	if json.Unmarshal(b, &one) == nil {
		*t = nil
		if one != "" {
			*t = texts{one}
		}
		return nil
	}
	return json.Unmarshal(b, (*[]string)(t))
}

// ignored are the documented fields that have no effect, and why. All others that a request has not are unknown.
var ignored = map[string]string{
	"cluster.wait_command": "Holdfast does not wait for a separate start command", "cluster.dns_suffixes": "Holdfast does not serve DNS",
	"credentials.client_cert": "member certificates are configured with --peer-cert-file", "credentials.client_key": "member keys are configured with --peer-key-file",
	"credentials.trusted_ca":          "the CA for member certificates is configured with --peer-trusted-ca-file",
	"node.identity.second_rack_id":    "Holdfast supports only one rack ID per node",
	"node.identity.name":              "the member name is configured with --name",
	"node.identity.accept_servers":    "all voting members store a full copy of the data",
	"node.identity.use_internal_ipv6": "a member always uses its advertised peer address",
	"node.paths.bigstore_path":        "backup locations are configured with --backup-dirs",
	"node.paths.ccs_persistent_path":  "snapshots are stored in persistent_path",
	"node.bigstore_enabled":           "Holdfast has only one storage engine", "node.limits": "Holdfast does not run database servers",
	"policy": "Holdfast has no databases", "cnm_https_port": "nodes join through the peer port",
}

// refused are the fields that must be empty.
var refused = []string{"user_defined_modules", "witness_disk"}

var drivers = []string{"", "rocksdb", "speedb"}

// Warning says that something in a request has no effect.
type Warning struct {
	Type    string         `json:"warning_type"`
	Message string         `json:"message"`
	Details map[string]any `json:"details"`
}

// parseRequest reads and checks the body of an action, as far as the body alone shows what is wrong.
func parseRequest(action string, body []byte) (*request, []Warning, *Problem) {
	r := &request{}
	if err := json.Unmarshal(body, r); err != nil {
		var wrong *json.UnmarshalTypeError
		if errors.As(err, &wrong) && wrong.Field != "" {
			return nil, nil, wrongField(wrong.Field, "unexpected JSON %s; see docs/redis-enterprise.md for the request format", wrong.Value)
		}
		return nil, nil, failed(ConfigError, nil, "the request body is not a JSON object: %v", err)
	}
	var all map[string]any
	if err := json.Unmarshal(body, &all); err != nil || all == nil {
		return nil, nil, failed(ConfigError, nil, "the request body is not a JSON object; see docs/redis-enterprise.md for an example")
	}
	for _, field := range refused {
		if value := all[field]; !isEmpty(value) {
			return nil, nil, wrongField(field, "not supported; omit this field")
		}
	}
	warnings := r.warnings(all)
	if omitted := len(warnings) - maxWarnings; omitted > 0 {
		warnings = warnings[:maxWarnings]
		warnings[maxWarnings-1].Message += fmt.Sprintf(" (%d more warnings omitted)", omitted)
	}
	return r, warnings, r.check(action)
}

// maxWarnings limits what is kept of a request with many unknown fields.
const maxWarnings = 32

func isEmpty(v any) bool {
	switch v := v.(type) {
	case nil:
		return true
	case string:
		return v == ""
	case bool:
		return !v
	case []any:
		return len(v) == 0
	case map[string]any:
		return len(v) == 0
	}
	return false
}

// warnings names the fields that have no effect.
func (r *request) warnings(all map[string]any) (list []Warning) {
	encoded, _ := json.Marshal(r) // never fails
	var known map[string]any
	_ = json.Unmarshal(encoded, &known) // nor does this
	var visit func(prefix string, got, known map[string]any)
	visit = func(prefix string, got, known map[string]any) {
		for _, name := range slices.Sorted(maps.Keys(got)) {
			field, value := prefix+name, got[name]
			reason, isIgnored := ignored[field]
			inside, isObject := value.(map[string]any)
			counterpart, isKnown := known[name]
			if below, ok := counterpart.(map[string]any); ok && isObject {
				visit(field+".", inside, below)
				continue
			}
			if isKnown || isEmpty(value) {
				continue
			}
			if !isIgnored {
				if reason = ignored[strings.TrimSuffix(prefix, ".")]; reason == "" {
					reason = "unknown field"
				}
			}
			list = append(list, Warning{"ignored_field", field + " has no effect: " + reason, map[string]any{"field": field}})
		}
	}
	visit("", all, known)
	return list
}

const (
	maxClusterName = 64
	maxRetries     = 100
	maxRetrySecs   = 600
)

var rackID = regexp.MustCompile(`^[A-Za-z]([A-Za-z0-9_-]{0,61}[A-Za-z0-9])?$`)

func (r *request) check(action string) *Problem {
	user, id := &r.Credentials, &r.Node.Identity
	switch {
	case r.Action != "" && r.Action != action:
		return wrongField("action", "%.40q does not match the action in the URL (%s); use the same action in both", r.Action, action)
	case len(r.Cluster.Name) > maxClusterName:
		return wrongField("cluster.name", "must be at most %d characters long", maxClusterName)
	case len(r.Cluster.Nodes) > kernel.MaxMembers:
		return wrongField("cluster.nodes", "must list at most %d nodes", kernel.MaxMembers)
	case action == createCluster && r.Cluster.Name == "":
		return wrongField("cluster.name", "required; specify a name for the new cluster")
	case action == createCluster && len(r.Cluster.Nodes) > 0:
		return wrongField("cluster.nodes", "must be empty when creating a cluster; use join_cluster to join an existing cluster")
	case action == joinCluster && r.Cluster.Name == "" && len(r.Cluster.Nodes) == 0:
		return wrongField("cluster.nodes", "required; specify the address of at least one node in the cluster")
	case action == recoverCluster && r.RecoveryFilename == "":
		return wrongField("recovery_filename", "required; specify an archive created by \"holdfast snapshot save\"")
	case action == createCluster && (user.Username == "" || user.Password == ""):
		return wrongField("credentials", "username and password are required to create the first administrator")
	case user.Username != "" && user.Password == "":
		return wrongField("credentials.password", "required; specify the password for %.80q", user.Username)
	case strings.ContainsAny(user.Username, `&<>":`):
		return wrongField("credentials.username", `must not contain any of these characters: & < > " :`)
	case action == createCluster && !credentials.IsName(user.Username):
		return wrongField("credentials.username", "%.80q is not a valid user name; it must not contain a slash or be \".\" or \"..\"", user.Username)
	case len(user.Username) > kernel.MaxNameBytes || len(user.Username)+len(user.Password) > credentials.MaxBytes:
		return wrongField("credentials", "the username or password is too long")
	case id.RackID != "" && !rackID.MatchString(id.RackID):
		return wrongField("node.identity.rack_id", "%.80q is not a valid rack ID; use at most 63 letters, digits, hyphens or underscores, starting with a letter and ending with a letter or digit", id.RackID)
	case action == createCluster && r.rackAware() && id.RackID == "":
		return wrongField("node.identity.rack_id", "required for every node of a rack-aware cluster")
	case !slices.Contains(drivers, r.Node.BigstoreDriver):
		return wrongField("node.bigstore_driver", "unknown driver %.40q; use rocksdb or speedb, or omit this field", r.Node.BigstoreDriver)
	case len(strings.Join(id.ExternalAddr, ",")) > kernel.MaxNameBytes:
		return wrongField("node.identity.external_addr", "exceeds %d bytes in total; specify fewer addresses", kernel.MaxNameBytes)
	case r.MaxRetries != nil && *r.MaxRetries > maxRetries:
		return wrongField("max_retries", "must be at most %d", maxRetries)
	case r.RetryTime != nil && (*r.RetryTime < 0 || *r.RetryTime > maxRetrySecs):
		return wrongField("retry_time", "must be between 0 and %d seconds", maxRetrySecs)
	}
	for _, addr := range id.ExternalAddr {
		if addr != "" && net.ParseIP(addr) == nil {
			return wrongField("node.identity.external_addr", "%.80q is not an IP address", addr)
		}
	}
	return nil
}

func (r *request) rackAware() bool { return r.Cluster.RackAware || r.Policy.RackAware }

// retries returns how often a node that does not answer is asked again, and after which pause.
func (r *request) retries() (int, time.Duration) {
	times, pause := 3, 2*time.Second
	if r.MaxRetries != nil {
		times = int(*r.MaxRetries)
	}
	if r.RetryTime != nil {
		pause = time.Duration(*r.RetryTime * float64(time.Second))
	}
	return times, pause
}
