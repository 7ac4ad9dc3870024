package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"holdfast/internal/client"
	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node/bulk"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// fileVersion is the version of the export file format.
const fileVersion = 1

// ErrConflict means that an import has left some keys unchanged, because another client wrote them in the meantime.
var ErrConflict = errors.New("keys that changed during the import were not overwritten")

// File is an exported subtree. docs/migration.md describes its JSON format.
type File struct {
	Version int `json:"version"`
	// Prefix is the path of the v2 subtree, and the prefix of the v3 keys.
	Prefix Text       `json:"prefix"`
	V2     []FileNode `json:"v2,omitempty"`
	V3     []FileKey  `json:"v3,omitempty"`
	// Leases maps the ID of each lease used in V3 to its granted TTL in seconds.
	Leases map[int64]int64 `json:"leases,omitempty"`

	// liveLeases is the set of leases that the cluster already has; see [File.findLiveLeases].
	liveLeases map[int64]bool
	// modRevisions holds the revisions of the v3 keys that [File.Compare] has found. It is nil without a comparison.
	modRevisions map[Text]int64
}

// FileNode is a v2 key or directory. A directory precedes its contents.
type FileNode struct {
	Key   Text `json:"key"`
	Value Text `json:"value,omitempty"`
	Dir   bool `json:"dir,omitempty"`
	// TTL is the remaining time in seconds, or 0 if the node does not expire.
	TTL int64 `json:"ttl,omitempty"`
}

// FileKey is a v3 key.
type FileKey struct {
	Key   Text  `json:"key"`
	Value Text  `json:"value"`
	Lease int64 `json:"lease,omitempty,string"`
}

// Text is a key or a value. It is encoded as a JSON string if it is valid UTF-8, and as {"base64": "..."} otherwise.
type Text string

type binaryText struct {
	Base64 []byte `json:"base64"`
}

// MarshalJSON implements json.Marshaler.
func (t Text) MarshalJSON() ([]byte, error) {
	if utf8.ValidString(string(t)) {
		return json.Marshal(string(t))
	}
	return json.Marshal(binaryText{Base64: []byte(t)})
}

// UnmarshalJSON implements json.Unmarshaler.
func (t *Text) UnmarshalJSON(data []byte) error {
	var binary binaryText
	if json.Unmarshal(data, &binary) != nil || binary.Base64 == nil {
		return json.Unmarshal(data, (*string)(t))
	}
	*t = Text(binary.Base64)
	return nil
}

// Export returns the v2 subtree at prefix, and the v3 keys that start with it.
func Export(view *kernel.View, prefix string) *File {
	f := &File{Version: fileVersion, Prefix: Text(prefix), Leases: map[int64]int64{}}
	subtree := contents(view, prefix)
	for _, n := range subtree.Nodes {
		node := FileNode{Key: Text(n.Path), Value: Text(n.Value), Dir: n.Dir}
		if n.Deadline != 0 {
			node.TTL = max(view.Clock.TTLSeconds(n.Deadline), 1)
		}
		f.V2 = append(f.V2, node)
	}
	for _, kv := range subtree.Keys {
		f.V3 = append(f.V3, FileKey{Key: Text(kv.Key), Value: Text(kv.Value), Lease: kv.Lease})
		if l, ok := view.V3.Leases.Get(kv.Lease); ok {
			f.Leases[l.ID] = l.TTL
		}
	}
	return f
}

// Select discards the v2 data unless v2 is set, and the v3 data unless v3 is set.
func (f *File) Select(v2, v3 bool) {
	if !v2 {
		f.V2 = nil
	}
	if !v3 {
		f.V3 = nil
		f.Leases = nil
	}
}

// Narrow discards the keys that [Export] would not return for a prefix.
func (f *File) Narrow(prefix string) {
	dir := client.CleanKey(prefix)
	f.Prefix = max(f.Prefix, Text(prefix)) // if any keys remain, this is the longer one
	f.V2 = slices.DeleteFunc(f.V2, func(n FileNode) bool { return string(n.Key) != dir && !tree.Below(string(n.Key), dir) })
	f.V3 = slices.DeleteFunc(f.V3, func(kv FileKey) bool { return !strings.HasPrefix(string(kv.Key), prefix) })
}

// String returns a summary of the number of keys in f.
func (f *File) String() string {
	return fmt.Sprintf("%d v2 keys and directories and %d v3 keys", len(f.V2), len(f.V3))
}

// ReadFile decodes an export file and checks that all of its keys are under its prefix.
func ReadFile(r io.Reader) (*File, error) {
	f := new(File)
	decoder := json.NewDecoder(r)
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(f); err != nil {
		return nil, err
	}
	if f.Version != fileVersion || decoder.More() {
		return nil, fmt.Errorf("expected one JSON object with \"version\": %d", fileVersion)
	}
	dir := client.CleanKey(string(f.Prefix))
	for _, n := range f.V2 {
		key := string(n.Key)
		validKey := key != "/" && tree.ValidPath(key)
		inPrefix := validKey && (key == dir || tree.Below(key, dir))
		if !inPrefix || n.TTL < 0 {
			return nil, fmt.Errorf("v2 key %.200q is invalid or outside the prefix %q", key, f.Prefix)
		}
	}
	for _, kv := range f.V3 {
		inPrefix := kv.Key != "" && strings.HasPrefix(string(kv.Key), string(f.Prefix))
		_, leaseListed := f.Leases[kv.Lease]
		leaseMissing := kv.Lease != 0 && !leaseListed
		if !inPrefix || leaseMissing {
			return nil, fmt.Errorf("v3 key %.200q is outside the prefix %q, or its lease is missing", kv.Key, f.Prefix)
		}
	}
	return f, nil
}

// ExpiringDirectory returns the path of a directory that has a TTL in the cluster but not in the file, and that would
// delete v2 keys of the file when it expires. It returns "" if there is none. It skips directories that the client may
// not read.
func (f *File) ExpiringDirectory(ctx context.Context, c *client.Client) (string, error) {
	skip := map[string]bool{"/": true}
	for _, n := range f.V2 {
		dir := string(n.Key)
		if n.TTL > 0 {
			skip[dir] = true
		}
		if !n.Dir || n.TTL > 0 {
			dir = path.Dir(dir)
		}
		for ; !skip[dir]; dir = path.Dir(dir) {
			skip[dir] = true
			existing, err := c.GetKey(ctx, dir+"/", nil)
			if err != nil && !isMissing(err) && !hasCode(err, kernel.CodeUnauthorized) {
				return "", err
			}
			if existing.Node.Dir && existing.Node.Expiration != "" {
				return dir, nil
			}
		}
	}
	return "", nil
}

func isMissing(err error) bool { return hasCode(err, kernel.CodeKeyNotFound, kernel.CodeNotDir) }

// hasCode reports whether err is a v2 error with one of the given codes.
func hasCode(err error, codes ...kernel.Code) bool {
	storeErr, rejected := errors.AsType[*client.StoreError](err)
	return rejected && slices.Contains(codes, kernel.Code(storeErr.Code))
}

// Write stores the keys in a cluster, overwriting existing ones. It is not atomic, but it is safe to retry. It counts
// its progress in written. If f is the result of [File.Compare], v3 keys that have changed since are left as they are,
// and the error wraps ErrConflict.
func (f *File) Write(ctx context.Context, c *client.Client, written *atomic.Int64) error {
	for _, n := range f.V2 {
		if err := n.write(ctx, c); err != nil {
			return fmt.Errorf("v2 key %.200q: %w", n.Key, err)
		}
		written.Add(1)
	}
	return f.writeV3(ctx, c, written)
}

// writeV3 stores the v3 keys in batches, and grants each lease before its first use.
func (f *File) writeV3(ctx context.Context, c *client.Client, written *atomic.Int64) error {
	writes := make([]bulk.Write, len(f.V3))
	for i, kv := range f.V3 {
		writes[i] = bulk.Write{Key: string(kv.Key), Value: string(kv.Value), Lease: kv.Lease, IfModRevision: f.modRevisions[kv.Key]}
	}
	leases := grantedLeases{}
	conflicts, err := bulk.Apply(writes, func(batch []bulk.Write) error {
		err := f.commit(ctx, c, batch, leases)
		if err == nil {
			written.Add(int64(len(batch)))
		}
		return err
	})
	if err != nil {
		return err
	}
	for id, lease := range leases {
		if err := checkLease(ctx, c, lease); err != nil {
			return fmt.Errorf("lease %d: %w", id, err)
		}
	}
	if len(conflicts) > 0 {
		return fmt.Errorf("%w: %s", ErrConflict, formatNames(conflicts))
	}
	return nil
}

// grantedLeases maps the lease IDs of a file to the leases in the cluster.
type grantedLeases map[int64]*pb.LeaseGrantResponse

// commit implements [bulk.Commit]. It adds the leases that the batch needs to leases.
func (f *File) commit(ctx context.Context, c *client.Client, batch []bulk.Write, leases grantedLeases) error {
	var txn pb.TxnRequest
	for _, w := range batch {
		if w.Lease != 0 && leases[w.Lease] == nil {
			lease, err := f.grantLease(ctx, c, w.Lease)
			if err != nil {
				return fmt.Errorf("lease %d: %w", w.Lease, err)
			}
			leases[w.Lease] = lease
		}
		if f.modRevisions != nil {
			unchanged := &pb.Compare_ModRevision{ModRevision: w.IfModRevision}
			txn.Compare = append(txn.Compare, &pb.Compare{Key: []byte(w.Key), Target: pb.Compare_MOD, TargetUnion: unchanged})
		}
		put := &pb.PutRequest{Key: []byte(w.Key), Value: []byte(w.Value), Lease: leases[w.Lease].GetID()}
		txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	}

	var response pb.TxnResponse
	err := c.WriteV3(ctx, "kv/txn", &txn, &response)
	switch {
	case errors.Is(err, rpctypes.ErrTooManyOps), errors.Is(err, rpctypes.ErrRequestTooLarge):
		return fmt.Errorf("%w: %w", bulk.ErrTooLarge, err)
	case err == nil && !response.Succeeded:
		return bulk.ErrConflict
	}
	return err
}

// grantLease grants one of the file's leases. It keeps the ID unless that is in use. An existing lease is reused only
// if it is in f.liveLeases, because any user could have created a lease with that ID.
func (f *File) grantLease(ctx context.Context, c *client.Client, id int64) (*pb.LeaseGrantResponse, error) {
	if f.liveLeases[id] {
		return &pb.LeaseGrantResponse{ID: id, TTL: f.Leases[id]}, nil
	}
	granted := new(pb.LeaseGrantResponse)
	err := c.WriteV3(ctx, "lease/grant", &pb.LeaseGrantRequest{ID: id, TTL: f.Leases[id]}, granted)
	if errors.Is(err, rpctypes.ErrLeaseExist) {
		err = c.WriteV3(ctx, "lease/grant", &pb.LeaseGrantRequest{TTL: f.Leases[id]}, granted)
	}
	return granted, err
}

// checkLease fails if a lease was replaced by one with a different TTL, which any user can do until it has keys. A
// lease that has expired is not an error.
func checkLease(ctx context.Context, c *client.Client, granted *pb.LeaseGrantResponse) error {
	var current pb.LeaseTimeToLiveResponse
	if err := c.ReadV3(ctx, "lease/timetolive", &pb.LeaseTimeToLiveRequest{ID: granted.ID}, &current); err != nil {
		return err
	}
	if exists := current.GrantedTTL != 0; exists && current.GrantedTTL != granted.TTL {
		return fmt.Errorf("another client has changed its TTL from %d to %d seconds", granted.TTL, current.GrantedTTL)
	}
	return nil
}

// write stores the key or directory in a cluster.
func (n *FileNode) write(ctx context.Context, c *client.Client) error {
	form := url.Values{"value": {string(n.Value)}}
	if n.Dir {
		form = url.Values{"dir": {"true"}}
	}
	if n.TTL > 0 {
		form.Set("ttl", strconv.FormatInt(n.TTL, 10))
	}
	_, err := c.WriteKey(ctx, http.MethodPut, string(n.Key), nil, form)
	if n.Dir && hasCode(err, kernel.CodeNotFile) {
		return nil // keep the existing directory, because its TTL also applies to keys that are not in the file
	}
	return err
}
