//go:build wasip1

package main

import (
	"context"
	"fmt"
	"net"
	"time"

	"holdfast/httpd/daemon"
	"holdfast/jepsen"
	"holdfast/node"
	"holdfast/sim/internal/note"
	"holdfast/transport"

	"github.com/valyala/fasthttp"
)

// drillTimeout bounds each step of a drill.
const drillTimeout = 10 * time.Second

// server is a running node of a drill.
type server struct {
	*node.Node
	ip      string
	network transport.Network
	open    chan struct{} // receives a value once the client port is open
	stop    func()        // returns after the node has stopped
}

// configure returns the settings of a node that does not report to the simulator.
func (d *drill) configure(name, ip string) *node.Config {
	knobs, err := note.ParseKnobs(d.knobs)
	must("configure "+name, err)
	cfg := configure(name, ip, knobs, d.memory.Host(ip))
	cfg.Replica.Observer = nil
	return cfg
}

// start starts a node and waits until its client port is open. adjust, if not nil, changes its settings.
func (d *drill) start(name, ip string, adjust func(*node.Config)) *server {
	s := d.launch(name, ip, adjust, func(err error) { must("run "+name, err) })
	<-s.open
	return s
}

// launch is like start, but does not wait. It calls exited when the node has stopped or failed to start.
func (d *drill) launch(name, ip string, adjust func(*node.Config), exited func(error)) *server {
	cfg := d.configure(name, ip)
	if adjust != nil {
		adjust(cfg)
	}
	ctx, cancel := context.WithCancel(context.Background())
	open, stopped := make(chan struct{}, 2), make(chan struct{})
	s := &server{Node: node.New(*cfg), ip: ip, network: cfg.Network, open: open, stop: func() { cancel(); <-stopped }}
	run := daemon.RunConfig{
		Node:    s.Node,
		Waiting: func() { open <- struct{}{} },
		Started: func(*node.Member) { open <- struct{}{} },
	}
	go func() {
		defer close(stopped)
		exited(serveUntil(ctx, ip, *cfg, run))
	}()
	return s
}

// await polls until a condition holds, and exits after drillTimeout.
func await(step string, holds func() bool) { awaitWithin(drillTimeout, step, holds) }

func awaitWithin(timeout time.Duration, step string, holds func() bool) {
	for until := time.Now().Add(timeout); !holds(); time.Sleep(drillTimeout / 100) {
		if time.Now().After(until) {
			must(step, fmt.Errorf("not done after %v", timeout))
		}
	}
}

// awaitReady waits until s is a voter that serves requests, and returns s.
func (s *server) awaitReady() *server {
	await("start the member at "+s.ip, func() bool {
		return s.Member() != nil && s.Member().IsVoter() && s.Member().Status().Ready
	})
	s.Member().AwaitProgress()
	return s
}

// request sends a request as root, which must succeed, and returns the response body.
func (s *server) request(method, uri string, body []byte) []byte {
	status, response := s.send(method, uri, body)
	if status >= fasthttp.StatusMultipleChoices {
		must(method+" "+uri, fmt.Errorf("status %d: %s", status, response))
	}
	return response
}

// send sends a request as root. It retries after status 503, because a table restore may still be in progress.
func (s *server) send(method, uri string, body []byte) (status int, response []byte) {
	await(method+" "+uri, func() bool {
		var err error
		status, response, err = s.sendOnce(method, uri, body, drillTimeout)
		must(method+" "+uri, err)
		return status != fasthttp.StatusServiceUnavailable
	})
	return status, response
}

// sendOnce sends a request as root, without retries.
func (s *server) sendOnce(method, uri string, body []byte, timeout time.Duration) (status int, response []byte, err error) {
	return s.sendAs(jepsen.Root, method, uri, body, timeout)
}

// sendAs is like sendOnce for any user. An empty user is a guest.
func (s *server) sendAs(user, method, uri string, body []byte, timeout time.Duration) (status int, response []byte, err error) {
	var req fasthttp.Request
	var resp fasthttp.Response
	req.SetRequestURI("http://" + s.ip + ":2379" + uri)
	req.Header.SetMethod(method)
	if user != "" {
		req.Header.Set("Authorization", jepsen.Authorization(user))
	}
	req.Header.SetContentType("application/json")
	req.SetBody(body)
	req.SetConnectionClose()
	client := fasthttp.Client{
		Dial: func(addr string) (net.Conn, error) { return s.network.Dial(context.Background(), addr) },
	}
	err = client.DoTimeout(&req, &resp, timeout)
	return resp.StatusCode(), resp.Body(), err
}
