package redis

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holdfast/node/bootstrap"
)

// ignored maps each documented field that Holdfast ignores to an explanation. Any other unrecognized field is reported
// as unknown.
var ignored = map[string]string{
	"cluster.wait_command":            "Holdfast does not wait for a separate start command",
	"cluster.dns_suffixes":            "Holdfast does not serve DNS",
	"credentials.client_cert":         "member certificates are configured with --peer-cert-file",
	"credentials.client_key":          "member keys are configured with --peer-key-file",
	"credentials.trusted_ca":          "the CA for member certificates is configured with --peer-trusted-ca-file",
	"node.identity.second_rack_id":    "Holdfast supports only one rack ID per node",
	"node.identity.name":              "the member name is configured with --name",
	"node.identity.accept_servers":    "all voting members store a full copy of the data",
	"node.identity.use_internal_ipv6": "a member always uses its advertised peer address",
	"node.paths.bigstore_path":        "backup locations are configured with --backup-dirs",
	"node.paths.ccs_persistent_path":  "snapshots are stored in persistent_path",
	"node.bigstore_enabled":           "Holdfast has only one storage engine",
	"node.limits":                     "Holdfast does not run database servers",
	"policy":                          "Holdfast has no databases",
	"cnm_https_port":                  "nodes join through the peer port",
}

// unsupported lists the unsupported fields, which must be empty.
var unsupported = []string{"user_defined_modules", "witness_disk"}

// parseRequest parses the body of an action and runs the checks that need no other state.
func parseRequest(action string, body []byte) (*bootstrap.Request, []bootstrap.Warning, *bootstrap.Problem) {
	r := &bootstrap.Request{}
	if err := json.Unmarshal(body, r); err != nil {
		var wrong *json.UnmarshalTypeError
		if errors.As(err, &wrong) && wrong.Field != "" {
			return nil, nil, bootstrap.FieldProblem(wrong.Field,
				"unexpected JSON %s; see docs/redis-enterprise.md for the request format", wrong.Value)
		}
		return nil, nil, bootstrap.NewProblem(bootstrap.ConfigError, nil, "the request body is not a JSON object: %v", err)
	}
	var all map[string]any
	if err := json.Unmarshal(body, &all); err != nil || all == nil {
		return nil, nil, bootstrap.NewProblem(bootstrap.ConfigError, nil,
			"the request body is not a JSON object; see docs/redis-enterprise.md for an example")
	}
	for _, field := range unsupported {
		if value := all[field]; !isEmpty(value) {
			return nil, nil, bootstrap.FieldProblem(field, "not supported; omit this field")
		}
	}
	warnings := warningsFor(r, all)
	if omitted := len(warnings) - maxWarnings; omitted > 0 {
		warnings = warnings[:maxWarnings]
		warnings[maxWarnings-1].Message += fmt.Sprintf(" (%d more warnings omitted)", omitted)
	}
	return r, warnings, r.Check(action)
}

// maxWarnings limits the warnings that are stored for a request with many unknown fields.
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

// warningsFor lists the fields that have no effect.
func warningsFor(r *bootstrap.Request, all map[string]any) (list []bootstrap.Warning) {
	encoded, _ := json.Marshal(r) // cannot fail
	var known map[string]any
	_ = json.Unmarshal(encoded, &known) // cannot fail
	var visit func(prefix string, got, known map[string]any)
	visit = func(prefix string, got, known map[string]any) {
		for _, name := range slices.Sorted(maps.Keys(got)) {
			field := prefix + name
			value := got[name]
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
				reason = ignored[strings.TrimSuffix(prefix, ".")]
				if reason == "" {
					reason = "unknown field"
				}
			}
			list = append(list, bootstrap.Warning{
				Type:    "ignored_field",
				Message: field + " has no effect: " + reason,
				Details: map[string]any{"field": field},
			})
		}
	}
	visit("", all, known)
	return list
}
