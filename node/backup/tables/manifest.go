package tables

import (
	"bytes"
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
	"unicode/utf8"

	"holdfast/internal/stablejson"
	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
	"holdfast/node/backup"
)

const (
	// version is the format version that this build writes.
	version = 4
	// antflyVersion is the Antfly version whose file layout this package follows.
	antflyVersion = "v1.0.0"
	// MaxIDBytes is the maximum length of a percent-encoded backup_id.
	MaxIDBytes = 200
	// MaxManifestBytes is the maximum size of a manifest that can be read.
	MaxManifestBytes = 64 << 20
	// minEntryBytes is less than the size of any table or shard in a manifest. A shard's checksum alone is as long.
	minEntryBytes = 64
	// maxFileNameBytes is the maximum file name length on all common file systems.
	maxFileNameBytes = 255

	manifestSuffix = "-cluster-metadata.json"
	metadataSuffix = "-metadata.json"
)

// ShardSuffix ends the name of each file that holds keys and values.
const ShardSuffix = ".tar.zst"

// Manifest describes a backup. It is the last file that is written.
type Manifest struct {
	BackupID  string    `json:"backup_id"`
	Timestamp time.Time `json:"timestamp"`
	// AntflyVersion is the Antfly version whose layout the backup follows. HoldfastVersion is the version that wrote
	// the backup.
	AntflyVersion   string `json:"antfly_version"`
	HoldfastVersion string `json:"holdfast_version"`
	// Format is the backup format version.
	Format int `json:"format"`
	// Index, Revision and ClusterTime are the store index, v3 revision and cluster time of the backup. The remaining
	// TTL of a node or lease is its deadline minus ClusterTime.
	Index       tree.Index       `json:"index"`
	Revision    int64            `json:"revision"`
	ClusterTime clustertime.Time `json:"cluster_time"`
	// Lineage identifies the cluster in hexadecimal.
	Lineage string  `json:"lineage"`
	Tables  []Table `json:"tables"`
	// AuthEnabled records that authentication was enabled. A restore warns if it is disabled in the target cluster.
	AuthEnabled bool `json:"auth_enabled,omitempty"`
	// SHA256 is the checksum of the manifest without this field; see checksum.
	SHA256 string `json:"sha256"`
}

// checksum returns the SHA-256 of the manifest's JSON encoding, with the SHA256 field empty.
func (m Manifest) checksum() (string, error) {
	m.SHA256 = ""
	content, err := json.Marshal(&m)
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:]), err
}

// Table is a manifest entry that describes one table and its shards.
type Table struct {
	Name string `json:"name"`
	// Directory is the table's directory name, or empty for _root. It is a byte slice because it need not be valid
	// UTF-8.
	Directory []byte `json:"directory,omitempty"`
	// BackupLocation is where the table's metadata was written. It is for information only.
	BackupLocation string  `json:"backup_location"`
	ShardCount     int     `json:"shard_count"`
	Status         string  `json:"status"`
	Shards         []Shard `json:"shards"`
}

// Shard describes a file that contains a range of a table's items.
type Shard struct {
	File  string `json:"file"`
	Bytes int64  `json:"bytes"`
	// Keys counts the v2 and v3 keys. Items also counts directories and leases.
	Keys   uint64 `json:"keys"`
	Items  uint64 `json:"items"`
	SHA256 string `json:"sha256"`
}

// TableMetadata describes a table in Antfly's format. Restores do not use it.
type TableMetadata struct {
	Name        string         `json:"name"`
	Description string         `json:"description"`
	Indexes     map[string]any `json:"indexes"`
	Shards      []ShardRange   `json:"shards"`
	Writer      string         `json:"writer"` // see attempt
}

// ShardRange holds the first key of a shard and the first key of the next shard. A bound is empty at a lease and at the
// end of the table. All v2 keys precede the v3 keys, so the bounds are ordered only within a key space.
type ShardRange struct {
	File      string    `json:"file"`
	ByteRange [2][]byte `json:"byte_range"`
}

func manifestName(id string) string { return url.PathEscape(id) + manifestSuffix }

// tableFile returns the name of a table's file. fileID comes from attempt.fileID. If the name would be too long,
// the table name is replaced with a comma and its hash. Readers are unaffected, because the manifest lists all shard
// names.
func tableFile(prefix, table, fileID, suffix string) string {
	name := prefix + url.PathEscape(table) + "-" + fileID + suffix
	if len(name) <= maxFileNameBytes {
		return name
	}
	sum := sha256.Sum256([]byte(table))
	return prefix + "," + hex.EncodeToString(sum[:16]) + "-" + fileID + suffix
}

func metadataName(table, part string) string { return tableFile("", table, part, metadataSuffix) }

func shardName(number int, table, part string) string {
	return tableFile("shard-"+strconv.Itoa(number)+"-", table, part, ShardSuffix)
}

// checkID returns an error if id cannot be used in a file name.
func checkID(id string) error {
	if id == "" || len(url.PathEscape(id)) > MaxIDBytes {
		return backup.Reject("backup_id %.200q: must be 1 to %d bytes long after percent-encoding; choose a shorter ID",
			id, MaxIDBytes)
	}
	return nil
}

// errDamaged indicates a corrupt or invalid backup file.
var errDamaged = errors.New("corrupt or invalid backup file")

// readMetadataFile reads a manifest, metadata or attempt file into memory.
func readMetadataFile(ctx context.Context, s backup.Storage, name string) ([]byte, error) {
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

// readManifest reads and validates the named manifest.
func readManifest(ctx context.Context, s backup.Storage, name string) (m *Manifest, err error) {
	content, err := readMetadataFile(ctx, s, name)
	if err != nil {
		return nil, err
	}
	if isTooDense(content) {
		return nil, fmt.Errorf("%w: the manifest has too many entries or unescaped characters for its size", errDamaged)
	}
	if err := stablejson.Unmarshal(content, &m); err != nil {
		return nil, fmt.Errorf("%w: %.200v", errDamaged, err)
	}
	if m != nil && m.Format > version {
		return nil, fmt.Errorf("format %d: %w", m.Format, kernel.ErrNewerVersion)
	}
	if m == nil || m.Format != version || m.BackupID == "" || m.ClusterTime < 0 || m.Revision < 1 {
		return nil, fmt.Errorf("%w: a field is missing or invalid", errDamaged)
	}
	if sum, err := m.checksum(); err != nil || sum != m.SHA256 {
		return nil, fmt.Errorf("%w: checksum mismatch", errDamaged)
	}
	return m, nil
}

// isTooDense reports whether a manifest would need many times its size in memory. Each element of an array becomes a whole Table or
// Shard, even if it has only two bytes, and the checksum expands each character that needs escaping to six bytes.
func isTooDense(content []byte) bool {
	const maxDepth = 100
	expanded := 0
	var open []byte // the opening brackets
	inString, escaped := false, false
	for i, c := range content {
		switch {
		case c == '<' || c == '>' || c == '&':
			expanded += len(`\u003c`)
			escaped = false
		case escaped:
			escaped = false
		case inString:
			escaped = c == '\\'
			inString = c != '"'
		case c == '"':
			inString = true
		case c == '[' || c == '{':
			open = append(open, c)
			if c == '[' && !bytes.HasPrefix(content[i:], []byte("[]")) {
				expanded += minEntryBytes
			}
		case len(open) == 0:
		case c == ']' || c == '}':
			open = open[:len(open)-1]
		case c == ',' && open[len(open)-1] == '[':
			expanded += minEntryBytes
		}
		if len(open) > maxDepth {
			return true
		}
	}
	return expanded > len(content) || !utf8.Valid(content)
}

func exists(ctx context.Context, s backup.Storage, name string) (bool, error) {
	f, err := s.Open(ctx, name)
	switch {
	case err == nil:
		return true, f.Close()
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	}
	return false, err
}
