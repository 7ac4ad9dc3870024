package httpd

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"holdfast/node"
)

// Every operation in the OpenAPI document has a route with the documented permission, and every route is documented.
func TestOpenAPIMatchesRoutes(t *testing.T) {
	type operation struct {
		Permission string `yaml:"x-permission"`
		Security   *[]any
	}
	type server struct{ URL string }
	var document struct {
		Aliases map[string]string `yaml:"x-aliases"`
		Paths   map[string]struct {
			Servers    []server
			Parameters []any
			Operations map[string]operation `yaml:",inline"`
		}
	}
	content, err := os.ReadFile("openapi/openapi.yaml")
	require.NoError(t, err)
	require.NoError(t, yaml.Unmarshal(content, &document))

	s := newServer(node.New(node.Config{}), Config{})
	names := map[node.Permission]string{
		node.Public:  "public",
		node.PerKey:  "per-key",
		node.AnyUser: "user",
		node.Root:    "root",
		node.Joining: "root",
	}
	parameter := regexp.MustCompile(`\{\w+\}`)
	documented := map[*Route]bool{}
	check := func(routes []Route, path, method string, o operation) {
		route := findRoute(routes, parameter.ReplaceAll([]byte(path), []byte("x")))
		if !assert.NotNil(t, route, "%s has no route", path) {
			return
		}
		documented[route] = true
		need := route.Write
		if method == "get" {
			need = route.Read
		}
		if i := slices.IndexFunc(V3Methods, func(m V3Method) bool {
			return route.Path+m.Path == path && m.Path != ""
		}); i >= 0 {
			need = V3Methods[i].Need
		}
		assert.Equal(t, names[need], o.Permission, "%s %s", method, path)
		assert.Equal(t, need == node.Public, o.Security != nil && len(*o.Security) == 0,
			"%s %s: exactly the public operations have an empty security list", method, path)
	}
	for path, item := range document.Paths {
		for method, o := range item.Operations {
			if slices.ContainsFunc(item.Servers, func(s server) bool { return s.URL != "/" }) {
				// The port has no authentication.
				check(s.opsRoutes, path, method, operation{Permission: "public", Security: &[]any{}})
			}
			if item.Servers == nil || slices.Contains(item.Servers, server{URL: "/"}) {
				check(s.clientRoutes, path, method, o)
			}
			for alias, prefix := range document.Aliases {
				if isUnder([]byte(path), prefix) {
					check(s.clientRoutes, alias+strings.TrimPrefix(path, prefix), method, o)
				}
			}
		}
	}
	for _, routes := range [][]Route{s.clientRoutes, s.opsRoutes} {
		for i := range routes {
			if path := routes[i].Path; path != "/" && path != "/ui" { // the pages of the web console are not an API
				assert.True(t, documented[&routes[i]], "add %s to openapi/openapi.yaml", path)
			}
		}
	}
}
