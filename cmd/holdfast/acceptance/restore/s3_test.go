//go:build gate

package restore

import (
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

const (
	bucket = "backups"
	// One in errorPeriod requests fails with status 500. One in cutPeriod succeeds, but its response is truncated.
	errorPeriod = 23
	cutPeriod   = 31
	// cutAfter is the number of response bytes sent before truncation.
	cutAfter = 100_000
)

// s3Service is an S3 service behind a fault-injecting proxy.
type s3Service struct {
	URL     string
	backend *s3mem.Backend
	next    http.Handler
	server  *http.Server
	stall   time.Duration

	mu       sync.Mutex
	requests int
	stalls   map[string]bool // methods for which a request has been stalled
	hooks    []hook
}

// hook is called before the first request that matches a method and a path substring.
type hook struct {
	method, path string
	do           func()
}

func startService(stall time.Duration) (*s3Service, error) {
	s := &s3Service{backend: s3mem.New(), stall: stall, stalls: map[string]bool{}}
	if err := s.backend.CreateBucket(bucket); err != nil {
		return nil, err
	}
	s.next = gofakes3.New(s.backend).Server()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	// The server would log truncated responses.
	s.URL, s.server = "http://"+listener.Addr().String(), &http.Server{Handler: s, ErrorLog: log.New(io.Discard, "", 0)}
	// Returns on Close.
	go func() { _ = s.server.Serve(listener) }()
	return s, nil
}

// env returns the environment for a member that uses the service.
func (s *s3Service) env() []string {
	return []string{
		"AWS_ENDPOINT_URL=" + s.URL, "AWS_REGION=us-east-1", "AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=secret",
	}
}

// on calls do once, before the next matching request. That request is not executed.
func (s *s3Service) on(method, path string, do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hooks = append(s.hooks, hook{method: method, path: path, do: do})
}

// chooseFault selects the fault for a request.
func (s *s3Service) chooseFault(r *http.Request) (number int, stalls bool, do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests++
	for i, x := range s.hooks {
		if x.method == r.Method && strings.Contains(r.URL.Path, x.path) {
			s.hooks = append(s.hooks[:i], s.hooks[i+1:]...)
			return s.requests, false, x.do
		}
	}
	if strings.Contains(r.URL.Path, "shard-") && !s.stalls[r.Method] && (r.Method != http.MethodGet || s.has(r.URL.Path)) {
		s.stalls[r.Method] = true
		return s.requests, true, nil
	}
	return s.requests, false, nil
}

// ServeHTTP implements http.Handler.
func (s *s3Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	number, stalls, do := s.chooseFault(r)
	switch {
	case do != nil:
		do()
		panic(http.ErrAbortHandler)
	case stalls:
		_, _ = io.Copy(io.Discard, r.Body) // the server detects a disconnect only after reading the body
		select {
		case <-r.Context().Done():
		case <-time.After(s.stall):
		}
		panic(http.ErrAbortHandler)
	case number%errorPeriod == 0:
		w.WriteHeader(http.StatusInternalServerError)
		_, _ = io.WriteString(w, "<Error><Code>InternalError</Code></Error>") // the client may have disconnected
	case number%cutPeriod == 0:
		s.next.ServeHTTP(&truncatingWriter{ResponseWriter: w, left: cutAfter}, r)
		panic(http.ErrAbortHandler)
	default:
		s.next.ServeHTTP(w, r)
	}
}

// truncatingWriter drops the rest of a response.
type truncatingWriter struct {
	http.ResponseWriter
	left int
}

// Write implements io.Writer.
func (c *truncatingWriter) Write(p []byte) (int, error) {
	c.left -= len(p)
	if c.left < 0 {
		panic(http.ErrAbortHandler)
	}
	return c.ResponseWriter.Write(p)
}

// files returns the names of all objects under prefix, with the prefix removed.
func (s *s3Service) files(prefix string) (names []string, err error) {
	list, err := s.backend.ListBucket(bucket, &gofakes3.Prefix{HasPrefix: true, Prefix: prefix}, gofakes3.ListBucketPage{})
	if err != nil {
		return nil, err
	}
	for _, o := range list.Contents {
		names = append(names, strings.TrimPrefix(o.Key, prefix))
	}
	return names, nil
}

func (s *s3Service) has(urlPath string) bool {
	_, err := s.backend.HeadObject(bucket, strings.TrimPrefix(urlPath, "/"+bucket+"/"))
	return err == nil
}

func (s *s3Service) read(name string) ([]byte, error) {
	o, err := s.backend.GetObject(bucket, name, nil)
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(o.Contents)
	return content, errors.Join(err, o.Contents.Close())
}
