//go:build linux

package campaign

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/client"
	"holdfast/jepsen/process"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	// writeInterval is the time between two writes through one member.
	writeInterval = 100 * time.Millisecond
	// keptMinutes is how long the writer's keys are kept, so that each must survive several faults.
	keptMinutes = 4
	// valueBytes exceeds the size of a packet, as most Kubernetes objects do.
	valueBytes = 1500
)

// writer is the workload of a production run. It writes new keys through every member, and checks later that each
// acknowledged key exists. It does not wait for responses, so that pauses do not depend on its timeout. The other
// workloads cannot be used, because their checkers must account for every change of the store.
type writer struct {
	*runner
	ledger  process.Ledger // the writes that are not checked yet
	checked atomic.Int64
}

func (w *writer) minute() int64 { return w.now() / int64(time.Minute) }

func minutePrefix(minute int64) string { return fmt.Sprintf("/ledger/%d/", minute) }

// run writes keys, and checks and deletes old ones, until ctx is canceled.
func (w *writer) run(ctx context.Context) error {
	var requests sync.WaitGroup
	defer requests.Wait()
	ticker := time.NewTicker(writeInterval)
	defer ticker.Stop()
	for oldest := w.minute(); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		for i := range w.members() {
			requests.Go(func() { w.put(ctx, i) })
		}
		if minute := oldest; w.minute() > minute+keptMinutes {
			requests.Go(func() { w.retire(ctx, minute) })
			oldest++
		}
	}
}

// put writes a new key through the i-th member.
func (w *writer) put(ctx context.Context, i int) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	minute := w.minute()
	key := fmt.Sprint(minutePrefix(minute), w.serial.Add(1))
	value := fmt.Sprintf("%-*s", valueBytes, key)
	request := &pb.PutRequest{Key: []byte(key), Value: []byte(value)}
	if _, err := pb.NewKVClient(w.nodes[i].conn).Put(ctx, request); err != nil {
		return // faults cause failures, which appear as pauses
	}
	w.acknowledged(storeClient, i, w.cfg.Nodes)
	w.ledger.Add(key, value)
}

// retire checks the keys of a minute and deletes them, so that the store's size levels off.
func (w *writer) retire(ctx context.Context, minute int64) {
	key, end := client.PrefixRange(minutePrefix(minute))
	err := w.check(ctx, minute)
	if err == nil {
		err = retryV3(ctx, func(ctx context.Context) error {
			request := &pb.DeleteRangeRequest{Key: key, RangeEnd: end}
			return errorOf(pb.NewKVClient(w.nodes[0].conn).DeleteRange(ctx, request))
		})
	}
	if err != nil && ctx.Err() == nil {
		w.abort("ledger", err)
	}
}

// finish checks the remaining keys, and reports the result. The members must be running.
func (w *writer) finish(ctx context.Context) {
	var err error
	for minute := int64(0); err == nil && minute <= w.minute(); minute++ {
		err = w.check(ctx, minute)
	}
	if err == nil && w.checked.Load() == 0 {
		err = errors.New("no write was acknowledged")
	}
	w.report("ledger", int(w.checked.Load()), err)
}

// check returns an error unless every member has the acknowledged keys of a minute. It waits for members that are down.
func (w *writer) check(ctx context.Context, minute int64) error {
	prefix := minutePrefix(minute)
	key, end := client.PrefixRange(prefix)
	err := each(w.members(), func(n *node) error {
		var response *pb.RangeResponse
		err := retryV3(ctx, func(ctx context.Context) (err error) {
			response, err = pb.NewKVClient(n.conn).Range(ctx, &pb.RangeRequest{Key: key, RangeEnd: end})
			return err
		})
		if err != nil {
			return fmt.Errorf("read %s via %s: %w", prefix, n.Name, err)
		}
		return w.ledger.CheckV3(n.Name, prefix, response.Kvs)
	})
	if err == nil {
		w.checked.Add(int64(w.ledger.Remove(prefix)))
	}
	return err
}
