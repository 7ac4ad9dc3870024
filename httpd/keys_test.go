package httpd

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"holdfast/internal/bubble"
	"holdfast/kernel"

	"github.com/stretchr/testify/require"
)

// A request with several faults changes nothing. The response names the fault that etcd finds
// first.
func TestInvalidKeyRequestsFailAsInEtcd(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		c := f.dial()
		for _, q := range []struct {
			query string
			code  kernel.Code
			cause string
		}{
			{"prevIndex=x&waitIndex=x", 203, `invalid value for "prevIndex"`},
			{"waitIndex=-1&recursive=x", 203, `invalid value for "waitIndex"`},
			{"recursive=&sorted=x", 209, `invalid value for "recursive"`},
			{"sorted=x&wait=x", 209, `invalid value for "sorted"`},
			{"wait=x&dir=x", 209, `invalid value for "wait"`},
			{"dir&quorum=x", 209, `invalid value for "dir"`},
			{"quorum=x&stream=x", 209, `invalid value for "quorum"`},
			{"stream=x&wait=true", 209, `invalid value for "stream"`},
			{"wait=true&prevValue=", 209, `"wait" can only be used with GET requests`},
			{"prevValue=&noValueOnSuccess=x", 201, `"prevValue" cannot be empty`},
			{"noValueOnSuccess=x&ttl=x", 209, `invalid value for "noValueOnSuccess"`},
			{"ttl=-1&prevExist=x", 202, `invalid value for "ttl"`},
			{"prevExist=x&refresh=x", 209, "invalid value for prevExist"},
			{"refresh=x", 209, "invalid value for refresh"},
			{"refresh=true&value=v", 211, "A value was provided on a refresh"},
			{"refresh=true&value=&ttl=", 212, "No TTL value set"},
			{"value=%zz", 210, `invalid URL escape "%zz"`},
			{"a;b", 210, "invalid semicolon separator in query"},
		} {
			resp, body := c.roundTrip("PUT", "/v2/keys/k?"+q.query, "")
			require.Equal(t, 400, resp.StatusCode, q.query)
			require.Equal(t, "0", resp.Header.Get("X-Etcd-Index"))
			require.Empty(t, resp.Header.Get("X-Raft-Index"))
			var got struct {
				ErrorCode      kernel.Code
				Message, Cause string
			}
			require.NoError(t, json.Unmarshal([]byte(body), &got))
			require.Equal(t, q.code, got.ErrorCode, q.query)
			require.Equal(t, q.cause, got.Cause)
			require.NotEmpty(t, got.Message)
		}
		resp, _ := c.roundTrip("GET", "/v2/keys/k", "")
		require.Equal(t, 404, resp.StatusCode)
		require.Equal(t, "3", resp.Header.Get("X-Etcd-Index"))
	})
}

// Several requests on one connection. The whole response is compared.
func TestKeyRequestsShareOneConnection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		c := f.dial()
		for _, q := range []struct {
			method, target, form string
			status               int
			want                 string
		}{
			{
				method: "PUT",
				target: "/v2/keys/k",
				form:   "value=<1>",
				status: 201,
				want: `{"action":"set","node":{"key":"/k","value":"\u003c1\u003e","modifiedIndex":4,"createdIndex":4}}` +
					"\n",
			},
			{method: "PUT", target: "/v2/keys/k?noValueOnSuccess=true", form: "value=2", status: 200, want: `{"action":"set"}` + "\n"},
			{
				method: "DELETE",
				target: "/v2/keys/k?noValueOnSuccess=true&prevValue=2",
				status: 200,
				want:   `{"action":"compareAndDelete","node":{"key":"/k","modifiedIndex":6,"createdIndex":5},"prevNode":{"key":"/k","value":"2","modifiedIndex":5,"createdIndex":5}}` + "\n",
			},
			{
				method: "POST",
				target: "/v2/keys/q/",
				form:   "value=j",
				status: 201,
				want:   `{"action":"create","node":{"key":"/q/00000000000000000007","value":"j","modifiedIndex":7,"createdIndex":7}}` + "\n",
			},
			{
				method: "PUT",
				target: "/v2/keys/",
				form:   "value=x",
				status: 400,
				want:   `{"errorCode":107,"message":"Root is read only","cause":"/","index":7}` + "\n",
			},
			{method: "DELETE", target: "/v2/keys/?prevValue=x", status: 403, want: `{"errorCode":102,"message":"Not a file","index":7}` + "\n"},
			{
				method: "GET",
				target: "/v2/keys",
				status: 200,
				want:   `{"action":"get","node":{"dir":true,"nodes":[{"key":"/q","dir":true,"modifiedIndex":7,"createdIndex":7}]}}` + "\n",
			},
			{method: "HEAD", target: "/v2/keys/q", status: 200, want: ""},
			{method: "GET", target: "/v2/keys/q//x", status: 301, want: `<a href="/v2/keys/q/x">Moved Permanently</a>.` + "\n\n"},
			{method: "POST", target: "/v2/keys/q/../%3C", form: "value=x", status: 301, want: ""},
			{method: "OPTIONS", target: "/anything", status: 200, want: ""},
			{method: "PATCH", target: "/v2/keys/k", status: 405, want: "Method Not Allowed\n"},
			{method: "GET", target: "/v2/keysfoo", status: 404, want: "404 page not found\n"},
			{method: "GET", target: "/v2/stats/none", status: 404, want: "404 page not found\n"},
			{method: "GET", target: "/version", status: 200, want: `{"etcdserver":"3.7.4","etcdcluster":"3.7.0","storage":"3.7.0"}`},
			{method: "POST", target: "/version", status: 405, want: "Method Not Allowed\n"},
			{method: "GET", target: "/health", status: 200, want: `{"health":"true","reason":""}`},
			{method: "HEAD", target: "/health", status: 405, want: ""},
			{method: "GET", target: "/v2/machines", status: 200, want: "http://n1:2379"},
			{method: "DELETE", target: "/v2/machines", status: 405, want: "Method Not Allowed\n"},
			{
				method: "GET",
				target: "/v2/members/leader",
				status: 200,
				want:   `{"id":"c782a8692e6a5886","name":"n1","peerURLs":["http://n1:2380"],"clientURLs":["http://n1:2379"]}` + "\n",
			},
			{
				method: "GET",
				target: "/v2/members/",
				status: 200,
				want:   `{"members":[{"id":"c782a8692e6a5886","name":"n1","peerURLs":["http://n1:2380"],"clientURLs":["http://n1:2379"]}]}` + "\n",
			},
			{method: "GET", target: "/v2/members/c782a8692e6a5886", status: 404, want: `{"message":"Not found"}`},
			{method: "DELETE", target: "/v2/members", status: 405, want: "Method Not Allowed\n"},
			{method: "DELETE", target: "/v2/members/XYZ", status: 404, want: `{"message":"No such member: XYZ"}`},
			{method: "DELETE", target: "/v2/members/ABC", status: 404, want: `{"message":"No such member: abc"}`},
			{
				method: "DELETE",
				target: "/v2/members/c782a8692e6a5886",
				status: 409,
				want:   `{"message":"unsafe membership change: it is the only voter in the cluster; to shut down the cluster, stop the member instead"}`,
			},
			{
				method: "PUT",
				target: "/v2/members/c782a8692e6a5886",
				form:   "x=1",
				status: 415,
				want:   `{"message":"Bad Content-Type application/x-www-form-urlencoded, accept application/json"}`,
			},
			{method: "GET", target: "/v2/stats/leader", status: 200, want: `{"leader":"c782a8692e6a5886","followers":{}}`},
			{
				method: "GET",
				target: "/v2/stats/store",
				status: 200,
				want: `{"getsSuccess":2,"getsFail":0,"setsSuccess":2,"setsFail":1,"deleteSuccess":0,"deleteFail":0,"updateSuccess":0,"updateFail":0,` +
					`"createSuccess":1,"createFail":0,"compareAndSwapSuccess":0,"compareAndSwapFail":0,"compareAndDeleteSuccess":2,"compareAndDeleteFail":0,"expireCount":0,"watchers":0}`,
			},
		} {
			resp, body := c.roundTrip(q.method, q.target, q.form)
			require.Equal(t, q.status, resp.StatusCode, "%s %s", q.method, q.target)
			require.Equal(t, q.want, body, "%s %s", q.method, q.target)
			require.Equal(t, "POST, GET, OPTIONS, PUT, DELETE", resp.Header.Get("Access-Control-Allow-Methods"))
		}
	})
}

func TestMembersAPIValidatesRequests(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		c := f.dial()
		for _, q := range []struct {
			method, target, body string
			status               int
			want                 string
		}{
			{method: "POST", target: "/v2/members", body: `{`, status: 400, want: "unexpected end of JSON input"},
			{method: "POST", target: "/v2/members", body: `{"peerURLs":[1]}`, status: 400, want: "field peerURLs has the wrong type (number)"},
			{method: "POST", target: "/v2/members", body: `{}`, status: 400, want: "no valid URLs given"},
			{
				method: "POST",
				target: "/v2/members",
				body:   `{"peerURLs":["foo"]}`,
				status: 400,
				want:   "URL scheme must be http, https, unix, or unixs: foo",
			},
			{
				method: "POST",
				target: "/v2/members",
				body:   `{"peerURLs":["unix://h:1"]}`,
				status: 400,
				want:   "peers cannot use Unix domain sockets; use an http or https URL: unix://h:1",
			},
			{
				method: "POST",
				target: "/v2/members",
				body:   `{"peerURLs":["http://h"]}`,
				status: 400,
				want:   `URL address does not have the form "host:port": http://h`,
			},
			{
				method: "POST",
				target: "/v2/members",
				body:   `{"peerURLs":["http://h:1/x"]}`,
				status: 400,
				want:   "URL must not contain a path: http://h:1/x",
			},
			{
				method: "POST",
				target: "/v2/members",
				body:   `{"peerURLs":["http://h:1","http://n1:2380"]}`,
				status: 409,
				want:   "membership: peerURL exists",
			},
			{method: "PUT", target: "/v2/members/1", body: `{"peerURLs":["http://h:1"]}`, status: 404, want: "No such member: 1"},
			{method: "PUT", target: "/v2/members/c782a8692e6a5886", body: `{"peerURLs":[" http://n1:2380"]}`, status: 204, want: ""},
		} {
			resp, body := c.roundTrip(q.method, q.target, q.body, "Content-Type: application/json")
			require.Equal(t, q.status, resp.StatusCode, q.body)
			if q.want == "" {
				require.Empty(t, body)
				continue
			}
			var got struct{ Message string }
			require.NoError(t, json.Unmarshal([]byte(body), &got))
			require.Equal(t, q.want, got.Message)
		}
	})
}

// A member is added, listed, moved and removed. It does not vote, as it never starts.
func TestMemberCanBeAddedMovedAndRemoved(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		c := f.dial()
		json := "Content-Type: application/json"
		resp, body := c.roundTrip("POST", "/v2/members", `{"peerURLs":["http://h:1"]}`, json)
		require.Equal(t, 201, resp.StatusCode)
		require.Regexp(t, `^\{"id":"[0-9a-f]+","name":"","peerURLs":\["http://h:1"\],"clientURLs":\[\]\}\n$`, body)
		id := strings.Split(body, `"`)[3]
		for _, q := range []struct {
			method, target, body string
			status               int
			want                 string
		}{
			{
				method: "POST",
				target: "/v2/members",
				body:   `{"peerURLs":["http://h:1"]}`,
				status: 409,
				want:   `{"message":"membership: peerURL exists"}`,
			},
			{method: "POST", target: "/v2/members/" + id + "/promote", status: 412, want: `{"message":"the member has not started yet"}`},
			{method: "POST", target: "/v2/members/c782a8692e6a5886/promote", status: 204, want: ""},
			{
				method: "PUT",
				target: "/v2/members/" + id,
				body:   `{"peerURLs":["http://n1:2380"]}`,
				status: 409,
				want:   `{"message":"membership: peerURL exists"}`,
			},
			{method: "PUT", target: "/v2/members/" + id, body: `{"peerURLs":["http://h:2"]}`, status: 204, want: ""},
			{method: "DELETE", target: "/v2/members/" + id, status: 204, want: ""},
			{method: "DELETE", target: "/v2/members/" + id, status: 410, want: `{"message":"Member permanently removed: ` + id + `"}`},
			{
				method: "PUT",
				target: "/v2/members/" + id,
				body:   `{"peerURLs":["http://h:2"]}`,
				status: 404,
				want:   `{"message":"Member permanently removed: ` + id + `"}`,
			},
		} {
			resp, body := c.roundTrip(q.method, q.target, q.body, json)
			require.Equal(t, q.status, resp.StatusCode, "%s %s %s", q.method, q.target, body)
			require.Equal(t, q.want, body)
		}
	})
}

func TestSelfStatsDescribeLeader(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		_, body := f.dial().roundTrip("GET", "/v2/stats/self", "")
		require.Regexp(t, `^\{"name":"n1","id":"c782a8692e6a5886","state":"StateLeader","startTime":"[^"]+Z",`+
			`"leaderInfo":\{"leader":"c782a8692e6a5886","uptime":"[^"]+s","startTime":"[^"]+Z"\},"recvAppendRequestCnt":0,"sendAppendRequestCnt":0\}$`, body)
	})
}

// Short responses have a Content-Length, longer ones are chunked. Over HTTP/1.0 the longest end
// with the connection.
func TestOnlyLongResponsesAreChunked(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		c := f.dial()
		for _, n := range []int{1, 1000, 1900, 3000, 100_000, 400_000} {
			value := strings.Repeat("v", n)
			f.put("/big", value)
			resp, body := c.roundTrip("GET", "/v2/keys/?recursive=true", "")
			require.Equal(t, n > 1900, resp.ContentLength < 0, n)
			require.Contains(t, body, `"value":"`+value+`"`)
			require.True(t, strings.HasSuffix(body, "}}\n"))
			resp, _ = c.roundTrip("HEAD", "/v2/keys/big", "")
			require.Equal(t, 200, resp.StatusCode)
			old := f.dial()
			old.send("GET /v2/keys/big HTTP/1.0\r\n\r\n")
			resp, body = old.readResponse("GET")
			require.Empty(t, resp.TransferEncoding)
			require.Contains(t, body, `"value":"`+value+`"`)
			old = f.dial()
			old.send("HEAD /v2/keys/big HTTP/1.0\r\n\r\n")
			resp, _ = old.readResponse("HEAD")
			require.Equal(t, 200, resp.StatusCode)
			require.True(t, old.closed(), "a body behind the response to HEAD: %d", n)
		}
	})
}

// Expect: 100-continue, as curl sends it with larger bodies.
func TestPutAcceptsExpect100Continue(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		c := f.dial()
		form := url.Values{"value": {"x"}}.Encode()
		c.send("PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nContent-Type: " + formType +
			"\r\nContent-Length: 7\r\n\r\n")
		line, err := c.br.ReadString('\n')
		require.NoError(t, err)
		require.Equal(t, "HTTP/1.1 100 Continue\r\n", line)
		_, err = c.br.ReadString('\n')
		require.NoError(t, err)
		c.send(form)
		resp, _ := c.readResponse("PUT")
		require.Equal(t, 201, resp.StatusCode)
	})
}

// Memory that is reused between requests never shows data of an earlier one.
func TestReusedBuffersDoNotExposeEarlierRequestData(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		c := f.dial()
		resp, _ := c.roundTrip("PUT", "/v2/keys/a?prevExist=false&ttl=100", "value=%61%62")
		require.Equal(t, 201, resp.StatusCode)
		resp, body := c.roundTrip("PUT", "/v2/keys/a", "")
		require.Equal(t, 200, resp.StatusCode)
		require.Contains(t, body, `{"action":"set","node":{"key":"/a","value":"","modifiedIndex":5,"createdIndex":5}`)
		done := make(chan struct{})
		for range 4 {
			go func() {
				defer func() { done <- struct{}{} }()
				c := f.dial()
				for i := range 200 {
					v := strings.Repeat(string(rune('a'+i%26)), i%50)
					_, body := c.roundTrip("PUT", "/v2/keys/"+v+"x", "value=%25"+v)
					if !strings.Contains(body, `"node":{"key":"/`+v+`x","value":"%`+v+`"`) {
						t.Errorf("%s: %s", v, body)
					}
				}
			}()
		}
		for range 4 {
			<-done
		}
	})
}
