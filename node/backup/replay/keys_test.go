package replay

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"holdfast/node/backup"

	"filippo.io/age"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func generateKeys(t testingT, count int) (list []Keys) {
	for range count {
		line, err := GenerateKey()
		require.NoError(t, err)
		keys, err := ParseKeys(line)
		require.NoError(t, err)
		list = append(list, keys)
	}
	return list
}

func withFixedKeys(storage backup.Storage, keys Keys) backup.Storage {
	return WithKeys(storage, func() (Keys, error) { return keys, nil })
}

// bufferStorage writes every file to one buffer.
type bufferStorage struct {
	backup.Storage
	bytes.Buffer
}

func (s *bufferStorage) Create(_ context.Context, _ string, write func(io.Writer) error) error {
	return write(s)
}

// encrypt returns the bytes that are stored for a file.
func encrypt(t testingT, keys Keys, plain []byte) []byte {
	var stored bufferStorage
	require.NoError(t, withFixedKeys(&stored, keys).Create(t.Context(), "", func(w io.Writer) error {
		_, err := w.Write(plain)
		return err
	}))
	return stored.Bytes()
}

func decrypt(t testingT, keys Keys, in io.Reader) ([]byte, error) {
	plain, err := keys.Decrypt(t.Context(), in)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(plain)
}

func TestDecryptDistinguishesKeysDamageAndReadErrors(t *testing.T) {
	old := generateKeys(t, 1)[0]
	hybrid, err := age.GenerateHybridIdentity()
	require.NoError(t, err)
	rotated, err := ParseKeys("# a comment\r\n " + hybrid.String() + " \r\n\n" + old.lines[0])
	require.NoError(t, err)
	plain := []byte(gzipMagic + strings.Repeat("x", 100_000))
	file := encrypt(t, old, plain)
	for name, tt := range map[string]struct {
		keys Keys
		file []byte
		want error
	}{
		"no encryption":      {file: plain},
		"the first key":      {keys: rotated, file: encrypt(t, rotated, plain)},
		"the second key":     {keys: rotated, file: file},
		"only the old key":   {keys: old, file: encrypt(t, rotated, plain), want: ErrWrongKey},
		"no key":             {file: file, want: ErrNoKey},
		"plaintext":          {keys: old, file: plain, want: ErrNotEncrypted},
		"empty":              {keys: old, want: ErrDamaged},
		"a truncated header": {keys: old, file: file[:50], want: ErrDamaged},
		"a truncated body":   {keys: old, file: file[:len(file)-1], want: ErrDamaged},
	} {
		got, err := decrypt(t, tt.keys, bytes.NewReader(tt.file))
		assert.ErrorIs(t, err, tt.want, name)
		assert.Equal(t, tt.want == nil, bytes.Equal(plain, got), name)
	}
	for _, cause := range []error{syscall.ECONNRESET, io.ErrUnexpectedEOF} {
		for _, size := range []int{0, 10, 50, 80_000} {
			_, err := decrypt(t, old, io.MultiReader(bytes.NewReader(file[:size]), iotest.ErrReader(cause)))
			assert.Equal(t, cause, err, "after %d bytes", size)
		}
	}
}

func TestKeyFileErrorsDoNotRevealKeys(t *testing.T) {
	key := generateKeys(t, 1)[0].lines[0]
	path := filepath.Join(t.TempDir(), "key")
	_, err := ReadKeys(path)
	assert.ErrorContains(t, err, "no such file")
	assert.NotErrorIs(t, err, fs.ErrNotExist)
	_, err = ReadKeys(key)
	assert.EqualError(t, err, "key file: expected a path, but found a key")
	for text, want := range map[string]string{
		"# empty\n":                    "no keys found",
		key + "\n" + key[:60]:          "line 2 is not a key",
		strings.Repeat(key+"\n", 1000): "is larger than",
	} {
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		_, err := ReadKeys(path)
		require.ErrorContains(t, err, want)
		assert.NotContains(t, err.Error(), keyPrefix)
	}
}

func TestKeyIDIsHashOfLine(t *testing.T) {
	const key = "AGE-SECRET-KEY-15L8WUU8QKSJDEN0QTCVL6LKJWSWJMG6A8RTM7JD2LDZV9QJGVNGS48UHNT"
	first := generateKeys(t, 1)[0]
	second, err := ParseKeys(key)
	require.NoError(t, err)
	assert.Equal(t, []string{"b02bbe1a"}, second.IDs(), "as printed by sha256sum")

	both, err := ParseKeys(first.lines[0] + "\n" + key)
	require.NoError(t, err)
	s, paths := saveFiles(t, "s1")
	for _, writer := range []Keys{first, second} {
		require.NoError(t, os.WriteFile(paths["s1"], encrypt(t, writer, nil), 0o600))
		id, err := KeyOf(t.Context(), withFixedKeys(s.reader().Storage, both), filepath.Base(paths["s1"]))
		require.NoError(t, err)
		assert.Equal(t, writer.IDs()[0], id)
	}
}

func TestKeysMustOpenOneFile(t *testing.T) {
	keys := generateKeys(t, 2)
	plain := []byte(gzipMagic)
	own := encrypt(t, keys[0], plain)
	other := encrypt(t, keys[1], plain)
	for name, tt := range map[string]struct {
		keys          Keys
		snapshot, log []byte
		newLineage    bool
		want          error
	}{
		"the wrong key":                   {keys: keys[0], snapshot: other, log: other, want: ErrWrongKey},
		"encryption is turned on":         {keys: keys[0], snapshot: plain, log: plain, want: ErrNotEncrypted},
		"no key, and a damaged file":      {snapshot: own, log: own[1:], want: ErrNoKey},
		"no key, and an older plain file": {snapshot: plain, log: own, want: ErrNoKey},
		"no key, and a newer plain file":  {snapshot: own, log: plain, want: ErrNoKey},
		"no encryption":                   {snapshot: plain, log: plain},
		"no key after a restore":          {snapshot: own, newLineage: true, want: ErrNoKey},
		"all files are damaged":           {keys: keys[0], snapshot: own[:40]},
		"the snapshot has a bad header":   {keys: keys[0], snapshot: other, log: own},
		"the log file has a bad header":   {keys: keys[0], snapshot: own, log: other},
	} {
		s, paths := saveFiles(t, "s1 2-2")
		require.NoError(t, os.WriteFile(paths["s1"], tt.snapshot, 0o600))
		require.NoError(t, os.WriteFile(paths["2-2"], tt.log, 0o600))
		r := s.reader()
		if tt.newLineage {
			r.Lineage = &Lineage{Name: "00000000"}
		}
		assert.ErrorIs(t, CheckKeys(t.Context(), withFixedKeys(r.Storage, tt.keys), r.Lineage), tt.want, name)
	}
}
