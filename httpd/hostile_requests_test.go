package httpd

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/internal/bubble"
	"holdfast/kernel/tree"
)

// tlsRecord is the start of a TLS ClientHello, with bytes that end an HTTP header.
const tlsRecord = "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\x00\n\r\n"

// sendUnchecked sends text in the background, because the server may respond without reading all of it.
func (c *conn) sendUnchecked(text string) {
	go func() { _, _ = io.WriteString(c, text) }()
}

func TestHostileRequestsGetExpectedResponses(t *testing.T) {
	const (
		head      = "PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nContent-Type: " + formType + "\r\n"
		chunked   = head + "Transfer-Encoding: chunked\r\n\r\n"
		lastChunk = "0\r\n\r\n"
	)
	get := func(target string, headers ...string) string { return request("GET", target, "", headers...) }
	put := func(form string) string { return request("PUT", "/v2/keys/k", form) }
	fill := func(piece string) string { return strings.Repeat(piece, DefaultMaxBodyBytes/len(piece)) }
	data := strings.Repeat("v", 0x8000)
	byStatus := map[int]map[string]string{
		200: {
			"length and chunks":      head + "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n" + lastChunk,
			"chunk extension":        chunked + "5;" + data[:1000] + "\r\nvalue\r\n" + lastChunk,
			"user in the URL":        get("http://user:password@h/v2/keys/k"),
			"many short headers":     get("/v2/keys/", strings.Repeat("X: v\r\n", 1000)+"X: v"),
			"unknown parameters":     put(fill("a=b&")),
			"repeated parameters":    put(fill("dir=0&")),
			"long query":             request("PUT", "/v2/keys/k?"+strings.Repeat("dir=0&", 2000), "value=v"),
			"line end in a value":    put("value=%0d%0aInjected:yes"),
			"folded header":          get("/v2/keys/", "X: a", " Injected: yes"),
			"later protocol version": "GET /v2/keys HTTP/3.0\r\nHost: h\r\n\r\n",
		},
		307: {
			"many steps up": get("/v2/keys" + strings.Repeat("/..", 3000)),
		},
		301: {
			"line ends in a redirect": get("/v2/keys/../%0d%0aInjected:%20yes%0d%0a%0d%0abody"),
			"line feed in a redirect": get("//v2/keys/%0aInjected:yes"),
		},
		400: {
			"overflowing length":     head + "Content-Length: 99999999999999999999\r\n\r\nvalue",
			"negative length":        head + "Content-Length: -5\r\n\r\nvalue",
			"malformed length":       head + "Content-Length: five\r\n\r\nvalue",
			"two lengths":            head + "Content-Length: 5\r\nContent-Length: 6\r\n\r\nvalue=",
			"two content types":      head + "Content-Type: text/plain\r\nContent-Length: 5\r\n\r\nvalue",
			"malformed chunk size":   chunked + "zz\r\nvalue\r\n" + lastChunk,
			"negative chunk size":    chunked + "-5\r\nvalue\r\n" + lastChunk,
			"overflowing chunk size": chunked + "ffffffffffffffff\r\nvalue\r\n" + lastChunk,
			"missing chunk size":     chunked + "\r\nvalue\r\n" + lastChunk,
			"overlong chunk":         chunked + "5\r\nvaluevalue\r\n" + lastChunk,
			"long chunk extension":   chunked + "5;" + data + "\r\nvalue\r\n" + lastChunk,
			"many new directories":   request("PUT", "/v2/keys"+strings.Repeat("/d", tree.MaxDepth), "value=v"),
			"empty escape in a key":  get("/v2/keys/%"),
			"short escape in a key":  get("/v2/keys/%0"),
			"bad escape in a query":  get("/v2/keys/k?recursive=%zz"),
			"empty escape in a form": put("value=%"),
			"bad escapes in a form":  put(fill("a=%zz&")),
			"bare CR in a key":       get("/v2/keys/\rInjected:yes"),
			"bare CR in a header":    get("/v2/keys/", "X: a\rInjected: yes"),
			"space in a header name": get("/v2/keys/", "X : a"),
			"TLS":                    tlsRecord,
			"SSH":                    "SSH-2.0-OpenSSH_9.6\r\n\r\n",
		},
		404: {
			"deep key":          get("/v2/keys" + strings.Repeat("/e", 4000)),
			"binary key":        get("/v2/keys/%00%ff%fe"),
			"line end in a key": get("/v2/keys/%0d%0aInjected:yes"),
		},
		413: {
			"huge length":             head + "Content-Length: 104857600\r\n\r\n" + data,
			"huge length with Expect": head + "Expect: 100-continue\r\nContent-Length: 104857600\r\n\r\n" + data,
			"huge chunk":              chunked + "fffffff\r\n" + fill(data) + data,
			"endless chunks":          chunked + strings.Repeat("8000\r\n"+data+"\r\n", DefaultMaxBodyBytes/len(data)+1),
		},
		431: {
			"endless headers":  head + strings.Repeat("X: v\r\n", MaxHeadBytes),
			"endless trailers": chunked + "0\r\n" + strings.Repeat("X: v\r\n", MaxHeadBytes),
			"zeros":            strings.Repeat("\x00", 2*MaxHeadBytes),
		},
		501: {"compressed chunks": head + "Transfer-Encoding: gzip, chunked\r\n\r\n" + lastChunk},
	}
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		f.put("/k", "v")
		for status, requests := range byStatus {
			for name, text := range requests {
				c := f.dial()
				c.sendUnchecked(text)
				resp, body := c.readResponse("GET")
				if resp.StatusCode == 100 {
					resp, body = c.readResponse("GET")
				}
				assert.Equal(t, status, resp.StatusCode, "%s: %.200s", name, body)
				assert.NotContains(t, resp.Header, "Injected", name)
				require.NoError(t, c.Close())
			}
		}
		f.eventually("all resources are released", func() bool {
			stats := f.server.Stats()
			return stats.Client.Conns == 0 && stats.ClientMemory.Now == 0
		})
	})
}

func TestOpsPortRejectsOtherProtocols(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const opsAddr = "n1:4200"
		f := newFixture(t, Limits{HeadTimeout: time.Second})
		ln, err := f.network.Host("n1").Listen(opsAddr)
		require.NoError(t, err)
		go func() { _ = f.server.ServeOps(ln) }()
		for text, status := range map[string]int{
			tlsRecord:                              400,
			"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n":     400,
			request("GET", "/v2/keys/", ""):        404,
			"HFST\x01\x05":                         408,
			strings.Repeat("\xff", 2*MaxHeadBytes): 431,
		} {
			c := dialFrom(t, f.network, "attacker", opsAddr)
			c.sendUnchecked(text)
			assert.Equal(t, status, c.readHeader("GET").StatusCode, "%.20q", text)
		}
	})
}

// The timeouts apply to a whole request, so a client cannot extend them by sending a byte at a time.
func TestTricklingRequestsTimeOut(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const head = "PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\n"
		f := newFixture(t, Limits{HeadTimeout: time.Second, BodyTimeout: time.Second})
		for start, piece := range map[string]string{
			head + "X-Slow: ":                           "s",
			head + "Content-Length: 1000\r\n\r\n":       "v",
			head + "Content-Length: 100000\r\n\r\n":     "v",
			head + "Transfer-Encoding: chunked\r\n\r\n": "1\r\nv\r\n",
		} {
			c := f.dial()
			c.send(start)
			stopped := make(chan struct{})
			go func() {
				defer close(stopped)
				for range time.Tick(300 * time.Millisecond) {
					if _, err := io.WriteString(c, piece); err != nil {
						return
					}
				}
			}()
			assert.Equal(t, 408, c.readHeader("PUT").StatusCode, start)
			require.NoError(t, c.Close())
			<-stopped
		}
	})
}

func TestHalfClosedClientGetsAllPipelinedResponses(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const reads = 1000
		c := newFixture(t, Limits{}).dial()
		go func() {
			var text strings.Builder
			for i := range reads {
				text.WriteString(request("GET", fmt.Sprint("/v2/keys/", i), ""))
			}
			_, err := io.WriteString(c, text.String()+request("PUT", "/v2/keys/k", "value=v"))
			assert.NoError(t, err)
			assert.NoError(t, c.Conn.(interface{ CloseWrite() error }).CloseWrite())
		}()
		for i := range reads {
			_, body := c.readResponse("GET")
			require.Contains(t, body, fmt.Sprintf(`"cause":"/%d"`, i))
		}
		resp, _ := c.readResponse("PUT")
		require.Equal(t, 201, resp.StatusCode)
		require.True(t, c.closed())
	})
}
