package auth

import (
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"strings"

	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/bcrypt"
)

// MaxBytes is the maximum combined length of a user name and password. Longer credentials could exceed the request
// header limit, so the user could never log in.
const MaxBytes = 4096

// Hash parameters: 19 MiB and two passes, as recommended by OWASP.
const (
	memoryKiB = 19 << 10
	passes    = 2
	threads   = 1
	saltBytes = 16
	hashBytes = 32
)

// MinHashKiB is the lowest memory cost that argon2id allows. Such hashes are easy to crack, and suit only tests.
const MinHashKiB = 8

// hasher creates and verifies hashes with one memory cost. It rejects argon2id hashes with other parameters, so that a
// restored archive cannot make verification more expensive.
type hasher struct{ kiB uint32 }

// prefix returns the start of a hash in PHC string format.
func (h hasher) prefix() string {
	return fmt.Sprintf("$argon2id$v=%d$m=%d,t=%d,p=%d$", argon2.Version, h.kiB, passes, threads)
}

func (h hasher) format(salt, sum []byte) string {
	return h.prefix() + base64.RawStdEncoding.EncodeToString(salt) + "$" + base64.RawStdEncoding.EncodeToString(sum)
}

// unknownUserHash returns a hash that matches no password. It is checked for nonexistent users, so that response times
// do not reveal which users exist.
func (h hasher) unknownUserHash() string {
	return h.format(make([]byte, saltBytes), make([]byte, hashBytes))
}

// hash returns the hash of a password with a new salt.
func (h hasher) hash(password string) string {
	salt := make([]byte, saltBytes)
	_, _ = rand.Read(salt) // never fails
	return h.format(salt, h.deriveKey(password, salt))
}

func (h hasher) deriveKey(password string, salt []byte) []byte {
	return argon2.IDKey([]byte(password), salt, passes, h.kiB, threads, hashBytes)
}

// parse extracts the salt and digest from a hash.
func (h hasher) parse(hash string) (salt, sum []byte, ok bool) {
	rest, hasPrefix := strings.CutPrefix(hash, h.prefix())
	saltText, sumText, _ := strings.Cut(rest, "$")
	salt, saltErr := base64.RawStdEncoding.DecodeString(saltText)
	sum, sumErr := base64.RawStdEncoding.DecodeString(sumText)
	decoded := saltErr == nil && sumErr == nil
	return salt, sum, hasPrefix && decoded && len(sum) == hashBytes
}

// MaxBcryptCost limits the cost of the bcrypt hashes that come from etcd, whose default is 10. Each step doubles the time
// of a login, which is about a second at this limit.
const MaxBcryptCost = 14

// IsBcrypt reports whether hash is a bcrypt hash, which is the only kind that etcd can verify.
func IsBcrypt(hash string) bool {
	_, err := bcrypt.Cost([]byte(hash))
	return err == nil
}

// IsSupportedHash reports whether any password can match hash.
func IsSupportedHash(hash string) bool {
	if cost, err := bcrypt.Cost([]byte(hash)); err == nil {
		return cost <= MaxBcryptCost
	}
	_, _, ok := hasher{kiB: memoryKiB}.parse(hash)
	return ok
}

func (h hasher) matches(hash, password string) bool {
	if salt, sum, ok := h.parse(hash); ok {
		return subtle.ConstantTimeCompare(sum, h.deriveKey(password, salt)) == 1
	}
	return IsSupportedHash(hash) && bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) == nil
}
