package migrate

import (
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func sample() kernel.Import {
	const long = 3600 * clustertime.Second
	return kernel.Import{
		Index: 9, Revision: 9,
		Nodes: []*tree.Node{
			{Path: "/a", Value: "1", Created: 1, Modified: 2},
			{Path: "/b", Created: 3, Modified: 3, Deadline: long},
			{Path: "/c", Created: 4, Modified: 4, Dir: true, Deadline: 1},
			{Path: "/c/d", Created: 4, Modified: 4},
		},
		Keys: []*mvcc.KeyValue{
			{Key: "a", Create: 2, Mod: 2, Version: 1, Lease: 1},
			{Key: "b", Create: 3, Mod: 3, Version: 1, Lease: 2},
		},
		Leases: []lease.Lease{{ID: 1, TTL: 3600, Deadline: int64(long)}, {ID: 2, TTL: 2}},
	}
}

func TestCompareReportsDifferingKeysAndLeases(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(f *kernel.Import)
		want   string
	}{
		{"equal", func(*kernel.Import) {}, ""},
		{"expired", func(f *kernel.Import) {
			f.Nodes = f.Nodes[:2]
			f.Keys = f.Keys[:1]
			f.Leases = f.Leases[:1]
		}, ""},
		{
			"missing before its deadline",
			func(f *kernel.Import) { *f = kernel.Import{} },
			`v2 keys "/a" "/b", v3 keys "a", leases "1"`,
		},
		{"value", func(f *kernel.Import) {
			f.Nodes[3].Value = "x"
			f.Keys[1].Value = "x"
		}, `v2 keys "/c/d", v3 keys "b"`},
		{"index", func(f *kernel.Import) { f.Nodes[0].Modified++; f.Keys[0].Mod++ }, `v2 keys "/a", v3 keys "a"`},
		{"TTL", func(f *kernel.Import) { f.Nodes[1].Deadline = 0 }, `v2 keys "/b"`},
		{"added", func(f *kernel.Import) { f.Keys = append(f.Keys, &mvcc.KeyValue{Key: "z"}) }, `v3 keys "z"`},
	} {
		other := sample()
		c.change(&other)
		assert.Equal(t, c.want, (&Copy{Import: sample(), read: time.Now()}).describeDifferences(other, true), c.name)
	}
}

func TestPrepareReportsOversizedKey(t *testing.T) {
	c := &Copy{Import: sample()}
	state, _, err := c.Prepare(kernel.New())
	require.NoError(t, err)
	assert.Empty(t, c.describeDifferences(contents(state.View()), true))

	c.Keys[0].Value = string(make([]byte, mvcc.MaxRequestBytes))
	_, _, err = c.Prepare(kernel.New())
	assert.ErrorContains(t, err, `v3 key "a"`)
	c.Nodes[0].Value = c.Keys[0].Value
	_, _, err = c.Prepare(kernel.New())
	assert.ErrorContains(t, err, `v2 key "/a"`)
}
