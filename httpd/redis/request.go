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
	"cluster.wait_command": "nothing has to be waited for", "cluster.dns_suffixes": "Holdfast serves no DNS",
	"credentials.client_cert": "the certificates of members are set with --peer-cert-file", "credentials.client_key": "see client_cert",
	"credentials.trusted_ca":          "the certificates of members are set with --peer-trusted-ca-file",
	"node.identity.second_rack_id":    "there is one kind of rack",
	"node.identity.name":              "the name of a member is that of the flag --name",
	"node.identity.accept_servers":    "every voter holds all data",
	"node.identity.use_internal_ipv6": "the address of a member is that of its peer port",
	"node.paths.bigstore_path":        "backups are kept where --backup-dirs allows it",
	"node.paths.ccs_persistent_path":  "snapshots are kept in persistent_path",
	"node.bigstore_enabled":           "there is one kind of storage", "node.limits": "there are no servers of databases",
	"policy": "there are no databases", "cnm_https_port": "nodes join through the peer port",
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
			return nil, nil, wrongField(wrong.Field, "is a %s; see the documented types", wrong.Value)
		}
		return nil, nil, failed(ConfigError, nil, "the body is no JSON object: %v", err)
	}
	var all map[string]any
	if err := json.Unmarshal(body, &all); err != nil || all == nil {
		return nil, nil, failed(ConfigError, nil, "the body is no JSON object; send one like in docs/bootstrap-http.md")
	}
	for _, field := range refused {
		if value := all[field]; !isEmpty(value) {
			return nil, nil, wrongField(field, "is not supported; leave it out")
		}
	}
	warnings := r.warnings(all)
	if omitted := len(warnings) - maxWarnings; omitted > 0 {
		warnings = warnings[:maxWarnings]
		warnings[maxWarnings-1].Message += fmt.Sprintf(" (%d more warnings are omitted)", omitted)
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
					reason = "it is not known"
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
		return wrongField("action", "%.40q, but the path says %s; send the same in both", r.Action, action)
	case len(r.Cluster.Name) > maxClusterName:
		return wrongField("cluster.name", "longer than %d characters; shorten it", maxClusterName)
	case len(r.Cluster.Nodes) > kernel.MaxMembers:
		return wrongField("cluster.nodes", "more than %d; name fewer", kernel.MaxMembers)
	case action == createCluster && r.Cluster.Name == "":
		return wrongField("cluster.name", "is missing; name the new cluster")
	case action == createCluster && len(r.Cluster.Nodes) > 0:
		return wrongField("cluster.nodes", "a new cluster has no nodes yet; use join_cluster to join one, or leave it empty")
	case action == joinCluster && r.Cluster.Name == "" && len(r.Cluster.Nodes) == 0:
		return wrongField("cluster.nodes", "is empty; name the address of a node of the cluster")
	case action == recoverCluster && r.RecoveryFilename == "":
		return wrongField("recovery_filename", "is missing; name an archive of \"holdfast snapshot save\"")
	case action == createCluster && (user.Username == "" || user.Password == ""):
		return wrongField("credentials", "username and password are missing; they become those of the first administrator")
	case user.Username != "" && user.Password == "":
		return wrongField("credentials.password", "is missing; send the one of %.80q", user.Username)
	case strings.ContainsAny(user.Username, `&<>":`):
		return wrongField("credentials.username", `contains one of & < > " :; choose another name`)
	case action == createCluster && !credentials.IsName(user.Username):
		return wrongField("credentials.username", "%.80q could never be changed or removed; choose a name without /, and not . or ..", user.Username)
	case len(user.Username) > kernel.MaxNameBytes || len(user.Username)+len(user.Password) > credentials.MaxBytes:
		return wrongField("credentials", "name or password is too long; shorten it")
	case id.RackID != "" && !rackID.MatchString(id.RackID):
		return wrongField("node.identity.rack_id", "%.80q: use at most 63 letters, digits, - or _, a letter first and no - or _ last", id.RackID)
	case action == createCluster && r.rackAware() && id.RackID == "":
		return wrongField("node.identity.rack_id", "is missing; a rack-aware cluster needs the rack of each node")
	case !slices.Contains(drivers, r.Node.BigstoreDriver):
		return wrongField("node.bigstore_driver", "%.40q; use rocksdb or speedb, or leave it out", r.Node.BigstoreDriver)
	case len(strings.Join(id.ExternalAddr, ",")) > kernel.MaxNameBytes:
		return wrongField("node.identity.external_addr", "longer than %d bytes; name fewer addresses", kernel.MaxNameBytes)
	case r.MaxRetries != nil && *r.MaxRetries > maxRetries:
		return wrongField("max_retries", "more than %d; use fewer", maxRetries)
	case r.RetryTime != nil && (*r.RetryTime < 0 || *r.RetryTime > maxRetrySecs):
		return wrongField("retry_time", "use 0 to %d seconds", maxRetrySecs)
	}
	for _, addr := range id.ExternalAddr {
		if addr != "" && net.ParseIP(addr) == nil {
			return wrongField("node.identity.external_addr", "%.80q is no IP address", addr)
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
