package load

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/valyala/fasthttp"
)

// Answer is a recorded response to a GET of one key.
type Answer struct {
	contentType string
	header      []headerLine // without the lines that fasthttp writes itself
	body        []byte
}

type headerLine struct{ name, value []byte }

// CaptureAnswer writes a key of the given size as Measure does, records the response to a GET,
// and removes the key.
func CaptureAnswer(address string, valueBytes int, timeout time.Duration) (Answer, error) {
	o := Options{ValueBytes: valueBytes, Keys: 1, HotKeys: 1, Timeout: timeout}
	c := newClient(address, newKeyspace(), &o, 0)
	defer c.close()
	if err := c.fill(0); err != nil {
		return Answer{}, fmt.Errorf("put a key: %w", err)
	}
	answer, err := c.capture(0)
	if err != nil {
		return Answer{}, fmt.Errorf("get a key: %w", err)
	}
	if err := c.remove(); err != nil {
		return Answer{}, fmt.Errorf("remove a key: %w", err)
	}
	return answer, nil
}

// capture reads a key and returns the complete response.
func (c *client) capture(key int) (Answer, error) {
	c.begin("GET ")
	c.request = c.space.appendKey(c.request, key)
	c.endHead()
	if _, err := c.raw.Write(c.request); err != nil {
		return Answer{}, err
	}
	var response fasthttp.Response
	if err := response.Read(c.in); err != nil {
		return Answer{}, err
	}
	if response.StatusCode() != fasthttp.StatusOK {
		return Answer{}, newStatusError(response.StatusCode(), response.Body())
	}
	answer := Answer{contentType: string(response.Header.ContentType()), body: response.Body()}
	for name, value := range response.Header.All() {
		switch string(name) {
		case fasthttp.HeaderDate, fasthttp.HeaderContentLength, fasthttp.HeaderContentType, fasthttp.HeaderConnection:
		default:
			answer.header = append(answer.header, headerLine{bytes.Clone(name), bytes.Clone(value)})
		}
	}
	return answer, nil
}

// Bare is a process that gives the answer of a store to a GET for every request, with a bare HTTP server. It prints the
// address on which it listens. ctx ends it.
func Bare(ctx context.Context, store, listen string, out io.Writer) error {
	o := Defaults()
	answer, err := CaptureAnswer(strings.TrimPrefix(store, "http://"), o.ValueBytes, o.Timeout)
	if err != nil {
		return fmt.Errorf("%s: %w; check that the store is running", store, err)
	}
	listener, err := net.Listen("tcp", listen)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, listener.Addr())
	return ServeBare(ctx, listener, answer)
}

// ServeBare serves the same response for every request until ctx is done. This bare HTTP server
// has no store, limits or timeouts. So it shows the highest rate that a server with fasthttp
// can reach for these bytes.
func ServeBare(ctx context.Context, listener net.Listener, answer Answer) error {
	server := &fasthttp.Server{
		Handler: func(ctx *fasthttp.RequestCtx) {
			ctx.Response.Header.SetContentType(answer.contentType)
			for _, line := range answer.header {
				ctx.Response.Header.SetCanonical(line.name, line.value)
			}
			ctx.Response.SetBody(answer.body)
		},
		NoDefaultServerHeader: true,
		NoDefaultContentType:  true,
		LazyRequestTime:       true,
		CloseOnShutdown:       true,
	}
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
	}
	draining, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	// Remaining connections are closed when the process ends.
	_ = server.ShutdownWithContext(draining)
	return <-served
}
