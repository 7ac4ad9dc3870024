package sim

import (
	"testing"
	"time"

	"holdfast/sim/internal/note"
	"holdfast/sim/operator"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRotationRequiresEveryVoterToLead(t *testing.T) {
	const tick = 100 * time.Millisecond
	for name, c := range map[string]struct {
		outcome operator.Outcome
		resigns bool
		want    string
	}{
		"healthy":        {outcome: operator.Done},
		"requests fail":  {outcome: operator.Unknown, want: "m2 could not lead"},
		"leader resigns": {outcome: operator.Done, resigns: true, want: "it did not remain the leader"},
	} {
		t.Run(name, func(t *testing.T) {
			n := testNemesis(t)
			w := n.s.w
			w.plan.Knobs.Tick = tick
			n.s.addOperators()
			n.voters = []string{"a", "b"}
			n.s.members[0].membership.id = "a"
			n.s.members[1].membership.id = "b"
			r := startRotation(n.s)
			require.Len(t, r.remaining, 2)
			for advance(t, w, 1); len(r.remaining) > 0; advance(t, w, w.Now()+int64(tick)) {
				leader := r.remaining[0]
				leader.configurations.leads = 1
				o := n.s.operators[0].proc
				o.onNote(note.Operator, []byte(operator.Report{Outcome: c.outcome}.String()))
				o.Kill()
				advance(t, w, w.Now()+int64(tick))
				if c.resigns {
					leader.configurations.leads = 0
				}
			}
			assert.Equal(t, c.want == "", len(w.unrecovered) == 0)
			assert.Contains(t, details(w.unrecovered), c.want)
		})
	}
}
