//go:build linux

package hostile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"holdfast/jepsen/process"
)

const (
	// operationInterval is the time between two operations of the same kind.
	operationInterval = 25 * time.Millisecond
	// operationTimeout is a member's default request timeout.
	operationTimeout = 7 * time.Second
	// writtenBytes is the size of a typical Kubernetes object.
	writtenBytes = 5000
)

// bystanderIP is the source address of the v3 bystander.
var bystanderIP = net.IPv4(127, 0, 0, 3)

// operations lists what the v3 bystander does, in the order of the table's columns.
var operations = []struct {
	name string
	do   func(*v3Bystander, context.Context) error
}{
	{name: "write", do: (*v3Bystander).write},
	{name: "list", do: (*v3Bystander).list},
	{name: "watch", do: (*v3Bystander).watch},
	{name: "keepalive", do: (*v3Bystander).keepAlive},
}

// A v3Bystander is another user, whose gRPC calls must succeed during an attack. It does not retry.
type v3Bystander struct {
	address string
	channel *grpc.ClientConn

	mu        sync.Mutex
	latencies map[string][]time.Duration // by operation, including failed ones
	failures  int
	firstErr  error
}

// startV3Bystander connects to a member and starts the operations. Each runs at least once. stop waits for those that
// are in progress, after which the bystander's results may be read.
func startV3Bystander(ctx context.Context, address, token string) (b *v3Bystander, stop func() error, err error) {
	b = &v3Bystander{address: address, latencies: map[string][]time.Duration{}}
	b.channel, err = connectGRPC(bystanderIP, address)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(ctx, "token", token))
	idle, err := b.openWatch(ctx, "app/idle")
	if err != nil {
		cancel()
		return nil, nil, errors.Join(fmt.Errorf("open a watch: %w", err), b.channel.Close())
	}

	var running sync.WaitGroup
	running.Go(func() {
		// The key never changes, so any response is a cancellation.
		response, err := idle.Recv()
		if ctx.Err() == nil {
			b.fail(fmt.Errorf("idle watch: %w", cmp.Or(err, fmt.Errorf("unexpected response: %v", response))))
		}
	})
	running.Go(func() {
		// Operations start on schedule even if earlier ones are still waiting. Otherwise, a stall would count only once.
		for more := true; more; more = process.Sleep(ctx, operationInterval) {
			for _, o := range operations {
				running.Go(func() { b.measure(context.WithoutCancel(ctx), o.name, o.do) })
			}
		}
	})
	stop = func() error {
		cancel()
		running.Wait()
		return b.channel.Close()
	}
	return b, stop, nil
}

func (b *v3Bystander) measure(ctx context.Context, name string, do func(*v3Bystander, context.Context) error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	start := time.Now()
	err := do(b, ctx)
	latency := time.Since(start)
	if err != nil {
		b.fail(fmt.Errorf("%s: %w", name, err))
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.latencies[name] = append(b.latencies[name], latency)
}

func (b *v3Bystander) fail(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failures++
	b.firstErr = cmp.Or(b.firstErr, err)
}

// p99 returns the 99th percentile of the latencies of each operation.
func (b *v3Bystander) p99() map[string]time.Duration {
	result := map[string]time.Duration{}
	for name, latencies := range b.latencies {
		slices.Sort(latencies)
		result[name] = latencies[len(latencies)*99/100]
	}
	return result
}

func (b *v3Bystander) write(ctx context.Context) error {
	_, err := pb.NewKVClient(b.channel).Put(ctx, &pb.PutRequest{Key: []byte("app/written"), Value: filler(writtenBytes)})
	return err
}

// list uses a new connection, to check that the member still accepts them.
func (b *v3Bystander) list(ctx context.Context) error {
	channel, err := connectGRPC(bystanderIP, b.address)
	if err != nil {
		return err
	}
	defer channel.Close()
	request := &pb.RangeRequest{Key: []byte("app/listed/"), RangeEnd: []byte("app/listed0")}
	response, err := pb.NewKVClient(channel).Range(ctx, request)
	if err == nil && len(response.Kvs) != listedKeys {
		return fmt.Errorf("got %d keys, want %d", len(response.Kvs), listedKeys)
	}
	return err
}

// watch creates a watch, writes its key, and waits for an event.
func (b *v3Bystander) watch(ctx context.Context) error {
	const key = "app/watched"
	stream, err := b.openWatch(ctx, key)
	if err != nil {
		return err
	}
	if _, err := pb.NewKVClient(b.channel).Put(ctx, &pb.PutRequest{Key: []byte(key)}); err != nil {
		return err
	}
	response, err := stream.Recv()
	if err == nil && len(response.Events) == 0 {
		return fmt.Errorf("got no event: %v", response)
	}
	return err
}

// openWatch returns a stream once its watch has been created.
func (b *v3Bystander) openWatch(ctx context.Context, key string) (pb.Watch_WatchClient, error) {
	stream, err := pb.NewWatchClient(b.channel).Watch(ctx)
	if err != nil {
		return nil, err
	}
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(key)}}
	sendErr := stream.Send(&pb.WatchRequest{RequestUnion: create})
	response, err := stream.Recv() // returns the status if the stream has ended
	if err := cmp.Or(err, sendErr); err != nil {
		return nil, err
	}
	if !response.Created || response.Canceled {
		return nil, fmt.Errorf("the watch was not created: %v", response)
	}
	return stream, nil
}

func (b *v3Bystander) keepAlive(ctx context.Context) error {
	stream, err := pb.NewLeaseClient(b.channel).LeaseKeepAlive(ctx)
	if err != nil {
		return err
	}
	sendErr := stream.Send(&pb.LeaseKeepAliveRequest{ID: bystanderLease})
	response, err := stream.Recv() // returns the status if the stream has ended
	if err := cmp.Or(err, sendErr); err != nil {
		return err
	}
	if response.TTL <= 0 {
		return errors.New("the lease has expired")
	}
	return nil
}
