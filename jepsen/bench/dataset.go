package bench

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	// objectDir is the directory of the keys of a dataset.
	objectDir = "registry"
	// putsPerTxn and bulkCallers are the batch size and the concurrency of bulk writes.
	putsPerTxn  = 50
	bulkCallers = 4
	// updateCallers is the concurrency of single updates.
	updateCallers = 64
)

func objectKey(n int) []byte { return fmt.Appendf(nil, "%s/object-%08d", objectDir, n) }

// valueSizes is a uniform distribution of value sizes in bytes.
type valueSizes struct{ min, max int }

var (
	smallValues      = valueSizes{min: 256, max: 256}
	kubernetesValues = valueSizes{min: 2000, max: 8000}
)

// total returns the expected size of count values in bytes.
func (v valueSizes) total(count int) int64 { return int64(count) * int64(v.min+v.max) / 2 }

// random returns a value that does not compress. The caller must not modify it.
func (v valueSizes) random() []byte {
	size := v.min + rand.IntN(v.max-v.min+1)
	start := rand.IntN(len(randomBytes()) - size)
	return randomBytes()[start : start+size]
}

var randomBytes = sync.OnceValue(func() []byte {
	data := make([]byte, 4<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails
	return data
})

// A dataset is a fixed set of objects in a v3 store. Writes cycle through the objects in a random order, so that as
// many writes as there are objects change each object exactly once.
type dataset struct {
	target    Target
	values    valueSizes
	order     []int    // the object numbers in the order of writing
	writes    int      // the number of writes so far
	revisions []uint64 // the mod revision of each object
	// retained is the revision at the last call of retain or compact. The store must not compact it on its own.
	retained int64
	// compacted is the revision of the last compaction, or 0.
	compacted int64
}

// newDataset creates objects through the leader of s.
func newDataset(ctx context.Context, s *store, objects int, values valueSizes) (*dataset, error) {
	leader, _, err := s.roles(ctx)
	if err != nil {
		return nil, err
	}
	d := &dataset{
		target:    s.target(leader),
		values:    values,
		order:     rand.New(rand.NewPCG(0, 0)).Perm(objects),
		revisions: make([]uint64, objects),
	}
	if err := d.overwrite(ctx, objects); err != nil {
		return nil, fmt.Errorf("create objects: %w", err)
	}
	return d, d.retain(ctx)
}

// startWithData starts a single member with a dataset for each side.
func (r *runner) startWithData(ctx context.Context, objects int, values valueSizes) ([]*store, []*dataset, error) {
	r.liveBytes = values.total(objects)
	stores, err := r.startAll(ctx, 1)
	if err != nil {
		return nil, nil, err
	}
	datasets := make([]*dataset, len(stores))
	err = alternate(stores, 1, func(s *store, _ int) (err error) {
		datasets[s.side], err = newDataset(ctx, s, objects, values)
		return err
	})
	return stores, datasets, err
}

// next returns the objects for the next count writes. They are distinct unless count exceeds the number of objects.
func (d *dataset) next(count int) []int {
	objects := make([]int, count)
	for i := range objects {
		objects[i] = d.order[(d.writes+i)%len(d.order)]
	}
	d.writes += count
	return objects
}

// overwrite writes count distinct objects in large transactions.
func (d *dataset) overwrite(ctx context.Context, count int) error {
	batches := slices.Collect(slices.Chunk(d.next(count), putsPerTxn))
	return d.target.callEach(ctx, bulkCallers, len(batches), 0, func(s *grpcSession, n int) error {
		txn := &pb.TxnRequest{}
		for _, object := range batches[n] {
			put := &pb.PutRequest{Key: objectKey(object), Value: d.values.random()}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		response, err := s.kv.Txn(ctx, txn)
		if err != nil {
			return err
		}
		for _, object := range batches[n] {
			d.revisions[object] = uint64(response.Header.Revision)
		}
		return nil
	})
}

// update changes count distinct objects with Kubernetes' update transaction, and returns the latencies. rate is in
// updates per second, or 0 for no limit.
func (d *dataset) update(ctx context.Context, count, rate int) ([]time.Duration, error) {
	objects := d.next(count)
	latencies := make([]time.Duration, count)
	err := d.target.callEach(ctx, updateCallers, count, rate, func(s *grpcSession, n int) error {
		object := objects[n]
		start := time.Now()
		revision, swapped, err := s.swap(objectKey(object), d.values.random(), d.revisions[object])
		if err != nil {
			return fmt.Errorf("update: %w", err)
		}
		if !swapped {
			return fmt.Errorf("%s has mod revision %d; want %d", objectKey(object), revision, d.revisions[object])
		}
		latencies[n] = time.Since(start)
		d.revisions[object] = revision
		return nil
	})
	return latencies, err
}

// list reads a quarter of the objects in pages, as Kubernetes lists one resource. Revision 0 is the current revision.
func (d *dataset) list(ctx context.Context, revision int64) error {
	want := len(d.order) / 4
	request := &pb.RangeRequest{Key: objectKey(0), RangeEnd: objectKey(want), Limit: pageKeys, Revision: revision}
	return d.target.callV3(ctx, func(s *grpcSession) error {
		listed := 0
		for {
			page, err := s.kv.Range(ctx, request)
			if err != nil {
				return fmt.Errorf("list: %w", err)
			}
			listed += len(page.Kvs)
			if !page.More {
				break
			}
			request.Key = append(page.Kvs[len(page.Kvs)-1].Key, 0)
			request.Revision = cmp.Or(request.Revision, page.Header.Revision)
		}
		if listed != want {
			return fmt.Errorf("a list returned %d objects; want %d", listed, want)
		}
		return nil
	})
}

// retain sets d.retained to the current revision.
func (d *dataset) retain(ctx context.Context) error {
	return d.target.callV3(ctx, func(s *grpcSession) error {
		response, err := s.kv.Range(ctx, &pb.RangeRequest{Key: objectKey(0)})
		d.retained = response.GetHeader().GetRevision()
		return err
	})
}

// compact discards the history before the previous call, as Kubernetes does. It fails if the store has compacted
// more than the previous call did.
func (d *dataset) compact(ctx context.Context) error {
	oldest := cmp.Or(d.compacted, d.retained)
	revision := d.retained
	d.compacted = revision
	if err := d.retain(ctx); err != nil {
		return err
	}
	return d.target.callV3(ctx, func(s *grpcSession) error {
		if _, err := s.kv.Range(ctx, &pb.RangeRequest{Key: objectKey(0), Revision: oldest}); err != nil {
			return fmt.Errorf("read revision %d, which the client has not compacted: %w", oldest, err)
		}
		_, err := s.kv.Compact(ctx, &pb.CompactionRequest{Revision: revision, Physical: true})
		return err
	})
}
