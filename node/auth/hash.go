package auth

import (
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"strings"

	"golang.org/x/crypto/argon2"
)

// MaxBytes limits the name and the password of a user together. Longer ones would not leave enough of the head of a
// request for the other headers, and the user could never log in.
const MaxBytes = 4096

// The cost of a hash: 19 MiB and two passes, as OWASP advises.
const (
	memoryKiB = 19 << 10
	passes    = 2
	threads   = 1
	saltBytes = 16
	hashBytes = 32
)

// form is the PHC string format, which contains all that is needed to verify a password. All hashes have the
// same cost: others are not accepted, so that a restored archive cannot make this one pay more.
var form = fmt.Sprintf("$argon2id$v=%d$m=%d,t=%d,p=%d$", argon2.Version, memoryKiB, passes, threads)

// unknownUser is a hash that no password has. It is compared where there is no user, so that the time of a
// refusal does not tell which users exist.
var unknownUser = form + base64.RawStdEncoding.EncodeToString(make([]byte, saltBytes)) + "$" + base64.RawStdEncoding.EncodeToString(make([]byte, hashBytes))

// hashOf returns the hash of a password with a new salt.
func hashOf(password string) string {
	salt := make([]byte, saltBytes)
	_, _ = rand.Read(salt) // never fails
	return form + base64.RawStdEncoding.EncodeToString(salt) + "$" + base64.RawStdEncoding.EncodeToString(compute(password, salt))
}

func compute(password string, salt []byte) []byte {
	return argon2.IDKey([]byte(password), salt, passes, memoryKiB, threads, hashBytes)
}

// parseHash returns the parts of a hash.
func parseHash(hash string) (salt, sum []byte, ok bool) {
	rest, ok := strings.CutPrefix(hash, form)
	saltText, sumText, _ := strings.Cut(rest, "$")
	salt, saltErr := base64.RawStdEncoding.DecodeString(saltText)
	sum, sumErr := base64.RawStdEncoding.DecodeString(sumText)
	return salt, sum, ok && saltErr == nil && sumErr == nil && len(sum) == hashBytes
}

// matches reports whether a hash is that of a password.
func matches(hash, password string) bool {
	salt, sum, ok := parseHash(hash)
	return ok && subtle.ConstantTimeCompare(sum, compute(password, salt)) == 1
}
