package keystore

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"time"

	"holdfast/kernel"
)

// KeyBytes is the length of a key.
const KeyBytes = 32

// MaxValueBytes is the maximum length of a secret's value.
const MaxValueBytes = 64 << 10

// keyID is a truncated hash of a key that reveals nothing about it. It is stored in each encrypted value to detect use
// of the wrong key.
type keyID [8]byte

// key is an AES-256-GCM encryption key.
type key struct {
	id   keyID
	raw  []byte
	aead cipher.AEAD // prepends a random nonce to the ciphertext
}

func newKey() key {
	raw := make([]byte, KeyBytes)
	_, _ = rand.Read(raw) // never fails
	k, _ := keyOf(raw)    // cannot fail because the length is valid
	return k
}

// keyOf returns the key for raw, which must be KeyBytes long.
func keyOf(raw []byte) (key, error) {
	if len(raw) != KeyBytes {
		return key{}, errors.New("invalid key length")
	}
	block, err := aes.NewCipher(raw)
	if err != nil {
		return key{}, err
	}
	k := key{raw: raw}
	// The ID is the start of a hash of the key. The prefix keeps it distinct from any other hash of the same key.
	sum := sha256.Sum256(append([]byte("holdfast secrets key\x00"), raw...))
	copy(k.id[:], sum[:])
	k.aead, err = cipher.NewGCMWithRandomNonce(block)
	return k, err
}

// An encrypted value consists of a header, a nonce and the ciphertext. The header holds the format version, the key ID
// and two timestamps. The header and the secret's name are authenticated to prevent substitution.
const (
	sealedVersion = 1
	headerBytes   = 1 + len(keyID{}) + 2*8
)

// header is the part of an encrypted value that can be read without the key.
type header struct {
	key              keyID
	created, updated time.Time // with one-second precision
}

func (h header) append(b []byte) []byte {
	b = append(append(b, sealedVersion), h.key[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(h.created.Unix()))
	return binary.BigEndian.AppendUint64(b, uint64(h.updated.Unix()))
}

// errFormat indicates that an encrypted value is corrupt or uses an unsupported format.
var errFormat = errors.New("the data is corrupt or was written by a different version of holdfast")

// headerOf decodes the header of an encrypted secret. It returns errFormat if the header is truncated or has another
// version.
func headerOf(s kernel.Secret) (header, error) {
	if len(s.Sealed) < headerBytes || s.Sealed[0] != sealedVersion {
		return header{}, errFormat
	}
	fields := []byte(s.Sealed[1:headerBytes])

	var h header
	keyIDBytes := copy(h.key[:], fields)
	timestamps := fields[keyIDBytes:]
	h.created = decodeUnixTime(timestamps[:8])
	h.updated = decodeUnixTime(timestamps[8:])
	return h, nil
}

// decodeUnixTime decodes a 64-bit big-endian number of seconds.
func decodeUnixTime(b []byte) time.Time {
	return time.Unix(int64(binary.BigEndian.Uint64(b)), 0).UTC()
}

func (k *key) seal(name, value string, created, updated time.Time) kernel.Secret {
	head := header{key: k.id, created: created, updated: updated}.append(nil)
	authenticated := append(head[:headerBytes:headerBytes], name...) // copies head, because Seal appends to it
	sealed := k.aead.Seal(head, nil, []byte(value), authenticated)
	return kernel.Secret{Name: name, Sealed: string(sealed)}
}

// open decrypts a secret that was encrypted with this key.
func (k *key) open(s kernel.Secret) (string, error) {
	value, err := k.aead.Open(nil, nil, []byte(s.Sealed[headerBytes:]), []byte(s.Sealed[:headerBytes]+s.Name))
	if err != nil {
		return "", errFormat
	}
	return string(value), nil
}
