package antfly

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/httpd"
	"holdfast/node"
	"holdfast/node/cluster"
	"holdfast/transport"
)

// startMember returns a client of a member that serves the API at m1:2379.
func startMember(t *testing.T) *http.Client {
	host := transport.NewMemory().Host("m1")
	n := node.New(node.Config{Config: cluster.Config{Name: "m1", DataDir: t.TempDir(), Network: host, ListenPeer: []string{"m1:2380"}, PeerURLs: []string{"http://m1:2380"}, ClientURLs: []string{"http://m1:2379"}}})
	require.NoError(t, n.Start(t.Context()))
	require.True(t, n.Member().WaitReady(20*time.Second))
	server := httpd.New(n, httpd.Config{})
	server.Mount(API(n))
	ln, err := host.Listen("m1:2379")
	require.NoError(t, err)
	served := make(chan error, 1)
	go func() { served <- server.Serve(ln) }()
	t.Cleanup(func() { assert.NoError(t, errors.Join(server.Shutdown(context.Background()), <-served, n.Close())) })
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return host.Dial(ctx, addr) }
	return &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
}

func send(t *testing.T, client *http.Client, method, path, body string) (status int, response string) {
	request, err := http.NewRequest(method, "http://m1:2379"+path, strings.NewReader(body))
	require.NoError(t, err)
	resp, err := client.Do(request)
	require.NoError(t, err)
	defer resp.Body.Close()
	content, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, string(content)
}

// The answers are those of Antfly's document, under both names of the API.
func TestSecrets(t *testing.T) {
	client := startMember(t)
	t.Setenv("AWS_SESSION_TOKEN", "environment")
	for _, row := range []struct {
		method, path, body string
		status             int
		answer             string
	}{
		{"GET", "/api/v1/secrets", "", 200, `{"secrets":[{"key":"aws.session_token","status":"configured_env","env_var":"AWS_SESSION_TOKEN"}]}`},
		{"PUT", "/api/v1/secrets/openai.api_key", `{"value":"v1"}`, 200, `"key":"openai.api_key","status":"configured_keystore","env_var":"OPENAI_API_KEY","created_at":"2`},
		{"PUT", "/db/v1/secrets/openai.api_key", `{"value":"v2"}`, 200, `"updated_at":"2`},
		{"PUT", "/api/v1/secrets/aws.session_token", `{"value":"v"}`, 200, `"configured_both"`},
		{"GET", "/db/v1/secrets", "", 200, `{"key":"openai.api_key","status":"configured_keystore"`},
		{"PUT", "/api/v1/secrets/a b", `{"value":"v"}`, 400, "letters, digits"},
		{"PUT", "/api/v1/secrets/a", `{"value":""}`, 400, "empty"},
		{"PUT", "/api/v1/secrets/a", `v3`, 400, "send a JSON object"},
		{"PUT", "/api/v1/secrets/a", `{"value":3}`, 400, "send a JSON object"},
		{"PUT", "/api/v1/secrets/a", "{\"value\":\"\xff\"}", 400, "not valid UTF-8"},
		{"PUT", "/api/v1/secrets/rotate", `{"value":"v"}`, 200, `"rotate"`},
		{"POST", "/api/v1/secrets/rotate", "", 200, `{"secrets":3}`},
		{"POST", "/api/v1/secrets/a", "", 405, "use PUT or DELETE"},
		{"DELETE", "/api/v1/secrets/openai.api_key", "", 204, ""},
		{"DELETE", "/api/v1/secrets/openai.api_key", "", 404, "secret openai.api_key not found"},
	} {
		status, answer := send(t, client, row.method, row.path, row.body)
		assert.Equal(t, row.status, status, "%s %s %s: %s", row.method, row.path, row.body, answer)
		assert.Contains(t, answer, row.answer, "%s %s", row.method, row.path)
		if status >= 400 {
			var failure struct{ Error string }
			require.NoError(t, json.Unmarshal([]byte(answer), &failure))
			assert.NotEmpty(t, failure.Error)
		}
	}
}
