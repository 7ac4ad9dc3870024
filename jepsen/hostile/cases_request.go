//go:build linux

package hostile

import (
	"context"
	"crypto/tls"
	"net"
	"strings"
	"time"
)

const (
	headTooLong = "431 431 the request line and headers exceed 16384 bytes; shorten them"
	uriTooLong  = "414 414 URI too long; shorten the key or the query"
	noKey       = "404 100 Key not found"
	badEscape   = `400 210 Invalid POST form: invalid URL escape "%zz"`
	manyParents = "400 209 Invalid field: the key needs too many new parent directories; create some of them first"
	keyTooDeep  = `413 209 Invalid field: the key is longer than 16384 bytes or more than 512 levels deep`
)

func requestCases() []Case {
	deep := func(n int) string { return "/v2/keys" + strings.Repeat("/d", n) }
	return []Case{
		requests("keys of a mebibyte", 20, "%d times each: a key of 1 MiB, of 16 KiB, of 13 KiB", []request{
			{text: get("/v2/keys/" + strings.Repeat("k", 1<<20)), response: headTooLong},
			{text: get("/v2/keys/" + strings.Repeat("k", 16<<10)), response: headTooLong},
			{text: get("/v2/keys/" + strings.Repeat("k", 13<<10)), response: uriTooLong},
		}),
		requests("100,000 headers", 20, "%d times each: 100,000 headers, one header of 1 MiB, 1,000 short headers",
			[]request{
				{
					text: "GET /v2/keys/ HTTP/1.1\r\nHost: h\r\n" +
						strings.Repeat("X-Header: value\r\n", 100_000) + "\r\n",
					response: headTooLong,
				},
				{text: "GET /v2/keys/ HTTP/1.1\r\nHost: h\r\nX-Header: " + strings.Repeat("v", 1<<20) + "\r\n\r\n", response: headTooLong},
				{text: "GET /v2/keys/ HTTP/1.1\r\nHost: h\r\n" + strings.Repeat("X: v\r\n", 1_000) + "\r\n", response: "200"},
			}),
		requests("deep paths", 20, "%d times each: a key 512 names deep, 513, 4,000, and 3,000 steps up", []request{
			{text: put(deep(512), "value=v"), response: manyParents},
			{text: put(deep(513), "value=v"), response: keyTooDeep},
			{text: get("/v2/keys" + strings.Repeat("/e", 4_000)), response: noKey},
			{text: get("/v2/keys" + strings.Repeat("/..", 3_000)), response: "301"},
		}),
		requests("form bombs", 10,
			"%d times each: 4 MiB of unknown, repeated and malformed parameters, 768 KiB of escapes, and 12 KiB in the query",
			[]request{
				{text: put("/v2/keys/form/0", strings.Repeat("a=b&", 1<<20-2)), response: written},
				{text: put("/v2/keys/form/1", strings.Repeat("dir=0&", 690_000)), response: written},
				{text: put("/v2/keys/form/2", "value="+strings.Repeat("%61", 1<<18)), response: written},
				{text: put("/v2/keys/form/3", strings.Repeat("a=%zz&", 690_000)), response: badEscape},
				{text: put("/v2/keys/form/4?"+strings.Repeat("dir=0&", 2_000), "value=v"), response: written},
			}),
		requests("broken escapes", 20, "%d times each: malformed percent signs in key, query and form", []request{
			{text: get("/v2/keys/%zz"), response: bad},
			{text: get("/v2/keys/%"), response: bad},
			{text: get("/v2/keys/%0"), response: bad},
			{text: get("/v2/keys/k?recursive=%zz"), response: badEscape},
			{text: put("/v2/keys/k", "value=%zz"), response: badEscape},
			{text: put("/v2/keys/k", "value=%"), response: `400 210 Invalid POST form: invalid URL escape "%"`},
			{text: get("/v2/keys/%00%ff%fe"), response: noKey},
		}),
		requests("bad chunks", 20,
			"%d times each: chunks with malformed, negative, huge and missing lengths, missing ends, endless extensions and trailers",
			[]request{
				{text: chunked("zz\r\nvalue\r\n0\r\n\r\n"), response: bad},
				{text: chunked("-5\r\nvalue\r\n0\r\n\r\n"), response: bad},
				{text: chunked("ffffffffffffffff\r\nvalue\r\n0\r\n\r\n"), response: bad},
				{text: chunked("fffffff\r\n" + strings.Repeat("v", 5<<20)), response: tooLong},
				{text: chunked("5\r\nvaluevalue\r\n0\r\n\r\n"), response: bad},
				{text: chunked("\r\nvalue\r\n0\r\n\r\n"), response: bad},
				{text: chunked("5;" + strings.Repeat("x", 1<<20) + "\r\nvalue\r\n0\r\n\r\n"), response: written},
				{text: chunked("0\r\n" + strings.Repeat("X-Trailer: v\r\n", 100_000) + "\r\n"), response: headTooLong},
			}),
		requests("header splitting", 20,
			"%d times each: line ends, escaped and bare, in paths that are redirected, in keys, values and headers; no response may contain an injected header",
			[]request{
				{text: get("/v2/keys/../%0d%0aInjected:%20yes%0d%0a%0d%0abody"), response: "301"},
				{text: get("//v2/keys/%0aInjected:yes"), response: "301"},
				{text: get("/v2/keys/%0d%0aInjected:yes"), response: noKey},
				{text: put("/v2/keys/split", "value=%0d%0aInjected:yes"), response: written},
				{text: "GET /v2/keys/\rInjected:yes HTTP/1.1\r\nHost: h\r\n\r\n", response: bad},
				{text: "GET /v2/keys/ HTTP/1.1\r\nHost: h\r\nX: a\rInjected: yes\r\n\r\n", response: bad},
				// Folded header line.
				{text: "GET /v2/keys/ HTTP/1.1\r\nHost: h\r\nX: a\r\n Injected: yes\r\n\r\n", response: "200"},
				{text: "GET /v2/keys/ HTTP/1.1\r\nHost: h\r\nX : a\r\n\r\n", response: bad},
			}),
		requests("other protocols", 20, "%d times each: HTTP/0.9, HTTP/3.0, TLS, SSH, zeros", []request{
			{text: "GET /v2/keys\r\n\r\n", response: bad},
			{text: "GET /v2/keys HTTP/3.0\r\nHost: h\r\n\r\n", response: "200"}, // treated as HTTP/1.1
			{text: clientHello(), response: bad},
			{text: "SSH-2.0-OpenSSH_9.6\r\n\r\n", response: bad},
			{text: strings.Repeat("\x00", 64<<10), response: headTooLong},
		}),
	}
}

func chunked(body string) string {
	return formHead + "Transfer-Encoding: chunked\r\n\r\n" + body
}

// clientHello returns a TLS ClientHello message.
func clientHello() string {
	ours, theirs := net.Pipe()
	hello := make(chan string)
	go func() {
		var b [4096]byte
		n, _ := ours.Read(b[:]) // an error leaves the message empty, which fails the case
		_ = ours.Close()
		hello <- string(b[:n])
	}()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	// Always fails; only the ClientHello is needed.
	_ = tls.Client(theirs, &tls.Config{ServerName: "h"}).HandshakeContext(ctx)
	return <-hello
}
