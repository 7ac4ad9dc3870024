package health

import (
	"cmp"
	"strconv"
	"strings"
	"testing"

	"holdfast/kernel"
	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// store describes a cluster whose members are named n1, n2 and so on. Sizes are in KiB.
type store struct {
	memory               []int64
	disk, flag, override int64
	keys, history        int
}

func (s store) view(t *testing.T) *kernel.View {
	commands := []kernel.Command{&kernel.SetQuota{Bytes: s.override << 10}}
	for _, size := range []int{s.history, s.keys} {
		commands = append(commands, &kernel.V3Write{Op: &mvcc.Put{Key: "k", Value: strings.Repeat("v", size<<10)}})
	}
	for i, memory := range s.memory {
		id := uint64(i + 1)
		commands = append(commands, &kernel.AddMember{Member: kernel.Member{ID: id, Name: "n" + strconv.Itoa(i+1)}}, &kernel.PublishSettings{
			ID:            id,
			Capacity:      kernel.Capacity{Memory: memory << 10, Disk: cmp.Or(s.disk<<10, kernel.MaxQuotaBytes)},
			QuotaBytes:    cmp.Or(s.flag<<10, kernel.MaxQuotaBytes),
			HistoryEvents: 1,
		})
	}
	state := kernel.New()
	var encoded [][]byte
	for _, command := range commands {
		b, err := kernel.AppendCommand(nil, command)
		require.NoError(t, err)
		encoded = append(encoded, b)
	}
	_, err := state.Apply(1, kernel.AppendBatch(nil, kernel.ClockSession{}, 0, 0, encoded))
	require.NoError(t, err)
	return state.View()
}

func TestShortages(t *testing.T) {
	for name, row := range map[string]struct {
		store  store
		urgent map[string]bool
	}{
		"equal members":                     {store: store{memory: []int64{100, 100, 100}, keys: 99}},
		"nearly equal members":              {store: store{memory: []int64{98, 100, 101}, history: 95}},
		"quota that the small member holds": {store: store{memory: []int64{20, 100, 100}, override: 20, history: 19}},
		"little data":                       {store: store{memory: []int64{20, 100, 100}, keys: 15}, urgent: map[string]bool{"n1": false}},
		"keys":                              {store: store{memory: []int64{20, 100, 100}, keys: 16}, urgent: map[string]bool{"n1": true}},
		"history":                           {store: store{memory: []int64{20, 100, 100}, history: 16}, urgent: map[string]bool{"n1": true}},
		"history under a large quota":       {store: store{memory: []int64{100}, override: 500, history: 95}, urgent: map[string]bool{"n1": false}},
		"keys under a large quota":          {store: store{memory: []int64{100}, override: 500, keys: 80}, urgent: map[string]bool{"n1": true}},
		"keys far above the quota":          {store: store{memory: []int64{100}, keys: 200}, urgent: map[string]bool{"n1": true}},
	} {
		shortages := Shortages(row.store.view(t))
		assert.Len(t, shortages, len(row.urgent), name)
		for _, shortage := range shortages {
			assert.Contains(t, row.urgent, shortage.Name, name)
			assert.Equal(t, row.urgent[shortage.Name], shortage.Urgent, name)
		}
	}
}

func TestAdviceOmitsUnlimitedCapacity(t *testing.T) {
	view := store{memory: []int64{kernel.MaxQuotaBytes >> 10}, flag: 50}.view(t)
	assert.Equal(t, "raise the quota with holdfast quota set SIZE", QuotaAdvice(view))
}

func TestAdviceNamesWhatLimitsQuota(t *testing.T) {
	const raise = "quota set SIZE (a majority of the voters can hold 100KiB)"
	for _, row := range []struct {
		store          store
		source, advice string
	}{
		{store: store{memory: []int64{100}, flag: 50}, source: "set by --quota-backend-bytes", advice: raise},
		{store: store{memory: []int64{100}, override: 50}, source: "set by holdfast quota set", advice: raise},
		{store: store{memory: []int64{100}, override: 500}, source: "set by holdfast quota set", advice: "increase the memory of member n1 ("},
		{store: store{memory: []int64{20, 100, 500}}, source: "limited by the memory", advice: "increase the memory of members n1 and n2 ("},
		{store: store{memory: []int64{100}, disk: 50, flag: 80}, source: "limited by the disk", advice: "increase the disk size of member n1 ("},
		{store: store{memory: []int64{100}, disk: 101}, source: "limited by", advice: "the memory of member n1 and the disk size of member n1 ("},
	} {
		view := row.store.view(t)
		assert.Contains(t, QuotaSource(view), row.source)
		assert.Contains(t, QuotaAdvice(view), row.advice)
		assert.Contains(t, EarlyCompactionWarning(view), row.advice)
		assert.Empty(t, QuotaRisk(view, view.Usage.Capacity))
		assert.Contains(t, QuotaRisk(view, view.Usage.Capacity+1), "n1")
	}
}
