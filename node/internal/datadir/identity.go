package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"

	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/wal"
	"holdfast/wal/durable"
)

// Identity is the content of member/id: the IDs of this member and its cluster.
//
// It is written before the log is created, and again with LogCreated set afterward. If the log is missing
// and LogCreated is unset, the first start was interrupted and can be repeated. If LogCreated is set, the
// log was lost and the member must not start.
type Identity struct {
	Member  uint64
	Cluster uint64
	// Lineage is zero until the member has learned that the command that sets it is committed.
	Lineage kernel.Lineage
	// HadLog lists the members that have had a log in this cluster; see replica.Config.
	HadLog []uint64
	// Voters is the initial configuration. It is cleared once it has been written to the log.
	Voters     []members.Peer
	LogCreated bool
	// Restored is set if this member was created from a snapshot. It then has a log before its first start sets
	// LogCreated. SavedAt is the time of that snapshot in Unix microseconds, or 0 if it is unknown.
	Restored bool
	SavedAt  int64
	// Standalone is set if this member created an empty cluster alone, until that cluster gets another member, or is
	// restored or recovered.
	Standalone bool
	// SupersededBy is set once this member has stopped in favor of another cluster. Only a recovery clears it.
	SupersededBy *Successor
	// Removed is set once the cluster has removed this member.
	Removed bool
	// Learner is set if this member was added as a learner and has not been promoted. It then rejoins as a learner.
	Learner bool
	// Recovering is set while a recovery is in progress. Lineage may then differ from the lineage in the log.
	Recovering bool
	// Salvage is set along with Recovering if the recovery replaces damaged files. See [SalvagePath].
	Salvage string
	// Forced is set if the member's last start had --force-new-cluster.
	Forced bool
	// JoinAddr is the peer address at which a server was admitted. It is cleared when the server has a copy of the
	// cluster's state, which is before it can become a voter.
	JoinAddr string
	// PeerURLs is the last value of the peer URL flags that needs no registration. It distinguishes a changed flag, which
	// must be registered, from a member update, which a restart must not undo.
	PeerURLs []string
	// Moving is set from the time that a member announces a new address until it has caught up there.
	Moving bool
	// Labels and UID hold values that the member has yet to publish.
	Labels []kernel.Label
	UID    uint64
}

// JustRestored reports whether the member was created from a snapshot, and has not started yet.
func (id Identity) JustRestored() bool { return id.Restored && !id.LogCreated }

// Successor describes, for messages, the cluster in favor of which a member has stopped.
type Successor struct {
	// Addr is the peer address of one of its members, and Cluster describes its cluster ID and lineage.
	Addr    string `json:"addr"`
	Cluster string `json:"cluster"`
	// ListedAs is the hexadecimal ID under which it lists the stopped member, or "" if it has removed that member.
	ListedAs string `json:"listed_as,omitempty"`
}

// identityJSON is the JSON form of member/id. IDs are hexadecimal.
type identityJSON struct {
	Version    int         `json:"version"`
	Member     string      `json:"member_id"`
	Cluster    string      `json:"cluster_id"`
	Lineage    string      `json:"lineage_id,omitempty"`
	HadLog     []string    `json:"had_log,omitempty"`
	Voters     []voterJSON `json:"voters,omitempty"`
	LogCreated bool        `json:"started"`
	Restored   bool        `json:"restored,omitempty"`
	SavedAt    int64       `json:"saved_at,omitempty"`
	Removed    bool        `json:"removed,omitempty"`
	Learner    bool        `json:"learner,omitempty"`
	Recovering bool        `json:"recovering,omitempty"`
	Salvage    string      `json:"salvage,omitempty"`
	Forced     bool        `json:"forced,omitempty"`
	JoinAddr   string      `json:"join_addr,omitempty"`
	PeerURLs   []string    `json:"peer_urls,omitempty"`
	Moving     bool        `json:"moving,omitempty"`
	Labels     []labelJSON `json:"labels,omitempty"`
	UID        uint64      `json:"uid,omitempty"`

	Standalone   bool       `json:"standalone,omitempty"`
	SupersededBy *Successor `json:"superseded_by,omitempty"`
}

// labelJSON is the JSON form of a member or cluster label.
type labelJSON struct {
	OfCluster bool   `json:"of_cluster,omitempty"`
	Name      string `json:"name"`
	Value     string `json:"value"`
}

type voterJSON struct {
	Member string `json:"member_id"`
	Addr   string `json:"addr"`
}

const (
	// identityVersion is the format version of the whole data directory. Version 1 was used only by development builds.
	identityVersion = 2
	// maxIdentityBytes is the largest accepted size of member/id.
	maxIdentityBytes = 64 << 10
	// adviceID and adviceLog are advice for error messages. A copy of the ID file is always safe to restore, because
	// IDs never change. A copy of the log may be stale.
	adviceID  = "restore the file from a copy, or re-create it; see docs/guides/troubleshooting.md"
	adviceLog = "do not start this member with an empty log, because it may already have voted; see docs/guides/troubleshooting.md"
)

// HasMember reports whether dir contains the data of a member that has run before or was restored.
func HasMember(dir string) bool {
	removed, _ := raftRemoved(dir) // Open reports the error
	return !removed && exists(filepath.Join(RaftPath(dir), idFile))
}

// LoadIdentity reads member/id and checks that it is consistent with the presence of the log. hasLog is false if no log
// was ever created.
func LoadIdentity(dir string) (id Identity, hasLog bool, err error) {
	path := filepath.Join(RaftPath(dir), idFile)
	id, err = readIdentity(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return id, false, err
	}
	hasFile := err == nil

	_, err = os.Stat(filepath.Join(RaftPath(dir), logDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return id, false, fmt.Errorf("identity: %w", err)
	}
	hasLog = err == nil
	hasLogFiles, err := wal.Exists(filepath.Join(RaftPath(dir), logDir))
	if err != nil {
		return id, false, fmt.Errorf("identity: %w", err)
	}
	switch {
	case (id.LogCreated || id.Restored) && !hasLogFiles:
		return id, false, fmt.Errorf("identity: %s: %w: the log directory %s is missing or empty; %s",
			path, ErrDamaged, filepath.Join(memberDir, logDir), adviceLog)
	case hasLog && !hasFile:
		return id, false, damaged(path, "the file is missing, but a log exists")
	}
	return id, hasLog, nil
}

// readIdentity reads and decodes the identity file at path. The error wraps fs.ErrNotExist if the file is missing.
func readIdentity(path string) (id Identity, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return id, fmt.Errorf("identity: %w", err)
	}
	if info.Size() > maxIdentityBytes {
		return id, damaged(path, fmt.Sprintf("file size %d exceeds the limit of %d bytes", info.Size(), maxIdentityBytes))
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return id, fmt.Errorf("identity: %w", err)
	}
	return decodeIdentity(path, data)
}

// decodeIdentity decodes the content of member/id. path is used only in error messages.
func decodeIdentity(path string, data []byte) (id Identity, err error) {
	// Check the version first, because a later version may change the other fields.
	var version struct {
		Version int `json:"version"`
	}
	if err := json.Unmarshal(data, &version); err != nil {
		return id, damaged(path, err.Error())
	}
	if version.Version != identityVersion {
		return id, fmt.Errorf("identity: %s: unsupported version %d; run the version of holdfast that wrote the file",
			path, version.Version)
	}

	var file identityJSON
	if err := json.Unmarshal(data, &file); err != nil {
		return id, damaged(path, err.Error())
	}

	id.LogCreated = file.LogCreated
	id.Restored = file.Restored
	id.SavedAt = file.SavedAt
	id.Removed = file.Removed
	id.Recovering = file.Recovering
	id.Salvage = file.Salvage
	id.Forced = file.Forced
	id.Standalone = file.Standalone
	id.SupersededBy = file.SupersededBy
	id.Learner = file.Learner
	if id.Member, err = parseID(file.Member); err != nil {
		return id, damaged(path, "member_id: "+err.Error())
	}
	if id.Cluster, err = parseID(file.Cluster); err != nil {
		return id, damaged(path, "cluster_id: "+err.Error())
	}
	if file.Lineage != "" {
		if id.Lineage, err = kernel.ParseLineage(file.Lineage); err != nil {
			return id, damaged(path, err.Error())
		}
	}

	for _, text := range file.HadLog {
		member, err := parseID(text)
		if err != nil {
			return id, damaged(path, "had_log: "+err.Error())
		}
		id.HadLog = append(id.HadLog, member)
	}

	id.UID = file.UID
	id.JoinAddr = file.JoinAddr
	id.PeerURLs = file.PeerURLs
	id.Moving = file.Moving
	for _, l := range file.Labels {
		label := kernel.Label{Member: id.Member, Name: l.Name, Value: l.Value}
		if l.OfCluster {
			label.Member = 0
		}
		id.Labels = append(id.Labels, label)
	}

	for _, v := range file.Voters {
		voter, err := parseID(v.Member)
		if err != nil {
			return id, damaged(path, "voters: "+err.Error())
		}
		id.Voters = append(id.Voters, members.Peer{ID: voter, Addr: v.Addr})
	}
	return id, nil
}

func parseID(text string) (uint64, error) {
	id, err := strconv.ParseUint(text, 16, 64)
	if err != nil || id == 0 {
		return 0, fmt.Errorf("invalid ID %.32q: expected 1 to 16 hexadecimal digits, not all zero", text)
	}
	return id, nil
}

func damaged(path, cause string) error {
	return fmt.Errorf("identity: %s: %w: %s; %s", path, ErrDamaged, cause, adviceID)
}

// SaveIdentity writes member/id atomically and syncs it.
func SaveIdentity(dir string, id Identity) error {
	file := identityJSON{
		Version:    identityVersion,
		Member:     formatID(id.Member),
		Cluster:    formatID(id.Cluster),
		LogCreated: id.LogCreated,
		Restored:   id.Restored,
		SavedAt:    id.SavedAt,
		Removed:    id.Removed,
		Learner:    id.Learner,
		Recovering: id.Recovering,
		Salvage:    id.Salvage,
		Forced:     id.Forced,
		JoinAddr:   id.JoinAddr,
		PeerURLs:   id.PeerURLs,
		Moving:     id.Moving,
		UID:        id.UID,

		Standalone:   id.Standalone,
		SupersededBy: id.SupersededBy,
	}

	if id.Lineage != (kernel.Lineage{}) {
		file.Lineage = id.Lineage.String()
	}
	for _, member := range id.HadLog {
		file.HadLog = append(file.HadLog, formatID(member))
	}

	for _, l := range id.Labels {
		file.Labels = append(file.Labels, labelJSON{OfCluster: l.Member == 0, Name: l.Name, Value: l.Value})
	}
	for _, v := range id.Voters {
		file.Voters = append(file.Voters, voterJSON{Member: formatID(v.ID), Addr: v.Addr})
	}

	data, err := json.Marshal(file)
	if err != nil {
		return fmt.Errorf("identity: %w", err)
	}
	if err = writeMarker(dir); err == nil {
		err = durable.ReplaceFile(filepath.Join(RaftPath(dir), idFile), append(data, '\n'))
	}
	if err != nil {
		return fmt.Errorf("identity: %w; check that the disk is writable and has free space", err)
	}
	return nil
}

func formatID(id uint64) string { return fmt.Sprintf("%016x", id) }

// IdentityFile is the member/id file of a running member. It is safe for concurrent use.
type IdentityFile struct {
	dir string
	// saving is a semaphore that serializes Update. Waiting for a mutex during a slow sync would stop a test's virtual time.
	saving  chan struct{}
	content atomic.Pointer[Identity]
}

// NewIdentityFile returns the member/id file of dir, with id as its content. It does not write the file.
func NewIdentityFile(dir string, id Identity) *IdentityFile {
	f := &IdentityFile{dir: dir, saving: make(chan struct{}, 1)}
	f.content.Store(&id)
	return f
}

// Get returns the identity as of the last completed Update. It never waits for the disk.
func (f *IdentityFile) Get() Identity { return *f.content.Load() }

// Update changes the identity and saves it. change may replace slices, but must not modify their elements. After an error
// Get does not show the change, so that the caller tries again.
func (f *IdentityFile) Update(change func(*Identity)) error {
	f.saving <- struct{}{}
	defer func() { <-f.saving }()
	id := f.Get()
	change(&id)
	if err := SaveIdentity(f.dir, id); err != nil {
		return err
	}
	f.content.Store(&id)
	return nil
}
