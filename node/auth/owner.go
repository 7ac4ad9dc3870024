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

// Who may write the data directory of a member owns the data, and may do what root may. He proves it with a file
// there, which has the hash of a secret, and sends the secret to this member. So the file is worth nothing to those
// who can read it, or a copy of the directory.

// ownerScheme is the scheme of the Authorization header.
const ownerScheme = "DataDirectory "

// ProveOwner writes the file, and returns the Authorization header that belongs to it. After the requests the caller
// calls done, which removes the file.
func ProveOwner(file string) (authorization string, done func() error, err error) {
	secret := randomText(secretChars)
	done = func() error {
		if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	// root may run this in a directory of another user, who could have put a link there: never write through one.
	if err = done(); err == nil {
		err = writeNew(file, hashSecret(secret))
	}
	if err != nil {
		return "", nil, fmt.Errorf("prove ownership of the data directory: %w", err)
	}
	return ownerScheme + secret, done, nil
}

// writeNew writes a file that the member can read, even if it runs as another user.
func writeNew(file, text string) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Chmod(0o644), f.Close()) // whatever the umask is
}

// IsOwner reports whether an Authorization header belongs to the file of ProveOwner.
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
