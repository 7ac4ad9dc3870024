package stablejson

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

type list []string

func (l *list) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, (*[]string)(l)) }

func TestUnmarshalErrors(t *testing.T) {
	type Embedded struct {
		URLs []string `json:"peerURLs,omitempty"`
	}
	type request struct {
		Embedded
		ID      uint      `json:"id"`
		Time    time.Time `json:"time"`
		Ignored bool      `json:"-"`
		Version int
		Cluster *struct {
			Nodes list `json:"nodes"`
		} `json:"cluster"`
	}
	for _, c := range []struct{ data, want string }{
		{``, "unexpected end of JSON input"},
		{`{"id":tru`, "unexpected end of JSON input"},
		{`{"id":1.x}`, "invalid JSON syntax"},
		{`{} {`, "invalid JSON syntax"},
		{`{"other":` + strings.Repeat("[", 10001), "invalid JSON syntax"},
		{`[]`, "unexpected JSON array"},
		{`{"-":1,"":1,"other":1e999,"id":-1}`, "field id has the wrong type (number -1)"},
		{`{"id":true,"id":1}`, "field id has the wrong type (bool)"},
		{`{"PEERURLS":["a",1]}`, "field PEERURLS has the wrong type (number)"},
		{`{"cluster":[]}`, "field cluster has the wrong type (array)"},
		{`{"cluster":{"nodes":[1]}}`, "field cluster.nodes has the wrong type (number)"},
		{`{"cluster":{"nodes":{}}}`, "field cluster.nodes has the wrong type (object)"},
		{`{"id":"a","cluster":{"nodes":1}}`, "field id has the wrong type (string)"},
		{`{"time":"noon"}`, "field time has the wrong type (string)"},
		{`{"version":"1"}`, "field version has the wrong type (string)"},
		{`{"time":1}`, "field time has the wrong type (number)"},
	} {
		assert.EqualError(t, Unmarshal([]byte(c.data), new(request)), c.want, "%.40s", c.data)
	}

	var r request
	require.NoError(t, Unmarshal([]byte(`{"id":1}`), &r))
	assert.Equal(t, request{ID: 1}, r)
}
