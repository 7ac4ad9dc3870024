package client

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

func TestRangePagesAdaptToValueSize(t *testing.T) {
	type page struct {
		wantKey    string
		wantLimit  int
		key        string // of the only key in the response; if empty, the response is too large
		valueBytes int
	}
	pages := make(chan page, 4)
	pages <- page{wantKey: "a", wantLimit: safePageKeys, key: "a", valueBytes: 1}
	pages <- page{wantKey: "a\x00", wantLimit: maxPageValues}
	pages <- page{wantKey: "a\x00", wantLimit: safePageKeys, key: "b", valueBytes: 1_000_000}
	pages <- page{wantKey: "b\x00", wantLimit: 8, key: "c"}
	close(pages)
	c := inMemory(t, time.Minute, func(w http.ResponseWriter, r *http.Request) {
		var request struct {
			Key   []byte
			Limit int `json:",string"`
		}
		assert.NoError(t, json.NewDecoder(r.Body).Decode(&request))
		p := <-pages
		assert.Equal(t, p.wantKey, string(request.Key))
		assert.Equal(t, p.wantLimit, request.Limit)
		if p.key == "" {
			w.Header().Set("Content-Length", "1000000000")
			return
		}
		kvs := []*mvccpb.KeyValue{{Key: []byte(p.key), Value: make([]byte, p.valueBytes)}}
		assert.NoError(t, json.NewEncoder(w).Encode(&pb.RangeResponse{Kvs: kvs, More: len(pages) > 0}))
	})

	var keys []string
	err := c.RangeV3(t.Context(), &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z")}, func(page *pb.RangeResponse) {
		keys = append(keys, string(page.Kvs[0].Key))
	})
	require.NoError(t, err)
	require.Equal(t, []string{"a", "b", "c"}, keys)
}
