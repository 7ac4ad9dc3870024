package process

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// ErrLost indicates that a response lacks an acknowledged write.
var ErrLost = errors.New("acknowledged writes are lost")

// Ledger records the acknowledged writes to one key space. Each key must be written only once, because the outcome of a
// failed write is unknown. The zero value is empty and safe for concurrent use.
type Ledger struct {
	mu     sync.Mutex
	values map[string]string
}

// Add records an acknowledged write.
func (l *Ledger) Add(key, value string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.values == nil {
		l.values = map[string]string{}
	}
	l.values[key] = value
}

// Remove deletes the records of the keys with a prefix, and returns their number.
func (l *Ledger) Remove(prefix string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := len(l.values)
	maps.DeleteFunc(l.values, func(key, _ string) bool { return strings.HasPrefix(key, prefix) })
	return before - len(l.values)
}

// Check returns an error that wraps [ErrLost] if a recorded key with the prefix is absent from found or has a different
// value. source describes where found was read.
func (l *Ledger) Check(source, prefix string, found map[string]string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var lost []string
	for key, want := range l.values {
		if got, ok := found[key]; strings.HasPrefix(key, prefix) && (!ok || got != want) {
			lost = append(lost, key)
		}
	}
	if len(lost) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s is missing %d keys, starting with %s", ErrLost, source, len(lost), slices.Min(lost))
}

// CheckV3 is like [Ledger.Check], for the result of a v3 range request.
func (l *Ledger) CheckV3(source, prefix string, kvs []*mvccpb.KeyValue) error {
	found := map[string]string{}
	for _, kv := range kvs {
		found[string(kv.Key)] = string(kv.Value)
	}
	return l.Check(source+" (v3)", prefix, found)
}
