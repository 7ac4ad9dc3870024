//go:build linux

package campaign

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"holdfast/internal/client"
)

const (
	// writeInterval is the time between two of the ledger's writes through one member.
	writeInterval = 100 * time.Millisecond
	// keptMinutes is how long the ledger's keys are kept, so that each must survive several faults.
	keptMinutes = 4
	// valueBytes exceeds the size of a packet, as most Kubernetes objects do.
	valueBytes = 1500
)

// ledger is the workload of a production run. It writes new keys through every member, and checks later that each
// acknowledged key exists. It does not wait for responses, so that pauses do not depend on its timeout. The other
// workloads cannot be used, because their checkers must account for every change of the store.
type ledger struct {
	*runner
	checked int

	keysMu sync.Mutex
	keys   map[int64][]string // the acknowledged keys that are not checked yet, by the minute of the run
}

func (l *ledger) minute() int64 { return l.now() / int64(time.Minute) }

func minutePrefix(minute int64) string { return fmt.Sprintf("/ledger/%d/", minute) }

func valueOf(key string) string { return fmt.Sprintf("%-*s", valueBytes, key) }

// run writes keys, and checks and deletes old ones, until ctx is canceled.
func (l *ledger) run(ctx context.Context) error {
	var requests sync.WaitGroup
	defer requests.Wait()
	ticker := time.NewTicker(writeInterval)
	defer ticker.Stop()
	for oldest := l.minute(); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		for i := range l.members() {
			requests.Go(func() { l.put(ctx, i) })
		}
		if minute := oldest; l.minute() > minute+keptMinutes {
			requests.Go(func() { l.retire(ctx, minute) })
			oldest++
		}
	}
}

// put writes a new key through the i-th member.
func (l *ledger) put(ctx context.Context, i int) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	minute := l.minute()
	key := fmt.Sprint(minutePrefix(minute), l.serial.Add(1))
	request := &pb.PutRequest{Key: []byte(key), Value: []byte(valueOf(key))}
	if _, err := pb.NewKVClient(l.nodes[i].conn).Put(ctx, request); err != nil {
		return // faults cause failures, which appear as pauses
	}
	l.acknowledged(storeClient, i, l.cfg.Nodes)
	l.keysMu.Lock()
	defer l.keysMu.Unlock()
	l.keys[minute] = append(l.keys[minute], key)
}

// retire checks the keys of a minute and deletes them, so that the store's size levels off.
func (l *ledger) retire(ctx context.Context, minute int64) {
	key, end := client.PrefixRange(minutePrefix(minute))
	err := l.check(ctx, minute)
	if err == nil {
		err = retryV3(ctx, func(ctx context.Context) error {
			request := &pb.DeleteRangeRequest{Key: key, RangeEnd: end}
			return errorOf(pb.NewKVClient(l.nodes[0].conn).DeleteRange(ctx, request))
		})
	}
	if err != nil && ctx.Err() == nil {
		l.abort("ledger", err)
	}
}

// finish checks the remaining keys, and reports the result. The members must be running.
func (l *ledger) finish(ctx context.Context) {
	for _, minute := range slices.Sorted(maps.Keys(l.keys)) {
		if err := l.check(ctx, minute); err != nil {
			l.report("ledger", l.checked, err)
			return
		}
	}
	var err error
	if l.checked == 0 {
		err = errors.New("no write was acknowledged")
	}
	l.report("ledger", l.checked, err)
}

// check returns an error unless every member has the acknowledged keys of a minute. It waits for members that are down.
func (l *ledger) check(ctx context.Context, minute int64) error {
	l.keysMu.Lock()
	keys := l.keys[minute]
	l.keysMu.Unlock()
	prefix := minutePrefix(minute)
	key, end := client.PrefixRange(prefix)
	err := each(l.members(), func(n *node) error {
		var response *pb.RangeResponse
		err := retryV3(ctx, func(ctx context.Context) (err error) {
			response, err = pb.NewKVClient(n.conn).Range(ctx, &pb.RangeRequest{Key: key, RangeEnd: end})
			return err
		})
		if err != nil {
			return fmt.Errorf("read %s via %s: %w", prefix, n.name, err)
		}
		if lost := lostKeys(keys, response); len(lost) > 0 {
			return fmt.Errorf("%s has lost %d acknowledged writes, such as %s", n.name, len(lost), lost[0])
		}
		return nil
	})
	if err != nil {
		return err
	}
	l.keysMu.Lock()
	defer l.keysMu.Unlock()
	delete(l.keys, minute)
	l.checked += len(keys)
	return nil
}

// lostKeys returns the acknowledged keys that are missing from a response, or have another value than the ledger wrote.
func lostKeys(acknowledged []string, response *pb.RangeResponse) []string {
	values := map[string]string{}
	for _, kv := range response.Kvs {
		values[string(kv.Key)] = string(kv.Value)
	}
	return slices.DeleteFunc(slices.Clone(acknowledged), func(key string) bool { return values[key] == valueOf(key) })
}
