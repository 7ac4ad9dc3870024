package plan

import (
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"holdfast/sim/engine"
	"holdfast/sim/limits"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Every numeric field of a plan is bounded, and the error includes its JSON name.
func TestPlanNumbersAreBounded(t *testing.T) {
	p := Draw(Options{Nodes: 3, Duration: time.Minute})
	require.NoError(t, p.Check())
	numbers := 0
	var walk func(v reflect.Value, prefix string)
	walk = func(v reflect.Value, prefix string) {
		for i := range v.NumField() {
			name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
			f := v.Field(i)
			before := reflect.ValueOf(f.Interface())
			var absurd []any
			switch f.Kind() {
			case reflect.Struct:
				walk(f, prefix+name+".")
			case reflect.Int, reflect.Int64:
				absurd = []any{int64(math.MinInt64), int64(-1), int64(math.MaxInt64)}
			case reflect.Uint64:
				absurd = []any{uint64(0), uint64(math.MaxUint64)}
			}
			for _, value := range absurd {
				numbers++
				f.Set(reflect.ValueOf(value).Convert(f.Type()))
				err := p.Check()
				assert.ErrorContains(t, err, "plan: "+prefix+name+": ")
				f.Set(before)
			}
		}
	}
	walk(reflect.ValueOf(&p).Elem(), "")
	assert.Greater(t, numbers, 50)
	require.NoError(t, p.Check())
}

// Values that a member or client would reject or ignore are invalid. Merely unusual values are accepted.
func TestPlanCheckRejectsOnlyInvalidValues(t *testing.T) {
	for want, spoil := range map[string]func(*Plan){
		"nodes: 9 is out of range; expected 1 to 7": func(p *Plan) { p.Nodes = 9 },
		"latency_max: 1000 is out of range; expected 2000 to": func(p *Plan) {
			p.LatencyMinNanos = 2000
			p.LatencyMaxNanos = 1000
		},
		"sync_max: 1000 is out of range; expected 2000 to": func(p *Plan) {
			p.SyncMinNanos = 2000
			p.SyncMaxNanos = 1000
		},
		"tail_per_mille: 1001":                        func(p *Plan) { p.TailPerMille = 1001 },
		"ops_per_second: 0 is out of range;":          func(p *Plan) { p.OpsPerSecond = 0 },
		"ops_per_second: 1000000000 is out of range;": func(p *Plan) { p.OpsPerSecond = 1e9 },
		"timeout: 0 is out of range;":                 func(p *Plan) { p.TimeoutNanos = 0 },
		"client_window: 262145 is out of range;": func(p *Plan) {
			p.ClientWindow = engine.DefaultWindow + 1
		},
		"bulk: 1048576 is out of range;":                        func(p *Plan) { p.BulkBytes = 1 << 20 },
		"rate_ppm: 10001 is out of range;":                      func(p *Plan) { p.RatePPM = 10_001 },
		"knobs.history_events: 0 is out of range;":              func(p *Plan) { p.Knobs.HistoryEvents = 0 },
		"knobs.tick: 0 is out of range;":                        func(p *Plan) { p.Knobs.Tick = 0 },
		"knobs.election_timeout: 0 is out of range;":            func(p *Plan) { p.Knobs.ElectionTimeout = 0 },
		"knobs.snapshot_check: 0 is out of range;":              func(p *Plan) { p.Knobs.SnapshotCheck = 0 },
		"knobs.segment_bytes: 0 is out of range;":               func(p *Plan) { p.Knobs.SegmentBytes = 0 },
		"quiet_at: 60000000001 is out of range; expected 0 to":  func(p *Plan) { p.QuietAtNanos = p.EndNanos + 1 },
		"end_at: 5599999999 is out of range; expected":          func(p *Plan) { p.EndNanos = 5_599_999_999 },
		`workload "knitting"`:                                   func(p *Plan) { p.Workloads[0].Name = "knitting" },
		"with 0 clients":                                        func(p *Plan) { p.Workloads[0].Clients = 0 },
		"with 65 clients":                                       func(p *Plan) { p.Workloads[0].Clients = 65 },
		"priorities.points: 1 is out of range; expected 0 to 0": func(p *Plan) { p.Priorities = Priorities{Points: 1} },
		"priorities.points: 6 is out of range; expected 0 to 5": func(p *Plan) {
			p.Priorities = Priorities{Points: 6, Steps: 100}
		},
		"got 33 workloads": func(p *Plan) { p.Workloads = make([]Work, 33) },
		"": func(p *Plan) {
			p.QuietAtNanos = 5_600_000_000
			p.EndNanos = 5_600_000_000
		},
	} {
		p := Draw(Options{Nodes: 3, Duration: time.Minute})
		p.QuietAtNanos = 42e9
		p.EndNanos = 60e9
		spoil(&p)
		err := p.Check()
		if want == "" {
			require.NoError(t, err)
			continue
		}
		assert.ErrorContains(t, err, want)
	}
}

func TestOnlyRepresentativeRunsAreMeasured(t *testing.T) {
	for name, c := range map[string]struct {
		plan Plan
		want bool
	}{
		"recovery run": {plan: Draw(Options{Duration: MinDuration, Recovery: true}), want: true},
		"small limit":  {plan: Plan{Limits: []limits.Value{{Limit: chunkBytes, Value: 256}}}},
		"slow disks":   {plan: Plan{Slowdown: Slowdown{SyncNanos: 1}}},
		"slow CPUs":    {plan: Plan{WorkTakesTime: true}},
	} {
		assert.Equal(t, c.want, c.plan.IsMeasured(), name)
	}
}

func TestRecoveryRunRejectsContradictingOptions(t *testing.T) {
	for want, o := range map[string]Options{
		"cannot tolerate a fault": {Nodes: 2},
		"static cluster":          {Formation: FormGrow},
		"is not measured":         {Faults: []string{"clock-step"}},
	} {
		o.Duration = MinDuration
		o.Recovery = true
		assert.ErrorContains(t, o.Check(), want)
	}
}

func TestHarmlessRunRejectsContradictingOptions(t *testing.T) {
	for want, o := range map[string]Options{
		"cannot be combined": {Recovery: true},
		"static cluster":     {Formation: FormGrow},
		"is not harmless":    {Faults: []string{"kill"}},
	} {
		o.Duration = MinDuration
		o.Harmless = true
		assert.ErrorContains(t, o.Check(), want)
	}
}
