package kernel

import (
	"strconv"
	"strings"
	"testing"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const mib = 1 << 20

// publish publishes the settings of a member, which it adds as a voter if necessary. Zero fields select the defaults.
func (l *leader) publish(settings MemberSettings) {
	if _, exists := l.s.Member(settings.ID); !exists {
		l.must(&AddMember{Member: Member{ID: settings.ID}})
	}
	for _, size := range []*int64{&settings.CapacityBytes, &settings.QuotaBytes} {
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
		l.publish(MemberSettings{ID: uint64(i + 1), CapacityBytes: capacity * mib})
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

func (l *leader) limitedBy() uint64 {
	limiting, _ := l.s.View().QuotaLimitedBy()
	return limiting.ID
}

func TestQuotaFollowsSmallestMember(t *testing.T) {
	l := newLeader(t)
	l.publishCapacities(64, 32, 48)
	assert.EqualValues(t, 32*mib, l.s.Usage().Quota)
	assert.EqualValues(t, 2, l.limitedBy())

	l.publishCapacities(64, 128, 48)
	assert.EqualValues(t, 48*mib, l.s.Usage().Quota, "it grows with the members")

	l.must(&AddMember{Member: Member{ID: 4, Learner: true}})
	assert.EqualValues(t, 48*mib, l.s.Usage().Quota, "a member that has not started")
	l.publish(MemberSettings{ID: 4, CapacityBytes: 8 * mib})
	assert.EqualValues(t, 8*mib, l.s.Usage().Quota, "a learner")

	l.must(&SetQuota{Bytes: 100 * mib})
	assert.EqualValues(t, 8*mib, l.s.Usage().Quota, "a configured quota is only an upper bound")
	l.writeMiBs(20, true /* overwrite */)
	assert.LessOrEqual(t, l.s.Usage().Size+l.s.Sizes().V3HistoryBytes, int64(8*mib+minV3HistoryReserve))

	l.must(&RemoveMember{ID: 4})
	assert.EqualValues(t, 48*mib, l.s.Usage().Quota)
	late := &PublishSettings{ID: 4, CapacityBytes: mib, QuotaBytes: mib, HistoryEvents: 1}
	assert.Equal(t, CodeKeyNotFound, l.do(late).Err.Code)

	l.must(&SetQuota{Bytes: 16 * mib})
	assert.EqualValues(t, 16*mib, l.s.Usage().Quota)
	assert.Zero(t, l.limitedBy())
}

func TestMemberThatIsTooSmallDoesNotLimitOthers(t *testing.T) {
	for name, overwrite := range map[string]bool{"for the keys": false, "for the history": true} {
		t.Run(name, func(t *testing.T) {
			l := newLeader(t)
			l.publishCapacities(64, 64, 64)
			l.writeMiBs(10, overwrite)
			l.publishCapacities(4)
			l.v3(put("new", "value", 0))
			assert.EqualValues(t, 64*mib, l.s.Usage().Quota)
			assert.Zero(t, l.s.Sizes().Compacted)

			l.publishCapacities(4, 128, 128)
			assert.EqualValues(t, 64*mib, l.s.Usage().Quota, "it keeps the quota from rising")

			// It counts again as soon as the store fits.
			l.v3(&V3Write{Op: &mvcc.Delete{Span: mvcc.All}}, put("new", "value", 0))
			l.batch(&Compact{Revision: l.s.v3.Keys.Revision()})
			l.batch(&Expire{})
			assert.EqualValues(t, 4*mib, l.s.Usage().Quota)
		})
	}
}

func TestStoreStopsGrowingIfMostVotersAreTooSmall(t *testing.T) {
	l := newLeader(t)
	l.publishCapacities(64, 64, 64)
	l.writeMiBs(6, true /* overwrite */)
	l.writeMiBs(6, false /* overwrite */)
	for _, id := range []uint64{4, 5, 6} {
		l.must(&AddMember{Member: Member{ID: id, Learner: true}})
		l.publish(MemberSettings{ID: id, CapacityBytes: 2 * mib})
	}
	l.publishCapacities(2)
	require.EqualValues(t, 64*mib, l.s.Usage().Quota, "learners do not count")

	l.publishCapacities(2, 4)
	usage := l.s.Usage()
	assert.Equal(t, usage.Size, usage.Quota)
	assert.LessOrEqual(t, l.s.Sizes().V3HistoryBytes, int64(minV3HistoryReserve))
	assert.EqualValues(t, 2, l.limitedBy())

	l.publishCapacities(2, 32)
	assert.EqualValues(t, 32*mib, l.s.Usage().Quota)
}

// The last revision stays in the history even if it exceeds the limit.
func TestLargeRevisionDoesNotLiftCapacity(t *testing.T) {
	l := newLeader(t)
	l.publishCapacities(4, 64, 64)
	for _, letter := range []string{"a", "b", "c"} {
		l.v3(put("k", strings.Repeat(letter, 4*mib-1024), 0))
		assert.EqualValues(t, 4*mib, l.s.Usage().Quota)
	}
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

func TestSetQuotaLastsUntilFlagIsRaisedAboveIt(t *testing.T) {
	l := newLeader(t)
	l.publish(MemberSettings{ID: 1, QuotaBytes: 8 * mib})
	for _, step := range []struct {
		name           string
		set            int64
		id             uint64
		flag, expected int64
	}{
		{name: "a restart with the same flag", set: 4, id: 1, flag: 8, expected: 4},
		{name: "a new member", set: 4, id: 2, flag: 8, expected: 4},
		{name: "a flag below the override", set: 32, id: 1, flag: 16, expected: 32},
		{name: "one flag above the override", set: 32, id: 1, flag: 64, expected: 32},
		{name: "all flags above the override", set: 32, id: 2, flag: 64, expected: 64},
		{name: "no override", set: 0, id: 1, flag: 2, expected: 64},
	} {
		l.must(&SetQuota{Bytes: step.set * mib})
		l.publish(MemberSettings{ID: step.id, QuotaBytes: step.flag * mib})
		assert.Equal(t, step.expected*mib, l.s.Usage().Quota, step.name)
	}
}

func TestInvalidSettingsCannotBeEncoded(t *testing.T) {
	for _, spoil := range []func(*PublishSettings){
		func(p *PublishSettings) { p.CapacityBytes = 0 },
		func(p *PublishSettings) { p.QuotaBytes = MaxQuotaBytes + 1 },
		func(p *PublishSettings) { p.HistoryEvents = 0 },
		func(p *PublishSettings) { p.HistoryEvents = MaxHistoryEvents + 1 },
		func(p *PublishSettings) { p.Retention.Revisions = -1 },
		func(p *PublishSettings) { p.DeadServerAfter = -1 },
	} {
		settings := PublishSettings{ID: 1, CapacityBytes: mib, QuotaBytes: mib, HistoryEvents: 1}
		spoil(&settings)
		_, err := AppendCommand(nil, &settings)
		assert.ErrorIs(t, err, ErrMalformed, "%+v", settings)
	}
}
