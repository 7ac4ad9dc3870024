//go:build linux

package powercut

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
)

const (
	// root is the directory of all keys in the store.
	root = "/powercut"
	// refused is the prefix of values that the store must refuse.
	refused = "refused"
	// maxListBytes limits the listing of all keys.
	maxListBytes = 64 << 20
)

// ledger knows which keys and values must be in the store, and which may be.
type ledger struct {
	mu     sync.Mutex
	acked  map[string]string   // by key: the last value that was acknowledged or read
	unsure map[string][]string // later values with unknown outcome
	total  int                 // acknowledged writes, ever
}

func newLedger() *ledger {
	return &ledger{acked: map[string]string{}, unsure: map[string][]string{}}
}

// begin records a write before it is sent. Each key has one writer.
func (l *ledger) begin(key, value string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unsure[key] = append(l.unsure[key], value)
}

// acknowledge records that the last write of key was confirmed.
func (l *ledger) acknowledge(key, value string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acked[key] = value
	delete(l.unsure, key)
	l.total++
}

// withdraw records that a write certainly had no effect.
func (l *ledger) withdraw(key, value string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unsure[key] = slices.DeleteFunc(l.unsure[key], func(v string) bool { return v == value })
}

// settle compares the keys in the store with the expected ones and returns each broken promise. It
// also resolves unknown outcomes.
func (l *ledger) settle(held map[string]string) (wrong []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, want := range l.acked {
		got, there := held[key]
		if there && (got == want || slices.Contains(l.unsure[key], got)) {
			continue
		}
		wrong = append(wrong, fmt.Sprintf("%s: acknowledged with %.40q, read as %.40q", key, want, got))
	}
	for key, got := range held {
		_, known := l.acked[key]
		if strings.HasPrefix(got, refused) || !known && !slices.Contains(l.unsure[key], got) {
			wrong = append(wrong, fmt.Sprintf("%s: contains %.40q, which was never written or was rejected", key, got))
		}
	}
	slices.Sort(wrong)
	l.acked, l.unsure = held, map[string][]string{}
	return wrong
}

// readAll reads all keys, by one quorum read.
func readAll(ctx context.Context, url string) (map[string]string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/v2/keys"+root+"?recursive=true&quorum=true", nil)
	if err != nil {
		return nil, fmt.Errorf("read all keys: %w", err)
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, fmt.Errorf("read all keys: %w", err)
	}
	defer response.Body.Close()
	var answer struct {
		ErrorCode int
		Node      struct {
			Nodes []struct{ Key, Value string }
		}
	}
	if err := json.NewDecoder(io.LimitReader(response.Body, maxListBytes)).Decode(&answer); err != nil {
		return nil, fmt.Errorf("read all keys: status %d: %w", response.StatusCode, err)
	}
	const noKey = 100
	if response.StatusCode != http.StatusOK && answer.ErrorCode != noKey {
		return nil, fmt.Errorf("read all keys: status %d, error code %d", response.StatusCode, answer.ErrorCode)
	}
	held := map[string]string{}
	for _, n := range answer.Node.Nodes {
		held[n.Key] = n.Value
	}
	return held, nil
}
