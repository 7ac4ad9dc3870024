package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"holdfast/jepsen/process"
)

// watchesPerHelper keeps each helper process below common limits on open files.
const watchesPerHelper = 12_500

// Helper is the main function of the processes that [Run] starts with [Config.Helper]: a bare HTTP
// server, whose CPU time must be measured separately, or idle watches, which need more file
// descriptors than one process may have. It runs until the process is killed or fails.
func Helper(ctx context.Context, args []string) error {
	switch {
	case len(args) == 3 && args[0] == "bare":
		return serveBare(args[1], args[2])
	case len(args) == 4 && args[0] == "watch":
		first, firstErr := strconv.Atoi(args[2])
		count, countErr := strconv.Atoi(args[3])
		if firstErr != nil || countErr != nil || count < 1 {
			break
		}
		key := func(i int) []byte { return fmt.Appendf(nil, "idle/k%08d", first+i) }
		w, err := startWatchers(ctx, Target{Addresses: args[1:2]}, count, key, 0, false, recoveryTimeout)
		defer w.stop()
		if err != nil {
			return err
		}
		select {
		case err := <-w.failed:
			return err
		case <-ctx.Done():
			return nil
		}
	}
	return errors.New(`invalid arguments; use "bare ADDRESS URL" or "watch ADDRESS FIRST COUNT"`)
}

// serveBare responds to every request at address with a copy of the response to url.
func serveBare(address, url string) error {
	handler, err := replay(url)
	if err != nil {
		return err
	}
	server := fasthttp.Server{
		Handler:               handler,
		NoDefaultServerHeader: true,
		NoDefaultContentType:  true,
		LazyRequestTime:       true,
	}
	return server.ListenAndServe(address)
}

// replay returns a handler that repeats the response to a GET of url.
func replay(url string) (fasthttp.RequestHandler, error) {
	response, err := http.Get(url)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err := errors.Join(err, checkStatus(response.StatusCode, body)); err != nil {
		return nil, err
	}
	var headers [][2][]byte
	for name, values := range response.Header {
		if name != fasthttp.HeaderDate && name != fasthttp.HeaderContentLength {
			headers = append(headers, [2][]byte{[]byte(name), []byte(values[0])})
		}
	}
	return func(ctx *fasthttp.RequestCtx) {
		for _, h := range headers {
			ctx.Response.Header.SetCanonical(h[0], h[1])
		}
		ctx.Response.SetBody(body)
	}, nil
}

func (r *runner) startHelper(args ...string) (*process.Node, error) {
	dir, err := r.newDir(args[0])
	if err != nil {
		return nil, err
	}
	m := process.Other(dir, "helper", r.Helper[0], slices.Concat(r.Helper[1:], args)...)
	r.own(m)
	return m, m.Start()
}

// startBareServer starts a server that repeats the response to url.
func (r *runner) startBareServer(ctx context.Context, url string) (t Target, err error) {
	listen, err := process.FreeURL()
	if err != nil {
		return t, err
	}
	address := strings.TrimPrefix(listen, "http://")
	m, err := r.startHelper("bare", address, url)
	if err != nil {
		return t, err
	}
	t = Target{Name: "bare HTTP", Addresses: []string{address}, PIDs: []int{m.PID()}}
	return t, poll(ctx, func() (bool, error) { return t.tryWrite(ctx, 0) == nil, m.Unexpected() })
}

// startIdleWatches starts processes that watch count keys, numbered from first. It does not wait for them.
func (r *runner) startIdleWatches(t Target, first, count int) error {
	for i := 0; i < count; i += watchesPerHelper {
		if _, err := r.startHelper("watch", t.Addresses[0], strconv.Itoa(first+i),
			strconv.Itoa(min(count-i, watchesPerHelper))); err != nil {
			return err
		}
	}
	return nil
}
