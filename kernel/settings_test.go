package kernel

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"holdfast/kernel/clustertime"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

const mib = 1 << 20

// publish publishes the settings of a member, which it adds as a voter if necessary. Zero fields select the defaults.
func (l *leader) publish(settings MemberSettings) {
	if _, exists := l.s.Member(settings.ID); !exists {
		l.must(&AddMember{Member: Member{ID: settings.ID}})
	}
	for _, size := range []*int64{&settings.Capacity.Memory, &settings.Capacity.Disk, &settings.QuotaBytes} {
		if *size == 0 {
			*size = MaxQuotaBytes
		}
	}
	if settings.HistoryEvents == 0 {
		settings.HistoryEvents = DefaultHistoryEvents
	}
	l.must(new(PublishSettings(settings)))

	// No decision may depend on anything that a snapshot omits.
	loaded := restored(l.t, snapshotBytes(l.t, l.s))
	require.Equal(l.t, l.s.Settings(), loaded.Settings())
	require.Equal(l.t, l.s.MemberSettings(), loaded.MemberSettings())
}

// publishCapacities publishes the capacities of the members with the IDs from 1, in MiB.
func (l *leader) publishCapacities(capacities ...int64) {
	for i, capacity := range capacities {
		l.publish(MemberSettings{ID: uint64(i + 1), Capacity: Capacity{Memory: capacity * mib}})
	}
}

// writeMiBs writes values of 1 MiB. They go to distinct keys, unless overwrite is set.
func (l *leader) writeMiBs(count int, overwrite bool) {
	for i := range count {
		key := "k"
		if !overwrite {
			key += strconv.Itoa(i)
		}
		l.v3(put(key, strings.Repeat(strconv.Itoa(i%10), mib), 0))
	}
}

func TestQuotaIsWhatMajorityCanHold(t *testing.T) {
	for _, row := range []struct {
		capacities []int64
		want       int64
	}{
		{capacities: []int64{64}, want: 64},
		{capacities: []int64{64, 8}, want: 8},
		{capacities: []int64{64, 8, 32}, want: 32},
		{capacities: []int64{64, 8, 32, 16}, want: 16},
		{capacities: []int64{64, 8, 32, 16, 48}, want: 32},
	} {
		l := newLeader(t)
		l.publishCapacities(row.capacities...)
		assert.Equal(t, row.want*mib, l.s.Usage().Quota, row.capacities)
	}
}

// quotaModel holds everything that the quota may depend on.
type quotaModel struct {
	override int64
	learners map[uint64]bool // has an entry for each member
	reports  map[uint64]MemberSettings
}

// maxModelQuota is the largest size that the property test draws. All sizes are multiples of MinQuotaBytes.
const maxModelQuota = 8 * MinQuotaBytes

// quota tries every size.
func (m *quotaModel) quota() int64 {
	for size := int64(maxModelQuota); size > 0 && m.override == 0; size -= MinQuotaBytes {
		var voters, holders int
		var allowed bool
		for id, report := range m.reports {
			if m.learners[id] {
				continue
			}
			voters++
			allowed = allowed || size <= report.QuotaBytes
			if size <= report.Capacity.Memory && size <= report.Capacity.Disk {
				holders++
			}
		}
		if allowed && 2*holders > voters {
			return size
		}
	}
	return m.override
}

// The quota does not depend on the store's size, on earlier reports and members, or on the order of the reports.
func TestQuotaDependsOnlyOnOperatorAndCurrentVoters(t *testing.T) {
	sizes := rapid.Map(rapid.Int64Range(1, maxModelQuota/MinQuotaBytes), func(n int64) int64 { return n * MinQuotaBytes })
	rapid.Check(t, func(rt *rapid.T) {
		l := newLeader(t)
		model := quotaModel{learners: map[uint64]bool{}, reports: map[uint64]MemberSettings{}}
		for range 60 {
			id := rapid.Uint64Range(1, 7).Draw(rt, "member")
			switch rapid.SampledFrom([]string{"report", "add", "write", "promote", "remove", "set"}).Draw(rt, "action") {
			case "report":
				report := MemberSettings{
					ID:            id,
					Capacity:      Capacity{Memory: sizes.Draw(rt, "memory"), Disk: sizes.Draw(rt, "disk")},
					QuotaBytes:    sizes.Draw(rt, "flag"),
					HistoryEvents: DefaultHistoryEvents,
				}
				_, isMember := model.learners[id]
				require.Equal(rt, isMember, l.do(new(PublishSettings(report))).Err == nil)
				if isMember {
					model.reports[id] = report
				}
			case "add":
				learner := rapid.Bool().Draw(rt, "learner")
				if l.do(&AddMember{Member: Member{ID: id, Learner: learner}}).Err == nil {
					model.learners[id] = learner
				}
			case "write":
				l.batch(put(strconv.FormatUint(id, 10), strings.Repeat("v", int(sizes.Draw(rt, "value"))/2), 0))
			case "promote":
				if l.do(&PromoteMember{ID: id}).Err == nil {
					model.learners[id] = false
				}
			case "remove":
				if l.do(&RemoveMember{ID: id}).Err == nil {
					delete(model.learners, id)
					delete(model.reports, id)
				}
			case "set":
				model.override = rapid.OneOf(rapid.Just[int64](0), sizes).Draw(rt, "override")
				l.must(&SetQuota{Bytes: model.override})
			}
			require.Equal(rt, model.quota(), l.s.Usage().Quota)
		}

		empty := newLeader(t)
		empty.must(&SetQuota{Bytes: model.override})
		for _, id := range rapid.Permutation(slices.Sorted(maps.Keys(model.reports))).Draw(rt, "order") {
			if !model.learners[id] {
				empty.publish(model.reports[id])
			}
		}
		require.Equal(rt, l.s.Settings(), empty.s.Settings())
	})
}

func TestOnlyKeysMayExceedCapacity(t *testing.T) {
	l := newLeader(t)
	l.publishCapacities(2, 4, 64)
	limits := l.s.Sizes()
	l.must(&SetQuota{Bytes: 1024 * mib})
	assert.Equal(t, limits.HistoryBytesLimit, l.s.Sizes().HistoryBytesLimit)
	assert.Equal(t, limits.V3HistoryBytesLimit, l.s.Sizes().V3HistoryBytesLimit)

	l.writeMiBs(10, true /* overwrite */)
	assert.LessOrEqual(t, l.s.Usage().Size+l.s.Sizes().V3HistoryBytes, int64(4*mib+minV3HistoryReserve))
	l.writeMiBs(6, false /* overwrite */)
	assert.Greater(t, l.s.Usage().Size, int64(7*mib))
	assert.LessOrEqual(t, l.s.Sizes().V3HistoryBytes, int64(minV3HistoryReserve))
}

func TestDisagreementChoosesSafeSide(t *testing.T) {
	const hour = 3600 * clustertime.Second
	usual := MemberSettings{QuotaBytes: 64 * mib, HistoryEvents: 50, Retention: Retention{Time: 24 * hour}}
	for name, mistaken := range map[string]Retention{
		"a short time": {Time: 1}, "few revisions": {Time: 1, Revisions: 1}, "the default": {},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLeader(t)
			for usual.ID = 1; usual.ID <= 3; usual.ID++ {
				l.publish(usual)
			}
			before := l.s.Settings()
			l.writeMiBs(10, true /* overwrite */)
			index := l.s.Index()
			l.publish(MemberSettings{ID: 2, QuotaBytes: MinQuotaBytes, HistoryEvents: 1, Retention: mistaken})
			l.expire(hour)
			assert.Equal(t, before, l.s.Settings())
			assert.Zero(t, l.s.Sizes().Compacted)
			assert.Equal(t, index, l.s.Index(), "settings do not advance the store index")

			l.publish(MemberSettings{ID: 2, QuotaBytes: 128 * mib, HistoryEvents: 60})
			assert.EqualValues(t, 128*mib, l.s.Settings().QuotaBytes)
			assert.Equal(t, 60, l.s.Settings().HistoryEvents)

			usual.ID = 2
			l.publish(usual)
			assert.Equal(t, before, l.s.Settings(), "nothing stays in effect")
		})
	}
}

func TestInvalidSettingsCannotBeEncoded(t *testing.T) {
	for _, spoil := range []func(*PublishSettings){
		func(p *PublishSettings) { p.Capacity.Memory = 0 },
		func(p *PublishSettings) { p.Capacity.Disk = 0 },
		func(p *PublishSettings) { p.QuotaBytes = MaxQuotaBytes + 1 },
		func(p *PublishSettings) { p.HistoryEvents = 0 },
		func(p *PublishSettings) { p.HistoryEvents = MaxHistoryEvents + 1 },
		func(p *PublishSettings) { p.Retention.Revisions = -1 },
		func(p *PublishSettings) { p.DeadServerAfter = -1 },
	} {
		settings := PublishSettings{ID: 1, Capacity: Capacity{Memory: mib, Disk: mib}, QuotaBytes: mib, HistoryEvents: 1}
		spoil(&settings)
		_, err := AppendCommand(nil, &settings)
		assert.ErrorIs(t, err, ErrMalformed, "%+v", settings)
	}
}
