package etcdfile

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node"

	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// The logs here are built by hand. Those of etcd's own tools are tested in jepsen/external/etcd37/migration.

func numberField(field protowire.Number, value uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(nil, field, protowire.VarintType), value)
}

func bytesField(field protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, field, protowire.BytesType), value)
}

// frame returns one record of a log, with its length and padding.
func frame(kind uint64, fields ...[]byte) []byte {
	record := slices.Concat(numberField(recordType, kind), bytesField(recordData, slices.Concat(fields...)))
	padding := -len(record) & 7
	length := uint64(len(record))
	if padding > 0 {
		length |= uint64(0x80|padding) << 56
	}
	return slices.Concat(binary.LittleEndian.AppendUint64(nil, length), record, make([]byte, padding))
}

func entryFrame(term uint64, context string) []byte {
	return frame(typeEntry, numberField(entryTerm, term), bytesField(entryData, bytesField(changeContext, []byte(context))))
}

func memberFrame(id int) []byte {
	return entryFrame(1, fmt.Sprintf(`{"id":%d,"name":"n%[1]d","peerURLs":["http://n%[1]d:2380"]}`, id))
}

func snapshotFrame(index uint64) []byte {
	return frame(typeSnapshot, numberField(snapshotIndex, index))
}

var (
	// emptyLog and restoredLog belong to member 2.
	emptyLog     = slices.Concat(frame(typeMetadata, numberField(metadataMember, 2)), snapshotFrame(0))
	restoredLog  = slices.Concat(emptyLog, memberFrame(1), memberFrame(2), snapshotFrame(2))
	preallocated = make([]byte, 100)
)

// etcdDirectory creates a data directory with a database and the given files in member/wal.
func etcdDirectory(t *testing.T, logs map[string][]byte) string {
	dir := t.TempDir()
	create := func(path string, content []byte) {
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, content, 0o600))
	}
	create(dir+"/member/snap/db", withoutChecksum(write(t, sampleState(t, 2))))
	setAppliedIndex(t, dir, 2)
	for name, content := range logs {
		create(dir+"/member/wal/"+name, content)
	}
	return dir
}

func setAppliedIndex(t *testing.T, dir string, index uint64) {
	db, err := bbolt.Open(dir+"/member/snap/db", 0o600, nil)
	require.NoError(t, err)
	require.NoError(t, db.Update(func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte(bucketMeta)).Put([]byte(keyIndex), encodeNumber(index))
	}))
	require.NoError(t, db.Close())
}

func TestLogInWALDirIsRead(t *testing.T) {
	restored := map[string][]byte{firstLogFile: restoredLog}
	served := map[string][]byte{firstLogFile: slices.Concat(restoredLog, entryFrame(2, ""))}
	for name, test := range map[string]struct {
		inMember, inWALDir map[string][]byte
		applied            uint64
		want               error
	}{
		"restored with the flag":            {inWALDir: restored, applied: 2},
		"restored without the flag":         {inMember: restored, inWALDir: served, applied: 2},
		"etcd has run":                      {inWALDir: served, applied: 2, want: errServed},
		"log of another restore":            {inWALDir: restored, applied: 3, want: errServed},
		"etcd has run on a copy of the log": {inMember: restored, inWALDir: served, applied: 3, want: errServed},
		"disk is not mounted":               {applied: 2, want: os.ErrNotExist},
	} {
		dir := etcdDirectory(t, test.inMember)
		setAppliedIndex(t, dir, test.applied)
		_, _, err := ReadRestore(dir, etcdDirectory(t, test.inWALDir)+"/member/wal")
		require.ErrorIs(t, err, test.want, name)
	}
}

func TestRestoredDirectoryIsRead(t *testing.T) {
	const typeHardState = 3
	log := slices.Concat(restoredLog, frame(typeHardState, numberField(1, 7)), preallocated) // etcd found no quorum
	dir := etcdDirectory(t, map[string][]byte{firstLogFile: log, "0.tmp": preallocated})
	restore, warnings, err := ReadRestore(dir, "")
	require.NoError(t, err)
	require.Empty(t, warnings)
	require.EqualValues(t, 2, restore.Self)
	require.Equal(t, []kernel.Member{
		{ID: 1, Name: "n1", PeerURLs: []string{"http://n1:2380"}},
		{ID: 2, Name: "n2", PeerURLs: []string{"http://n2:2380"}},
	}, restore.Members)
	require.Equal(t, sampleState(t, 2).Snapshot().StateHash(), restore.State.Snapshot().StateHash())

	db, err := os.Open(dir + "/member/snap/db")
	require.NoError(t, err)
	defer db.Close()
	require.NoError(t, syscall.Flock(int(db.Fd()), syscall.LOCK_EX))
	_, _, err = ReadRestore(dir, "")
	require.ErrorIs(t, err, node.ErrInUse)
}

func TestOtherDirectoriesAreRejected(t *testing.T) {
	const laterFile = "0000000000000001-0000000000000009.wal"
	only := func(frames ...[]byte) map[string][]byte {
		return map[string][]byte{firstLogFile: slices.Concat(frames...)}
	}
	for name, test := range map[string]struct {
		logs map[string][]byte
		want error
	}{
		"entry of a leader":    {logs: only(restoredLog, entryFrame(2, "")), want: errServed},
		"snapshot of a leader": {logs: only(restoredLog, snapshotFrame(9)), want: errServed},
		"torn entry":           {logs: only(restoredLog, entryFrame(2, "")[:10]), want: errServed},
		"entry after a hole":   {logs: only(restoredLog, preallocated, entryFrame(2, "")), want: errServed},
		"rotated log":          {logs: map[string][]byte{firstLogFile: restoredLog, laterFile: nil}, want: errServed},
		"purged log":           {logs: map[string][]byte{laterFile: restoredLog}, want: errServed},
		"interrupted restore":  {logs: only(emptyLog, memberFrame(2), preallocated), want: errNotRestored},
		"joining member":       {logs: only(emptyLog, preallocated), want: errNotRestored},
		"forced new cluster":   {logs: only(restoredLog, entryFrame(1, "")), want: errNotRestored},
		"log in --wal-dir":     {want: os.ErrNotExist},
	} {
		_, _, err := ReadRestore(etcdDirectory(t, test.logs), "")
		require.ErrorIs(t, err, node.ErrNotDataDirectory, name)
		require.ErrorIs(t, err, test.want, name)
		require.ErrorContains(t, err, "holdfast snapshot restore backup.db", name)
	}
}

// FuzzParseInitialLog also passes the members to the code that uses them, which must not panic either.
func FuzzParseInitialLog(f *testing.F) {
	f.Add(restoredLog)
	f.Add(slices.Concat(emptyLog, entryFrame(1, "null"), snapshotFrame(1)))
	f.Add(binary.LittleEndian.AppendUint64(nil, 1<<64-1))
	f.Fuzz(func(t *testing.T, log []byte) {
		restore, err := parseInitialLog(log)
		migrationCommands("/data", restore.Self, restore.Members)
		if err != nil {
			return
		}
		require.NotEmpty(t, restore.Members)
		_, _ = kernel.New().Restored(restore.Members)
		_, err = parseInitialLog(slices.Concat(log, entryFrame(2, "")))
		require.Error(t, err, "a leader's entry went unnoticed")
	})
}

// etcd's --max-request-bytes has no maximum. Restoring the same snapshot again would not help.
func TestOversizedValueIsNotDamage(t *testing.T) {
	dir := etcdDirectory(t, map[string][]byte{firstLogFile: restoredLog})
	db, err := bbolt.Open(dir+"/member/snap/db", 0o600, nil)
	require.NoError(t, err)
	require.NoError(t, db.Update(func(tx *bbolt.Tx) error {
		keys := tx.Bucket([]byte(bucketKeys))
		revision, record := keys.Cursor().First()
		kv := new(mvccpb.KeyValue)
		require.NoError(t, proto.Unmarshal(record, kv))
		kv.Value = make([]byte, mvcc.MaxRequestBytes)
		record, err := proto.Marshal(kv)
		require.NoError(t, err)
		return keys.Put(revision, record)
	}))
	require.NoError(t, db.Close())

	_, _, err = ReadRestore(dir, "")
	require.ErrorIs(t, err, ErrIncompatible)
	require.NotErrorIs(t, err, ErrDamaged)
	require.Regexp(t, `v3 key "key\d+": the key and its value have 10485769 bytes, and the maximum is 10 MiB.*; delete or shrink`, err.Error())
}
