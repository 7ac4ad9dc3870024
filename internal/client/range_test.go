package client

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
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

func TestRangeRetriesSlowPageWithFewerKeys(t *testing.T) {
	for _, c := range []struct {
		name       string
		slowFrom   int // the limit from which a request times out
		keysOnly   bool
		wantLimits []int
		wantErr    error
	}{
		{name: "later page", slowFrom: maxPageValues, wantLimits: []int{safePageKeys, maxPageValues, safePageKeys}},
		{name: "first page", keysOnly: true, wantLimits: []int{maxPageKeys}, wantErr: context.DeadlineExceeded},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var mu sync.Mutex // a timeout does not order a request's handler before that of its retry
				var limits []int
				client := inMemory(t, time.Second, func(w http.ResponseWriter, r *http.Request) {
					var request struct {
						Limit int `json:",string"`
					}
					assert.NoError(t, json.NewDecoder(r.Body).Decode(&request))
					mu.Lock()
					limits = append(limits, request.Limit)
					isFirst := len(limits) == 1
					mu.Unlock()
					if request.Limit >= c.slowFrom {
						<-r.Context().Done()
						return
					}
					assert.NoError(t, EncodeV3(w, &pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{Key: []byte("a")}}, More: isFirst}))
				})
				err := client.RangeV3(t.Context(), &pb.RangeRequest{KeysOnly: c.keysOnly}, func(*pb.RangeResponse) {})
				synctest.Wait()
				assert.ErrorIs(t, err, c.wantErr)
				assert.Equal(t, c.wantLimits, limits)
			})
		})
	}
}
