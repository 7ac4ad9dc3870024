package script

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// client sends requests with fixed options. Each verb uses its own client, so that it never inherits a connection
// to a process that has been killed.
type client struct {
	transport *http.Transport
	header    http.Header
	user      string // USER:PASSWORD, or empty
	body      string
	sent      atomic.Int64
}

func newClient(user string) *client {
	return &client{transport: &http.Transport{MaxIdleConnsPerHost: 1024}, header: http.Header{}, user: user}
}

// open sends a request with the path exactly as written, even if it is invalid, and follows 301 redirects.
func (c *client) open(ctx context.Context, method, rawURL string) (*http.Response, error) {
	const maxRedirects = 3
	host, path, _ := strings.Cut(strings.TrimPrefix(rawURL, "http://"), "/")
	path = "/" + path
	for range maxRedirects {
		request, err := http.NewRequestWithContext(ctx, method, "http://"+host, strings.NewReader(c.body))
		if err != nil {
			return nil, err
		}
		request.URL = &url.URL{Scheme: "http", Host: host, Opaque: path}
		request.Header = c.header.Clone()
		if name, password, ok := strings.Cut(c.user, ":"); ok {
			request.SetBasicAuth(name, strings.ReplaceAll(password, "%n", strconv.FormatInt(c.sent.Add(1), 10)))
		}
		response, err := c.transport.RoundTrip(request)
		if err != nil || response.StatusCode != http.StatusMovedPermanently {
			return response, err
		}
		path = response.Header.Get("Location")
		_ = response.Body.Close()
	}
	return nil, errors.New("too many redirects")
}

func (c *client) fetch(ctx context.Context, method, rawURL string) (status int, body []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	response, err := c.open(ctx, method, rawURL)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(response.Body); err != nil {
		return 0, nil, err
	}
	return response.StatusCode, body, nil
}

// httpCall is a parsed "http" command.
type httpCall struct {
	*client
	status        *regexp.Regexp
	output        string
	leaveOpen     bool
	copies, conns int
}

func (s *state) http(args []string) error {
	c := &httpCall{client: newClient("")}
	defer c.transport.CloseIdleConnections()
	flags := flag.NewFlagSet("http", flag.ContinueOnError)
	flags.StringVar(&c.user, "u", "", "")
	flags.StringVar(&c.body, "d", "", "")
	flags.StringVar(&c.output, "o", "", "")
	flags.BoolVar(&c.leaveOpen, "open", false, "")
	flags.IntVar(&c.copies, "n", 0, "")
	flags.IntVar(&c.conns, "c", 1, "")
	flags.Func("H", "", func(header string) error {
		name, value, _ := strings.Cut(header, ":")
		c.header.Set(name, strings.TrimSpace(value))
		return nil
	})
	flags.Func("from", "", func(ip string) error {
		c.transport.DialContext = (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}).DialContext
		return nil
	})
	if err := flags.Parse(args); err != nil || flags.NArg() != 3 {
		s.ts.Fatalf("usage: http [OPTION...] METHOD URL STATUS")
	}
	if file, ok := strings.CutPrefix(c.body, "@"); ok {
		c.body = s.ts.ReadFile(file)
	}
	if c.body != "" && c.header.Get("Content-Type") == "" {
		c.header.Set("Content-Type", "application/json")
	}
	c.status = s.pattern("^(?:" + flags.Arg(2) + ")$")
	for _, target := range s.alternatives(flags.Arg(1)) {
		for _, method := range s.alternatives(flags.Arg(0)) {
			if c.copies > 0 {
				s.flood(c, method, s.resolve(target))
			} else if err := s.request(c, method, s.resolve(target)); err != nil {
				return fmt.Errorf("%s %s: %w", method, target, err)
			}
		}
	}
	return nil
}

// alternatives expands {A,B} and {@FILE}.
func (s *state) alternatives(word string) (all []string) {
	prefix, rest, ok := strings.Cut(word, "{")
	if !ok {
		return []string{word}
	}
	list, suffix, _ := strings.Cut(rest, "}")
	choices := strings.Split(list, ",")
	if file, ok := strings.CutPrefix(list, "@"); ok {
		choices = strings.Fields(s.ts.ReadFile(file))
	}
	for _, choice := range choices {
		all = append(all, s.alternatives(prefix+choice+suffix)...)
	}
	return all
}

// resolve replaces a node name at the start of a URL with the node's address.
func (s *state) resolve(target string) string {
	if strings.HasPrefix(target, "http://") {
		return target
	}
	host, path, _ := strings.Cut(target, "/")
	if name, port, ok := strings.Cut(host, ":"); ok {
		return "http://" + s.node(name).Host + ":" + port + "/" + path
	}
	return s.node(host).ClientURL + "/" + path
}

// request sends one request and records the response.
func (s *state) request(c *httpCall, method, rawURL string) error {
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	response, err := c.open(ctx, method, rawURL)
	if err != nil {
		cancel()
		return err
	}
	read := func() (string, error) {
		defer cancel()
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		return string(body), err
	}
	if !c.status.MatchString(strconv.Itoa(response.StatusCode)) {
		if response.ContentLength < 0 {
			cancel() // the body may be an endless watch
		}
		body, _ := read()
		return fmt.Errorf("unexpected status %d: %.500s", response.StatusCode, body)
	}
	if c.leaveOpen {
		s.pending = append(s.pending, read)
		return nil
	}
	body, err := read()
	if err != nil {
		return err
	}
	var head strings.Builder
	head.WriteString(response.Status + "\n")
	s.ts.Check(response.Header.WriteSubset(&head, map[string]bool{"Date": true}))
	if c.output == "" {
		s.stdout += body
		s.stderr = s.stderr + strings.ReplaceAll(head.String(), "\r", "")
		return nil
	}
	if decompress([]byte(body)) != nil {
		s.compressed++
		s.appendFile(fmt.Sprintf("%s.%d.compressed", c.output, s.compressed), body)
		body = ""
	}
	s.appendFile(c.output, head.String()+body+"\n")
	return nil
}

func (s *state) appendFile(name, text string) {
	f, err := os.OpenFile(s.ts.MkAbs(name), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	s.ts.Check(err)
	_, err = f.WriteString(text)
	s.ts.Check(errors.Join(err, f.Close()))
}

// flood sends many copies of a request in the background.
func (s *state) flood(c *httpCall, method, rawURL string) {
	var (
		started atomic.Int64
		workers sync.WaitGroup
		mu      sync.Mutex
		counts  = map[string]int{}
	)
	for range c.conns {
		workers.Go(func() {
			for started.Add(1) <= int64(c.copies) {
				status, _, _ := c.fetch(s.ctx, method, rawURL) // a failure counts as status 000
				mu.Lock()
				counts[fmt.Sprintf("%03d", status)]++
				mu.Unlock()
			}
			c.transport.CloseIdleConnections()
		})
	}
	s.background.Go(workers.Wait)
	s.pending = append(s.pending, func() (output string, err error) {
		workers.Wait()
		for _, status := range slices.Sorted(maps.Keys(counts)) {
			output += fmt.Sprintln(counts[status], status)
			if !c.status.MatchString(status) {
				err = fmt.Errorf("%s %s: unexpected status %s", method, rawURL, status)
			}
		}
		return output, err
	})
}

func (s *state) drain([]string) (all error) {
	if len(s.pending) == 0 {
		s.ts.Fatalf("drain: no background requests")
	}
	for _, finish := range s.pending {
		output, err := finish()
		s.stdout += output
		all = errors.Join(all, err)
	}
	s.pending = nil
	return all
}
