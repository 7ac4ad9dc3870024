package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"strconv"
	"time"

	"holdfast/kernel"
)

const (
	// version is the format version that this build writes.
	version = 2
	// antflyVersion is the version of Antfly whose files these are like.
	antflyVersion = "v1.0.0"
	// MaxIDBytes is the longest backup_id, percent-encoded.
	MaxIDBytes = 200
	// MaxManifestBytes is the largest manifest that is read.
	MaxManifestBytes = 64 << 20
	// maxFileNameBytes is the longest name of a file that all common file systems accept.
	maxFileNameBytes = 255

	manifestSuffix = "-cluster-metadata.json"
	metadataSuffix = "-metadata.json"
	shardSuffix    = ".tar.zst"
)

// Manifest describes a backup. It is the last file that is written.
type Manifest struct {
	BackupID  string    `json:"backup_id"`
	Timestamp time.Time `json:"timestamp"`
	// AntflyVersion is always the same. HoldfastVersion is the build that wrote the backup.
	AntflyVersion   string `json:"antfly_version"`
	HoldfastVersion string `json:"holdfast_version"`
	// Format is the version of the format.
	Format int `json:"format"`
	// Index is the store index of the backup. ClusterTime is its cluster time: what is left of a time to
	// live is the deadline of the node minus this.
	Index       kernel.StoreIndex `json:"index"`
	ClusterTime kernel.Time       `json:"cluster_time"`
	// Lineage identifies the cluster in hexadecimal.
	Lineage string  `json:"lineage"`
	Tables  []Table `json:"tables"`
	// AuthEnabled records that authentication was on. It only causes a warning.
	AuthEnabled bool `json:"auth_enabled,omitempty"`
	// SHA256 is the checksum of the manifest without this field: see sum.
	SHA256 string `json:"sha256"`
}

// sum returns the checksum of the manifest: that of its JSON with an empty SHA256.
func (m Manifest) sum() (string, error) {
	m.SHA256 = ""
	content, err := json.Marshal(&m)
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:]), err
}

// Table is a table in a manifest.
type Table struct {
	Name string `json:"name"`
	// Directory is the name of the table's directory, or empty for _root. JSON strings cannot have all
	// names.
	Directory []byte `json:"directory,omitempty"`
	// BackupLocation is where the table's metadata was written. It is for information only.
	BackupLocation string  `json:"backup_location"`
	ShardCount     int     `json:"shard_count"`
	Status         string  `json:"status"`
	Shards         []Shard `json:"shards"`
}

// Shard is a file with a range of a table's nodes.
type Shard struct {
	File  string `json:"file"`
	Bytes int64  `json:"bytes"`
	// Keys counts the nodes with a value, Nodes also the directories.
	Keys   uint64 `json:"keys"`
	Nodes  uint64 `json:"nodes"`
	SHA256 string `json:"sha256"`
}

// TableMetadata describes a table as Antfly does. No restore needs it.
type TableMetadata struct {
	Name        string         `json:"name"`
	Description string         `json:"description"`
	Indexes     map[string]any `json:"indexes"`
	Shards      []ShardRange   `json:"shards"`
	Writer      string         `json:"writer"` // see attempt
}

// ShardRange is the range of a shard: its first path, and the first one of the next shard. The last shard
// ends with an empty path.
type ShardRange struct {
	File      string    `json:"file"`
	ByteRange [2][]byte `json:"byte_range"`
}

// manifestName returns the name of the manifest of a backup.
func manifestName(id string) string { return url.PathEscape(id) + manifestSuffix }

// tableFile returns the name of a table's file. part stands for the backup's id: see attempt. A name that
// would be too long contains a comma and a hash of the table's name instead. The manifest has the names of all shards, so
// nobody has to know that.
func tableFile(prefix, table, part, suffix string) string {
	name := prefix + url.PathEscape(table) + "-" + part + suffix
	if len(name) <= maxFileNameBytes {
		return name
	}
	sum := sha256.Sum256([]byte(table))
	return prefix + "," + hex.EncodeToString(sum[:16]) + "-" + part + suffix
}

func metadataName(table, part string) string { return tableFile("", table, part, metadataSuffix) }

func shardName(number int, table, part string) string {
	return tableFile("shard-"+strconv.Itoa(number)+"-", table, part, shardSuffix)
}

// checkID refuses an id that makes no file name.
func checkID(id string) error {
	if id == "" || len(url.PathEscape(id)) > MaxIDBytes {
		return reject("backup_id %.200q: must be 1 to %d bytes long after percent-encoding; choose a shorter ID", id, MaxIDBytes)
	}
	return nil
}

// errDamaged says that a file is not what Create wrote.
var errDamaged = errors.New("corrupt or invalid backup file")

// readSmall reads a file that is no shard.
func readSmall(ctx context.Context, s Storage, name string) ([]byte, error) {
	f, err := s.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(io.LimitReader(f, MaxManifestBytes+1))
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	if len(content) > MaxManifestBytes {
		return nil, fmt.Errorf("%w: the manifest is longer than %d bytes", errDamaged, MaxManifestBytes)
	}
	return content, nil
}

// readManifest reads and checks the manifest with a name.
func readManifest(ctx context.Context, s Storage, name string) (m *Manifest, err error) {
	content, err := readSmall(ctx, s, name)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(content, &m); err != nil {
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	}
	if m != nil && m.Format > version {
		return nil, fmt.Errorf("format %d: %w", m.Format, kernel.ErrNewerVersion)
	}
	if m != nil && m.Format == 1 {
		return nil, errors.New("format 1 is from a pre-release build and is not supported")
	}
	if m == nil || m.Format != version || m.BackupID == "" || m.ClusterTime < 0 {
		return nil, fmt.Errorf("%w: a field is missing or invalid", errDamaged)
	}
	if sum, err := m.sum(); err != nil || sum != m.SHA256 {
		return nil, fmt.Errorf("%w: checksum mismatch", errDamaged)
	}
	return m, nil
}

// exists reports whether there is a file.
func exists(ctx context.Context, s Storage, name string) (bool, error) {
	f, err := s.Open(ctx, name)
	switch {
	case err == nil:
		return true, f.Close()
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	}
	return false, err
}
