package etcdfile

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
	"pgregory.net/rapid"
)

// drawRecords returns the records of a bucket. Long keys make a tree deep, with few children per branch.
func drawRecords(t *rapid.T) map[string][]byte {
	sizes := rapid.SampledFrom([]int{0, 10, 1000, 2030, writtenPageBytes, 10_000})
	keySuffix := strings.Repeat("k", sizes.Draw(t, "key bytes"))
	values := rapid.IntRange(0, sizes.Draw(t, "value bytes"))
	records := map[string][]byte{}
	for i := range rapid.IntRange(0, 300).Draw(t, "records") {
		records[fmt.Sprintf("%03d%s", i, keySuffix)] = bytes.Repeat([]byte{byte(i)}, values.Draw(t, "value"))
	}
	return records
}

// requireBuckets checks that bbolt finds no inconsistency in a database, and finds exactly the given records.
func requireBuckets(t *rapid.T, db *bbolt.DB, want map[string]map[string][]byte) {
	require.NoError(t, db.View(func(tx *bbolt.Tx) error {
		for err := range tx.Check() {
			t.Error(err)
		}
		for name, records := range want {
			bucket := tx.Bucket([]byte(name))
			cursor := bucket.Cursor()
			key, value := cursor.First()
			for _, wantKey := range slices.Sorted(maps.Keys(records)) {
				require.Equal(t, wantKey, string(key))
				require.Equal(t, records[wantKey], value)
				require.Equal(t, value, bucket.Get(key))
				key, value = cursor.Next()
			}
			require.Nil(t, key)
		}
		return nil
	}))
}

// etcd goes on to change a restored file, and bbolt's rebalancing relies on more than its check verifies.
func TestBoltReadsAndChangesWrittenFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	rapid.Check(t, func(t *rapid.T) {
		model := map[string]map[string][]byte{"a": drawRecords(t), "b": drawRecords(t)}
		var file bytes.Buffer
		require.NoError(t, writeBolt(t.Context(), &file, map[string]bucketFunc{"a": bucketOf(model["a"]), "b": bucketOf(model["b"])}))
		require.NoError(t, os.WriteFile(path, file.Bytes(), 0o600))
		// Without a saved list of free pages, as in etcd, bbolt builds one from the tree.
		options := &bbolt.Options{NoSync: true, NoGrowSync: true, NoFreelistSync: rapid.Bool().Draw(t, "as in etcd")}
		db, err := bbolt.Open(path, 0o600, options)
		require.NoError(t, err)
		defer db.Close()
		requireBuckets(t, db, model)

		for _, name := range []string{"a", "b"} {
			keys := slices.Sorted(maps.Keys(model[name]))
			first := rapid.IntRange(0, len(keys)).Draw(t, "first deleted")
			end := len(keys) - rapid.IntRange(0, len(keys)-first).Draw(t, "kept at the end")
			step := rapid.IntRange(1, 3).Draw(t, "step")
			require.NoError(t, db.Update(func(tx *bbolt.Tx) error {
				bucket := tx.Bucket([]byte(name))
				for i := first; i < end; i += step {
					require.NoError(t, bucket.Delete([]byte(keys[i])))
					delete(model[name], keys[i])
				}
				model[name]["150 added"] = []byte("value")
				return bucket.Put([]byte("150 added"), []byte("value"))
			}))
		}
		require.NoError(t, db.Close())
		db, err = bbolt.Open(path, 0o600, options)
		require.NoError(t, err)
		defer db.Close()
		requireBuckets(t, db, model)
	})
}

func TestInvalidRecordsAreRejected(t *testing.T) {
	keys := func(keys ...string) bucketFunc {
		return func(b *bucketWriter) (err error) {
			for i := 0; err == nil && i < len(keys); i++ {
				err = b.put([]byte(keys[i]), nil)
			}
			return err
		}
	}
	var growing []byte
	for name, test := range map[string]struct {
		bucket bucketFunc
		want   string
	}{
		"empty key":     {bucket: keys(""), want: "out of order"},
		"duplicate key": {bucket: keys("a", "a"), want: "out of order"},
		"descending":    {bucket: keys("b", "a"), want: "out of order"},
		"second pass differs": {want: "records changed", bucket: func(b *bucketWriter) error {
			growing = append(growing, zeros[:]...)
			return b.put([]byte("a"), growing)
		}},
	} {
		require.ErrorContains(t, writeBolt(t.Context(), io.Discard, map[string]bucketFunc{"a": test.bucket}), test.want, name)
	}
}
