package auth

import (
	"fmt"
	"strings"

	"golang.org/x/crypto/bcrypt"
)

const (
	// MaxPasswordBytes is the maximum length of a new password. bcrypt would ignore any further bytes.
	MaxPasswordBytes = 72
	// MaxBytes is the maximum combined length of the user name and password of a login.
	MaxBytes = 4096
)

// ErrPasswordTooLong indicates a new password of more than [MaxPasswordBytes].
var ErrPasswordTooLong = fmt.Errorf("the password is longer than %d bytes; choose a shorter password", MaxPasswordBytes)

// The costs of a password hash. Each step doubles the time of a login.
const (
	// MinBcryptCost yields hashes that are easy to crack, and suits only tests.
	MinBcryptCost = bcrypt.MinCost
	// DefaultBcryptCost is also etcd's default.
	DefaultBcryptCost = bcrypt.DefaultCost
	// MaxBcryptCost limits a login to about a second. It also applies to the hashes in a restored snapshot.
	MaxBcryptCost = 14
)

// hashVersion begins the hashes that Holdfast creates. etcd writes etcdHashVersion, and verifies both versions in the same way.
const hashVersion, etcdHashVersion = "$2b$", "$2a$"

// hashPassword returns the hash of a password with a new salt.
func hashPassword(password string, cost int) (string, error) {
	hash, err := bcrypt.GenerateFromPassword([]byte(password), cost)
	if err != nil {
		return "", fmt.Errorf("hash the password: %w", err)
	}
	return hashVersion + string(hash[len(hashVersion):]), nil
}

// unknownUserHash returns a hash that matches no password. It is checked for nonexistent users, so that response times
// do not reveal which users exist.
func unknownUserHash(cost int) string {
	const saltAndDigestBytes = 53
	return fmt.Sprintf("%s%02d$%s", hashVersion, cost, strings.Repeat(".", saltAndDigestBytes))
}

// IsSupportedHash reports whether hash is a bcrypt hash whose cost is at most [MaxBcryptCost].
func IsSupportedHash(hash string) bool {
	cost, err := bcrypt.Cost([]byte(hash))
	return err == nil && cost <= MaxBcryptCost
}

// matches reports whether password is correct for a supported hash.
func matches(hash, password string) bool {
	if bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) != nil {
		return false
	}
	// Older versions of etcd truncate a long password when it is set, and its user must still be able to log in.
	return len(password) <= MaxPasswordBytes || !strings.HasPrefix(hash, hashVersion)
}
