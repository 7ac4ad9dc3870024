package conform

import (
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
)

func okResponse(body string) *response {
	return &response{status: 200, header: http.Header{"X-Etcd-Index": {"12"}}, body: []byte(body), ended: true}
}

// Only the allowed differences are ignored. The script starts at index 10 on server a, and at 10 or 510 on server b.
func TestCompareIgnoresAllowedDifferences(t *testing.T) {
	const node = `{"action":"get","node":{"key":"/r/a","value":"1","expiration":"2030-01-01T00:00:05.5Z","ttl":5,"modifiedIndex":11,"createdIndex":11}}` + "\n"
	sorted := &Call{Method: "GET", Query: []string{"sorted=true"}}
	get := &Call{Method: "GET"}
	for _, c := range []struct {
		name  string
		step  *Call
		a, b  string
		equal bool
	}{
		{name: "same", step: get, a: node, b: node, equal: true},
		{
			name:  "time within tolerance",
			step:  get,
			a:     `{"expiration":"2030-01-01T00:00:05.5Z","ttl":5}`,
			b:     `{"expiration":"2030-01-01T00:00:06Z","ttl":6}`,
			equal: true,
		},
		{name: "ttl beyond tolerance", step: get, a: `{"ttl":5}`, b: `{"ttl":8}`},
		{
			name: "expiration beyond tolerance",
			step: get,
			a:    `{"expiration":"2030-01-01T00:00:05Z"}`,
			b:    `{"expiration":"2030-01-01T00:00:08Z"}`,
		},
		{
			name: "expiration not in UTC",
			step: get,
			a:    `{"expiration":"2030-01-01T00:00:05Z"}`,
			b:    `{"expiration":"2030-01-01T01:00:05+01:00"}`,
		},
		{name: "no ttl", step: get, a: `{"ttl":5}`, b: `{}`},
		{name: "index", step: get, a: `{"modifiedIndex":11}`, b: `{"modifiedIndex":12}`},
		{name: "no index", step: get, a: `{"index":0}`, b: `{"index":11}`},
		{
			name:  "order of nodes",
			step:  get,
			a:     `{"nodes":[{"key":"a"},{"key":"b"}]}`,
			b:     `{"nodes":[{"key":"b"},{"key":"a"}]}`,
			equal: true,
		},
		{
			name: "node order with sorted=true",
			step: sorted,
			a:    `{"nodes":[{"key":"a"},{"key":"b"}]}`,
			b:    `{"nodes":[{"key":"b"},{"key":"a"}]}`,
		},
		{
			name:  "order of nested nodes",
			step:  get,
			a:     `{"nodes":[{"key":"c","ttl":9},{"key":"d","nodes":[{"key":"a"},{"key":"b","ttl":1}]}]}`,
			b:     `{"nodes":[{"key":"d","nodes":[{"key":"b","ttl":1},{"key":"a"}]},{"key":"c","ttl":9}]}`,
			equal: true,
		},
		{name: "field in a value", step: get, a: `{"value":"\"ttl\":5"}`, b: `{"value":"\"ttl\":6"}`},
		{name: "order of members", step: get, a: `{"a":1,"b":2}`, b: `{"b":2,"a":1}`},
		{name: "spelling of a string", step: get, a: `{"value":"\u003c"}`, b: `{"value":"<"}`},
		{name: "second value", step: get, a: "{\"a\":1}\n{\"a\":2}\n", b: "{\"a\":1}\n{\"a\":3}\n"},
		{name: "line feed", step: get, a: "{}\n", b: "{}"},
		{name: "text", step: get, a: "404 page not found\n", b: "404 not found\n"},
		{name: "broken JSON", step: get, a: `{"a":`, b: `{"a"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := difference(c.step, okResponse(c.a), okResponse(c.b), 10, 10)
			assert.Equal(t, c.equal, d == "", d)
		})
	}
	t.Run("offset", func(t *testing.T) {
		b := okResponse(`{"errorCode":101,"cause":"[3 != 512]","node":{"key":"/r/00000000000000000512","modifiedIndex":512,"createdIndex":511}}`)
		b.header.Set("X-Etcd-Index", "512")
		a := okResponse(`{"errorCode":101,"cause":"[3 != 12]","node":{"key":"/r/00000000000000000012","modifiedIndex":12,"createdIndex":11}}`)
		assert.Empty(t, difference(get, a, b, 10, 510))
		b.header.Set("X-Etcd-Index", "513")
		assert.NotEmpty(t, difference(get, a, b, 10, 510))
	})
	t.Run("headers", func(t *testing.T) {
		for _, h := range append(append([]string{"Allow"}, equalHeaders...), presentHeaders...) {
			b := okResponse("{}")
			b.header.Set(h, "1")
			assert.NotEmpty(t, difference(get, okResponse("{}"), b, 10, 10), h)
		}
	})
	t.Run("ends", func(t *testing.T) {
		for _, b := range []*response{
			{err: errNoIndex},
			{status: 200, err: io.ErrUnexpectedEOF},
			{status: 201, ended: true},
			{status: 200},
		} {
			assert.NotEmpty(t, difference(&Call{Watch: HistoryWatch}, &response{status: 200, ended: true}, b, 10, 10))
		}
	})
}

// For replayed watches only the events of hidden keys are ignored.
func TestCompareReplayedWatchEvents(t *testing.T) {
	for _, c := range []struct {
		watched, key string
		forgiven     bool
	}{
		{"/a", "/r/a/_h", true},
		{"/a/", "/r/a/b/_h/c", true},
		{"", "/r/_h", true},
		{"/_h", "/r/_h", false},
		{"/_h", "/r/_h/a", false},
		{"/%5Fh", "/r/_h/_i", true},
		{"/a", "/r/a/b_h", false},
		{"/b", "/r/a/_h", false},
	} {
		st := &Call{Method: "GET", Key: c.watched, Watch: HistoryWatch}
		d := difference(st, okResponse(`{"action":"set","node":{"key":"`+c.key+`"}}`), &response{status: 200}, 10, 10)
		assert.Equal(t, c.forgiven, d == "", "%s %s: %s", c.watched, c.key, d)
	}
}

// For live watches only the two differences in known_differences.go are ignored.
func TestCompareLiveWatchEvents(t *testing.T) {
	const (
		set     = `{"action":"set","node":{"key":"/r/d/a"}}` + "\n"
		deleted = `{"action":"delete","node":{"key":"/r/d/a"}}` + "\n"
		above   = `{"action":"delete","node":{"key":"/r/d","dir":true}}` + "\n"
	)
	live := &Call{Method: "GET", Watch: LiveWatch}
	for _, c := range []struct {
		name  string
		a, b  string
		equal bool
	}{
		{name: "delete twice", a: set + deleted + deleted, b: set + deleted, equal: true},
		{name: "set twice", a: set + set, b: set},
		{name: "delete, set, delete", a: deleted + set + deleted, b: deleted + set},
		{name: "removal above not heard by the first", b: above, equal: true},
		{name: "removal above not heard by the second", a: above},
		{name: "removal above heard by both", a: above, b: above + set},
		{name: "removal of the key not heard by the first", b: deleted},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := difference(live, okResponse(c.a), okResponse(c.b), 10, 10)
			assert.Equal(t, c.equal, d == "", d)
		})
	}
	assert.NotEmpty(t, difference(&Call{Method: "GET", Watch: HistoryWatch}, okResponse(""), okResponse(above), 10, 10))
}

// normalize must not panic on any response.
func FuzzNormalize(f *testing.F) {
	f.Add([]byte(`{"nodes":[{"key":"00000000000000000012","ttl":-1}],"cause":"[1 != 2]"}` + "\n{}"))
	f.Add([]byte("not found\n"))
	f.Fuzz(func(_ *testing.T, b []byte) {
		normalize(b, 10, false)
	})
}
