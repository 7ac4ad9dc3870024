package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"holdfast/cmd/holdfast/internal/etcdfile"
	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

const (
	// pageKeys is the number of keys per request. It is large, because etcd counts all remaining keys for every page.
	// safePageKeys is used after a request fails. It keeps a page of maximum-size values below gRPC's 2 GiB limit.
	pageKeys     = 10_000
	safePageKeys = 200
	// leaseRequests is the number of concurrent requests for TTLs.
	leaseRequests = 32
	// attempts and retryPause let an operation survive an expired token, a compaction or an election.
	attempts   = 3
	retryPause = time.Second
)

// allKeys selects every key if it is both the start and the end of a range.
var allKeys = []byte(mvcc.Unbounded)

// deniedErrors lists the errors that a retry with the same credentials cannot fix.
var deniedErrors = []error{rpctypes.ErrAuthFailed, rpctypes.ErrPermissionDenied, rpctypes.ErrUserEmpty}

// v3Source maintains a copy of the v3 keys. It uses gRPC, because etcd's JSON gateway can be disabled, and does not
// support users from client certificates.
type v3Source struct {
	cfg      Config
	conn     *grpc.ClientConn
	progress *rate.Sometimes
	token    string
	pageKeys int64
	keys     map[string]*mvcc.KeyValue // nil if a full listing is required
	revision int64                     // the revision that keys reflects
}

// retry calls do with an authenticated context, and retries a limited number of times on failure.
func (s *v3Source) retry(ctx context.Context, do func(context.Context) error) (err error) {
	for attempt := 1; ; attempt++ {
		err = rpctypes.Error(s.withToken(ctx, do))
		denied := slices.Contains(deniedErrors, err)
		if err == nil || denied || attempt == attempts {
			return err
		}
		s.token = "" // it may have expired
		select {
		case <-ctx.Done():
			return err
		case <-time.After(retryPause):
		}
	}
}

// withToken logs in if necessary, and calls do with a context that carries the token.
func (s *v3Source) withToken(ctx context.Context, do func(context.Context) error) error {
	if err := s.authenticate(ctx); err != nil {
		return err
	}
	if s.token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, s.token)
	}
	return do(ctx)
}

// authenticate logs in, unless there is no user or the source already has a token.
func (s *v3Source) authenticate(ctx context.Context) error {
	if s.cfg.User == "" || s.token != "" {
		return nil
	}
	response, err := call(ctx, s, pb.NewAuthClient(s.conn).Authenticate, &pb.AuthenticateRequest{
		Name:     s.cfg.User,
		Password: s.cfg.Password,
	})
	if errors.Is(rpctypes.Error(err), rpctypes.ErrAuthNotEnabled) { // the credentials may be meant for v2
		s.cfg.User = ""
		err = nil
	}
	s.token = response.GetToken()
	return err
}

// call invokes a gRPC method with the configured request timeout.
func call[Q, R any](
	ctx context.Context, s *v3Source, method func(context.Context, Q, ...grpc.CallOption) (R, error), request Q,
) (R, error) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	return method(ctx, request)
}

// copyAllKeys replaces the copy with the keys at the current revision.
func (s *v3Source) copyAllKeys(ctx context.Context) error {
	keys := map[string]*mvcc.KeyValue{}
	request := &pb.RangeRequest{Key: allKeys, RangeEnd: allKeys, Limit: s.pageKeys}
	for {
		page, err := call(ctx, s, pb.NewKVClient(s.conn).Range, request)
		if err != nil {
			if !errors.Is(rpctypes.Error(err), rpctypes.ErrCompacted) {
				s.pageKeys = safePageKeys // the page may have been too large
			}
			return err
		}
		// Read all pages at the revision of the first.
		request.Revision = cmp.Or(request.Revision, page.GetHeader().GetRevision())
		for _, kv := range page.Kvs {
			keys[string(kv.Key)] = etcdfile.KeyValue(kv)
			request.Key = append(kv.Key, 0) // the next page starts right after this key
		}
		if !page.More {
			s.keys = keys
			s.revision = request.Revision
			return nil
		}
		total := int64(len(keys)-len(page.Kvs)) + page.Count // Count excludes the earlier pages
		s.progress.Do(func() { s.cfg.Logf("Read %d of %d v3 keys.", len(keys), total) })
	}
}

// catchUp updates the copy to the current revision. It uses a watch if the history is still available.
func (s *v3Source) catchUp(ctx context.Context) error {
	if s.keys == nil {
		return s.copyAllKeys(ctx)
	}
	response, err := call(ctx, s, pb.NewKVClient(s.conn).Range, &pb.RangeRequest{Key: allKeys, CountOnly: true})
	if err != nil {
		return err
	}
	current := response.GetHeader().GetRevision()
	if current == s.revision {
		return nil
	}
	if current > s.revision { // otherwise the source was restored
		if err := s.applyEventsUntil(ctx, current); !errors.Is(err, rpctypes.ErrCompacted) {
			return err
		}
	}
	s.cfg.Logf("The source no longer has revision %d; reading all v3 keys again.", s.revision)
	s.keys = nil
	return s.copyAllKeys(ctx)
}

// applyEventsUntil applies events until the copy reaches revision until. Every revision has an event, because all keys
// are watched.
func (s *v3Source) applyEventsUntil(ctx context.Context, until int64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stall := time.AfterFunc(s.cfg.Timeout, cancel)
	defer stall.Stop()
	stream, err := pb.NewWatchClient(s.conn).Watch(ctx)
	if err != nil {
		return err
	}
	// Repeat the last revision, because etcd 3.4 loses a deletion at a compacted start revision.
	create := &pb.WatchCreateRequest{Key: allKeys, RangeEnd: allKeys, StartRevision: s.revision}
	// Recv returns the cause of an error.
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	for s.revision < until {
		response, err := stream.Recv()
		switch {
		case err != nil:
			return err
		case response.CompactRevision != 0:
			return rpctypes.ErrCompacted
		case response.Canceled:
			return fmt.Errorf("the watch was canceled: %s", response.CancelReason)
		}
		for _, e := range response.Events {
			switch {
			case e.Kv.ModRevision > s.revision+1: // a compaction has overtaken the watch
				s.keys = nil
				return rpctypes.ErrCompacted
			case e.Type == mvccpb.Event_DELETE:
				delete(s.keys, string(e.Kv.Key))
			default:
				s.keys[string(e.Kv.Key)] = etcdfile.KeyValue(e.Kv)
			}
			s.revision = e.Kv.ModRevision
			stall.Reset(s.cfg.Timeout)
		}
	}
	return nil
}

func (s *v3Source) sortedKeys() []*mvcc.KeyValue {
	return slices.SortedFunc(maps.Values(s.keys), func(a, b *mvcc.KeyValue) int { return cmp.Compare(a.Key, b.Key) })
}

// read updates the copy and stores its keys, leases and revision in c.
func (s *v3Source) read(ctx context.Context, c *Copy) error {
	if err := s.catchUp(ctx); err != nil {
		return err
	}
	api := pb.NewLeaseClient(s.conn)
	list, err := call(ctx, s, api.LeaseLeases, new(pb.LeaseLeasesRequest))
	if err != nil {
		return err
	}
	ids := map[int64]bool{}
	for _, l := range list.Leases {
		ids[l.ID] = true
	}
	for _, kv := range s.keys {
		ids[kv.Lease] = true // if the lease has just expired, it expires again on the target and deletes the key
	}
	delete(ids, 0) // 0 means no lease
	c.Keys = s.sortedKeys()
	c.Revision = s.revision
	c.Leases = make([]lease.Lease, len(ids))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(leaseRequests)
	for i, id := range slices.Sorted(maps.Keys(ids)) {
		group.Go(func() error {
			l, err := call(ctx, s, api.LeaseTimeToLive, &pb.LeaseTimeToLiveRequest{ID: id})
			// etcd rounds down, and a lease must not expire early.
			seconds := min(max(l.GetTTL()+1, 0), l.GetGrantedTTL()+1, clustertime.MaxTTLSeconds)
			c.Leases[i] = lease.Lease{
				ID:       id,
				TTL:      max(l.GetGrantedTTL(), lease.MinTTL),
				Deadline: seconds * int64(clustertime.Second),
			}
			return err
		})
	}
	return group.Wait()
}

// readAccess returns the v3 users and roles. If there are any, it fails unless v3 authentication is enabled.
func (s *v3Source) readAccess(ctx context.Context) (a *access.Access, _ error) {
	var enabled bool
	err := s.retry(ctx, func(ctx context.Context) (err error) {
		if enabled, err = s.authEnabled(ctx); err != nil {
			return err
		}
		a, err = s.listAccess(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	if !enabled && len(a.Users)+len(a.Roles) > 0 {
		return nil, errUnprotected
	}
	return a, nil
}

// authEnabled reports whether the source requires authentication for v3. It attempts a login without a name, because
// etcd 3.4 has no AuthStatus, and a client with a certificate has no token.
func (s *v3Source) authEnabled(ctx context.Context) (bool, error) {
	_, err := call(ctx, s, pb.NewAuthClient(s.conn).Authenticate, new(pb.AuthenticateRequest))
	switch err := rpctypes.Error(err); {
	case errors.Is(err, rpctypes.ErrAuthFailed):
		return true, nil
	case errors.Is(err, rpctypes.ErrAuthNotEnabled):
		return false, nil
	}
	return false, err
}

// listAccess returns the users and roles that the source lists.
func (s *v3Source) listAccess(ctx context.Context) (*access.Access, error) {
	a := new(access.Access)
	api := pb.NewAuthClient(s.conn)
	roles, err := call(ctx, s, api.RoleList, new(pb.AuthRoleListRequest))
	if err != nil {
		return nil, err
	}
	for _, name := range roles.Roles {
		if name == access.RootName { // built in
			continue
		}
		response, err := call(ctx, s, api.RoleGet, &pb.AuthRoleGetRequest{Role: name})
		if err != nil {
			return nil, err
		}
		a = a.WithRole(access.Role{Name: name, Ranges: etcdfile.RangePermissions(response.Perm)})
	}
	users, err := call(ctx, s, api.UserList, new(pb.AuthUserListRequest))
	if err != nil {
		return nil, err
	}
	for _, name := range users.Users {
		user, err := call(ctx, s, api.UserGet, &pb.AuthUserGetRequest{Name: name})
		if err != nil {
			return nil, err
		}
		a = withUserRoles(a, access.User{Name: name, Roles: user.Roles})
	}
	return a, nil
}
