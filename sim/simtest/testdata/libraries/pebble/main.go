// Command pebble stores keys in Pebble.
package main

import (
	"errors"
	"sync"

	"libraries/kv"

	"github.com/cockroachdb/pebble/v2"
)

func main() {
	db := kv.Must(pebble.Open("db", &pebble.Options{MemTableSize: 16 << 10})) // small, so that tables are written and compacted
	var mu sync.RWMutex                                                       // a write is visible before it is synced
	kv.Serve(func(key, value string) (string, error) {
		if value != "" {
			mu.RLock()
			defer mu.RUnlock()
			return value, db.Set([]byte(key), []byte(value), pebble.Sync)
		}
		mu.Lock()
		defer mu.Unlock()
		stored, closer, err := db.Get([]byte(key))
		if errors.Is(err, pebble.ErrNotFound) {
			return "", nil
		}
		if err != nil {
			return "", err
		}
		value = string(stored)
		return value, closer.Close()
	})
}
