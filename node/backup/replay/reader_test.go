package replay

import (
	"bytes"
	"context"
	"encoding/binary"
	"os"
	"slices"
	"testing"

	"holdfast/kernel"
	"holdfast/node/backup/archive"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// drawLocation writes random files, some of them damaged, and returns which indices a naive model can recover.
func drawLocation(t *rapid.T) (_ *source, recoverable []bool) {
	const last = 12
	s := newSource(t, kernel.Lineage{1})
	for index := 2; index <= last; index++ {
		s.add(2*index, slices.Repeat([]kernel.Command{put(index)}, rapid.IntRange(0, 2).Draw(t, "writes"))...)
	}
	survives := func(path string) bool {
		damaged := rapid.IntRange(0, 4).Draw(t, "damage") == 4
		if damaged {
			info, err := os.Stat(path)
			require.NoError(t, err)
			require.NoError(t, os.Truncate(path, info.Size()-1))
		}
		return !damaged
	}
	recoverable = make([]bool, last+1)
	for _, index := range rapid.SliceOfN(rapid.IntRange(1, last), 1, 3).Draw(t, "bases") {
		recoverable[index] = survives(s.saveBase(index))
	}
	intact := map[[2]int]bool{}
	for range rapid.IntRange(0, 6).Draw(t, "logs") {
		first := rapid.IntRange(2, last).Draw(t, "first")
		end := rapid.IntRange(first, last).Draw(t, "last")
		intact[[2]int{first, end}] = survives(s.saveLog(first, end))
	}
	for index := 2; index <= last; index++ {
		for bounds, ok := range intact {
			if ok && bounds[0] <= index && index <= bounds[1] && recoverable[index-1] {
				recoverable[index] = true
			}
		}
	}
	return s, recoverable
}

func TestRebuildMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, recoverable := drawLocation(t)
		reader := s.reader()
		index := rapid.IntRange(1, len(recoverable)-1).Draw(t, "index")
		for target, want := range map[Target]int{{Index: kernel.LogIndex(index)}: index, {}: int(reader.Lineage.End().Index)} {
			if recoverable[want] {
				s.requireState(target, want)
				continue
			}
			_, err := reader.Rebuild(t.Context(), target)
			require.ErrorAs(t, err, new(*UnrecoverableError))
		}

		revision := Target{Revision: rapid.Int64Range(1, 15).Draw(t, "revision")}
		moment := Target{Time: second(rapid.IntRange(0, 25).Draw(t, "second"))}
		for _, target := range []Target{revision, moment} {
			result, err := reader.Rebuild(t.Context(), target)
			if err != nil {
				require.ErrorAs(t, err, new(*UnrecoverableError))
				for i, ok := range recoverable {
					require.False(t, ok && target.compare(PointOf(s.states[i])) == 0, "index %d matches %v", i, target)
				}
				continue
			}
			reached := result.Point.Index
			require.Equal(t, s.encodeState(s.states[reached]), s.encodeState(result.State))
			require.False(t, target.precedes(result.Point), "later than %v", target)
			require.True(t, target.compare(result.Point) == 0 || target.precedes(PointOf(s.states[reached+1])), "earlier than %v", target)
		}
	})
}

func TestChangesReportsEveryRevisionOrGap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, recoverable := drawLocation(t)
		reader := s.reader()
		at := kernel.LogIndex(slices.Index(recoverable, true))
		err := reader.Changes(t.Context(), Target{}, func(step Step) bool {
			require.Equal(t, at, step.From.Index)
			at = step.To.Index
			if step.Gap {
				require.NotContains(t, recoverable[step.From.Index+1:at], true)
				return true
			}
			require.Len(t, step.Events, int(step.To.Revision-step.From.Revision))
			return true
		})
		if !slices.Contains(recoverable, true) {
			require.ErrorAs(t, err, new(*UnrecoverableError))
			return
		}
		require.NoError(t, err)
		require.Equal(t, reader.Lineage.End().Index, at)
	})
}

func TestUnusableLogFileIsExplained(t *testing.T) {
	s := newSource(t, kernel.Lineage{1}).putAt(2, 3, 4, 5, 6, 7)
	s.saveBase(1)
	s.saveLog(2, 3)
	s.saveBase(7)
	name, intact := s.encodeLog(4, 7)
	plain := decompress(t, intact)
	header := slices.Clip(plain[:binary.Size(encodedHeader{})])
	flip := func(b []byte, at int) []byte {
		b = slices.Clone(b)
		b[at] ^= 0x40
		return b
	}
	_, renamed := s.encodeLog(4, 6)
	_, foreign := newSource(t, kernel.Lineage{0: 1, 15: 1}).putAt(2, 3, 4, 5, 6, 7).encodeLog(4, 7)
	_, cloned := newSource(t, kernel.Lineage{1}).putAt(3, 3, 4, 5, 6, 7).encodeLog(4, 7)
	for description, tt := range map[string]struct {
		contents []byte
		want     string
	}{
		"empty":         {contents: nil, want: "unexpected end of file"},
		"truncated":     {contents: intact[:len(intact)-1], want: "unexpected end of file"},
		"flipped bit":   {contents: flip(intact, len(intact)-1), want: "CRC check failed"},
		"text":          {contents: []byte("some other log file"), want: "invalid or corrupt file"},
		"other zstd":    {contents: compress(t, make([]byte, 1000)), want: "not a log file"},
		"extra data":    {contents: slices.Concat(intact, intact), want: "unexpected data after the last entry"},
		"huge entry":    {contents: compress(t, binary.AppendUvarint(header, 1<<40)), want: "exceeds the limit"},
		"huge window":   {contents: compress(t, make([]byte, 4*windowBytes)), want: "exceed"},
		"newer format":  {contents: compress(t, flip(plain, len(logMagic))), want: `written by build "1.2.3"`},
		"newer entry":   {contents: compress(t, flip(plain, len(header)+1)), want: `written by build "1.2.3"`},
		"renamed":       {contents: renamed, want: "it has the contents of log-01000000/000000000004-000000000006-"},
		"other lineage": {contents: foreign, want: "it belongs to lineage"},
		"clone":         {contents: cloned, want: "the history hash at log index 7 does not match"},
	} {
		s.write(name, tt.contents)
		_, err := s.reader().Rebuild(t.Context(), Target{Revision: 5})
		var failure *UnrecoverableError
		require.ErrorAs(t, err, &failure, description)
		assert.ErrorContains(t, err, name, description)
		assert.ErrorContains(t, err, tt.want, description)
		s.requireState(Target{Revision: failure.Before.Revision}, 3)
		s.requireState(Target{Time: failure.Before.Time}, 3)
		s.requireState(Target{Time: failure.After.Time}, 7)
	}
}

func TestFilesOfCloneFailReplayEvenIfRedundant(t *testing.T) {
	s := newSource(t, kernel.Lineage{1}).putAt(2, 3, 4, 5)
	s.saveBase(1)
	s.saveLog(2, 5)
	s.write(newSource(t, kernel.Lineage{1}).putAt(2, 4, 4).encodeLog(2, 4))
	_, err := s.reader().Rebuild(t.Context(), Target{})
	assert.ErrorIs(t, err, ErrDiverged)
}

func TestTimePassedTwiceIsRejected(t *testing.T) {
	// The clock steps back between revisions 3 and 4, and passes second 25 after revisions 2 and 4.
	for name, logs := range map[string][][2]int{
		"within a file":    {{2, 6}},
		"in the next file": {{2, 3}, {4, 6}},
		"across two files": {{2, 4}, {5, 6}},
		"in the names":     {{2, 2}, {3, 3}, {4, 4}, {5, 6}},
	} {
		s := newSource(t, kernel.Lineage{1}).putAt(20, 30, 21, 31, 40)
		s.saveBase(1)
		s.saveBase(4)
		for _, bounds := range logs {
			s.saveLog(bounds[0], bounds[1])
		}
		_, err := s.reader().Rebuild(t.Context(), Target{Time: second(25)})
		var failure *AmbiguousTimeError
		require.ErrorAs(t, err, &failure, name)
		assert.Equal(t, []Point{PointOf(s.states[2]), PointOf(s.states[4])}, failure.Candidates, name)
		s.requireState(Target{Time: second(35)}, 5)
		s.requireState(Target{Revision: 4}, 4)
	}
}

func TestEndOfRangeIsFoundAfterClockStepsBackInGap(t *testing.T) {
	s := newSource(t, kernel.Lineage{1}).putAt(50, 60, 10, 20)
	s.saveBase(2)
	s.saveLog(3, 3)
	s.saveBase(5)
	s.requireState(Target{Time: second(60)}, 3)
}

func TestMisleadingBaseIsNotUsed(t *testing.T) {
	s := newSource(t, kernel.Lineage{1}).putAt(10, 20, 30, 40)
	s.saveBase(1)
	s.saveLog(2, 5)
	s.saveBaseAt(4, second(5)) // by a member with a slow clock
	require.NoError(t, os.Rename(s.saveBase(5), s.saveBase(2)))
	s.requireState(Target{Time: second(15)}, 2)
	s.requireState(Target{Revision: 2}, 2)
}

func TestBaseDuringRestoreIsExact(t *testing.T) {
	s := newSource(t, kernel.Lineage{1}).putAt(2, 3)
	stager := kernel.NewStager("id", func(c kernel.Command) error {
		s.add(4, c)
		return nil
	})
	swap, err := stager.Snapshot(bytes.NewReader(s.encodeState(s.states[2])))
	require.NoError(t, err)
	require.NoError(t, stager.Swap(swap))
	s.saveBase(4)
	s.saveLog(5, 5)
	s.requireState(Target{}, 5)

	result, err := s.reader().Rebuild(t.Context(), Target{Revision: 3})
	require.NoError(t, err)
	var file bytes.Buffer
	require.NoError(t, result.WriteArchive(t.Context(), &file))
	saved, _, err := archive.Load(&file)
	require.NoError(t, err)
	assert.Equal(t, "id", result.State.Restoring().ID)
	assert.Zero(t, saved.Restoring(), "an ordinary snapshot has no staged data")
}

func TestCancellationIsNotDamage(t *testing.T) {
	s := newSource(t, kernel.Lineage{1}).putAt(2, 3)
	s.saveBase(1)
	s.saveLog(2, 2)
	s.saveLog(3, 3)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	reader := s.reader()
	reader.Progress = func(p Progress) {
		if p.At.Index == 2 {
			cancel()
		}
	}
	_, err := reader.Rebuild(ctx, Target{})
	assert.ErrorIs(t, err, context.Canceled)
	assert.NotErrorAs(t, err, new(*UnrecoverableError))
}

func TestLineageIsNeverGuessed(t *testing.T) {
	old := newSource(t, kernel.Lineage{1}).putAt(10, 20, 40)
	old.saveBase(2)
	old.saveBase(4)
	recent := newSource(t, kernel.Lineage{2}).putAt(30, 50)
	old.write(recent.encodeLog(2, 2)) // its snapshots are missing
	old.write(recent.encodeLog(3, 3))
	old.write("log-03000000/notes.log", nil)
	_, catalog := old.list()
	require.Len(t, catalog, 2)
	_, err := catalog.Select("")
	assert.ErrorIs(t, err, ErrSeveralLineages)
	selected, err := catalog.Select("01000000")
	require.NoError(t, err)
	assert.Equal(t, "01000000", selected.Name)
	_, err = catalog.Select("03000000")
	assert.ErrorIs(t, err, ErrEmpty)
}

// FuzzRebuild checks that any contents of a log file give the exact state or an error. Contents that are compressed here
// pass the checksum, and so reach the kernel.
func FuzzRebuild(f *testing.F) {
	s := newSource(f, kernel.Lineage{1}).putAt(2, 3)
	s.add(4)
	s.add(5, put(5), &kernel.KeyCommand{Op: kernel.OpSet, Path: "/a", Value: "x"})
	s.saveBase(1)
	name, intact := s.encodeLog(2, 5)
	f.Add(intact, false)
	f.Add(decompress(f, intact), true)
	f.Fuzz(func(t *testing.T, contents []byte, isPlain bool) {
		s.t = t
		if isPlain {
			contents = compress(t, contents)
		}
		s.write(name, contents)
		result, err := s.reader().Rebuild(t.Context(), Target{Revision: 2})
		if err != nil {
			require.ErrorAs(t, err, new(*UnrecoverableError))
			return
		}
		require.Equal(t, s.encodeState(s.states[2]), s.encodeState(result.State))
	})
}
