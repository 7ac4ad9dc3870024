package redis

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holdfast/internal/stablejson"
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
	request := &bootstrap.Request{}
	if err := stablejson.Unmarshal(body, request); err != nil {
		var typeErr *stablejson.TypeError
		if errors.As(err, &typeErr) && typeErr.Field != "" {
			return nil, nil, bootstrap.FieldProblem(typeErr.Field,
				"unexpected JSON %s; see docs/reference/redis-enterprise.md for the request format", typeErr.Value)
		}
		return nil, nil, bootstrap.NewProblem(bootstrap.ConfigError, nil, "the request body is not a JSON object: %v", err)
	}

	// Decode the body again without a schema, to find the fields that Request does not have.
	var fields map[string]any
	if err := json.Unmarshal(body, &fields); err != nil || fields == nil {
		return nil, nil, bootstrap.NewProblem(bootstrap.ConfigError, nil,
			"the request body is not a JSON object; see docs/reference/redis-enterprise.md for an example")
	}
	for _, field := range unsupported {
		if value := fields[field]; !isEmpty(value) {
			return nil, nil, bootstrap.FieldProblem(field, "not supported; omit this field")
		}
	}

	warnings := warningsFor(request, fields)
	if omitted := len(warnings) - maxWarnings; omitted > 0 {
		warnings = warnings[:maxWarnings]
		warnings[maxWarnings-1].Message += fmt.Sprintf(" (%d more warnings omitted)", omitted)
	}
	return request, warnings, request.Check(action)
}

// maxWarnings limits the warnings that are stored for a request with many unknown fields.
const maxWarnings = 32

// isEmpty reports whether a decoded JSON value is null, false, or an empty string, array or object.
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

// warningsFor returns a warning for each field of the request body that has no effect. sentFields is the body from
// which request was decoded.
func warningsFor(request *bootstrap.Request, sentFields map[string]any) []bootstrap.Warning {
	// Encoding the request again yields exactly the fields that Request supports.
	encoded, _ := json.Marshal(request) // cannot fail
	var supportedFields map[string]any
	_ = json.Unmarshal(encoded, &supportedFields) // cannot fail

	return warningsForObject("", sentFields, supportedFields)
}

// warningsForObject returns a warning for each field of the JSON object sent that is not empty and is missing from
// supported, including the fields of nested objects. prefix is the path of the object, such as "node.identity.", or ""
// for the whole body.
func warningsForObject(prefix string, sent, supported map[string]any) []bootstrap.Warning {
	var warnings []bootstrap.Warning
	for _, name := range slices.Sorted(maps.Keys(sent)) {
		field := prefix + name
		supportedValue, isSupported := supported[name]

		sentObject, sentIsObject := sent[name].(map[string]any)
		supportedObject, supportedIsObject := supportedValue.(map[string]any)
		if sentIsObject && supportedIsObject {
			warnings = append(warnings, warningsForObject(field+".", sentObject, supportedObject)...)
			continue
		}

		if isSupported || isEmpty(sent[name]) {
			continue
		}
		warnings = append(warnings, bootstrap.Warning{
			Type:    "ignored_field",
			Message: field + " has no effect: " + reasonIgnored(prefix, name),
			Details: map[string]any{"field": field},
		})
	}
	return warnings
}

// reasonIgnored explains why a field of the object at prefix has no effect. A field without an explanation of its own
// shares that of its object.
func reasonIgnored(prefix, name string) string {
	if reason, ok := ignored[prefix+name]; ok {
		return reason
	}
	object := strings.TrimSuffix(prefix, ".")
	if reason, ok := ignored[object]; ok {
		return reason
	}
	return "unknown field"
}
