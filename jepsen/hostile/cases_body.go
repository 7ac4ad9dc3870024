//go:build linux

package hostile

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"holdfast/jepsen/process"
)

const (
	hugeBytes  = 100 << 20
	pieceBytes = 32 << 10
	tooLong    = "413 210 Invalid POST form: the request body is longer than 4194304 bytes"
)

const tooSlow = "408 408 request timed out: the limit is 10s for the headers, plus 30s for a large body"

func bodyCases() []Case {
	length := fmt.Sprintf("Content-Length: %d\r\n", hugeBytes)
	data := strings.Repeat("v", pieceBytes)
	return []Case{
		hugeBody("bodies of 100 MiB", "a Content-Length", length, data),
		hugeBody("bodies of 100 MiB after 100 Continue", "Expect: 100-continue", "Expect: 100-continue\r\n"+length, data),
		hugeBody("bodies of 100 MiB in chunks", "chunks of 32 KiB", "Transfer-Encoding: chunked\r\n",
			fmt.Sprintf("%x\r\n%s\r\n", pieceBytes, data)),
		{
			Name: "slow headers", count: 1000, want: map[string]int{tooSlow: 1000},
			description: "%d clients send a request header at two bytes per second",
			attack:      drip([]string{""}, "GET /v2/keys/slow HTTP/1.1\r\nX-Slow: "+strings.Repeat("s", 1000)),
		},
		{
			Name: "slow bodies", count: 300, want: map[string]int{tooSlow: 300},
			description: "%d clients send a short, a long or a chunked body at two bytes per second",
			attack: drip([]string{
				slowHead + "Content-Length: 1000\r\n\r\n",
				slowHead + "Content-Length: 100000\r\n\r\n",
				slowHead + "Transfer-Encoding: chunked\r\n\r\n",
			}, strings.Repeat("1\r\na\r\n", 200)),
		},
		requests("false lengths", 8, "%d times each: a Content-Length that is wrong, malformed or repeated", []request{
			{text: formHead + "Content-Length: 104857600\r\n\r\n" + data, response: tooLong},
			{text: formHead + "Content-Length: 100\r\n\r\nvalue", response: tooSlow},
			{text: formHead + "Content-Length: 99999999999999999999\r\n\r\nvalue", response: bad},
			{text: formHead + "Content-Length: -5\r\n\r\nvalue", response: bad},
			{text: formHead + "Content-Length: five\r\n\r\nvalue", response: bad},
			{text: formHead + "Content-Length: 5\r\nContent-Length: 6\r\n\r\nvalue=", response: bad},
			{text: formHead + "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", response: written},
			{text: formHead + "Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n", response: "501 Unsupported transfer encoding"},
		}),
	}
}

const (
	formHead = "PUT /v2/keys/body HTTP/1.1\r\nHost: h\r\nContent-Type: application/x-www-form-urlencoded\r\n"
	slowHead = "PUT /v2/keys/slow HTTP/1.1\r\nHost: h\r\n"
	bad      = "400 400 Bad Request"
	// written is the expected response to a repeated write: status 201 for the first request and 200 for the rest.
	written = "written"
)

// hugeBody returns a case whose clients send the given headers and a body made of repetitions of piece.
func hugeBody(name, style, headers, piece string) Case {
	return Case{
		Name: name, count: 16, want: map[string]int{tooLong: 16}, description: "%d clients send 100 MiB with " + style,
		attack: func(ctx context.Context, s *harness) error {
			return s.sendAll(ctx, s.client, s.count, s.count, func(int) io.Reader {
				parts := []io.Reader{strings.NewReader(formHead + headers + "\r\n")}
				for range hugeBytes / pieceBytes {
					parts = append(parts, strings.NewReader(piece))
				}
				return io.MultiReader(parts...)
			})
		},
	}
}

// drip returns an attack whose clients send one of the prefixes, and then text byte by byte until
// they get a response.
func drip(prefixes []string, text string) action {
	return func(ctx context.Context, s *harness) error {
		return s.clients(ctx, s.client, s.count, s.count, func(c *conn, i int) error {
			stop := background(ctx, func(sending context.Context) error {
				_, err := io.WriteString(c, prefixes[i%len(prefixes)])
				for n := 0; n < len(text) && sending.Err() == nil; n++ {
					process.Sleep(sending, 500*time.Millisecond)
					_, _ = io.WriteString(c, text[n:n+1]) // fails once the server has responded
				}
				return err
			})
			s.record(c.readResponse())
			return stop()
		})
	}
}

// A request pairs a raw HTTP request with its expected response.
type request struct{ text, response string }

// senders is the number of concurrent requests. It is small because the disk is not under attack.
const senders = 16

// requests returns a case that sends each request count times, over separate connections. Each
// request that writes must use its own key.
func requests(name string, count int, description string, list []request) Case {
	want := map[string]int{}
	for _, r := range list {
		if r.response == written {
			want["201"]++
			want["200"] += count - 1
		} else {
			want[r.response] += count
		}
	}
	return Case{
		Name:        name,
		count:       count,
		description: description,
		want:        want,
		attack: func(ctx context.Context, s *harness) error {
			return s.sendAll(ctx, s.client, s.count*len(list), senders, func(i int) io.Reader {
				return strings.NewReader(list[i%len(list)].text)
			})
		},
	}
}
