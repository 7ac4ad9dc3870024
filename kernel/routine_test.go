package kernel

import (
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func entryOf(t *testing.T, commands ...Command) []byte {
	var encoded [][]byte
	for _, c := range commands {
		b, err := AppendCommand(nil, c)
		require.NoError(t, err)
		encoded = append(encoded, b)
	}
	return AppendBatch(nil, ClockSession{Term: 1}, 0, 0, encoded)
}

func TestOnlyListedCommandsAreRoutine(t *testing.T) {
	var routine []string
	for _, c := range someCommands() {
		if IsRoutineEntry(entryOf(t, c)) {
			routine = append(routine, reflect.TypeOf(c).Elem().Name())
		}
	}
	slices.Sort(routine)
	want := []string{"Compact", "Expire", "GrantLease", "KeyCommand", "PutLogin", "RenewLeases", "Revert", "RevokeLease", "V3Write"}
	assert.Equal(t, want, slices.Compact(routine))
}

func TestIsRoutineEntry(t *testing.T) {
	write := entryOf(t, set("/a", "v"))
	for name, c := range map[string]struct {
		entry []byte
		want  bool
	}{
		"clock session":        {entry: AppendOpening(nil, ClockSession{Term: 1}, 0), want: true},
		"no commands":          {entry: entryOf(t), want: true},
		"last backup":          {entry: entryOf(t, &SetLabel{Name: LabelLastBackup, Value: "v"}), want: true},
		"last snapshot":        {entry: entryOf(t, &SetLabel{Name: LabelLastSnapshot, Value: "v"}), want: true},
		"level of a snapshot":  {entry: entryOf(t, &SetLabel{Name: LabelSnapshotLevel, Value: "2"}), want: true},
		"rack":                 {entry: entryOf(t, &SetLabel{Member: 1, Name: LabelRack, Value: "a"})},
		"secret among writes":  {entry: entryOf(t, set("/a", "v"), &DeleteSecret{Name: "s"}, set("/b", "v"))},
		"future v2 operation":  {entry: AppendBatch(nil, ClockSession{Term: 1}, 0, 0, [][]byte{{0x01, 0x7f}})},
		"future v3 operation":  {entry: AppendBatch(nil, ClockSession{Term: 1}, 0, 0, [][]byte{{0x05, 0x7f}})},
		"future kind of entry": {entry: []byte{entryVersion, kindSession + 1, 1, 0, 0}},
		"no operation":         {entry: AppendBatch(nil, ClockSession{Term: 1}, 0, 0, [][]byte{{0x01}})},
		"truncated":            {entry: write[:len(write)-1]},
		"empty":                {},
	} {
		assert.Equal(t, c.want, IsRoutineEntry(c.entry), name)
	}
}
