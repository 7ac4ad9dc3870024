// Command bbolt stores keys in bbolt.
package main

import (
	"libraries/kv"

	"go.etcd.io/bbolt"
)

var bucket = []byte("keys")

func main() {
	db := kv.Must(bbolt.Open("db", 0o600, nil))
	kv.Check(db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucketIfNotExists(bucket)
		return err
	}))
	kv.Serve(func(key, value string) (string, error) {
		if value != "" {
			return value, db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(bucket).Put([]byte(key), []byte(value)) })
		}
		// A read-only transaction can see a commit that is still being synced.
		tx := kv.Must(db.Begin(true))
		value = string(tx.Bucket(bucket).Get([]byte(key)))
		return value, tx.Rollback()
	})
}
