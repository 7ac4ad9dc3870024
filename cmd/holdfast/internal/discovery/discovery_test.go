package discovery

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holdfast/node/cluster"
	"holdfast/node/logs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// Temporary failures are retried and permanent ones are not. Each failure is logged, as is the wait for other members.
// See testdata/live/discovery.txtar for an end-to-end test.
func TestMessages(t *testing.T) {
	const found = `{"action":"get","node":{"key":"/t/_config/size","value":"1"}}`
	const two = `{"action":"get","node":{"key":"/t","dir":true,"nodes":[{"key":"/t/7","value":"a"}]}}`
	for name, test := range map[string]struct {
		status     int
		size, list string
		again      bool
		message    string
	}{
		"no leader":       {500, `{"errorCode":300,"message":"m"}`, "", true, "300: m () [0]; retrying in 1s"},
		"no JSON":         {200, "<html>", "", false, "bad discovery endpoint"},
		"refused":         {401, `{"errorCode":110,"message":"no"}`, "", false, "110: no"},
		"no size":         {200, two, "", false, "size key is bad"},
		"waiting":         {200, strings.Replace(found, `"1"`, `"3"`, 1), two, true, "waiting for 2 more of 3 members"},
		"bad member":      {200, found, two, false, "a is bad; fix that member's configuration and use a new token"},
		"nothing listens": {0, "", "", true, "connection refused; retrying in 1s"},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.WriteHeader(test.status)
				body := test.list
				if strings.HasSuffix(r.URL.Path, "/_config/size") {
					body = test.size
				}
				_, _ = w.Write([]byte(body))
			}))
			defer server.Close()
			if test.status == 0 {
				server.Close()
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			logged := &firstLine{then: cancel}
			parse := func(text string) ([]cluster.InitialMember, error) { return nil, errors.New(text + " is bad") }
			token, err := url.Parse(server.URL + "/t")
			require.NoError(t, err)
			s := New(token, cluster.InitialMember{Name: "n"}, parse, logs.New(logs.Options{Output: logged}))
			_, err = s.Join(ctx, 7)
			require.ErrorContains(t, err, "discovery: "+server.URL+"/t: ")
			if test.again {
				require.ErrorIs(t, err, context.Canceled)
				assert.Contains(t, logged.String(), test.message)
				return
			}
			assert.ErrorContains(t, err, test.message)
			assert.Empty(t, logged.String())
		})
	}
}

// firstLine is a log writer that calls then after receiving a line.
type firstLine struct {
	strings.Builder
	then func()
}

// Write implements io.Writer.
func (l *firstLine) Write(line []byte) (int, error) {
	defer l.then()
	return l.Builder.Write(line)
}
