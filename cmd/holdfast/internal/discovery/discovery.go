package discovery

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/httpd/client"
	"holdfast/node/cluster"
	"holdfast/node/logs"
)

const (
	requestTimeout = 5 * time.Second
	// watchTimeout bounds one watch for new members. The list is then read again, in case the connection is dead.
	watchTimeout = time.Minute
	// minPause and maxPause bound the exponential backoff between retries.
	minPause = time.Second
	maxPause = time.Minute
)

// Service is a client for one token on a discovery service. It implements cluster.Discovery.
type Service struct {
	url   *url.URL // token URL
	self  cluster.InitialMember
	parse func(string) ([]cluster.InitialMember, error)
	log   *logs.Logger
}

// New returns a Service for a token URL. self is the member to register. parse decodes the comma-separated values of
// the registered members.
func New(token *url.URL, self cluster.InitialMember, parse func(string) ([]cluster.InitialMember, error), log *logs.Logger) *Service {
	return &Service{token, self, parse, log}
}

// registered is the state stored under the token.
type registered struct {
	size    int           // expected number of members
	members []client.Node // oldest first
	index   uint64
}

func (r *registered) find(id uint64) int {
	return slices.IndexFunc(r.members, func(n client.Node) bool { return path.Base(n.Key) == formatID(id) })
}

// Registered reports whether a member with the given ID has registered.
func (s *Service) Registered(ctx context.Context, id uint64) (bool, error) {
	r, err := s.read(ctx)
	return err == nil && r.find(id) >= 0, err
}

// Join registers this member, waits until all members have registered, and returns them.
func (s *Service) Join(ctx context.Context, id uint64) ([]cluster.InitialMember, error) {
	for waitingFor := 0; ; {
		r, err := s.read(ctx)
		if err != nil {
			return nil, err
		}
		missing, own := r.size-len(r.members), r.find(id)
		switch {
		case own >= r.size, own < 0 && missing <= 0:
			return nil, s.errorf("the cluster is full: all %d members have registered; use a new token for a new cluster, or join this cluster with 'holdfast member add'", r.size)
		case missing <= 0:
			return s.decode(r.members[:r.size])
		case own < 0:
			if err := s.register(ctx, id); err != nil {
				return nil, err
			}
		case missing != waitingFor:
			waitingFor = missing
			s.log.Infof("%s: waiting for %d more of %d members", s.url, missing, r.size)
		}
		s.awaitChange(ctx, r.index)
	}
}

func (s *Service) decode(nodes []client.Node) ([]cluster.InitialMember, error) {
	values := make([]string, len(nodes))
	for i, n := range nodes {
		values[i] = n.Value
	}
	members, err := s.parse(strings.Join(values, ","))
	if err == nil && len(members) != len(nodes) { // entries with the same name were merged
		err = errors.New("a member has registered with a duplicate name")
	}
	if err != nil {
		return nil, s.errorf("%w; fix that member's configuration and use a new token", err)
	}
	return members, nil
}

// read reads the size of the cluster and the members that have registered.
func (s *Service) read(ctx context.Context) (r registered, err error) {
	size, err := s.retry(ctx, func(c *client.Client) (client.Response, error) { return c.Get(ctx, s.path("_config", "size"), nil) })
	var rejection *client.StoreError
	if errors.As(err, &rejection) && rejection.Code == 100 {
		return r, s.errorf("size key not found: the token has not been initialized; run: curl -X PUT %s -d value=3", s.url.JoinPath("_config", "size"))
	}
	if err != nil {
		return r, err
	}
	if r.size, err = strconv.Atoi(size.Node.Value); err != nil || r.size < 1 {
		return r, s.errorf("size key is bad: %.32q is not a valid cluster size; use a new token", size.Node.Value)
	}
	list, err := s.retry(ctx, func(c *client.Client) (client.Response, error) { return c.Get(ctx, s.path(), nil) })
	if err != nil {
		return r, err
	}
	r.index = list.Index
	r.members = slices.DeleteFunc(list.Node.Nodes, func(n client.Node) bool { return path.Base(n.Key) == "_config" })
	slices.SortFunc(r.members, func(a, b client.Node) int { return cmp.Compare(a.CreatedIndex, b.CreatedIndex) })
	return r, nil
}

func (s *Service) register(ctx context.Context, id uint64) error {
	var entries []string
	for _, u := range s.self.PeerURLs {
		entries = append(entries, s.self.Name+"="+u)
	}
	_, err := s.retry(ctx, func(c *client.Client) (client.Response, error) {
		return c.Write(ctx, http.MethodPut, s.path(formatID(id)), url.Values{"prevExist": {"false"}}, url.Values{"value": {strings.Join(entries, ",")}})
	})
	var rejection *client.StoreError
	if errors.As(err, &rejection) && rejection.Code == 105 {
		return nil // an earlier attempt succeeded, but its response was lost
	}
	return err
}

// awaitChange waits up to watchTimeout for a change under the token after the given index.
func (s *Service) awaitChange(ctx context.Context, index uint64) {
	c := client.ForURL(s.url, watchTimeout)
	defer c.Close()
	_, err := c.Get(ctx, s.path(), url.Values{"wait": {"true"}, "recursive": {"true"}, "waitIndex": {strconv.FormatUint(index+1, 10)}})
	if err != nil || index == 0 { // without an index, the response may be an old event
		pause(ctx, minPause)
	}
}

// retry sends a request with exponential backoff until it succeeds or fails permanently.
func (s *Service) retry(ctx context.Context, request func(*client.Client) (client.Response, error)) (result client.Result, err error) {
	c := client.ForURL(s.url, requestTimeout)
	defer c.Close()
	for wait := minPause; ; wait = min(2*wait, maxPause) {
		response, err := request(c)
		if err == nil && (json.Unmarshal(response.Body, &result) != nil || result.Action == "") {
			err = &client.ProtocolError{Endpoint: response.Endpoint, Status: response.Status}
		}
		result.Index = response.Index
		var rejection *client.StoreError
		var foreign *client.ProtocolError
		switch {
		case err == nil:
			return result, nil
		case ctx.Err() != nil:
			return result, s.errorf("%w", ctx.Err())
		case errors.As(err, &rejection) && rejection.Status/100 != 5:
			return result, s.errorf("%w; check the URL, or use a new token", err)
		case errors.As(err, &foreign) && foreign.Status/100 != 5:
			return result, s.errorf("bad discovery endpoint: %w; check the URL", err)
		}
		s.log.WarnRecurring(s.url.String(), fmt.Sprintf("%v; retrying in %v", err, wait))
		pause(ctx, wait)
	}
}

// path returns the path of a key under the token.
func (s *Service) path(names ...string) string { return s.url.JoinPath(names...).Path }

// errorf returns an error prefixed with the token URL.
func (s *Service) errorf(format string, args ...any) error {
	return fmt.Errorf("discovery: %s: "+format, append([]any{s.url}, args...)...)
}

func formatID(id uint64) string { return strconv.FormatUint(id, 16) }

func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
