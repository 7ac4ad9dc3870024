package etcdv3

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestOnlyPeriodicRenewalsOfBusyMemberAreDelayed(t *testing.T) {
	const ms = time.Millisecond
	now := time.Unix(100, 0).Add(10 * ms)
	for name, c := range map[string]struct{ sinceOther, idle, want time.Duration }{
		"first on its stream": {sinceOther: ms, idle: 0, want: 0},
		"in a loop":           {sinceOther: ms, idle: ms, want: 0},
		"alone":               {sinceOther: 60 * ms, idle: 60 * ms, want: 0},
		"quiet member":        {sinceOther: maxRenewalInterval, idle: time.Second, want: 0},
		"frequent":            {sinceOther: ms, idle: 60 * ms, want: 40 * ms},
		"periodic":            {sinceOther: ms, idle: time.Second, want: 190 * ms},
	} {
		var p renewalPacer
		p.delay(now.Add(-c.sinceOther), 0)
		assert.Equal(t, c.want, p.delay(now, c.idle), name)
	}
}

func TestUrgentRenewalEndsTheDelay(t *testing.T) {
	const urgent = 9
	for name, c := range map[string]struct {
		ids  []int64
		took time.Duration
	}{
		"none is urgent":  {ids: []int64{1, 2, 3}, took: time.Second},
		"first is urgent": {ids: []int64{urgent, 2, 3}},
		"later is urgent": {ids: []int64{1, urgent, 3}},
	} {
		synctest.Test(t, func(t *testing.T) {
			requests := make(chan int64, 2)
			requests <- c.ids[1]
			requests <- c.ids[2]
			start := time.Now()
			ids := collectRenewals(c.ids[0], requests, time.Second, func(id int64) bool { return id != urgent })
			assert.Equal(t, c.ids, ids, name)
			assert.Equal(t, c.took, time.Since(start), name)
		})
	}
}
