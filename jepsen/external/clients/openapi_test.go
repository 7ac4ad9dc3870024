//go:build gate

package clients

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// apiClient sends requests and validates them and their responses against an OpenAPI document.
type apiClient struct {
	t         *testing.T
	document  *openapi3.T
	url, user string // every password is "password"
	called    map[*openapi3.Operation]bool
}

// TestEveryOpenAPIOperationIsServed calls every operation in the document that the daemon serves.
func TestEveryOpenAPIOperationIsServed(t *testing.T) {
	dir := t.TempDir()
	backups := t.TempDir()
	const stableLeader = "--election-timeout=2000"
	a := startNode(t, holdfast, dir, "a", "--server", stableLeader, "--backup-dirs", backups, "--enable-pprof",
		"--snapshot-location", t.TempDir(), "--snapshot-interval", "1h")
	b := startNode(t, holdfast, dir, "b", "--server", stableLeader)
	c := apiClient{
		t:        t,
		document: loadOpenAPI(t, a.ClientURL),
		url:      a.ClientURL,
		user:     "ops",
		called:   map[*openapi3.Operation]bool{},
	}
	openapi3filter.RegisterBodyDecoder("application/x-gzip", openapi3filter.FileBodyDecoder)
	openapi3filter.RegisterBodyDecoder("application/x-www-form-urlencoded", decodeForm)

	c.idleServer(a.OpsURL)
	c.bootstrap("create_cluster", `{"name":"test"}`)
	require.NoError(t, a.WaitReady(t.Context()))
	c.keys()
	c.access()
	c.backups("file://" + backups)
	c.v3()
	c.v3Access()
	c.diagnosis()
	for _, path := range []string{
		"overview", "overview/nodes", "overview/activity", "browse?space=v2", "browse?space=v3", "browse?space=v2&key=/",
	} {
		c.call(200, "GET /v1/"+path)
	}
	c.at(b.ClientURL).bootstrap("join_cluster", `{"nodes":["`+a.peer+`"]}`)
	require.NoError(t, b.WaitReady(t.Context()))
	c.status(a.OpsURL)
	c.undocumentedMethods(a.OpsURL)
	c.members(a, b)

	for path, item := range c.document.Paths.Map() {
		for method, operation := range item.Operations() {
			assert.True(t, c.called[operation], "this test does not call %s %s", method, path)
		}
	}
}

// loadOpenAPI fetches and validates the document. It then forbids undeclared properties, so that a new field in a
// response fails the test. The document itself allows them, because clients must tolerate new fields.
func loadOpenAPI(t *testing.T, url string) *openapi3.T {
	content, _, err := process.Fetch(t.Context(), url+"/openapi.yaml")
	require.NoError(t, err)
	document, err := openapi3.NewLoader().LoadFromData(content)
	require.NoError(t, err)
	require.NoError(t, document.Validate(t.Context()))
	var restrict func(*openapi3.SchemaRef)
	restrict = func(r *openapi3.SchemaRef) {
		if r == nil || r.Ref != "" {
			return
		}
		if s := r.Value; s.Properties != nil && s.AdditionalProperties.Has == nil {
			s.AdditionalProperties.Has = new(false)
		}
		restrict(r.Value.Items)
		restrict(r.Value.AdditionalProperties.Schema)
		for _, property := range r.Value.Properties {
			restrict(property)
		}
	}
	for _, schema := range document.Components.Schemas {
		restrict(schema)
	}
	for _, item := range document.Paths.Map() {
		for _, operation := range item.Operations() {
			for _, response := range operation.Responses.Map() {
				for _, media := range response.Value.Content {
					restrict(media.Schema)
				}
			}
		}
	}
	return document
}

// decodeForm omits the absent fields, which the library's decoder reports as null.
func decodeForm(
	body io.Reader, h http.Header, schema *openapi3.SchemaRef, encoding openapi3filter.EncodingFn,
) (any, error) {
	decoded, err := openapi3filter.UrlencodedBodyDecoder(body, h, schema, encoding)
	fields, _ := decoded.(map[string]any)
	maps.DeleteFunc(fields, func(_ string, value any) bool { return value == nil })
	return decoded, err
}

func (c apiClient) at(url string) apiClient  { c.url = url; return c }
func (c apiClient) as(user string) apiClient { c.user = user; return c }

// pathParameter matches {name=value} in the target of a request.
var pathParameter = regexp.MustCompile(`\{(\w+)=([^}]*)\}`)

// call sends a request of the form "GET /v2/keys/{key=a}?quorum=true BODY", and returns the response body.
func (c apiClient) call(status int, request string) []byte {
	c.t.Helper()
	got, body := c.try(request)
	require.Equal(c.t, status, got, "%.100q: %s", request, body)
	return body
}

// try is like call, but accepts every documented response.
func (c apiClient) try(request string) (status int, body []byte) {
	c.t.Helper()
	method, rest, _ := strings.Cut(request, " ")
	target, payload, _ := strings.Cut(rest, " ")
	path, _, _ := strings.Cut(pathParameter.ReplaceAllString(target, "{$1}"), "?")
	item := c.document.Paths.Value(path)
	require.NotNil(c.t, item, "%s is not documented", path)
	operation := item.GetOperation(method)
	require.NotNil(c.t, operation, "%s %s is not documented", method, path)
	c.called[operation] = true

	input := &openapi3filter.RequestValidationInput{
		Request:    c.newRequest(method, pathParameter.ReplaceAllString(target, "$2"), payload),
		PathParams: map[string]string{},
		Route:      &routers.Route{Spec: c.document, Path: path, PathItem: item, Method: method, Operation: operation},
		Options: &openapi3filter.Options{
			IncludeResponseStatus: true,
			SkipSettingDefaults:   true,
			AuthenticationFunc:    openapi3filter.NoopAuthenticationFunc,
		},
	}
	for _, match := range pathParameter.FindAllStringSubmatch(target, -1) {
		input.PathParams[match[1]] = match[2]
	}
	if payload != "" {
		for contentType := range operation.RequestBody.Value.Content {
			input.Request.Header.Set("Content-Type", contentType)
		}
	}
	invalid := openapi3filter.ValidateRequest(c.t.Context(), input)
	response, err := http.DefaultClient.Do(input.Request)
	require.NoError(c.t, err)
	defer response.Body.Close()
	if strings.HasPrefix(path, "/v3/") { // a stream may never end
		body, err = bufio.NewReader(response.Body).ReadBytes('\n')
		if err == io.EOF { // never wrapped
			err = nil
		}
	} else {
		body, err = io.ReadAll(response.Body)
	}
	require.NoError(c.t, err)
	status = response.StatusCode
	if status < 300 {
		assert.NoError(c.t, invalid, "%s %s", method, target)
		declared := operation.Responses.Status(status)
		require.NotNil(c.t, declared, "%s %s: status %d is not documented", method, target, status)
		assert.Equal(c.t, len(body) > 0, declared.Value.Content != nil, "%s %s: presence of a body", method, target)
	}
	assert.NoError(c.t, openapi3filter.ValidateResponse(c.t.Context(), &openapi3filter.ResponseValidationInput{
		RequestValidationInput: input,
		Status:                 status,
		Header:                 response.Header,
		Body:                   io.NopCloser(bytes.NewReader(body)),
		Options:                input.Options,
	}), "%s %s", method, target)
	return status, body
}

func (c apiClient) newRequest(method, target, body string) *http.Request {
	r, err := http.NewRequestWithContext(c.t.Context(), method, c.url+target, strings.NewReader(body))
	require.NoError(c.t, err)
	r.Close = true
	if c.user != "" {
		r.SetBasicAuth(c.user, "password")
	}
	return r
}

// await repeats a request until its response contains text.
func (c apiClient) await(request, text string) {
	c.t.Helper()
	for deadline := time.Now().Add(consulTime); ; time.Sleep(10 * time.Millisecond) {
		_, body := c.try(request)
		if bytes.Contains(body, []byte(text)) {
			return
		}
		require.True(c.t, time.Now().Before(deadline), "%s: %s", request, body)
	}
}

// field returns the JSON of a field of an object, without quotes.
func (c apiClient) field(object []byte, names ...string) string {
	for _, name := range names {
		var fields map[string]json.RawMessage
		require.NoError(c.t, json.Unmarshal(object, &fields))
		object = fields[name]
	}
	return strings.Trim(string(object), `"`)
}

// idleServer checks the errors of a node without a cluster.
func (c apiClient) idleServer(ops string) {
	c.call(200, "GET /openapi.yaml")
	c.call(200, "GET /api/v1/status")
	c.call(200, "GET /v1/overview")
	c.call(200, "GET /v1/agent/self")
	c.call(200, "GET /v1/bootstrap")
	c.call(400, `POST /v1/bootstrap/{action=create_cluster} []`)
	c.call(406, `POST /v1/bootstrap/validate/{action=join_cluster} {}`)
	for _, request := range []string{
		"GET /v2/keys/{key=a}", "GET /v2/members", "GET /v2/quota", "GET /version", "GET /health", "GET /api/v1/secrets",
		"GET /v1/snapshot", "GET /v1/cluster", "POST /v3/kv/range {}", "POST /v3/watch {}",
	} {
		c.call(503, request)
	}
	for _, path := range []string{"/readyz", "/health", "/debug/kernel"} {
		c.at(ops).call(503, "GET "+path)
	}
}

func (c apiClient) bootstrap(action, cluster string) {
	request := fmt.Sprintf(
		`{action=%s} {"cluster":%s,"credentials":{"username":"ops","password":"password"},"unknown":1}`,
		action, cluster)
	c.call(200, "POST /v1/bootstrap/validate/"+request)
	c.call(200, "POST /v1/bootstrap/"+request)
	c.await("GET /v1/bootstrap", `"completed"`)
	c.call(409, "POST /v1/bootstrap/"+request)
}

func (c apiClient) keys() {
	index := c.field(c.call(201, "PUT /v2/keys/{key=app%2Fa} value=1&ttl=600"), "node", "modifiedIndex")
	c.call(200, "PUT /v2/keys/{key=app/a} value=2&prevValue=1")
	c.call(412, "PUT /v2/keys/{key=app/a} prevExist=false")
	c.call(400, "PUT /v2/keys/{key=app/a} ttl=never")
	c.call(201, "POST /v2/keys/{key=app} value=3")
	c.call(200, "GET /v2/keys/{key=app}?recursive=true&quorum=true")
	c.call(200, "GET /v2/keys/{key=app}?recursive=true&wait=true&waitIndex="+index)
	c.call(404, "GET /v2/keys/{key=none}")
	c.as("nobody").call(401, "GET /v2/keys/{key=app}")
	c.call(403, "DELETE /v2/keys/{key=app}?dir=true")
	c.call(200, "DELETE /v2/keys/{key=app/a}")
	c.call(200, "GET /v2/quota")
	c.call(200, "PUT /v2/quota?bytes=1000000")
	c.call(400, "PUT /v2/quota?bytes=1")
	c.call(200, "GET /v2/usage/{key=app}?limit=1")
	c.call(404, "GET /v2/usage/{key=none}")
}

func (c apiClient) access() {
	c.call(200, "GET /v2/auth/enable?guest=true")
	c.call(409, "PUT /v2/auth/enable")
	c.call(201, `PUT /v2/auth/roles/{name=app} {"role":"app","permissions":{"kv":{"read":["/app/*"]}}}`)
	c.call(200, `PUT /v2/auth/roles/{name=app} {"role":"app","grant":{"kv":{"write":["/app/*"]}}}`)
	c.call(201, `PUT /v2/auth/users/{name=ann} {"user":"ann","password":"password"}`)
	c.call(200, `PUT /v2/auth/users/{name=ann} {"user":"ann","grant":["app"]}`)
	c.call(201, `PUT /v2/auth/roles {"role":"a//b"}`)
	c.call(201, `PUT /v2/auth/users {"user":"..","password":"password"}`)
	id := c.field(c.call(201, `POST /v2/auth/tokens {"role":"app","ttl":600}`), "id")
	for _, path := range []string{"users", "users/{name=ann}", "roles", "roles/{name=app}", "tokens"} {
		c.call(200, "GET /v2/auth/"+path)
	}
	c.as("").call(401, "GET /v2/auth/users")
	c.as("").call(401, "GET /v1/bootstrap")
	c.as("").call(401, "GET /api/v1/status")
	c.as("ann").call(403, "GET /api/v1/secrets")
	c.as("ann").call(403, "GET /v1/agent/self")
	c.as("ann").call(403, "POST /v3/auth/user/list {}")
	c.call(403, "DELETE /v2/auth/users/{name=root}")
	for _, path := range []string{"tokens/{id=" + id + "}", "users/{name=ann}", "roles/{name=app}"} {
		c.call(200, "DELETE /v2/auth/"+path)
		c.call(404, "DELETE /v2/auth/"+path)
	}
	c.call(200, "DELETE /v2/auth/enable")
	c.call(200, "PUT /v2/auth/enable")
}

func (c apiClient) backups(location string) {
	c.call(200, `PUT /api/v1/secrets/{name=a.b} {"value":"v"}`)
	c.call(200, "GET /api/v1/secrets")
	c.call(200, "POST /api/v1/secrets/rotate")
	c.call(204, "DELETE /api/v1/secrets/{name=a.b}")
	c.call(404, "DELETE /api/v1/secrets/{name=a.b}")

	c.call(200, "PUT /v1/snapshot "+string(c.call(200, "GET /v1/snapshot?stale=true")))
	c.call(400, "PUT /v1/snapshot damaged")

	backup := fmt.Sprintf(`{"backup_id":"b","location":%q,`, location)
	c.call(200, "GET /api/v1/backup")
	c.call(200, "POST /api/v1/backup "+backup+`"table_names":["app","none"]}`)
	c.call(200, "GET /api/v1/backup")
	c.call(200, "GET /api/v1/backups?location="+location)
	c.call(400, "GET /api/v1/backups")
	c.call(200, "GET /api/v1/restore")
	c.call(400, "POST /api/v1/restore "+backup+`"restore_mode":"overwrite","table_names":[]}`)
	c.call(200, "POST /api/v1/restore "+backup+`"restore_mode":"overwrite","dry_run":true}`)
	c.call(202, "POST /api/v1/restore "+backup+`"restore_mode":"overwrite"}`)
	c.await("GET /api/v1/restore", `"status":"completed"`)
	c.call(404, "DELETE /api/v1/restore")
}

func (c apiClient) v3() {
	leader := `{"leader":` +
		c.field(c.call(200, `POST /v3/election/campaign {"name":"ZQ==","value":"MQ=="}`), "leader") + "}"
	lock := c.field(c.call(200, `POST /v3/lock/lock {"name":"bA=="}`), "key")
	for _, request := range []string{
		`lock/unlock {"key":"` + lock + `"}`,
		`election/leader {"name":"ZQ=="}`,
		`election/observe {"name":"ZQ=="}`,
		"election/proclaim " + leader,
		"election/resign " + leader,
		`lease/grant {"ID":"7","TTL":"600"}`,
		`kv/put {"key":"aw==","value":"MQ==","lease":"7"}`,
		`kv/range {"key":"aw==","sort_order":"ASCEND"}`,
		`lease/keepalive {"ID":"7"}`,
		`lease/timetolive {"ID":"7","keys":true}`,
		"lease/leases {}",
		`kv/txn {"compare":[{"key":"aw==","target":"VALUE","value":"MQ=="}],"success":[{"request_put":{"key":"aw==","prev_kv":true}}]}`,
		`watch {"create_request":{"key":"aw=="}}`,
		`kv/deleterange {"key":"aw==","prev_kv":true}`,
		`lease/revoke {"ID":"7"}`,
		"maintenance/status {}",
		"maintenance/alarm {}",
		"maintenance/defragment {}",
		"maintenance/hash {}",
		"maintenance/hashkv {}",
		"maintenance/snapshot {}",
		"cluster/member/list {}",
	} {
		c.call(200, "POST /v3/"+request)
	}
	c.call(200, `POST /v3/kv/compaction {"revision":"`+
		c.field(c.call(200, `POST /v3/kv/put {"key":"aw=="}`), "header", "revision")+`"}`)
	c.call(200, "GET /v2/usage/{key=app}?v3=k")
	c.call(400, `POST /v3/kv/put {"key":"not base64"}`)
	c.call(400, "POST /v3/watch [")
	c.call(501, "POST /v3/maintenance/downgrade {}")
}

func (c apiClient) v3Access() {
	for _, request := range []string{
		`role/add {"name":"r"}`,
		`role/grant {"name":"r","perm":{"permType":"READWRITE","key":"aw=="}}`,
		`role/get {"role":"r"}`,
		"role/list {}",
		`user/add {"name":"u","password":"p"}`,
		`user/changepw {"name":"u","password":"q"}`,
		`user/grant {"user":"u","role":"r"}`,
		`user/get {"name":"u"}`,
		"user/list {}",
		`authenticate {"name":"u","password":"q"}`,
		"status {}",
		`user/revoke {"name":"u","role":"r"}`,
		`role/revoke {"role":"r","key":"aw=="}`,
		`user/delete {"name":"u"}`,
		`role/delete {"role":"r"}`,
		"disable {}",
		"enable {}",
	} {
		c.call(200, "POST /v3/auth/"+request)
	}
}

func (c apiClient) diagnosis() {
	revision := func(request string) string { return c.field(c.call(200, request), "header", "revision") }
	c.call(200, `POST /v3/lease/grant {"ID":"8","TTL":"600"}`)
	to := revision(`POST /v3/lock/lock {"name":"bA==","lease":"8"}`)
	from := revision(`POST /v3/kv/put {"key":"aw==","value":"Mg=="}`)
	c.call(200, "POST /v1/scheduled-snapshots")
	for _, path := range []string{
		"history", "revert?key=k&to=" + to, "leases", "leases?id=8", "locks", "locks?name=l", "top", "events",
		"scheduled-snapshots", "browse?space=v3&key=k", "browse?space=v3&totals=true",
	} {
		c.call(200, "GET /v1/"+path)
	}
	c.call(200, "POST /v1/revert?key=k&from="+from+"&to="+to)
	c.call(410, "GET /v1/revert?key=k&to=1")
}

// status calls the operations without arguments on the leader of two members.
func (c apiClient) status(ops string) {
	for _, path := range strings.Fields(`/api/v1/status?fresh=true /version /health /livez /readyz /debug/vars /v2/stats/self /v2/stats/leader /v2/stats/store
		/v2/members /v2/members/leader /v2/machines /v1/agent/self /v1/agent/members /v1/agent/metrics /v1/status/leader /v1/status/peers
		/v1/operator/raft/configuration /v1/cluster /v1/cluster/check /v1/nodes`) {
		c.call(200, "GET "+path)
	}
	c.await("GET /v1/operator/autopilot/health", `"Healthy":true`)
	for _, path := range strings.Fields(`/health /healthz /livez /livez/{check=serializable_read} /readyz /readyz/{check=non_learner}
		/metrics /debug/kernel /debug/pprof/{profile=goroutine}`) {
		c.at(ops).call(200, "GET "+path)
	}
	c.at(ops).call(400, "GET /debug/kernel?index=0")
	c.at(ops).call(404, "GET /debug/kernel?index=1000000")
}

// undocumentedMethods checks that no path supports a method that the document omits.
func (c apiClient) undocumentedMethods(ops string) {
	for path, item := range c.document.Paths.Map() {
		template := c.document.Paths.Find(path[:strings.LastIndex(path, "/")] + "/{name}") // "rotate" is also a valid name
		for _, method := range []string{"GET", "PUT", "POST", "DELETE"} {
			if item.GetOperation(method) != nil || template != nil && template.GetOperation(method) != nil {
				continue
			}
			to := c
			if item.Servers != nil {
				to = c.at(ops)
			}
			response, err := http.DefaultClient.Do(to.newRequest(method, path, ""))
			require.NoError(c.t, err)
			require.NoError(c.t, response.Body.Close())
			assert.Contains(c.t, []int{400, 404, 405, 415}, response.StatusCode, "%s %s is not documented", method, path)
		}
	}
}

// members changes the membership of a cluster whose leader is a.
func (c apiClient) members(a, b *consulNode) {
	const urls = `"peerURLs":["http://127.0.0.1:1"]}`
	member := "/v2/members/{id=" + c.field(c.call(201, "POST /v2/members {"+urls), "id") + "}"
	c.call(409, "POST /v2/members {"+urls)
	c.call(204, "PUT "+member+" {"+urls)
	c.call(412, "POST "+member+"/promote")
	c.call(204, "DELETE "+member)
	c.call(410, "DELETE "+member)
	c.call(400, "DELETE /v1/operator/raft/peer")

	id := `{"ID":"` + c.field(c.call(200, "POST /v3/cluster/member/add {"+urls), "member", "ID") + `"`
	c.call(200, "POST /v3/cluster/member/update "+id+","+urls)
	c.call(200, "POST /v3/cluster/member/remove "+id+"}")

	own := c.field(c.call(200, "GET /v2/stats/self"), "id")
	number, err := strconv.ParseUint(own, 16, 64)
	require.NoError(c.t, err)
	c.call(204, "POST /v2/members/{id="+own+"}/promote")
	c.call(400, fmt.Sprintf(`POST /v3/cluster/member/promote {"ID":"%d"}`, number))
	c.call(200, fmt.Sprintf(`POST /v3/maintenance/transfer-leadership {"targetID":"%d"}`, number))
	c.call(200, "PUT /v1/agent/join/{address="+b.peer+"}")
	c.call(500, "PUT /v1/agent/force-leave/{node=none}")
	c.at(b.ClientURL).call(403, "GET /v2/stats/leader")
	c.call(200, "POST /v1/operator/raft/transfer-leader")
	require.NoError(c.t, a.WaitReady(c.t.Context()))
	c.call(200, "PUT /v1/agent/leave")
}
