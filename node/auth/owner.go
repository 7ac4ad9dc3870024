package auth

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
)

// Anyone who can write to a member's data directory has root permissions on that member. To prove write access, the
// caller writes the hash of a secret to a file in the directory and sends the secret to the member. Read access to the
// file, or to a copy of the directory, grants nothing.

// ownerScheme is the scheme of the Authorization header.
const ownerScheme = "DataDirectory "

// ProveOwner writes the proof file and returns the matching Authorization header. The caller must call removeFile
// after its requests.
func ProveOwner(file string) (authorization string, removeFile func() error, err error) {
	secret := randomText(secretChars)
	removeFile = func() error {
		if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	// Remove the file first. This may run as root in another user's directory, so it must not follow a planted symlink.
	if err = removeFile(); err == nil {
		err = writeNew(file, hashSecret(secret))
	}
	if err != nil {
		return "", nil, fmt.Errorf("prove ownership of the data directory: %w", err)
	}
	return ownerScheme + secret, removeFile, nil
}

// writeNew writes a file that the member can read, even if it runs as another user.
func writeNew(file, text string) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Chmod(0o644), f.Close()) // override the umask
}

// IsOwner reports whether an Authorization header matches the file written by ProveOwner.
func IsOwner(file string, authorization []byte) bool {
	secret, ok := strings.CutPrefix(string(authorization), ownerScheme)
	if !ok || file == "" {
		return false
	}
	f, err := os.Open(file)
	if err != nil {
		return false
	}
	defer f.Close()
	hash := make([]byte, hex.EncodedLen(sha256.Size))
	_, err = io.ReadFull(f, hash)
	return err == nil && subtle.ConstantTimeCompare(hash, []byte(hashSecret(secret))) == 1
}
