package tables

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"strconv"
	"time"

	"holdfast/internal/stablejson"
	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
	"holdfast/node/backup"

	"github.com/klauspost/compress/zstd"
)

const (
	// shardBytes is the uncompressed size at which a new shard is started.
	shardBytes = 64 << 20
	// chunkBytes is the size at which a new file is started in a shard.
	chunkBytes = 1 << 20
	// maxChunkBytes is the maximum size of a file in a shard.
	maxChunkBytes = chunkBytes + kernel.MaxChunkBytes
	// maxHeaderBytes is the maximum size of shard.json.
	maxHeaderBytes = 64 << 10
	// windowBytes is the compression window size, which determines the memory needed to read a shard.
	windowBytes = 1 << 20

	headerFile = "shard.json"
)

// shardHeader is the first file in a shard. It repeats fields from the manifest, so that a restore can detect a
// misplaced shard or a shard from another backup.
type shardHeader struct {
	BackupID    string           `json:"backup_id"`
	Table       string           `json:"table"`
	Directory   []byte           `json:"directory"` // the table's directory; empty for _root
	Number      int              `json:"number"`
	Index       tree.Index       `json:"index"`
	ClusterTime clustertime.Time `json:"cluster_time"`
	Writer      string           `json:"writer"` // see attempt; not used by restores
}

// matches reports whether both headers describe the same shard. It ignores Writer.
func (h *shardHeader) matches(other *shardHeader) bool {
	sameBackup := h.BackupID == other.BackupID && h.Index == other.Index && h.ClusterTime == other.ClusterTime
	sameTable := h.Table == other.Table && bytes.Equal(h.Directory, other.Directory)
	return sameBackup && sameTable && h.Number == other.Number
}

// shardWriter writes shards sequentially.
type shardWriter struct {
	zstd    *zstd.Encoder
	chunk   []byte
	modTime time.Time
	onChunk func(keys, items uint64) // called with each chunk's counts
}

func newShardWriter(modTime time.Time, counted func(keys, items uint64)) (*shardWriter, error) {
	z, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(windowBytes), zstd.WithLowerEncoderMem(true))
	if err != nil {
		return nil, err
	}
	return &shardWriter{zstd: z, modTime: modTime, onChunk: counted}, nil
}

// write writes a shard that begins with an item. It returns the shard's manifest entry and the first item of the next
// shard, which is nil after the last shard.
func (sw *shardWriter) write(
	w io.Writer, header shardHeader, item *kernel.TableItem, next func() (*kernel.TableItem, bool),
) (s Shard, _ *kernel.TableItem, err error) {
	out := &hashingStream{w: w, hash: sha256.New()}
	buffered := bufio.NewWriterSize(out, chunkBytes/4)
	sw.zstd.Reset(buffered)
	t := tar.NewWriter(sw.zstd)
	content, err := json.Marshal(&header)
	if err == nil {
		err = sw.writeFile(t, headerFile, content)
	}
	for size, files := 0, 1; err == nil && item != nil && size < shardBytes; files++ {
		keys := uint64(0)
		items := uint64(0)
		sw.chunk = sw.chunk[:0]
		for item != nil && len(sw.chunk) < chunkBytes {
			sw.chunk = item.Append(sw.chunk)
			items++
			if item.IsKey() {
				keys++
			}
			item, _ = next()
		}
		err = sw.writeFile(t, "items-"+strconv.Itoa(files), sw.chunk)
		size += len(sw.chunk)
		s.Keys += keys
		s.Items += items
		sw.onChunk(keys, items)
	}
	if err == nil {
		err = t.Close()
	}
	if err == nil {
		err = sw.zstd.Close()
	}
	if err == nil {
		err = buffered.Flush()
	}
	s.Bytes = out.n
	s.SHA256 = hex.EncodeToString(out.hash.Sum(nil))
	return s, item, err
}

func (sw *shardWriter) writeFile(t *tar.Writer, name string, content []byte) error {
	header := &tar.Header{
		Typeflag: tar.TypeReg,
		Name:     name,
		Size:     int64(len(content)),
		Mode:     0o600,
		ModTime:  sw.modTime,
	}
	if err := t.WriteHeader(header); err != nil {
		return err
	}
	_, err := t.Write(content)
	return err
}

// hashingStream computes the size and hash of the data that passes through it.
type hashingStream struct {
	w    io.Writer
	r    io.Reader
	hash hash.Hash
	n    int64
	err  error // last error from r other than io.EOF
}

// Write implements io.Writer.
func (c *hashingStream) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.hash.Write(p[:n])
	c.n += int64(n)
	return n, err
}

// Read implements io.Reader.
func (c *hashingStream) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.hash.Write(p[:n])
	c.n += int64(n)
	if err != nil && !errors.Is(err, io.EOF) {
		c.err = err
	}
	return n, err
}

// openShard opens the named shard and calls read with a reader for its contents and a hash of its raw bytes. If the
// storage fails, that error is returned instead of the error from read.
func openShard(
	ctx context.Context, storage backup.Storage, name string, read func(*shardReader, *hashingStream) error,
) (err error) {
	file, err := storage.Open(ctx, name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	raw := &hashingStream{r: file, hash: sha256.New()}
	decompressor, err := zstd.NewReader(raw, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(windowBytes),
		zstd.WithDecoderLowmem(true))
	if err != nil {
		return err
	}
	defer decompressor.Close()
	err = read(&shardReader{tar: tar.NewReader(decompressor)}, raw)
	if raw.err != nil {
		return raw.err
	}
	return err
}

// readShard reads an entire shard and verifies it against the manifest. It calls visit for each item before
// verification is complete.
func readShard(
	ctx context.Context, storage backup.Storage, shard Shard, wantHeader shardHeader, visit func(*kernel.TableItem) error,
) error {
	return openShard(ctx, storage, shard.File, func(reader *shardReader, raw *hashingStream) error {
		reader.want = wantHeader
		reader.keys = shard.Keys
		reader.items = shard.Items
		if err := reader.read(ctx, visit); err != nil {
			return err
		}
		// The decompressor may not have consumed the end of the file, which the checksum also covers.
		if _, err := io.Copy(io.Discard, io.LimitReader(raw, shard.Bytes)); err != nil {
			return err
		}
		if raw.n != shard.Bytes || hex.EncodeToString(raw.hash.Sum(nil)) != shard.SHA256 {
			return fmt.Errorf("%w: checksum does not match the manifest", errDamaged)
		}
		return nil
	})
}

// shardReader reads the files in a shard.
type shardReader struct {
	tar         *tar.Reader
	want        shardHeader
	keys, items uint64 // number of keys and items still expected
	chunk       []byte
}

// readHeader reads and decodes shard.json.
func (r *shardReader) readHeader() (header shardHeader, err error) {
	content, err := r.readFile(headerFile, maxHeaderBytes)
	if err != nil {
		return header, err
	}
	if err := stablejson.Unmarshal(content, &header); err != nil {
		return header, fmt.Errorf("%w: %w", errDamaged, err)
	}
	return header, nil
}

// read checks the header of the shard, and calls visit for each item. It fails unless the shard holds exactly the
// expected numbers of items and keys.
func (r *shardReader) read(ctx context.Context, visit func(*kernel.TableItem) error) error {
	header, err := r.readHeader()
	if err != nil {
		return err
	}
	if !header.matches(&r.want) {
		return fmt.Errorf(
			"%w: the shard header does not match the manifest (found shard %d of table %.100q, backup %.200q)",
			errDamaged, header.Number, header.Table, header.BackupID)
	}
	for fileNumber := 1; r.items > 0; fileNumber++ {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		content, err := r.readFile("items-"+strconv.Itoa(fileNumber), maxChunkBytes)
		if err != nil {
			return err
		}
		if len(content) == 0 {
			return fmt.Errorf("%w: the file is empty", errDamaged)
		}
		if err := r.visitItems(content, visit); err != nil {
			return err
		}
	}
	if _, err := r.tar.Next(); !errors.Is(err, io.EOF) || r.keys != 0 {
		return fmt.Errorf("%w: the shard contents do not match the manifest", errDamaged)
	}
	return nil
}

// visitItems decodes and counts the items in one file, and calls visit for each. An error from visit is returned as it
// is. Any other error wraps errDamaged.
func (r *shardReader) visitItems(content []byte, visit func(*kernel.TableItem) error) error {
	var visitErr error
	err := kernel.DecodeTableItems(content, func(item *kernel.TableItem) error {
		if err := r.count(item); err != nil {
			return err
		}
		visitErr = visit(item)
		return visitErr
	})
	if visitErr != nil {
		return visitErr
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errDamaged, err)
	}
	return nil
}

// count subtracts an item from the remaining counts.
func (r *shardReader) count(item *kernel.TableItem) error {
	if r.items == 0 || item.IsKey() && r.keys == 0 {
		return errors.New("more items than the manifest lists")
	}
	r.items--
	if item.IsKey() {
		r.keys--
	}
	return nil
}

// readFile reads the next file, which must have the given name and at most limit bytes. The result is valid until the
// next call.
func (r *shardReader) readFile(name string, limit int64) ([]byte, error) {
	header, err := r.tar.Next()
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", errDamaged, name, err)
	}
	if header.Name != name || header.Size > limit {
		return nil, fmt.Errorf("%w: %s: unexpected entry %.100q of %d bytes", errDamaged, name, header.Name, header.Size)
	}
	if int64(cap(r.chunk)) < header.Size {
		r.chunk = make([]byte, header.Size)
	}
	r.chunk = r.chunk[:header.Size]
	if _, err := io.ReadFull(r.tar, r.chunk); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", errDamaged, name, err)
	}
	return r.chunk, nil
}
