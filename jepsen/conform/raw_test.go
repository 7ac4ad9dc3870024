//go:build nightly

package conform

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

const (
	get   = "GET /v2/keys/KEY HTTP/1.1\r\nHost: h\r\n"
	put   = "PUT /v2/keys/KEY HTTP/1.1\r\nHost: h\r\nContent-Type: application/x-www-form-urlencoded\r\n"
	put10 = "PUT /v2/keys/KEY HTTP/1.0\r\nContent-Type: application/x-www-form-urlencoded\r\n"
	value = "Content-Length: 7\r\n\r\nvalue=x"
	chunk = "Transfer-Encoding: chunked\r\n\r\n7\r\nvalue=x\r\n0\r\n\r\n"
	watch = "GET /v2/keys/KEY?wait=true HTTP/1.1\r\nHost: h\r\n\r\n"
	// halfClosed marks the point at which the client closes its side of the connection.
	halfClosed = "<EOF>"
)

// rawRequests lists unusual requests. If the response differs from etcd's, differs holds the reason.
var rawRequests = []struct{ name, text, differs string }{
	{"GET", get + "\r\n", ""},
	{"PUT", put + value, ""},
	{"chunks", put + chunk, ""},
	{"pipelined", put + value + get + "\r\n", ""},

	{"bare LF", "GET /v2/keys/KEY HTTP/1.1\nHost: h\n\n", ""},
	{"bare LF and a body", strings.ReplaceAll(put+value, "\r", ""), ""},
	{"bare LF without headers", "GET /v2/keys/KEY HTTP/1.0\n\n", ""},
	{"a blank line of a bare LF", get + "\n", ""},
	{"a blank line before", "\r\n" + get + "\r\n", "blank lines"},
	{"a blank line behind a body", put + value + "\r\n" + get + "\r\n", "blank lines"},
	{"bare LF between chunks", put + "Transfer-Encoding: chunked\r\n\r\n7\nvalue=x\n0\n\n", "broken body"},

	{"a folded header", get + "X-A: a\r\n b\r\n\r\n", ""},
	{
		"a folded Content-Type",
		"PUT /v2/keys/KEY HTTP/1.1\r\nHost: h\r\nContent-Type:\r\n application/x-www-form-urlencoded\r\n" + value,
		"",
	},
	{"headers without blanks", "GET /v2/keys/KEY HTTP/1.1\r\nHost:h\r\nX-A:b\r\n\r\n", ""},
	{"headers with tabs", "GET /v2/keys/KEY HTTP/1.1\r\nHost:\th\t\r\nX-A:\tb\tc\r\n\r\n", ""},
	{
		"headers in small letters",
		strings.NewReplacer("Host", "host", "Content-Type", "content-type", "Content-Length",
			"content-length").Replace(put + value),
		"",
	},
	{"an empty header", get + "X-A:\r\n\r\n", ""},
	{"a header in Latin-1", get + "X-A: \xe9\r\n\r\n", ""},
	{"a header with a control character", get + "X-A: a\x01b\r\n\r\n", ""},
	{"a blank before the colon", get + "X-A : b\r\n\r\n", ""},
	{"no colon", get + "XA\r\n\r\n", ""},
	{"no name", get + ": b\r\n\r\n", "header names"},
	{"a blank in a name", get + "X A: b\r\n\r\n", "header names"},

	{"no Host", "GET /v2/keys/KEY HTTP/1.1\r\n\r\n", ""},
	{"an empty Host", "GET /v2/keys/KEY HTTP/1.1\r\nHost:\r\n\r\n", ""},
	{"two Hosts", get + "Host: h\r\n\r\n", ""},
	{"Host with a port", "GET /v2/keys/KEY HTTP/1.1\r\nHost: [::1]:2379\r\n\r\n", ""},
	{"Host with an underscore", "GET /v2/keys/KEY HTTP/1.1\r\nHost: my_host:2379\r\n\r\n", ""},
	{"a Host that is none", "GET /v2/keys/KEY HTTP/1.1\r\nHost: a b\r\n\r\n", ""},
	{"Host with a faulty port", "GET /v2/keys/KEY HTTP/1.1\r\nHost: a:b\r\n\r\n", "Host"},

	{"a method in small letters", strings.Replace(get, "GET", "get", 1) + "\r\n", ""},
	{"an unknown method", strings.Replace(get, "GET", "PATCH", 1) + "\r\n", ""},
	{"HEAD", strings.Replace(get, "GET", "HEAD", 1) + "\r\n", ""},
	{"TRACE", strings.Replace(get, "GET", "TRACE", 1) + "\r\n", ""},
	{"OPTIONS *", "OPTIONS * HTTP/1.1\r\nHost: h\r\n\r\n", ""},
	{"an absolute URL", "GET http://other:99/v2/keys/KEY?recursive=true HTTP/1.1\r\nHost: h\r\n\r\n", ""},
	{"an absolute URL with a user", "GET HTTP://u:p@h/v2/keys/KEY HTTP/1.1\r\nHost: h\r\n\r\n", ""},
	{"an absolute URL without a path", "GET http://h HTTP/1.1\r\nHost: h\r\n\r\n", "no path"},
	{"a fragment", "GET /v2/keys/KEY?recursive=true#a HTTP/1.1\r\nHost: h\r\n\r\n", ""},
	{"a semicolon in the query", "GET /v2/keys/KEY?recursive=true;sorted=true HTTP/1.1\r\nHost: h\r\n\r\n", ""},
	{"bytes that should be escaped", "GET /v2/keys/\xe9\"<>{}|\\^` HTTP/1.1\r\nHost: h\r\n\r\n", ""},
	{"two blanks", strings.Replace(get, " ", "  ", 1) + "\r\n", "request line"},

	{"HTTP/1.0", "GET /v2/keys/KEY HTTP/1.0\r\n\r\n", ""},
	{"HTTP/1.0, kept", "GET /v2/keys/KEY HTTP/1.0\r\nConnection: keep-alive\r\n\r\n", ""},
	{"HTTP/1.0 with a body", put10 + value, ""},
	{"HTTP/1.0 with a body, kept", put10 + "Connection: Keep-Alive\r\n" + value, ""},
	{"HTTP/1.0 with a body without a length", put10 + "\r\nvalue=x" + halfClosed, ""},
	{"HTTP/1.0 with chunks", put10 + chunk, "framing"},
	{"HTTP/1.2", strings.Replace(get, "1.1", "1.2", 1) + "\r\n", "version"},
	{"HTTP/2.0", strings.Replace(get, "1.1", "2.0", 1) + "\r\n", "version"},
	{"Connection: close among others", get + "Connection: TE, Close\r\n\r\n", ""},
	{"Connection: close, the second", get + "Connection: TE\r\nConnection: close\r\n\r\n", ""},
	{"an upgrade", get + "Connection: Upgrade\r\nUpgrade: h2c\r\n\r\n", ""},

	{"Content-Length with zeros", put + "Content-Length: 0007\r\n\r\nvalue=x", ""},
	{"Content-Length with a sign", put + "Content-Length: +7\r\n\r\nvalue=x", ""},
	{"Content-Length, a list", put + "Content-Length: 7, 7\r\n\r\nvalue=x", ""},
	{"Content-Length twice, not equal", put + "Content-Length: 6\r\n" + value, ""},
	{"Content-Length twice", put + "Content-Length: 7\r\n" + value, "framing"},
	{"Content-Length, empty", get + "Content-Length:\r\n\r\n", "framing"},
	{"Content-Length and chunks", put + "Content-Length: 7\r\n" + chunk, "framing"},
	{"no Content-Length", put + "\r\n", ""},
	{"GET with a body", get + value, ""},
	{"chunks, a trailer", put + "Trailer: X-T\r\nTransfer-Encoding: CHUNKED\r\n\r\n7;a=b\r\nvalue=x\r\n000\r\nX-T: 1\r\n\r\n", ""},
	{"chunks, a trailer that is none", put + "Transfer-Encoding: chunked\r\n\r\n7\r\nvalue=x\r\n0\r\nHost: x\r\n\r\n", "framing"},
	{"chunks in gzip", put + "Transfer-Encoding: gzip, chunked\r\n\r\n7\r\nvalue=x\r\n0\r\n\r\n", ""},
	{"chunks twice", put + "Transfer-Encoding: chunked\r\n" + chunk, ""},
	{"identity", put + "Transfer-Encoding: identity\r\n" + value, "framing"},

	{"a form with a charset", strings.Replace(put, "urlencoded", "urlencoded; charset=UTF-8", 1) + value, ""},
	{"two Content-Types", put + "Content-Type: text/plain\r\n" + value, "Content-Type"},
	{"a form without a type", strings.Replace(put, "Content-Type", "X-Type", 1) + value, ""},

	{"Expect: 100-continue", put + "Expect: 100-Continue\r\n" + value, ""},
	{"Expect: 100-continue, and more", put + "Expect: 100-continue, x\r\n" + value, ""},
	{"Expect: 100-continue with chunks", put + "Expect: 100-continue\r\n" + chunk, ""},
	{"Expect: 100-continue without a body", get + "Expect: 100-continue\r\n\r\n", ""},
	{"Expect: 100-continue over HTTP/1.0", put10 + "Expect: 100-continue\r\n" + value, ""},
	{"Expect: 100-continue to no path", strings.Replace(put, "keys", "keyz", 1) + "Expect: 100-continue\r\n" + value, "100 Continue"},
	{"Expect: something else", put + "Expect: 200-ok\r\n" + value, ""},
	{"Expect: something else of a GET", get + "Expect: 200-ok\r\n\r\n", ""},
	{"Expect: something else over HTTP/1.0", put10 + "Expect: 200-ok\r\n" + value, ""},
	{"Expect: nothing", get + "Expect:\r\n\r\n", ""},

	{"half closed", put + value + halfClosed, ""},
	{"half closed in the head", get + halfClosed, ""},
	{"half closed in the body", put + "Content-Length: 9\r\n\r\nvalue=x" + halfClosed, "broken body"},
	{"half closed behind a watch", watch + halfClosed, ""},
	{"half closed behind a watch and a write", watch + put + value + halfClosed, ""},
	{"half closed behind two watches", watch + watch + halfClosed, ""},
	{"half closed behind a watch over HTTP/1.0", "GET /v2/keys/KEY?wait=true HTTP/1.0\r\n\r\n" + halfClosed, ""},
}

// Both servers respond identically to each raw request and agree on closing the connection. The listed differences must
// occur.
func TestRawRequestsMatchEtcd(t *testing.T) {
	etcd := process.TestCluster(t, process.TestEtcd(t), 1).Members[0].ClientURL
	ours := process.TestCluster(t, process.TestProgram(t), 1, "--cors", "*").Members[0].ClientURL
	for n, row := range rawRequests {
		t.Run(row.name, func(t *testing.T) {
			text := strings.ReplaceAll(row.text, "KEY", fmt.Sprintf("raw-%d", n))
			want := responsesTo(t, etcd, text)
			got := responsesTo(t, ours, text)
			if row.differs == "" {
				assert.Equal(t, want, got)
			} else {
				assert.NotEqual(t, want, got, "listed as a known difference: %s", row.differs)
			}
		})
	}
}

// responsesTo sends a request followed by a second request, and returns all responses.
func responsesTo(t *testing.T, endpoint, text string) []string {
	conn, err := net.Dial("tcp", strings.TrimPrefix(endpoint, "http://"))
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(5*time.Second)))
	text, half := strings.CutSuffix(text, halfClosed)
	_, err = io.WriteString(conn, text)
	require.NoError(t, err)
	if half {
		require.NoError(t, conn.(*net.TCPConn).CloseWrite())
	}
	reader := bufio.NewReader(conn)
	method, _, _ := strings.Cut(strings.TrimSpace(text), " ")
	responses := []string{}
	for {
		one, again, err := readRawResponse(reader, method)
		if err != nil {
			if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
				return append(responses, "closed")
			}
			return append(responses, err.Error())
		}
		responses = append(responses, one)
		if again && len(responses) == 1 && !half {
			// Delay the second request, because it could complete a partial first request.
			_, err = io.WriteString(conn, "GET /version HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
			require.NoError(t, err)
		}
		method = http.MethodGet
	}
}

var (
	// reason matches the reason that etcd adds to "400 Bad Request".
	reason = regexp.MustCompile(`^(400 Bad Request): .*`)
	// storageVersion matches the field that etcd 3.6 added to /version.
	storageVersion = regexp.MustCompile(`,"storage":"[^"]*"`)
)

// readRawResponse reads one response and returns the parts that matter to a client.
func readRawResponse(r *bufio.Reader, method string) (summary string, again bool, err error) {
	resp, err := http.ReadResponse(r, &http.Request{Method: method})
	if err != nil {
		return "", false, err
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return "", false, fmt.Errorf("body: %w", err)
	}
	body = storageVersion.ReplaceAll(body, nil)
	text := digits.ReplaceAllString(reason.ReplaceAllString(string(body), "$1"), "N")
	h := resp.Header
	return fmt.Sprintf("%d close=%t type=%q allow=%q location=%q cors=%t %s", resp.StatusCode, resp.Close,
		h.Get("Content-Type"), h.Get("Allow"), h.Get("Location"), h.Get("Access-Control-Allow-Origin") != "",
		text), !resp.Close, nil
}
