package httpd

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"holdfast/internal/bubble"
	"holdfast/internal/fair"
	"holdfast/node/load"
)

// top returns the response of /v1/top, and its activities by operation and prefix.
func (c *conn) top(headers ...string) (body string, activities map[string]load.Row) {
	resp, body := c.roundTrip("GET", "/v1/top?limit=200", "", headers...)
	require.Equal(c.t, 200, resp.StatusCode, body)
	var report load.Report
	require.NoError(c.t, json.Unmarshal([]byte(body), &report))
	activities = map[string]load.Row{}
	for _, row := range report.Activities {
		activities[row.Operation+" "+string(row.Prefix)] = row
	}
	return body, activities
}

func TestTopCoversAllMembersAndAPIs(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const agent = 4
		const size = 300 << 10 // enough for a streamed v2 response
		value := strings.Repeat("x", size)
		c := newTestCluster(t)
		c.clientAgent(1)

		key := []byte("/registry/pods/default/web")
		watch, err := pb.NewWatchClient(c.dialGRPC(2)).Watch(t.Context())
		require.NoError(t, err)
		create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: key, StartRevision: 1}}
		require.NoError(t, watch.Send(&pb.WatchRequest{RequestUnion: create}))
		put := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: []byte(value)}}
		_, err = pb.NewKVClient(c.dialGRPC(1)).Txn(t.Context(), &pb.TxnRequest{Success: []*pb.RequestOp{{Request: put}}})
		require.NoError(t, err)
		for range 2 { // the confirmation and the event
			_, err = watch.Recv()
			require.NoError(t, err)
		}
		c.roundTrip(2, "POST", "/v3/kv/range", `{"key":"YS9i","revision":99}`)

		events := c.dial(3).watch("/v2/keys/app/k?wait=true&stream=true")
		c.roundTrip(3, "PUT", "/v2/keys/app/k", "value="+value, "Content-Type: "+formType)
		_, err = events.ReadString('\n')
		require.NoError(t, err)
		c.roundTrip(3, "GET", "/v2/keys/app/", "")

		body, rows := c.dial(agent).top()
		assert.Contains(t, body, `"members":3,"unreachable":[]`)
		for _, name := range []string{"Txn /registry/pods/", "v2 PUT /app/"} {
			assert.InEpsilon(t, size, rows[name].ReceivedBytes/rows[name].Requests, 0.01, name)
		}
		for _, name := range []string{"Watch /registry/pods/", "v2 watch /app/", "v2 PUT /app/", "v2 GET /app/"} {
			assert.InEpsilon(t, size, rows[name].SentBytes/rows[name].Requests, 0.01, name)
			assert.Equal(t, "client", rows[name].Address, name)
		}
		assert.EqualValues(t, 1, rows["Watch /registry/pods/"].Watches)
		assert.EqualValues(t, 1, rows["v2 watch /app/"].Watches)
		assert.Positive(t, rows["Range a/"].Errors)

		c.partition()
		body, rows = c.dial(3).top()
		assert.Contains(t, body, `{"name":"n1","error":`)
		assert.Contains(t, rows, "v2 PUT /app/")
		assert.NotContains(t, rows, "Txn /registry/pods/")
	})
}

func TestTopShowsOtherUsersOnlyToRoot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := secured(t).dial()
		c.roundTrip("PUT", "/v2/keys/hidden/k?value=v", "", basicAuth("root"))
		c.roundTrip("PUT", "/v2/keys/ann/k?value=v", "", basicAuth("ann"))
		c.roundTrip("POST", "/v3/auth/authenticate", `{"name":"mistyped password","password":"x"}`)

		body, rows := c.top(basicAuth("root"))
		assert.Equal(t, "ann", rows["v2 PUT /ann/"].Name)
		assert.Equal(t, "root", rows["v2 PUT /hidden/"].Name)
		assert.NotContains(t, body, "mistyped")

		body, rows = c.top(basicAuth("ann"))
		assert.Len(t, rows, 1)
		assert.Contains(t, rows, "v2 PUT /ann/")
		assert.NotRegexp(t, "root|address", body)
		_, body = c.roundTrip("GET", "/v1/top?client=client", "", basicAuth("ann"))
		assert.Contains(t, body, `"clients":[]`, "the filter must not confirm an address")

		for _, query := range []string{"sort=size", "limit=0", "limit=201", "user=root"} {
			resp, _ := c.roundTrip("GET", "/v1/top?"+query, "", basicAuth("ann"))
			assert.Equal(t, 400, resp.StatusCode, query)
		}
	})
}

func TestSlowRequestIsQuotedAndShortened(t *testing.T) {
	slow := slowRequest{
		Client: load.NewClient(fair.Client{User: "ann\n", Host: "10.0.0.7"}, ""),
		Method: "Put",
		Status: "OK",
		Key:    "\x1b" + strings.Repeat("k", 1000),
		Took:   time.Second,
	}
	assert.Regexp(t, `^Put of "\\x1bk{127}"\.\.\. from user "ann\\n" at 10.0.0.7 took 1s \(status OK\)`, slow.String())
}
