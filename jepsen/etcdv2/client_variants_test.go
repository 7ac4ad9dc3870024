package etcdv2

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
)

// sent returns the names of all parameters and headers that clients can send.
func sent(t *testing.T) (parameters, headers map[string]bool) {
	parameters = map[string]bool{}
	headers = map[string]bool{}
	c := &Client{Endpoint: "http://h", User: "u", Token: Token{Text: "t", ID: "i"}}
	c.archive.body = []byte("x")
	all := []string{""}
	for _, w := range variants {
		all = append(all, w.name)
	}
	for _, k := range []jepsen.Kind{
		jepsen.Read, jepsen.LocalRead, jepsen.Head, jepsen.List, jepsen.LocalList, jepsen.Write, jepsen.Create, jepsen.Update, jepsen.CAS, jepsen.Refresh, jepsen.Delete, jepsen.CAD, jepsen.InOrder, jepsen.MakeDir,
		jepsen.SetDir, jepsen.RemoveDir, jepsen.RemoveAll, jepsen.Watch, jepsen.Stream, jepsen.Save, jepsen.StaleSave, jepsen.Restore,
	} {
		for _, way := range all {
			o := jepsen.Operation{
				Op:           k,
				Key:          "/k",
				Arg:          "v",
				TTL:          1,
				Condition:    jepsen.Condition{Prev: "p", PrevIndex: 3},
				WatchOptions: jepsen.WatchOptions{WaitIndex: 4, Recursive: true},
				Delivery:     jepsen.Delivery{Variants: way},
			}
			c.out = c.out[:0]
			require.NoError(t, c.build(&o))
			head, body, _ := strings.Cut(string(c.out), "\r\n\r\n")
			lines := strings.Split(head, "\r\n")
			for _, line := range lines[1:] {
				name, _, _ := strings.Cut(line, ":")
				headers[http.CanonicalHeaderKey(name)] = true
			}
			target, err := url.Parse(strings.Fields(lines[0])[1])
			require.NoError(t, err)
			form, err := url.ParseQuery(body)
			require.NoError(t, err)
			for _, values := range []url.Values{form, target.Query()} {
				for name := range values {
					parameters[name] = true
				}
			}
		}
	}
	return parameters, headers
}

// Clients send every parameter that the API supports. This test fails for a new parameter until a workload uses it.
func TestWorkloadsSendEverySupportedParameter(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "../../httpd/etcdv2/params.go", nil, parser.SkipObjectResolution)
	require.NoError(t, err)
	parameters, _ := sent(t)
	known := 0
	for _, d := range file.Decls {
		f, ok := d.(*ast.FuncDecl)
		if !ok || f.Name.Name != "paramOf" {
			continue
		}
		ast.Inspect(f, func(n ast.Node) bool {
			if name, ok := n.(*ast.BasicLit); ok && name.Kind == token.STRING {
				text, err := strconv.Unquote(name.Value)
				require.NoError(t, err)
				known++
				assert.True(t, parameters[text], "no workload sends the parameter %s; add a request variant for it", text)
			}
			return true
		})
	}
	require.Greater(t, known, 10)
}

// notSent lists the headers that httpd reads but the simulator's clients never send, with the reason.
var notSent = map[string]string{
	"X-Holdfast-Upload":      "members set it themselves; a client's is removed",
	"Origin":                 "only browsers send it; package httpd tests that",
	"Sec-Fetch-Site":         "only browsers send it; package httpd tests that",
	"Sec-Fetch-Mode":         "only browsers and Node.js send it; package httpd tests that",
	"Forwarded":              "only reverse proxies send it; package httpd tests that",
	"X-Forwarded-For":        "only reverse proxies send it; package httpd tests that",
	"X-Holdfast-Forwarded":   "only client agents send it",
	"X-Holdfast-Client-Name": "only client agents send it",
	"X-Holdfast-Client":      "only client agents send it",
}

var peeked = regexp.MustCompile(`\.Peek(?:Canonical)?\((header\w+|"[^"]+")\)`)

// Clients send every header that httpd reads, except for those in notSent.
func TestWorkloadsSendEverySupportedHeader(t *testing.T) {
	files, err := filepath.Glob("../../httpd/*.go")
	require.NoError(t, err)
	source := ""
	for _, name := range files {
		if !strings.HasSuffix(name, "_test.go") {
			b, err := os.ReadFile(name)
			require.NoError(t, err)
			source += string(b)
		}
	}
	_, headers := sent(t)
	read := map[string]bool{}
	for _, m := range peeked.FindAllStringSubmatch(source, -1) {
		name := strings.Trim(m[1], `"`)
		if name == strings.ToLower(name) {
			continue // a parameter, not a header
		}
		// Ignore case, because a variable headerX can hold the bytes of the constant HeaderX.
		definition := regexp.MustCompile(`(?i)` + m[1] + `\s+= (?:\[\]byte\()?"([^"]+)"`)
		if value := definition.FindStringSubmatch(source); value != nil {
			name = value[1]
		}
		read[http.CanonicalHeaderKey(name)] = true
	}
	names := slices.Sorted(maps.Keys(read))
	require.Greater(t, len(names), 2, names)
	for _, name := range names {
		assert.True(t, headers[name] || notSent[name] != "",
			"no client sends the header %s; add a request variant for it, or a reason to notSent", name)
	}
}
