package migrate

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"holdfast/internal/client"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Plan describes what importing a [File] would do to a cluster.
type Plan struct {
	// Writes is the part of the file that differs from the cluster.
	Writes *File
	// Created and Changed list the keys of Writes.
	Created, Changed []string
	// Unchanged counts the other keys of the file, and Others the v3 keys under the prefix that only the cluster has.
	Unchanged, Others int
}

// Compare reads the keys of f from a cluster, which requires only the permission to read them.
func (f *File) Compare(ctx context.Context, c *client.Client) (*Plan, error) {
	p := &Plan{Writes: &File{Version: f.Version, Prefix: f.Prefix, Leases: f.Leases, modRevisions: map[Text]int64{}}}
	for _, n := range f.V2 {
		if err := p.compareNode(ctx, c, n); err != nil {
			return nil, err
		}
	}
	if len(f.V3) == 0 {
		return p, nil
	}

	wanted := make(map[Text]FileKey, len(f.V3))
	for _, kv := range f.V3 {
		wanted[kv.Key] = kv
	}
	isEqual := map[Text]bool{}   // of the keys that exist
	attached := map[int64]bool{} // the leases that have one of their keys in the cluster too
	err := listV3(ctx, c, string(f.Prefix), func(existing *mvccpb.KeyValue) {
		kv, ok := wanted[Text(existing.Key)]
		if !ok {
			p.Others++
			return
		}
		p.Writes.modRevisions[kv.Key] = existing.ModRevision
		isEqual[kv.Key] = kv.Value == Text(existing.Value) && kv.Lease == existing.Lease
		if kv.Lease != 0 && kv.Lease == existing.Lease {
			attached[kv.Lease] = true
		}
	})
	if err != nil {
		return nil, err
	}
	if p.Writes.liveLeases, err = f.findLiveLeases(ctx, c, attached); err != nil {
		return nil, err
	}
	for _, kv := range f.V3 {
		equal, exists := isEqual[kv.Key]
		getsNewLease := kv.Lease != 0 && !p.Writes.liveLeases[kv.Lease]
		if p.add(kv.Key, exists, equal && !getsNewLease) {
			p.Writes.V3 = append(p.Writes.V3, kv)
		}
	}
	return p, nil
}

// findLiveLeases returns the attached leases that have the same TTL in the cluster as in the file. Such a lease is still
// in use by its application, or was granted by an interrupted import. Its other keys must join it, or they would no longer
// be renewed and revoked together.
func (f *File) findLiveLeases(ctx context.Context, c *client.Client, attached map[int64]bool) (map[int64]bool, error) {
	live := map[int64]bool{}
	for id := range attached {
		var current pb.LeaseTimeToLiveResponse
		if err := c.ReadV3(ctx, "lease/timetolive", &pb.LeaseTimeToLiveRequest{ID: id}, &current); err != nil {
			return nil, err
		}
		live[id] = current.GrantedTTL == f.Leases[id]
	}
	return live, nil
}

func (p *Plan) compareNode(ctx context.Context, c *client.Client, n FileNode) error {
	key := string(n.Key)
	if n.Dir {
		key += "/" // a permission such as "/app/*" covers /app/ but not /app
	}
	result, err := c.GetKey(ctx, key, url.Values{"quorum": {"true"}})
	if err != nil && !isMissing(err) {
		return err
	}
	existing := result.Node
	sameKey := !existing.Dir && existing.Value == string(n.Value) && n.TTL == 0 && existing.Expiration == ""
	equal := (n.Dir && existing.Dir) || (!n.Dir && sameKey) // an existing directory is always kept
	if p.add(n.Key, err == nil, equal) {
		p.Writes.V2 = append(p.Writes.V2, n)
	}
	return nil
}

// add counts a key, and reports whether it must be written.
func (p *Plan) add(key Text, exists, equal bool) bool {
	switch {
	case !exists:
		p.Created = append(p.Created, string(key))
	case !equal:
		p.Changed = append(p.Changed, string(key))
	default:
		p.Unchanged++
		return false
	}
	return true
}

// listV3 calls visit for the keys that start with prefix. Each page is read at its own revision.
func listV3(ctx context.Context, c *client.Client, prefix string, visit func(*mvccpb.KeyValue)) error {
	request := new(pb.RangeRequest)
	request.Key, request.RangeEnd = client.PrefixRange(prefix)
	return c.RangeV3(ctx, request, func(page *pb.RangeResponse) {
		for _, kv := range page.Kvs {
			visit(kv)
		}
	})
}

// String describes the plan in a few lines.
func (p *Plan) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "Keys to create: %d", len(p.Created))
	if len(p.Created) > 0 {
		fmt.Fprintf(&text, " (%s)", formatNames(p.Created))
	}
	fmt.Fprintf(&text, "\nKeys to overwrite: %d", len(p.Changed))
	if len(p.Changed) > 0 {
		fmt.Fprintf(&text, " (%s)", formatNames(p.Changed))
	}
	fmt.Fprintf(&text, "\nKeys that are already equal: %d", p.Unchanged)
	if p.Others > 0 {
		fmt.Fprintf(&text, "\nOther v3 keys under the prefix, which are kept: %d", p.Others)
	}
	return text.String()
}
