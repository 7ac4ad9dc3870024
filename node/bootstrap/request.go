package bootstrap

import (
	"encoding/base64"
	"encoding/json"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/auth"
	"holdfast/node/internal/cluster"
)

// Request holds the parameters of an action. The JSON field names match Redis Enterprise.
type Request struct {
	Action  string `json:"action"`
	Cluster struct {
		Name      string     `json:"name"`
		Nodes     stringList `json:"nodes"`
		RackAware bool       `json:"rack_aware"`
	} `json:"cluster"`
	Credentials struct {
		Username string `json:"username"`
		Password string `json:"password"`
	} `json:"credentials"`
	Node struct {
		Identity struct {
			UID            uint64     `json:"uid"`
			Addr           string     `json:"addr"`
			ExternalAddr   stringList `json:"external_addr"`
			RackID         string     `json:"rack_id"`
			OverrideRackID bool       `json:"override_rack_id"`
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

	// OverTLS is set if the credentials arrived encrypted. They are then never sent to the cluster in plaintext.
	OverTLS bool `json:"-"`
}

// stringList is a list of strings that also unmarshals from a single JSON string.
type stringList []string

// UnmarshalJSON implements json.Unmarshaler.
func (t *stringList) UnmarshalJSON(b []byte) error {
	var one string
	if json.Unmarshal(b, &one) == nil {
		*t = nil
		if one != "" {
			*t = stringList{one}
		}
		return nil
	}
	return json.Unmarshal(b, (*[]string)(t))
}

// Drivers are the accepted values of bigstore_driver, which has no effect.
var Drivers = []string{"", "rocksdb", "speedb"}

// Warning reports a part of a request that has no effect.
type Warning struct {
	Type    string         `json:"warning_type"`
	Message string         `json:"message"`
	Details map[string]any `json:"details"`
}

const (
	maxClusterName = 64
	maxRetries     = 100
	maxRetrySecs   = 600

	defaultRetries   = 3
	defaultRetryTime = 2 * time.Second
)

var rackID = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[A-Za-z]([A-Za-z0-9_-]{0,61}[A-Za-z0-9])?$`)
})

// Check returns the first problem that is evident from the request alone, or nil.
func (r *Request) Check(action string) *Problem {
	user := &r.Credentials
	id := &r.Node.Identity
	switch {
	case r.Action != "" && r.Action != action:
		return FieldProblem("action", "%.40q does not match the action in the URL (%s); use the same action in both",
			r.Action, action)
	case len(r.Cluster.Name) > maxClusterName:
		return FieldProblem("cluster.name", "must be at most %d characters long", maxClusterName)
	case len(r.Cluster.Nodes) > kernel.MaxMembers:
		return FieldProblem("cluster.nodes", "must list at most %d nodes", kernel.MaxMembers)
	case action == CreateCluster && r.Cluster.Name == "":
		return FieldProblem("cluster.name", "required; specify a name for the new cluster")
	case action == CreateCluster && len(r.Cluster.Nodes) > 0:
		return FieldProblem("cluster.nodes",
			"must be empty when creating a cluster; use join_cluster to join an existing cluster")
	case action == JoinCluster && r.Cluster.Name == "" && len(r.Cluster.Nodes) == 0:
		return FieldProblem("cluster.nodes", "required; specify the address of at least one node in the cluster")
	case action == RecoverCluster && r.RecoveryFilename == "":
		return FieldProblem("recovery_filename", "required; specify an archive created by \"holdfast snapshot save\"")
	case action == CreateCluster && (user.Username == "" || user.Password == ""):
		return FieldProblem("credentials", "username and password are required to create the first administrator")
	case user.Username != "" && user.Password == "":
		return FieldProblem("credentials.password", "required; specify the password for %.80q", user.Username)
	case strings.ContainsAny(user.Username, `&<>":`):
		return FieldProblem("credentials.username", `must not contain any of these characters: & < > " :`)
	case action == CreateCluster && !auth.IsName(user.Username):
		return FieldProblem("credentials.username",
			"%.80q is not a valid user name; it must not contain a slash or be \".\" or \"..\"", user.Username)
	case action == CreateCluster && len(user.Password) > auth.MaxPasswordBytes:
		return FieldProblem("credentials.password", "%v", auth.ErrPasswordTooLong)
	case len(user.Username) > kernel.MaxNameBytes || len(user.Username)+len(user.Password) > auth.MaxBytes:
		return FieldProblem("credentials", "the username or password is too long")
	case id.RackID != "" && !rackID().MatchString(id.RackID):
		return FieldProblem("node.identity.rack_id",
			"%.80q is not a valid rack ID; use at most 63 letters, digits, hyphens or underscores, starting with a letter and ending with a letter or digit",
			id.RackID)
	case action == CreateCluster && r.rackAware() && id.RackID == "":
		return FieldProblem("node.identity.rack_id", "required for every node of a rack-aware cluster")
	case !slices.Contains(Drivers, r.Node.BigstoreDriver):
		return FieldProblem("node.bigstore_driver", "unknown driver %.40q; use rocksdb or speedb, or omit this field",
			r.Node.BigstoreDriver)
	case len(strings.Join(id.ExternalAddr, ",")) > kernel.MaxNameBytes:
		return FieldProblem("node.identity.external_addr", "exceeds %d bytes in total; specify fewer addresses",
			kernel.MaxNameBytes)
	case r.MaxRetries != nil && *r.MaxRetries > maxRetries:
		return FieldProblem("max_retries", "must be at most %d", maxRetries)
	case r.RetryTime != nil && (*r.RetryTime < 0 || *r.RetryTime > maxRetrySecs):
		return FieldProblem("retry_time", "must be between 0 and %d seconds", maxRetrySecs)
	}
	for _, addr := range id.ExternalAddr {
		if addr != "" && net.ParseIP(addr) == nil {
			return FieldProblem("node.identity.external_addr", "%.80q is not an IP address", addr)
		}
	}
	return nil
}

func (r *Request) rackAware() bool { return r.Cluster.RackAware || r.Policy.RackAware }

// retryPolicy returns the number of retries for an unresponsive node and the delay between them.
func (r *Request) retryPolicy() (int, time.Duration) {
	times := defaultRetries
	pause := defaultRetryTime
	if r.MaxRetries != nil {
		times = int(*r.MaxRetries)
	}
	if r.RetryTime != nil {
		pause = time.Duration(*r.RetryTime * float64(time.Second))
	}
	return times, pause
}

// labels returns the rack and external address labels for this node. Their Member field is a nonzero placeholder for
// the member ID, which is not known yet.
func (r *Request) labels() (list []kernel.Label) {
	id := &r.Node.Identity
	external := slices.DeleteFunc(slices.Clone(id.ExternalAddr), func(addr string) bool { return addr == "" })
	for _, l := range []kernel.Label{
		{Member: 1, Name: kernel.LabelRack, Value: id.RackID},
		{Member: 1, Name: LabelExternal, Value: strings.Join(external, ",")},
	} {
		if l.Value != "" {
			list = append(list, l)
		}
	}
	return list
}

// credential returns the join credential of a request.
func (r *Request) credential() cluster.Credential {
	basic := base64.StdEncoding.EncodeToString([]byte(r.Credentials.Username + ":" + r.Credentials.Password))
	return cluster.Credential{Authorization: "Basic " + basic, NeedsTLS: r.OverTLS}
}
