package replay

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node/backup"
	"holdfast/node/backup/archive"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
)

// testingT is implemented by testing.T, testing.F and rapid.T.
type testingT interface {
	require.TestingT
	Cleanup(func())
	Context() context.Context
}

// source is a state machine with all its past entries and states, from which a test writes the files of a location.
type source struct {
	t       testingT
	dir     string
	entries [][]byte        // by log index
	states  []*kernel.State // by log index
}

func second(n int) time.Time { return time.Unix(1_800_000_000+int64(n), 0).UTC() }

// newSource returns a source at log index 1, revision 1 and second 1.
func newSource(t testingT, lineage kernel.Lineage) *source {
	dir, err := os.MkdirTemp("", "replay")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	s := &source{t: t, dir: dir, entries: [][]byte{nil}, states: []*kernel.State{kernel.New()}}
	s.add(1, &kernel.RaiseFeatureLevel{Level: 1, Lineage: lineage})
	return s
}

// add applies an entry at a second. Without commands, it is one of Raft's own entries.
func (s *source) add(at int, commands ...kernel.Command) {
	var encoded [][]byte
	for _, command := range commands {
		b, err := kernel.AppendCommand(nil, command)
		require.NoError(s.t, err)
		encoded = append(encoded, b)
	}
	var entry []byte
	index := kernel.LogIndex(len(s.states))
	state := s.states[index-1].Copy()
	if len(commands) > 0 {
		entry = kernel.AppendBatch(nil, kernel.ClockSession{}, 0, second(at).UnixMilli(), encoded)
		_, err := state.Apply(index, entry)
		require.NoError(s.t, err)
	}
	state.Skip(index)
	s.entries = append(s.entries, entry)
	s.states = append(s.states, state)
}

func put(value int) kernel.Command {
	return &kernel.V3Write{Op: &mvcc.Put{Key: "k", Value: strconv.Itoa(value)}}
}

// putAt adds one revision at each of the given seconds.
func (s *source) putAt(seconds ...int) *source {
	for _, at := range seconds {
		s.add(at, put(at))
	}
	return s
}

func (s *source) write(name string, contents []byte) (path string) {
	path = filepath.Join(s.dir, name)
	require.NoError(s.t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(s.t, os.WriteFile(path, contents, 0o600))
	return path
}

func (s *source) saveBase(index int) (path string) {
	return s.saveBaseAt(index, PointOf(s.states[index]).Time)
}

func (s *source) saveBaseAt(index int, at time.Time) (path string) {
	state := s.states[index]
	base := Snapshot{Point: PointOf(state), Kind: Regular, Lineage: LineageName(state.Lineage())}
	base.Time = at
	var file bytes.Buffer
	require.NoError(s.t, archive.Write(&file, state.Snapshot(), archive.NewMeta(state.Snapshot(), 1, 1, at), nil))
	return s.write(base.Name(), file.Bytes())
}

func (s *source) encodeLog(first, last int) (name string, contents []byte) {
	state := s.states[last]
	h := Header{Lineage: state.Lineage(), Build: "1.2.3", First: kernel.LogIndex(first), Last: PointOf(state), Hash: state.HistoryHash()}
	var file bytes.Buffer
	require.NoError(s.t, WriteLog(&file, h, func(index kernel.LogIndex) ([]byte, error) { return s.entries[index], nil }))
	return h.File().Name(), file.Bytes()
}

func (s *source) saveLog(first, last int) (path string) { return s.write(s.encodeLog(first, last)) }

func (s *source) list() (backup.Storage, Catalog) {
	storage, err := backup.OpenDirectory(s.dir, "")
	require.NoError(s.t, err)
	s.t.Cleanup(func() { require.NoError(s.t, storage.Close()) })
	catalog, err := List(s.t.Context(), storage)
	require.NoError(s.t, err)
	return storage, catalog
}

func (s *source) reader() *Reader {
	storage, catalog := s.list()
	require.Len(s.t, catalog, 1)
	return &Reader{Storage: storage, Lineage: catalog[0]}
}

// requireState checks that a target gives exactly the state at an index.
func (s *source) requireState(target Target, index int) {
	result, err := s.reader().Rebuild(s.t.Context(), target)
	require.NoError(s.t, err)
	require.Equal(s.t, PointOf(s.states[index]), result.Point)
	require.Equal(s.t, s.encodeState(s.states[index]), s.encodeState(result.State))
}

func (s *source) encodeState(state *kernel.State) []byte {
	var b bytes.Buffer
	_, err := state.Snapshot().WriteTo(&b)
	require.NoError(s.t, err)
	return b.Bytes()
}

func decompress(t testingT, compressed []byte) []byte {
	decoder, err := zstd.NewReader(bytes.NewReader(compressed))
	require.NoError(t, err)
	defer decoder.Close()
	plain, err := io.ReadAll(decoder)
	require.NoError(t, err)
	return plain
}

func compress(t testingT, plain []byte) []byte {
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	require.NoError(t, err)
	return encoder.EncodeAll(plain, nil)
}
