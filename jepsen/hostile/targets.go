//go:build linux

package hostile

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// API holds the server's own tables of methods and routes. The caller supplies them, because this package must not
// depend on the server.
type API struct {
	// Methods maps the full name of each gRPC method to its path in the JSON gateway, below /v3. The path is empty if
	// the gateway does not have the method.
	Methods map[string]string
	// OpenAPI is the OpenAPI document in YAML.
	OpenAPI []byte
}

// A protocol is a way to send a request.
type protocol string

const (
	overGRPC      protocol = "gRPC"
	overProxy     protocol = "gRPC/1.1" // gRPC over HTTP/1.1, as some proxies send it
	overHTTP      protocol = "HTTP"
	overWebSocket protocol = "WebSocket"
	overOpsPort   protocol = "ops" // HTTP on the operations port
)

// A target is a gRPC method or an HTTP route. Its fields are exported for JSON.
type target struct {
	Protocol protocol
	Verb     string // the HTTP method
	Path     string // may contain parameters such as {key}
	Method   string // the gRPC method that serves the target, if any
	Encoding string // "gzip" if the gRPC messages are compressed, or else ""
}

func (t target) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s %s %s %s", t.Protocol, t.Verb, t.Path, t.Encoding))
}

const (
	authenticate = "/etcdserverpb.Auth/Authenticate"
	v2Keys       = "/v2/keys/{key}"
	// passwordCheck is a route that stands for all routes with basic authentication.
	passwordCheck = "/v2/keys/low/login"
)

// groups lists the groups of targets in the order of the table.
var groups = []string{"KV", "Watch", "Lease", "admin", "logins", "gateway", "proxied", "gzip", "v2-keys", "HTTP"}

// group returns the group of targets that are attacked together with t.
func (t target) group() string {
	service, _, _ := strings.Cut(strings.TrimPrefix(t.Method, "/"), "/")
	switch {
	case t.Encoding != "":
		return "gzip"
	case t.Protocol == overProxy:
		return "proxied"
	case t.Method == authenticate, t.Path == passwordCheck:
		return "logins"
	case t.Path == v2Keys:
		return "v2-keys"
	case t.Method == "":
		return "HTTP"
	case t.Protocol != overGRPC:
		return "gateway"
	case service == "etcdserverpb.KV":
		return "KV"
	case service == "etcdserverpb.Watch":
		return "Watch"
	case service == "etcdserverpb.Lease", service == "v3lockpb.Lock", service == "v3electionpb.Election":
		return "Lease"
	}
	return "admin"
}

// unlistedTargets are the targets that the OpenAPI document does not describe.
var unlistedTargets = []target{
	{Protocol: overHTTP, Verb: http.MethodGet, Path: "/"},
	{Protocol: overHTTP, Verb: http.MethodGet, Path: "/ui/app.js"},
	{Protocol: overHTTP, Verb: http.MethodGet, Path: "/unknown"},
	{Protocol: overHTTP, Verb: http.MethodGet, Path: passwordCheck},
	{Protocol: overGRPC, Verb: http.MethodPost, Path: "/unknown/Unknown", Method: "/unknown/Unknown"},
}

// targets returns all gRPC methods and HTTP routes, including their aliases.
func (a API) targets() ([]target, error) {
	var document struct {
		Aliases map[string]string `yaml:"x-aliases"`
		Paths   map[string]struct {
			Servers    []struct{ URL string }
			Parameters []any
			Operations map[string]any `yaml:",inline"`
		}
	}
	if err := yaml.Unmarshal(a.OpenAPI, &document); err != nil {
		return nil, fmt.Errorf("parse the OpenAPI document: %w", err)
	}

	all := slices.Clone(unlistedTargets)
	gatewayMethods := map[string]string{}
	for name, path := range a.Methods {
		for _, p := range []protocol{overGRPC, overProxy} {
			for _, encoding := range []string{"", "gzip"} {
				all = append(all, target{Protocol: p, Verb: http.MethodPost, Path: name, Method: name, Encoding: encoding})
			}
		}
		if path != "" {
			gatewayMethods["/v3"+path] = name
			all = append(all, target{Protocol: overWebSocket, Verb: http.MethodGet, Path: "/v3" + path, Method: name})
		}
	}
	for path, item := range document.Paths {
		onClientPort := len(item.Servers) == 0
		onOpsPort := false
		for _, server := range item.Servers {
			onClientPort = onClientPort || server.URL == "/"
			onOpsPort = onOpsPort || server.URL != "/"
		}
		for verb := range item.Operations {
			t := target{Protocol: overHTTP, Verb: strings.ToUpper(verb), Path: path, Method: gatewayMethods[path]}
			if onOpsPort {
				all = append(all, target{Protocol: overOpsPort, Verb: t.Verb, Path: path})
			}
			if onClientPort {
				all = append(all, t)
			}
			for alias, prefix := range document.Aliases {
				if rest, ok := strings.CutPrefix(path, prefix); ok {
					t.Path = alias + rest
					all = append(all, t)
				}
			}
		}
	}
	slices.SortFunc(all, func(a, b target) int { return strings.Compare(a.String(), b.String()) })
	return all, nil
}

var pathParameter = regexp.MustCompile(`\{\w+\}`)

// pathArguments holds a valid value for some path parameters.
var pathArguments = map[string]string{"{key}": "low/k", "{check}": "serializable_read", "{profile}": "heap"}

// uri returns the target's path with a value for each parameter.
func (t target) uri() string {
	return pathParameter.ReplaceAllStringFunc(t.Path, func(parameter string) string {
		if argument, ok := pathArguments[parameter]; ok {
			return argument
		}
		return "1"
	})
}
