// Package compare sends the same random requests to Holdfast and etcd, over gRPC and through the JSON gateway,
// and compares the responses.
package compare

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"holdfast/jepsen/external/etcd37"
)

var (
	sequences = flag.Uint64("sequences", 2000, "number of request sequences")
	firstSeed = flag.Uint64("seed", 0, "seed of the first sequence (default: random)")
	members   = flag.Int("members", 1, "size of the cluster under test; requests go to a follower if there is one")
)

const (
	// sequencesPerPair is the number of sequences after which the servers are replaced. Only the first sequence of a
	// pair starts with a store that was never compacted.
	sequencesPerPair = 100
	stepsPerSequence = 40
	sequenceTimeout  = 30 * time.Second
)

func TestResponsesMatchEtcd(t *testing.T) {
	t.Setenv("GOTMPDIR", "/dev/shm") // for the data directories, so that syncs are free
	t.Run("gRPC", func(t *testing.T) { runSequences(t, false) })
	t.Run("gateway", func(t *testing.T) { runSequences(t, true) })
}

func runSequences(t *testing.T, useGateway bool) {
	t.Parallel() // each sends one request at a time, which occupies one CPU
	first := *firstSeed
	if first == 0 {
		first = rand.Uint64N(1e9)
	}
	outcomes := map[string]int{}
	for seed, end := first, first+*sequences; seed < end; seed += sequencesPerPair {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			cluster := etcd37.Start(t, *members)
			member := cluster.Members[0]
			if *members > 1 {
				var err error
				member, err = cluster.Follower(t.Context())
				require.NoError(t, err)
			}
			p := &pair{t: t, useGateway: useGateway, outcomes: outcomes}
			p.etcd = connect(t, etcd37.StartReference(t), useGateway)
			p.tested = connect(t, member, useGateway)
			p.etcd.reference = true
			p.revision = 1
			for i := range min(sequencesPerPair, end-seed) {
				p.run(seed + i)
			}
		})
	}
	for _, outcome := range slices.Sorted(maps.Keys(outcomes)) {
		t.Logf("%7d %s", outcomes[outcome], outcome)
	}
}

// pair runs sequences on two servers that are in the same state.
type pair struct {
	generator
	t            *testing.T
	etcd, tested *server
	useGateway   bool
	outcomes     map[string]int // the number of compared responses, by call and error
	replacements []int64        // the revisions of the requests for which mayReplaceKeys is true

	// The following fields belong to the current sequence.
	seed    uint64
	history []proto.Message
	watches map[int64]*pb.WatchCreateRequest // the open watches, by ID
}

// run runs one sequence, and leaves the servers without keys, leases and history.
func (p *pair) run(seed uint64) {
	ctx, cancel := context.WithTimeout(p.t.Context(), sequenceTimeout)
	defer cancel()
	require.NoError(p.t, p.etcd.begin(ctx))
	require.NoError(p.t, p.tested.begin(ctx))
	p.seed = seed
	p.Rand = rand.New(rand.NewPCG(seed, 0))
	p.history = nil
	p.watches = map[int64]*pb.WatchCreateRequest{}

	if !p.oneIn(4) {
		for _, id := range leases[p.IntN(2):] {
			p.send(&pb.LeaseGrantRequest{ID: id, TTL: longTTL})
		}
		fill := &pb.TxnRequest{}
		for _, i := range p.Perm(len(keys))[p.IntN(4):] {
			fill.Success = append(fill.Success, putOp(keys[i], []byte(pick(&p.generator, values...))))
		}
		p.send(fill)
	}
	for range stepsPerSequence {
		p.step()
	}
	for _, lease := range p.send(&pb.LeaseLeasesRequest{}).(*pb.LeaseLeasesResponse).Leases {
		p.send(&pb.LeaseRevokeRequest{ID: lease.ID})
	}
	p.send(&pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, PrevKv: true})
	p.compareEvents()
	p.watches = nil
	p.compact(&pb.CompactionRequest{Revision: p.revision})
}

func (p *pair) step() {
	g := &p.generator
	lease := pick(g, append(leases, 0)...)
	switch n := g.IntN(100); {
	case g.oneIn(500):
		p.send(g.large())
	case n < 16:
		p.send(g.rangeRequest())
	case n < 22:
		r := g.rangeRequest()
		p.call("RangeStream", rangeStreamFor(r), r)
	case n < 42:
		p.send(g.put())
	case n < 47:
		p.send(g.deleteRange())
	case n < 75:
		txn := g.txn(2)
		p.send(txn)
		if mayReplaceKeys(txn) {
			p.replacements = append(p.replacements, p.revision)
		}
	case n < 78:
		p.compact(&pb.CompactionRequest{Revision: g.recentRevision(), Physical: g.oneIn(8)})
	case n < 81:
		p.send(g.grant())
	case n < 82:
		p.call("LeaseGrant", (*server).grantAndRevoke, &pb.LeaseGrantRequest{TTL: pick[int64](g, -1, 0, 1, 2, 3, longTTL)})
	case n < 84:
		p.send(&pb.LeaseRevokeRequest{ID: lease})
	case n < 87:
		p.send(&pb.LeaseTimeToLiveRequest{ID: lease, Keys: !g.oneIn(4)})
	case n < 89:
		p.send(&pb.LeaseKeepAliveRequest{ID: lease})
	case n < 98:
		p.createWatch(g.watch())
	default:
		id := g.watchID()
		if p.watches[id] != nil {
			p.compareEvents()
		}
		p.send(&pb.WatchCancelRequest{WatchId: id})
		delete(p.watches, id)
	}
}

func (p *pair) compact(r *pb.CompactionRequest) {
	if slices.Contains(p.replacements, r.Revision) {
		return
	}
	p.compareEvents()       // otherwise, timing decides whether a watch is canceled
	clear(p.tested.mirrors) // a mirror without events may still be behind
	if p.send(r) != nil {
		p.compacted = r.Revision
	}
}

func (p *pair) createWatch(r *pb.WatchCreateRequest) {
	created := p.send(r).(*pb.WatchResponse)
	id := created.WatchId
	if p.useGateway {
		p.call("Watch, gateway",
			func(s *server, _ proto.Message) (proto.Message, error) { return s.createMirror(id, r) }, r)
	}
	switch {
	case created.Canceled:
	case r.StartRevision > 0 && r.StartRevision < p.compacted:
		if p.useGateway {
			p.call("Watch, gateway, compacted",
				func(s *server, _ proto.Message) (proto.Message, error) { return s.mirrors[id].receive(nil) }, r)
		}
		p.call("Watch, compacted",
			func(s *server, _ proto.Message) (proto.Message, error) { return s.receiveCompacted() }, r)
	default:
		p.watches[id] = r
	}
}

// compareEvents compares the events that the open watches have received.
func (p *pair) compareEvents() {
	if len(p.watches) == 0 {
		return
	}
	// A new revision distinguishes the progress notification from earlier ones. It also must not precede any watch.
	needed := p.revision + 1
	for _, w := range p.watches {
		needed = max(needed, w.StartRevision)
	}
	for p.revision < needed {
		p.send(&pb.PutRequest{Key: []byte(pick(&p.generator, keys...))})
	}
	p.call("WatchProgress", func(s *server, _ proto.Message) (proto.Message, error) { return s.catchUp(needed) },
		&pb.WatchProgressRequest{})
	for _, id := range slices.Sorted(maps.Keys(p.watches)) {
		all := p.call("Watch, events",
			func(s *server, _ proto.Message) (proto.Message, error) { return s.events(id), nil }, p.watches[id])
		n := len(all.(*pb.WatchResponse).Events)
		p.outcomes["events"] += n
		if p.tested.mirrors[id] != nil {
			p.call("Watch, gateway, events",
				func(s *server, _ proto.Message) (proto.Message, error) { return s.mirroredEvents(id, n) }, p.watches[id])
		}
	}
	require.Empty(p.t, p.tested.pending, "events for watches that are not open")
}

func (p *pair) send(request proto.Message) proto.Message {
	return p.call(strings.TrimSuffix(string(proto.MessageName(request).Name()), "Request"), (*server).send, request)
}

// call performs a call on both servers, and fails the test if the results differ. It returns etcd's response, or nil
// after an error.
func (p *pair) call(
	name string, do func(*server, proto.Message) (proto.Message, error), request proto.Message,
) proto.Message {
	p.history = append(p.history, request)
	got, gotErr := do(p.tested, request)
	if p.mayReject(request, gotErr) {
		p.outcomes[name+": not compared"]++
		return nil
	}
	want, wantErr := do(p.etcd, forReference(request))
	if p.repeatsEmptyCompaction(request, wantErr) {
		return nil
	}
	if wantErr == nil && gotErr == nil {
		normalize(want)
		normalize(got)
		p.align(request, want, got)
	}
	if fmt.Sprint(wantErr) != fmt.Sprint(gotErr) || wantErr == nil && !proto.Equal(want, got) {
		for _, earlier := range p.history {
			p.t.Logf("%s %s", proto.MessageName(earlier).Name(), describe(earlier, nil))
		}
		p.t.Fatalf("sequence %d, revision %d, compacted %d: %s differs\nrequest: %s\n   etcd: %s\n tested: %s",
			p.seed, p.revision, p.compacted, name, describe(request, nil), describe(want, wantErr), describe(got, gotErr))
	}
	if wantErr != nil {
		message, _, _ := strings.Cut(status.Convert(wantErr).Message(), " (") // without sizes
		p.outcomes[name+": "+message]++
		return nil
	}
	if r, ok := want.(*pb.WatchResponse); ok && r.CancelReason != "" {
		name += ": " + r.CancelReason
	}
	p.outcomes[name]++
	if r, ok := want.(interface{ GetHeader() *pb.ResponseHeader }); ok {
		p.revision = max(p.revision, r.GetHeader().GetRevision())
	}
	return want
}

func describe(m proto.Message, err error) string {
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("{%.4000s}", prototext.MarshalOptions{}.Format(m))
}
