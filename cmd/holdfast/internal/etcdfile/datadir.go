package etcdfile

import (
	"cmp"
	"crypto/sha1" // an identity, not a secret
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"holdfast/internal/render"
	"holdfast/kernel"
	"holdfast/node"

	"google.golang.org/protobuf/encoding/protowire"
)

// DefaultToken is etcdutl's default for --initial-cluster-token.
const DefaultToken = "etcd-cluster"

// MemberID returns the ID that "etcdutl snapshot restore" assigns to the member with these peer URLs.
func MemberID(peerURLs []string, token string) uint64 {
	sum := sha1.Sum([]byte(strings.Join(slices.Sorted(slices.Values(peerURLs)), "") + token))
	return binary.BigEndian.Uint64(sum[:])
}

// ReadRestore reads a data directory that "etcdutl snapshot restore" has created. The warnings are those of [Read].
// walDir is etcd's --wal-dir, or "". It applies only if there is no member/wal, because after a restore without that flag
// it holds the log of the previous cluster.
//
// It rejects a directory that etcd has served from, because the database may lack the last writes, which are only in
// etcd's log. The error then lists the commands that migrate the data.
func ReadRestore(dir, walDir string) (_ *node.RestoredMember, warnings []string, _ error) {
	path := filepath.Join(node.RaftDir(dir), "snap", "db")
	file, err := os.Open(path)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w: it contains incomplete etcd data: %w; move member/ elsewhere, and restore the snapshot again",
			dir, node.ErrNotDataDirectory, err)
	}
	defer file.Close()
	// etcd locks its database while it runs. Other errors mean that the file system has no locks.
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, nil, fmt.Errorf("%s: %w by etcd; see docs/guides/migration.md", dir, node.ErrInUse)
	}
	info, err := file.Stat()
	if err != nil {
		return nil, nil, err
	}

	logDir := filepath.Join(node.RaftDir(dir), "wal")
	if _, err := os.Lstat(logDir); errors.Is(err, os.ErrNotExist) {
		logDir = cmp.Or(walDir, logDir)
	}
	restore, err := readInitialLog(logDir)
	if err == nil && appliedIndex(file, info.Size()) > uint64(len(restore.Members)) {
		err = errServed // with a log in another directory
	}
	if errors.Is(err, errNotRestored) || errors.Is(err, os.ErrNotExist) {
		err = fmt.Errorf("%w; if a restore used --wal-dir, start with the same flag; if it failed, move member/ elsewhere and restore again", err)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w: it contains etcd data that may lack the last writes, because %w; %s",
			dir, node.ErrNotDataDirectory, err, migrationCommands(dir, restore.Self, savedMembers(file, info.Size())))
	}
	contents, err := Read(file, info.Size())
	if errors.Is(err, ErrIncompatible) {
		return nil, nil, fmt.Errorf("%s: %w; %s; then move member/ elsewhere, and restore the new snapshot", path, err, IncompatibleAdvice)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w; move member/ elsewhere, and restore the snapshot again", path, err)
	}
	restore.State = contents.State
	// etcdutl has verified the checksum, and removed it.
	return restore, slices.DeleteFunc(contents.Warnings, func(w string) bool { return w == noChecksum }), nil
}

// appliedIndex returns the index of the last log entry that a database includes, or 0 if it is unreadable. A restore sets
// it to the number of members.
func appliedIndex(file io.ReaderAt, size int64) (index uint64) {
	bolt, err := openBolt(file, size)
	if err != nil {
		return 0
	}
	_ = bolt.each(bucketMeta, func(key, value []byte) error { // Read reports any damage
		if string(key) == keyIndex && len(value) == numberBytes {
			index = binary.BigEndian.Uint64(value)
		}
		return nil
	})
	return index
}

// migrationCommands returns the steps that move the cluster with these members to Holdfast, as run on the member self.
// etcd's data is moved only after a successful restore, because a node would otherwise start empty. The commands use
// "set -e" instead of "&&", which a JSON log would escape.
func migrationCommands(dir string, self uint64, members []kernel.Member) string {
	own := kernel.Member{Name: "NAME", PeerURLs: []string{"PEER_URL"}}
	var list []string
	for _, m := range members {
		if m.ID == self {
			own = m
		}
		for _, u := range m.PeerURLs {
			list = append(list, m.Name+"="+u)
		}
	}
	slices.Sort(list)
	list = slices.Compact(list)
	endpoint := "CLIENT_URL"
	if len(own.ClientURLs) > 0 {
		endpoint = own.ClientURLs[0]
	}
	if absolute, err := filepath.Abs(dir); err == nil { // a service has another working directory than its operator
		dir = absolute
	}
	save := render.InlineCommand("etcdctl --endpoints %s snapshot save backup.db", endpoint)
	convert := render.InlineCommand("(set -e; holdfast snapshot restore backup.db --data-dir %[1]s/converted --name %[2]s --initial-advertise-peer-urls %[3]s --initial-cluster %[4]s; mv %[1]s/member %[1]s/member.etcd; mv %[1]s/converted/member %[1]s/member; rm -r %[1]s/converted)",
		dir, own.Name, strings.Join(own.PeerURLs, ","), cmp.Or(strings.Join(list, ","), "NAME=PEER_URL,..."))
	return fmt.Sprintf("to migrate, start etcd again, stop its clients, and run %s once, with your usual credentials; then stop etcd on all members, copy that file to each, and run there as etcd's user, with that member's name and URL: %s; compare that list with etcdctl member list first; if etcd cannot start, use a copy of one member's member/snap/db as backup.db; see docs/guides/migration.md",
		save, convert)
}

// savedMembers returns the members in a database that have started, as far as they are readable. After a restore with
// etcd 3.4, they include those of the previous cluster.
func savedMembers(file io.ReaderAt, size int64) (members []kernel.Member) {
	bolt, err := openBolt(file, size)
	if err != nil {
		return nil
	}
	_ = bolt.each(bucketMembers, func(_, value []byte) error { // the result is only advice
		m, err := decodeMember(value)
		if err == nil && m.Name != "" {
			members = append(members, m)
		}
		return err
	})
	return members
}

// decodeMember decodes etcd's JSON form of a member.
func decodeMember(data []byte) (kernel.Member, error) {
	var m struct {
		ID         uint64   `json:"id"`
		Name       string   `json:"name"`
		PeerURLs   []string `json:"peerURLs"`
		ClientURLs []string `json:"clientURLs"`
	}
	err := json.Unmarshal(data, &m)
	return kernel.Member{ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs}, err
}

// A file of etcd's log is a sequence of frames. Each has a little-endian length, whose top byte counts padding, and a
// protocol buffer. These are the numbers of the fields and types that a restore writes; see etcd's packages walpb,
// etcdserverpb and raftpb.
const (
	recordType     = 1
	recordData     = 3
	typeMetadata   = 1
	typeEntry      = 2
	typeSnapshot   = 5
	metadataMember = 1
	snapshotIndex  = 1
	entryTerm      = 2
	entryData      = 4
	changeContext  = 4

	firstLogFile = "0000000000000000-0000000000000000.wal"
	// maxInitialLogBytes is much more than the log of a restore needs. The rest of its file is preallocated.
	maxInitialLogBytes = 1 << 20
)

var (
	errServed      = errors.New("etcd has served from it")
	errNotRestored = errors.New("its log is not that of a complete restore")
)

// readInitialLog is like [parseInitialLog] for the log in dir.
func readInitialLog(dir string) (*node.RestoredMember, error) {
	paths, err := os.ReadDir(dir)
	paths = slices.DeleteFunc(paths, func(e os.DirEntry) bool { return filepath.Ext(e.Name()) != ".wal" })
	if len(paths) == 0 {
		return new(node.RestoredMember), cmp.Or(err, errNotRestored)
	}
	file, err := os.Open(filepath.Join(dir, paths[0].Name()))
	if err != nil {
		return new(node.RestoredMember), err
	}
	defer file.Close()
	log, err := io.ReadAll(io.LimitReader(file, maxInitialLogBytes))
	if err != nil {
		return new(node.RestoredMember), err
	}
	restore, err := parseInitialLog(log)
	if len(paths) > 1 || paths[0].Name() != firstLogFile {
		return restore, errServed
	}
	return restore, err
}

// parseInitialLog returns the member list in the log of a restore. That log has one entry of term 1 for each member, and
// then marks a snapshot at the last entry. A leader has a higher term, and appends an entry before it serves. Even after an
// error, the result has Self if that is known.
func parseInitialLog(log []byte) (*node.RestoredMember, error) {
	restore := new(node.RestoredMember)
	var snapshot uint64 // the index of the last one
	for len(log) >= numberBytes && binary.LittleEndian.Uint64(log) != 0 {
		length := binary.LittleEndian.Uint64(log) << 8 >> 8
		padding := uint64(log[numberBytes-1] & 7)
		log = log[numberBytes:]
		if length+padding > uint64(len(log)) {
			return restore, errServed // a torn write, or a long log
		}
		kind, _ := field(log[:length], recordType)
		_, data := field(log[:length], recordData)
		log = log[length+padding:]

		switch kind {
		case typeMetadata:
			restore.Self, _ = field(data, metadataMember)
		case typeSnapshot:
			snapshot, _ = field(data, snapshotIndex)
		case typeEntry:
			if term, _ := field(data, entryTerm); term != 1 {
				return restore, errServed
			}
			_, change := field(data, entryData)
			_, context := field(change, changeContext)
			member, err := decodeMember(context)
			if err != nil {
				return restore, errNotRestored
			}
			restore.Members = append(restore.Members, member)
		}
	}

	// A higher index is that of a leader's snapshot. Without the mark, the list may lack members.
	members := uint64(len(restore.Members))
	if snapshot > members || slices.ContainsFunc(log, func(b byte) bool { return b != 0 }) {
		return restore, errServed
	}
	if snapshot < members || members == 0 {
		return restore, errNotRestored
	}
	return restore, nil
}

// field returns a field of a protocol buffer, as a number or as bytes. Both are zero if it is missing or malformed.
func field(message []byte, want protowire.Number) (number uint64, data []byte) {
	for len(message) > 0 {
		found, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			break
		}
		if found == want {
			_, _, tagSize := protowire.ConsumeTag(message)
			switch kind {
			case protowire.VarintType:
				number, _ = protowire.ConsumeVarint(message[tagSize:])
			case protowire.BytesType:
				data, _ = protowire.ConsumeBytes(message[tagSize:])
			}
		}
		message = message[size:]
	}
	return number, data
}
