//go:build linux

package hostile

import (
	"bytes"
	"errors"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/httpd/etcdv3"
	"holdfast/httpd/openapi"
)

func allRows(t *testing.T) []Row {
	api := API{Methods: map[string]string{}, OpenAPI: openapi.Document}
	for _, m := range etcdv3.Methods() {
		api.Methods[m.Name] = m.Path
	}
	rows, err := Rows(api)
	require.NoError(t, err)
	return rows
}

// documentedRoutes finds the operations of the OpenAPI document, independently of the parser under test. A test in
// package httpd checks that the document matches the router.
func documentedRoutes() (routes []string) {
	pathOrVerb := regexp.MustCompile(`(?m)^  (/\S*):$|^    (get|head|put|post|patch|delete):`)
	path := ""
	for _, match := range pathOrVerb.FindAllStringSubmatch(string(openapi.Document), -1) {
		if match[1] != "" {
			path = match[1]
		} else {
			routes = append(routes, strings.ToUpper(match[2])+" "+path)
		}
	}
	return routes
}

func TestRowsCoverEveryMethodAndRoute(t *testing.T) {
	want := documentedRoutes()
	require.Contains(t, want, "DELETE /v2/keys/{key}")
	want = append(want, "POST /v3beta/kv/range", "GET /db/v1/status") // aliases
	for _, m := range etcdv3.Methods() {
		for _, protocol := range []string{"gRPC", "gRPC/1.1"} {
			want = append(want, protocol+" POST "+m.Name, protocol+" POST "+m.Name+" gzip")
		}
		if m.Path != "" {
			want = append(want, "POST /v3"+m.Path, "GET /v3"+m.Path) // GET opens a WebSocket
		}
	}
	// A misspelled name would silently select the generic payloads.
	for method := range rpcPayloads {
		want = append(want, "POST "+method)
	}
	for route := range routePayloads {
		want = append(want, route)
	}

	rows := allRows(t)
	for _, identity := range []string{anonymous, user} {
		for _, m := range manners {
			called := map[string]bool{}
			for _, row := range rows {
				if row.identity != identity || row.manner != m.name {
					continue
				}
				require.NotEmpty(t, row.targets, row.Name())
				for _, c := range (plan{Targets: row.targets}).calls(m, tallies{}) {
					called[c.Verb+" "+c.Path] = true
					called[c.target.String()] = true
				}
			}
			for _, name := range want {
				assert.True(t, called[name], "%s/%s does not call %s", identity, m.name, name)
			}
		}
	}
}

func TestVerdicts(t *testing.T) {
	row := Row{identity: user, manner: "flooding", group: "KV"}
	var table bytes.Buffer
	require.NoError(t, WriteRows(&table, []RowResult{
		{Row: row, peak: 100 << 20, p99: map[string]time.Duration{"list": 999 * time.Millisecond}},
		{Row: row, peak: 200 << 20, p99: map[string]time.Duration{"keepalive": 6 * time.Second}},
		{Row: row, peak: 300 << 20, failures: 1, firstErr: io.EOF},
		{Row: row, peak: 400 << 20, death: errors.New("killed")},
	}))
	assert.Contains(t, table.String(), `| user | flooding | KV | 100 | 0 | 999 | 0 | 0 | 0 | ok |
| user | flooding | KV | 200 | 0 | 0 | 0 | 6000 | 0 | ok |
| user | flooding | KV | 300 | 0 | 0 | 0 | 0 | 1 | FAILED |
| user | flooding | KV | 400 | 0 | 0 | 0 | 0 | 0 | DIED |
`)
}
