package etcdv3

import (
	"testing"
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
