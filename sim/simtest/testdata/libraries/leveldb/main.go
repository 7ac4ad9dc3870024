// Command leveldb stores keys in goleveldb.
package main

import (
	"errors"

	"libraries/kv"

	"github.com/syndtr/goleveldb/leveldb"
	"github.com/syndtr/goleveldb/leveldb/opt"
)

func main() {
	db := kv.Must(leveldb.OpenFile("db", &opt.Options{WriteBuffer: 2 << 10})) // small, so that tables are written and compacted
	kv.Serve(func(key, value string) (string, error) {
		if value != "" {
			return value, db.Put([]byte(key), []byte(value), &opt.WriteOptions{Sync: true})
		}
		stored, err := db.Get([]byte(key), nil)
		if errors.Is(err, leveldb.ErrNotFound) {
			return "", nil
		}
		return string(stored), err
	})
}
