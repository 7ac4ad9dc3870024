package replay

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"holdfast/internal/textfile"
	"holdfast/node/backup"
	"holdfast/node/backup/archive"

	"filippo.io/age"
)

const (
	keyPrefix = "AGE-SECRET-KEY-"
	// An unencrypted snapshot begins with gzipMagic, and an unencrypted log file with zstdMagic.
	gzipMagic, zstdMagic = "\x1f\x8b", "\x28\xb5\x2f\xfd"
	// keyCheckSnapshots bounds the requests of [CheckKeys], which a member with the wrong key repeats at each log interval.
	keyCheckSnapshots = 8
)

// KeyError means that a file does not match the keys. The file may be intact, so the error does not wrap [ErrDamaged].
type KeyError string

// The values of KeyError.
const (
	ErrWrongKey     KeyError = "the key is wrong, or the file's header is damaged"
	ErrNoKey        KeyError = "the file is encrypted, but no key was specified"
	ErrNotEncrypted KeyError = "the file is not encrypted, but a key was specified"
)

// Error implements error.
func (e KeyError) Error() string { return string(e) }

// Keys holds the keys of a backup that is encrypted in the age format (https://age-encryption.org/v1). The first key encrypts,
// and all keys decrypt. The zero value stands for a backup without encryption.
type Keys struct {
	lines      []string
	identities []age.Identity
	recipient  age.Recipient
	path       string
}

// GenerateKey returns a random key, as a line for [ParseKeys] without the newline.
func GenerateKey() (string, error) {
	//lint:ignore SA1019 Any release of the age command must be able to decrypt a backup, and post-quantum keys need version 1.3.
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return "", fmt.Errorf("generate a key: %w", err)
	}
	return identity.String(), nil
}

// ParseKeys parses one or more age identities, one per line. It skips empty lines and comments, which begin with #. Errors do
// not quote the text.
func ParseKeys(text string) (Keys, error) {
	var k Keys
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		identities, err := age.ParseIdentities(strings.NewReader(line))
		if err != nil {
			return Keys{}, fmt.Errorf(`line %d is not a key from "holdfast keygen --snapshot"`, i+1)
		}
		k.lines = append(k.lines, line) // it has exactly one identity
		k.identities = append(k.identities, identities...)
	}
	if len(k.identities) == 0 {
		return Keys{}, errors.New("no keys found")
	}
	switch first := k.identities[0].(type) {
	case *age.X25519Identity:
		k.recipient = first.Recipient()
	case *age.HybridIdentity:
		k.recipient = first.Recipient()
	default:
		return Keys{}, errors.New("the first key has an unsupported type")
	}
	return k, nil
}

// ReadKeys applies [ParseKeys] to a file of at most 64 KiB. Its errors wrap no cause, so that a missing key file is not
// mistaken for a missing file of the backup.
func ReadKeys(path string) (Keys, error) {
	if strings.Contains(path, keyPrefix) {
		return Keys{}, errors.New("key file: expected a path, but found a key")
	}
	text, err := textfile.ReadFile(path, textfile.MaxSecretBytes)
	if err != nil {
		return Keys{}, fmt.Errorf("key file: %v", err)
	}
	keys, err := ParseKeys(string(text))
	if err != nil {
		return Keys{}, fmt.Errorf("key file: %s: %v", path, err)
	}
	keys.path = path
	return keys, nil
}

// Path returns the file from which [ReadKeys] has read the keys, or "".
func (k Keys) Path() string { return k.path }

// IDs returns an identifier for each key, in order: the first eight hexadecimal digits of the SHA-256 hash of its line, including
// the newline. An ID reveals neither the key nor its public half.
func (k Keys) IDs() (ids []string) {
	for _, line := range k.lines {
		hash := sha256.Sum256([]byte(line + "\n"))
		ids = append(ids, fmt.Sprintf("%.4x", hash))
	}
	return ids
}

// Equal reports whether both values have the same keys in the same order.
func (k Keys) Equal(other Keys) bool { return slices.Equal(k.lines, other.lines) }

// Encrypt returns a writer that encrypts to out with the first key. The output is complete when the writer is closed. The keys
// must not be zero.
func (k Keys) Encrypt(out io.Writer) (io.WriteCloser, error) { return age.Encrypt(out, k.recipient) }

// Decrypt returns the contents of a snapshot or a log file, which must be encrypted if and only if there are keys. Its errors,
// and those of the reader, are a [KeyError], wrap ErrDamaged, or come from in or ctx.
func (k Keys) Decrypt(ctx context.Context, in io.Reader) (io.Reader, error) {
	return k.decrypt(ctx, in, new(int))
}

// decrypt implements [Keys.Decrypt]. If a key opens the file, it sets used to that key's position.
func (k Keys) decrypt(ctx context.Context, in io.Reader, used *int) (io.Reader, error) {
	source := &sourceReader{ctx: ctx, r: in}
	buffered := bufio.NewReader(source)
	peeked, _ := buffered.Peek(len(archive.EncryptedPrefix)) // source records any error but EOF
	start := string(peeked)
	isPlain := strings.HasPrefix(start, gzipMagic) || strings.HasPrefix(start, zstdMagic)
	switch {
	case source.err != nil:
		return nil, source.err
	case isPlain && k.recipient == nil:
		return buffered, nil
	case isPlain:
		return nil, ErrNotEncrypted
	case start != archive.EncryptedPrefix:
		return nil, fmt.Errorf("%w: the header is missing or damaged", ErrDamaged)
	case k.recipient == nil:
		return nil, ErrNoKey
	}
	plain, err := age.Decrypt(buffered, keyRing{identities: k.identities, used: used})
	d := decrypter{source: source, plain: plain}
	if err != nil {
		return nil, d.classify(err)
	}
	return d, nil
}

// keyRing is an identity that tries several in turn, and records the position of the one that matches.
type keyRing struct {
	identities []age.Identity
	used       *int
}

// Unwrap implements age.Identity.
func (r keyRing) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	for i, identity := range r.identities {
		if fileKey, err := identity.Unwrap(stanzas); !errors.Is(err, age.ErrIncorrectIdentity) {
			*r.used = i
			return fileKey, err
		}
	}
	return nil, age.ErrIncorrectIdentity
}

// decrypter converts the errors of package age to those of [Keys.Decrypt].
type decrypter struct {
	source *sourceReader
	plain  io.Reader
}

// Read implements io.Reader.
func (d decrypter) Read(p []byte) (int, error) {
	n, err := d.plain.Read(p)
	if err != nil && err != io.EOF {
		err = d.classify(err)
	}
	return n, err
}

func (d decrypter) classify(err error) error {
	switch {
	case d.source.err != nil:
		return d.source.err
	case errors.As(err, new(*age.NoIdentityMatchError)):
		return ErrWrongKey
	}
	return fmt.Errorf("%w: %.200v", ErrDamaged, err) // a wrapped EOF could pass for the end of an intact file
}

// WithKeys returns a storage that encrypts the files that it creates, unless the keys are zero, and applies [Keys.Decrypt] to
// those that it opens. It calls keys at most once, and not to list or remove files. Names are not encrypted.
func WithKeys(storage backup.Storage, keys func() (Keys, error)) backup.Storage {
	return keyedStorage{Storage: storage, keys: sync.OnceValues(keys)}
}

type keyedStorage struct {
	backup.Storage
	keys func() (Keys, error)
}

// Create implements backup.Storage.
func (s keyedStorage) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	keys, err := s.keys()
	if err != nil {
		return err
	}
	if keys.recipient == nil {
		return s.Storage.Create(ctx, name, write)
	}
	return s.Storage.Create(ctx, name, func(w io.Writer) error {
		plain, err := keys.Encrypt(w)
		if err != nil {
			return err
		}
		if err := write(plain); err != nil {
			return err
		}
		return plain.Close()
	})
}

// Open implements backup.Storage.
func (s keyedStorage) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	keys, err := s.keys()
	if err != nil {
		return nil, err
	}
	file, err := s.Storage.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	var used int
	plain, err := keys.decrypt(ctx, file, &used)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	opened := keyedFile{Reader: plain, Closer: file}
	if keys.recipient != nil {
		opened.keyID = keys.IDs()[used]
	}
	return opened, nil
}

// keyedFile is a file that a keyedStorage has opened.
type keyedFile struct {
	io.Reader
	io.Closer
	keyID string // empty if the file is not encrypted
}

// KeyOf returns the ID of the key with which a result of [WithKeys] opens a file, or "" if it has no keys and the file is not
// encrypted. It reads only the header, and returns the errors of [Keys.Decrypt] and of the storage.
func KeyOf(ctx context.Context, storage backup.Storage, name string) (id string, _ error) {
	file, err := storage.Open(ctx, name)
	if err != nil {
		return "", err
	}
	keyed, _ := file.(keyedFile)
	return keyed.keyID, file.Close()
}

// CheckKeys returns nil if a result of [WithKeys] opens one of the newest files of a lineage, or if all of them are damaged. A
// lineage without snapshots is compared with the other lineages, so that a restored cluster keeps its predecessor's encryption.
// Without keys, none of those files may be encrypted, because anyone can add one that is not. The error wraps a [KeyError] or an
// error of the storage.
func CheckKeys(ctx context.Context, storage backup.Storage, l *Lineage) error {
	snapshots := slices.Clone(l.Snapshots)
	if len(snapshots) == 0 {
		catalog, err := ListSnapshots(ctx, storage)
		if err != nil {
			return err
		}
		for _, other := range catalog {
			snapshots = append(snapshots, other.Snapshots...)
		}
	}
	var names []string
	for _, s := range snapshots[max(len(snapshots)-keyCheckSnapshots, 0):] {
		names = append(names, s.Name())
	}
	if n := len(l.Logs); n > 0 {
		names = append(names, l.Logs[n-1].Name())
	}

	var mismatch, failure error
	foundPlaintext := false
	for _, name := range slices.Backward(names) {
		id, err := KeyOf(ctx, storage, name)
		switch {
		case err == nil && id != "":
			return nil
		case err == nil:
			foundPlaintext = true
		case errors.Is(err, ErrNoKey):
			return &FileError{Name: name, Err: err}
		case errors.As(err, new(KeyError)):
			mismatch = cmp.Or[error](mismatch, &FileError{Name: name, Err: err})
		case IsAccessError(err) || !isUnusable(err):
			failure = &FileError{Name: name, Err: err} // continue, so that one file cannot block the backup
		}
	}
	if foundPlaintext {
		return nil
	}
	return cmp.Or(mismatch, failure)
}
