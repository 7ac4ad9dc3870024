package subtree

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"holdfast/internal/client"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/repair"
	"holdfast/kernel/tree"
	"holdfast/node/changes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// These errors are wrapped if the client lacks a permission in one of the key spaces, or if its API is turned off.
var (
	ErrNoV2Access = errors.New("cannot access the selected v2 keys")
	ErrNoV3Access = errors.New("cannot access the selected v3 keys")
)

// Plan is what importing a [File] would do to a cluster.
type Plan struct {
	Preview *changes.Preview
	Rule    repair.Rule

	writes []write // directories precede their contents
}

// write is a step of an import.
type write struct {
	repair.Step
	// modified is the v2 index or the v3 revision of the version to replace, or 0 if the key must not exist.
	modified int64
	ttl      int64 // as in FileNode
	created  int64 // as in FileKey
}

// comparison holds what [File.Compare] has read from the cluster.
type comparison struct {
	client *client.Client
	writes []write                 // not planned yet
	dirs   map[string]*client.Node // nil for a directory that is missing, or that the client may not read
	// obstacle is as in [changes.Preview]. leasedObstacle applies only if the keys with a TTL are included.
	obstacle, leasedObstacle string
}

// Compare reads the keys of f from a cluster, and plans their import. It requires only the permission to read them.
// includeLeased is as in [repair.Rule], and is implied if the cluster is empty. lister specifies what the preview shows.
func (f *File) Compare(ctx context.Context, c *client.Client, includeLeased bool, lister changes.Lister) (*Plan, error) {
	found := &comparison{client: c, dirs: map[string]*client.Node{}}
	if err := found.readNodes(ctx, f.V2); err != nil {
		return nil, accessError(ErrNoV2Access, err)
	}
	revision, err := found.readKeys(ctx, f)
	if err != nil {
		return nil, accessError(ErrNoV3Access, err)
	}
	if !includeLeased {
		if includeLeased, err = found.clusterIsEmpty(ctx); err != nil {
			return nil, err
		}
	}
	usage, historyBytes, err := readUsage(ctx, c)
	if err != nil {
		return nil, err
	}

	rule := repair.Rule{IncludeLeased: includeLeased, NewCluster: revision == 1, Protected: changes.IsProgramState}
	plan := &Plan{Preview: changes.NewPreview(lister), Rule: rule}
	for _, w := range found.writes {
		w.Step = plan.Rule.Plan(w.Step)
		plan.Preview.Add(w.Step)
		if w.Action.Writes() {
			plan.writes = append(plan.writes, w)
		}
	}
	plan.Preview.Finish(usage, historyBytes, 0)
	if plan.Preview.SkipsAll {
		return plan, nil
	}
	plan.Preview.Obstacle = cmp.Or(found.obstacle, plan.Preview.Obstacle)
	if includeLeased {
		plan.Preview.Obstacle = cmp.Or(found.leasedObstacle, plan.Preview.Obstacle)
	}
	return plan, nil
}

// readNodes adds a write for each v2 node.
func (c *comparison) readNodes(ctx context.Context, nodes []FileNode) error {
	savedTTLs := map[string]int64{} // of the directories, including what they inherit
	for _, n := range nodes {
		path := string(n.Key)
		expiringDir, err := c.expiringAncestor(ctx, path)
		if err != nil {
			return err
		}
		ttl := cmp.Or(n.TTL, savedTTLs[tree.Parent(path)])
		expires := ttl > 0
		if n.Dir {
			savedTTLs[path] = ttl
		}
		if expiringDir != "" && !expires {
			c.leasedObstacle = fmt.Sprintf("the imported keys would expire with the existing directory %.200q", expiringDir)
		}

		w := write{Step: repair.Step{Key: path, V2: true}, ttl: n.TTL}
		if c.dirs[tree.Parent(path)] != nil && expiringDir == "" {
			w.ttl = ttl // the directory that the node would expire with is kept, and has no TTL
		}
		w.To = &repair.Version{Value: string(n.Value), Dir: n.Dir, Expires: expires || expiringDir != ""}
		current, err := c.readNode(ctx, path, n.Dir)
		if err != nil {
			return err
		}
		if current != nil {
			w.From = &repair.Version{Value: current.Value, Dir: current.Dir, Expires: current.Expiration != "" || expiringDir != ""}
			w.modified = int64(current.ModifiedIndex)
		}
		if current != nil && current.Dir && n.Dir {
			w.To = w.From // the directory is kept, because its TTL also applies to keys that are not in the file
		}
		c.writes = append(c.writes, w)
	}
	return nil
}

// readNode returns a v2 node, or nil if it does not exist. A node of the other kind is an obstacle.
func (c *comparison) readNode(ctx context.Context, path string, wantDir bool) (*client.Node, error) {
	key := path
	if wantDir {
		key += "/" // a permission such as "/app/*" covers /app/ but not /app
	}
	result, err := c.client.GetKey(ctx, key, url.Values{"quorum": {"true"}})
	if hasCode(err, kernel.CodeKeyNotFound, kernel.CodeNotDir) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if result.Node.Dir != wantDir {
		c.obstacle = fmt.Sprintf("the v2 path %.200q is a key in one store, and a directory in the other", path)
	}
	result.Node.Nodes = nil
	return &result.Node, nil
}

// expiringAncestor returns a directory above a path that has a TTL in the cluster, or "". It skips the directories that
// the client may not read.
func (c *comparison) expiringAncestor(ctx context.Context, path string) (string, error) {
	for path = tree.Parent(path); path != "/"; path = tree.Parent(path) {
		dir, known := c.dirs[path]
		if !known {
			var err error
			if dir, err = c.readNode(ctx, path, true); err != nil && !hasCode(err, kernel.CodeUnauthorized) {
				return "", err
			}
			c.dirs[path] = dir
		}
		if dir != nil && dir.Expiration != "" {
			return path, nil
		}
	}
	return "", nil
}

// readKeys adds a write for each v3 key, and returns the cluster's revision, or 0 if there are no such keys.
func (c *comparison) readKeys(ctx context.Context, f *File) (revision int64, _ error) {
	if len(f.V3) == 0 {
		return 0, nil
	}
	positions := make(map[string]int, len(f.V3))
	missing := map[int64]bool{0: false} // by lease
	for _, kv := range f.V3 {
		if _, known := missing[kv.Lease]; !known {
			// Any user can grant a lease with any ID, so the TTL must match too.
			var current pb.LeaseTimeToLiveResponse
			if err := c.client.ReadV3(ctx, "lease/timetolive", &pb.LeaseTimeToLiveRequest{ID: kv.Lease}, &current); err != nil {
				return 0, err
			}
			missing[kv.Lease] = current.GrantedTTL != f.Leases[kv.Lease]
		}
		to := &repair.Version{Value: string(kv.Value), Lease: kv.Lease, LeaseMissing: missing[kv.Lease], LeaseTTL: f.Leases[kv.Lease]}
		positions[string(kv.Key)] = len(c.writes)
		c.writes = append(c.writes, write{Step: repair.Step{Key: string(kv.Key), To: to}, created: kv.Created})
	}

	request := new(pb.RangeRequest)
	request.Key, request.RangeEnd = client.PrefixRange(string(f.Prefix))
	if len(f.V3) == 1 { // the client may have permission for only this key
		request = &pb.RangeRequest{Key: []byte(f.V3[0].Key)}
	}
	err := c.client.RangeV3(ctx, request, func(page *pb.RangeResponse) {
		revision = page.Header.GetRevision()
		for _, kv := range page.Kvs {
			if i, ok := positions[string(kv.Key)]; ok {
				c.writes[i].From = &repair.Version{Value: string(kv.Value), Lease: kv.Lease}
				c.writes[i].modified = kv.ModRevision
			}
		}
	})
	return revision, err
}

// clusterIsEmpty reports whether the cluster has no keys and no leases, as far as the client may see all of them.
func (c *comparison) clusterIsEmpty(ctx context.Context) (bool, error) {
	if slices.ContainsFunc(c.writes, func(w write) bool { return w.From != nil }) {
		return false, nil // this includes hidden keys, which a listing omits
	}
	var keys pb.RangeResponse
	var leases pb.LeaseLeasesResponse
	var root client.Result
	err := c.client.ReadV3(ctx, "kv/range", &pb.RangeRequest{Key: []byte(mvcc.All.Key), RangeEnd: []byte(mvcc.All.End), CountOnly: true}, &keys)
	if err == nil && keys.Count == 0 {
		err = c.client.ReadV3(ctx, "lease/leases", new(pb.LeaseLeasesRequest), &leases)
	}
	if err == nil && keys.Count == 0 {
		root, err = c.client.GetKey(ctx, "/", url.Values{"quorum": {"true"}})
		if client.IsTurnedOff(err) { // no program can be using v2 keys there
			err = nil
		}
	}
	if isInaccessible(err) {
		return false, nil
	}
	return keys.Count == 0 && len(leases.Leases) == 0 && len(root.Node.Nodes) == 0, err
}

// readUsage returns the sizes of the store and its v3 history, or zeros for a guest, who may not read them.
func readUsage(ctx context.Context, c *client.Client) (_ kernel.Usage, historyBytes int64, _ error) {
	response, err := c.Get(ctx, "/v2/quota", nil)
	if isDenial(err) {
		return kernel.Usage{}, 0, nil
	}
	if err != nil {
		return kernel.Usage{}, 0, err
	}
	var quota struct {
		Size     int64 `json:"size_bytes"`
		Quota    int64 `json:"quota_bytes"`
		Capacity int64 `json:"capacity_bytes"`
		Memory   int64 `json:"memory_capacity_bytes"`
		History  int64 `json:"v3_history_bytes"`
	}
	if err := json.Unmarshal(response.Body, &quota); err != nil {
		return kernel.Usage{}, 0, fmt.Errorf("read the quota: %w", err)
	}
	return kernel.Usage{Size: quota.Size, Quota: quota.Quota, Capacity: quota.Capacity, Memory: quota.Memory}, quota.History, nil
}

// accessError adds ErrNoV2Access or ErrNoV3Access to an error that has this meaning.
func accessError(noAccess, err error) error {
	if isInaccessible(err) {
		return fmt.Errorf("%w: %w", noAccess, err)
	}
	return err
}

func isInaccessible(err error) bool {
	if storeErr, ok := errors.AsType[*client.StoreError](err); ok && storeErr.Code != 0 {
		return hasCode(err, kernel.CodeUnauthorized) // other v2 errors have status 403 too
	}
	return isDenial(err) || client.IsTurnedOff(err)
}

func isDenial(err error) bool {
	status := client.StatusOf(err)
	return status == http.StatusUnauthorized || status == http.StatusForbidden || errors.Is(err, rpctypes.ErrUserEmpty)
}

// hasCode reports whether err is a v2 error with one of the given codes.
func hasCode(err error, codes ...kernel.Code) bool {
	storeErr, rejected := errors.AsType[*client.StoreError](err)
	return rejected && slices.Contains(codes, kernel.Code(storeErr.Code))
}
