package engine

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const testDatagrams = 100

// sendDatagrams sends numbered datagrams over a link, and returns a function that reads the numbers that arrive.
func (w *wires) sendDatagrams() (receive func() []byte) {
	from, errno := w.net.bind(w.machines[0].proc, ":0")
	require.Zero(w.t, errno)
	to, errno := w.net.bind(w.machines[1].proc, ":7")
	require.Zero(w.t, errno)
	for i := range byte(testDatagrams) {
		require.EqualValues(w.t, 1, from.sendTo([]byte{i}, "10.0.0.2:7", w.now))
		w.pass(10 * time.Millisecond)
	}
	return func() (numbers []byte) {
		w.pass(2 * time.Second)
		for b := []byte{0}; to.recv(b, w.now) > 0; {
			numbers = append(numbers, b[0])
		}
		return numbers
	}
}

func TestDatagramFaults(t *testing.T) {
	for name, c := range map[string]struct {
		faults            DatagramFaults
		condition         Condition
		arrive, afterHeal int
		reordered         bool
	}{
		"healthy":     {arrive: testDatagrams},
		"loss":        {faults: DatagramFaults{LossPerMille: 1000}},
		"duplication": {faults: DatagramFaults{DuplicatePerMille: 1000}, arrive: 2 * testDatagrams},
		"reordering": {
			faults: DatagramFaults{ReorderPerMille: 1000, ReorderMaxNanos: 1e9}, arrive: testDatagrams, reordered: true,
		},
		"lossy link":   {condition: Condition{LossPerMille: 1000}},
		"cut link":     {condition: Condition{Cut: true}},
		"clogged link": {condition: Condition{Clogged: true}, afterHeal: testDatagrams},
		"slow link":    {condition: Condition{ExtraNanos: 3.5e9}, afterHeal: testDatagrams},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWires(t, 2)
			w.cfg.Datagrams = c.faults
			w.net.SetCondition(0, 1, c.condition)
			w.listen(1) // streams have their own ports
			receive := w.sendDatagrams()
			numbers := receive()
			assert.Len(t, numbers, c.arrive)
			assert.Equal(t, c.reordered, !slices.IsSorted(numbers))
			w.net.SetCondition(0, 1, Condition{})
			assert.Len(t, receive(), c.afterHeal)
		})
	}
}
