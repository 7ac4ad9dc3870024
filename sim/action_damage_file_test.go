package sim

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"holdfast/sim/disk"
	"holdfast/sim/engine"
	"holdfast/wal"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tetratelabs/wazero/experimental/sys"
)

const testSegment = "m1.data/member/log/00000000000000000005"

// segmentOf returns the contents of a segment with some records and preallocated space.
func segmentOf(count int) []byte {
	record := append(binary.AppendUvarint(nil, 300), bytes.Repeat([]byte{1}, 300)...)
	return append(bytes.Repeat(record, count), make([]byte, 1000)...)
}

// noDiskFaults lets a test use a disk without a process.
type noDiskFaults struct{}

func (noDiskFaults) Before(disk.Op, string) disk.Fault                      { return disk.Fault{} }
func (noDiskFaults) After(disk.Op, string, int64, int64, []byte, sys.Errno) {}
func (noDiskFaults) Now() int64                                             { return 0 }

// machineWithLog returns a machine whose log has the entries 5 to 7.
func machineWithLog(t *testing.T) *machine {
	m := testNemesis(t).s.members[0]
	m.Name = "m1"
	files := m.Disk.Mount(noDiskFaults{})
	for _, dir := range []string{"m1.data", "m1.data/member", "m1.data/member/log"} {
		require.Zero(t, files.Mkdir(dir, 0o700))
	}
	require.True(t, m.Disk.Replace(testSegment, segmentOf(3)))
	return m
}

func TestDamageRemovesWholeRecordsFromTheEnd(t *testing.T) {
	intact := segmentOf(3)
	kept := len(bytes.TrimRight(segmentOf(2), "\x00"))
	var results [][]byte
	for seed := range uint64(200) {
		damaged, _ := damageContents(rand.New(rand.NewPCG(seed, 0)), intact, true)
		results = append(results, damaged)
	}
	assert.Equal(t, segmentOf(3), intact)
	assert.Contains(t, results, intact[:kept], "cut")
	assert.Contains(t, results, slices.Concat(intact[:kept], make([]byte, len(intact)-kept)), "zeroed")
	assert.Contains(t, results, []byte(nil), "deleted")
}

func TestDamagedFileIsRestoredOnlyAfterItsDetection(t *testing.T) {
	m := machineWithLog(t)
	m.cond.damage = &fileDamage{files: []damagedFile{{path: testSegment, intact: segmentOf(3)}}, ends: 5e9}
	m.Disk.Wipe(testSegment)
	exit := engine.Exit{Exited: true, Code: 1}
	assert.False(t, m.restoreDamagedFile(exit, []string{"[ERROR] fatal: another error"}))
	assert.False(t, m.running())

	assert.True(t, m.restoreDamagedFile(exit, []string{"[ERROR] fatal: " + wal.ErrCorrupt.Error()}))
	contents, _ := m.Disk.ReadFile(testSegment)
	assert.Equal(t, segmentOf(3), contents)
	assert.True(t, m.hasIntactDisk())
	assert.EqualValues(t, 5e9, m.cond.downUntil)
}

func TestMemberMustNotStartAfterDamageThatLosesState(t *testing.T) {
	for name, c := range map[string]struct {
		before     fileDamage
		violations int
	}{
		"nothing is lost":  {before: fileDamage{index: 7, term: 2}},
		"an entry is lost": {before: fileDamage{index: 8, term: 2}, violations: 1},
		"the term is lost": {before: fileDamage{index: 7, term: 3}, violations: 1},
		"the vote is lost": {before: fileDamage{index: 7, term: 2, voteTerm: 2}, violations: 1},
	} {
		m := machineWithLog(t)
		m.cond.damage = &c.before
		m.proc.checked = true
		m.proc.checkDamageIsHarmless(2)
		assert.Len(t, m.w.violations, c.violations, name)
		assert.True(t, m.hasIntactDisk(), name)
	}
}
