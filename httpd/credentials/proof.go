package credentials

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"time"

	"holdfast/kernel"
	"holdfast/transport/fair"
)

// A node that joins a cluster proves that it has the password of a user, and does not send it: the port between
// members may be open to the network. The member sends the salt of the stored hash, and a nonce. The node computes the
// hash, and with it a code of the nonce, as in SCRAM (RFC 5802).

// Challenge is what a member sends to somebody who wants to prove that he has a password.
type Challenge struct {
	Salt  []byte `json:"salt"`
	Nonce []byte `json:"nonce"`
}

const (
	// proofTime is how long a challenge may be answered.
	proofTime = 30 * time.Second
	timeBytes = 8
	// joining is the client of all proofs, for the turns in which passwords are checked.
	joining = "join"
)

// Challenge returns the challenge for a user. For one that does not exist it looks the same.
func (c *Checker) Challenge(a *kernel.Access, user string, now time.Time) Challenge {
	salt := c.sum([]byte("salt " + user))
	ch := Challenge{Salt: salt[:saltBytes], Nonce: c.nonce(user, uint64(now.Unix()))}
	if u := a.User(user); u != nil {
		if known, _, ok := parseHash(u.Password); ok {
			ch.Salt = known
		}
	}
	return ch
}

// nonce depends on the time alone, so that no challenge has to be remembered.
func (c *Checker) nonce(user string, unixSeconds uint64) []byte {
	b := binary.BigEndian.AppendUint64(nil, unixSeconds)
	sum := c.sum(append(append([]byte("nonce "), b...), user...))
	return append(b, sum[:]...)
}

// Prove returns the proof that somebody has a password.
func (ch *Challenge) Prove(password string) []byte {
	return codeOf(compute(password, ch.Salt), ch.Nonce)
}

func codeOf(hash, nonce []byte) []byte {
	mac := hmac.New(sha256.New, hash)
	mac.Write(nonce)
	return mac.Sum(nil)
}

// CheckProof returns ErrWrong unless the proof is that of the user's password, and ErrBusy if too many are being
// checked. A guess costs as much time as one with a password.
func (c *Checker) CheckProof(a *kernel.Access, user string, nonce, proof []byte, now time.Time) error {
	if !c.turns.Acquire(fair.Client{Host: joining}) {
		return ErrBusy
	}
	defer c.turns.Release()
	hash := unknownUser
	u := a.User(user)
	if u != nil {
		hash = u.Password
	}
	salt, sum, ok := parseHash(hash)
	compute("", salt)
	if len(nonce) < timeBytes {
		return ErrWrong
	}
	sent := binary.BigEndian.Uint64(nonce)
	fresh := sent <= uint64(now.Unix()) && now.Sub(time.Unix(int64(sent), 0)) < proofTime
	if u == nil || !ok || !fresh || !hmac.Equal(nonce, c.nonce(user, sent)) || !hmac.Equal(proof, codeOf(sum, nonce)) {
		return ErrWrong
	}
	return nil
}
