package latency

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestTimeoutGrowsWithSlowestDial(t *testing.T) {
	for name, tc := range map[string]struct {
		dials []time.Duration
		want  time.Duration
	}{
		"no response": {want: time.Second},
		"nearby":      {dials: []time.Duration{time.Millisecond}, want: 1008 * time.Millisecond},
		"distant":     {dials: []time.Duration{time.Second, time.Millisecond, time.Second}, want: 9 * time.Second},
		"stalled":     {dials: []time.Duration{time.Hour}, want: 17 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				outer, cancelOuter := WithTimeout(t.Context(), time.Second)
				defer cancelOuter()
				inner, cancelInner := WithTimeout(outer, time.Hour)
				defer cancelInner()
				derived, cancel := context.WithCancel(inner)
				defer cancel()
				for _, took := range tc.dials {
					ObserveDial(derived, took)
				}
				<-derived.Done()
				assert.Equal(t, tc.want, time.Since(began))
				assert.Equal(t, context.DeadlineExceeded, derived.Err())
			})
		})
	}
}

func TestCanceledTimeoutIsNotExceeded(t *testing.T) {
	ctx, cancel := WithTimeout(t.Context(), time.Hour)
	cancel()
	assert.Equal(t, context.Canceled, ctx.Err())
}

func TestExpiryFollowsExtensions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		assert.Zero(t, Expiry(t.Context()))
		ctx, cancel := WithTimeout(t.Context(), time.Second)
		defer cancel()
		ObserveDial(ctx, time.Millisecond)
		<-ctx.Done()
		assert.Zero(t, time.Until(Expiry(ctx)))
	})
}
