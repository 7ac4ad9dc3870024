package httpd

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"holdfast/internal/bubble"

	"github.com/stretchr/testify/require"
)

// A head is passed to fasthttp unchanged, unless a line ends in a bare LF or the Host is empty.
// What follows the head is never changed. The result does not depend on how the bytes are split
// into reads.
func TestRequestHeadersAreNormalizedOnlyIfNeeded(t *testing.T) {
	for _, row := range []struct{ name, head, want string }{
		{"as it should be", "GET / HTTP/1.1\r\nHost: h\r\n\r\n", ""},
		{"folded", "GET / HTTP/1.1\r\nHost: h\r\nX: a\r\n b\r\n\r\n", ""},
		{"bare LF", "GET / HTTP/1.1\nHost: h\n\n", "GET / HTTP/1.1\r\nHost: h\r\n\r\n"},
		{"no headers", "GET / HTTP/1.0\n\n", "GET / HTTP/1.0\r\n\r\n"},
		{"one bare LF", "GET / HTTP/1.1\r\nHost: h\n\r\n", "GET / HTTP/1.1\r\nHost: h\r\n\r\n"},
		{"a blank line of one LF", "GET / HTTP/1.1\r\nHost: h\r\n\n", "GET / HTTP/1.1\r\nHost: h\r\n\r\n"},
		{"blank lines before", "\n\r\nGET / HTTP/1.1\nHost: h\n\n", "\r\n\r\nGET / HTTP/1.1\r\nHost: h\r\n\r\n"},
		{"a CR within a line", "GET / HTTP/1.1\nX: a\rb\n\n", "GET / HTTP/1.1\r\nX: a\rb\r\n\r\n"},
	} {
		t.Run(row.name, func(t *testing.T) {
			for _, body := range []string{"", "a\nb\n\nHost:\n"} {
				text := row.head + body
				want := row.want + body
				if row.want == "" {
					want = text
				}
				for size := 1; size <= len(text); size++ {
					h := headNormalizer{inHead: true}
					got := ""
					for rest := text; rest != ""; {
						piece := rest[:min(size, len(rest))]
						rest = rest[len(piece):]
						normalized := h.normalize([]byte(piece))
						require.False(t, normalized != nil && row.want == "", "it was copied")
						if normalized == nil {
							normalized = []byte(piece)
						}
						got += string(normalized)
					}
					require.Equal(t, want, got, "in pieces of %d", size)
					require.False(t, h.inHead)
				}
			}
		})
	}
	for _, host := range []string{"Host:", "host: ", "HOST:\t "} {
		h := headNormalizer{inHead: true}
		require.Equal(t, "GET / HTTP/1.1\r\nHost: -\r\n\r\n",
			string(h.normalize([]byte("GET / HTTP/1.1\r\n"+host+"\r\n\r\n"))))
	}
}

// Like an empty Host, the user is recognized only if its line arrives in one read.
func TestUserIsRemovedFromAbsoluteURL(t *testing.T) {
	const rest = " HTTP/1.1\r\nHost: h\r\nX: GET http://u@h\r\n\r\n"
	for target, want := range map[string]string{
		"http://u:p@h/a@b": "http://h/a@b",
		"HTTP://u@v@h":     "HTTP://h",
		"http://h/a@b":     "",
		"http://h?a@b":     "",
		"http://u\x00@h/":  "",
		"/http://u@h":      "",
	} {
		if want != "" {
			want = "GET " + want + rest
		}
		h := headNormalizer{inHead: true}
		require.Equal(t, want, string(h.normalize([]byte("GET "+target+rest))), target)
	}
	h := headNormalizer{inHead: true}
	require.Equal(t, "\r\nGET http://h/ HTTP/1.0\r\n\r\n", string(h.normalize([]byte("\nGET http://u@h/ HTTP/1.0\n\n"))))
}

// Requests that are typed by hand are served, one after the other.
func TestRequestsWithBareLineFeedsAreAccepted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		c := f.dial()
		for _, request := range []string{
			"PUT /v2/keys/k HTTP/1.1\nHost:\nContent-Type: " + formType + "\nContent-Length: 9\n\nvalue=a\nb",
			"PUT /v2/keys/k HTTP/1.1\nHost: h\nContent-Type: " + formType + "\nContent-Length: 9\n\nvalue=a\nb",
			"GET /v2/keys/k HTTP/1.1\r\nHost: h\r\n\n",
		} {
			head, rest, _ := strings.Cut(request, "\n")
			c.send(head + "\n")
			c.send(rest)
			_, body := c.readResponse("GET")
			require.Contains(t, body, `"value":"a\nb"`)
		}
	})
}

// The Expect header decides whether the client is asked to send the body, and whether the request
// is refused.
func TestExpectHeaderIsHonoredOrRejected(t *testing.T) {
	const form = "\r\nHost: h\r\nContent-Type: " + formType + "\r\n"
	for _, row := range []struct {
		name, head string
		want       []int
	}{
		{"a body", "PUT /v2/keys/k HTTP/1.1" + form + "Expect: 100-continue\r\nContent-Length: 7\r\n\r\n", []int{100, 200}},
		{"one of two", "PUT /v2/keys/k HTTP/1.1" + form + "Expect: x, 100-Continue\r\nContent-Length: 7\r\n\r\n", []int{100, 200}},
		{"no body", "PUT /v2/keys/k HTTP/1.1" + form + "Expect: 100-continue\r\nContent-Length: 0\r\n\r\n", []int{200}},
		{"a read", "GET /v2/keys/k HTTP/1.1" + form + "Expect: 100-continue\r\n\r\n", []int{200}},
		{"something else", "PUT /v2/keys/other HTTP/1.1" + form + "Expect: 200-ok\r\nContent-Length: 7\r\n\r\n", []int{417}},
		{
			"something else with chunks",
			"PUT /v2/keys/other HTTP/1.1" + form + "Expect: 200-ok\r\nTransfer-Encoding: chunked\r\n\r\n",
			[]int{417},
		},
		{"something else over HTTP/1.0", "PUT /v2/keys/other HTTP/1.0" + form + "Expect: 200-ok\r\nContent-Length: 7\r\n\r\n", []int{417}},
	} {
		t.Run(row.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t, Limits{})
				f.put("/k", "v")
				c := f.dial()
				c.send(row.head)
				for _, status := range row.want {
					resp := c.readHeader("GET")
					require.Equal(t, status, resp.StatusCode)
					if status == http.StatusContinue {
						c.send("value=x")
					}
					_, err := io.ReadAll(resp.Body)
					require.NoError(t, err)
					require.Equal(t, status == http.StatusExpectationFailed, resp.Close)
				}
				require.False(t, f.stored("/other"))
			})
		})
	}
}

// A client that has closed its half of the connection gets the end of its watch, and the responses
// to the requests that it sent after the watch.
func TestHalfClosedClientGetsResponsesAfterWatch(t *testing.T) {
	const watch = "GET /v2/keys/k?wait=true HTTP/1.1\r\nHost: h\r\n\r\n"
	for _, row := range []struct {
		name, text string
		want       []int
	}{
		{"nothing", watch, []int{200}},
		{"a write", watch + request("PUT", "/v2/keys/after", "value=x"), []int{200, 201}},
		{"a watch and a write", watch + watch + request("PUT", "/v2/keys/after", "value=x"), []int{200, 200, 201}},
	} {
		t.Run(row.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t, Limits{})
				c := f.dial()
				c.send(row.text)
				require.NoError(t, c.Conn.(interface{ CloseWrite() error }).CloseWrite())
				for _, status := range row.want {
					resp, _ := c.readResponse("GET")
					require.Equal(t, status, resp.StatusCode)
				}
				require.True(t, c.closed())
				require.Equal(t, len(row.want) > 1, f.stored("/after"))
				f.requireNoLeaks()
			})
		})
	}
}
