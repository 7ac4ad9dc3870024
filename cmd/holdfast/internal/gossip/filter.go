package gossip

import (
	"bufio"
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// memberlist decompresses what it receives even if compression is off, to 40 MiB for each of any number of nested
// layers, and it allocates whatever the header of a state exchange announces. No option limits either. So nodes never
// compress, and this filter rejects such messages before memberlist reads them. It decrypts a copy to look inside.

// The message types of memberlist's wire format.
const (
	msgPing     = 0
	msgAck      = 2
	msgDead     = 5 // the last of the simple packet types, which begin with msgPing
	msgPushPull = 6
	msgCompound = 7
	msgEncrypt  = 10
	msgNack     = 11
	msgCRC      = 12
	msgError    = 13
)

// maxStreamBytes limits one direction of a stream. It leaves room for the state of maxNodes nodes.
const maxStreamBytes = maxNodes << 10

var errRejected = errors.New("the other node sent a compressed, oversized or malformed message; upgrade all nodes to the same version")

type filter struct {
	keys []cipher.AEAD
}

func newFilter(keys [][]byte) (*filter, error) {
	f := new(filter)
	for _, key := range keys {
		if len(key) == 0 {
			continue
		}
		block, err := aes.NewCipher(key)
		if err != nil {
			return nil, err
		}
		gcm, err := cipher.NewGCM(block)
		if err != nil {
			return nil, err
		}
		f.keys = append(f.keys, gcm)
	}
	return f, nil
}

// decrypt opens memberlist's envelope: a version, a nonce and AES-GCM. Version 0 has padding, which memberlist removes
// without a bounds check, so its content is returned as empty, which is never allowed.
func (f *filter) decrypt(message, header []byte) (plain []byte, ok bool) {
	for _, key := range f.keys {
		if end := 1 + key.NonceSize(); len(message) >= end {
			if plain, err := key.Open(nil, message[1:end], message[end:], header); err == nil {
				if message[0] != 1 {
					plain = nil
				}
				return plain, true
			}
		}
	}
	return nil, false
}

// allowsPacket reports whether a packet contains only uncompressed messages.
func (f *filter) allowsPacket(packet []byte, allowPlain bool) bool {
	if plain, ok := f.decrypt(packet, nil); ok {
		packet = plain
	} else if !allowPlain {
		return false
	}
	if len(packet) > 5 && packet[0] == msgCRC {
		packet = packet[5:]
	}
	if len(packet) < 2 || packet[0] != msgCompound {
		return isSimple(packet)
	}
	count, lengths := int(packet[1]), packet[2:]
	if len(lengths) < 2*count {
		return false
	}
	for i, parts := 0, lengths[2*count:]; i < count; i++ {
		n := int(binary.BigEndian.Uint16(lengths[2*i:]))
		if n > len(parts) || !isSimple(parts[:n]) {
			return false
		}
		parts = parts[n:]
	}
	return true
}

// isSimple reports whether a packet's message contains no further messages.
func isSimple(message []byte) bool {
	return len(message) > 0 && (message[0] <= msgDead || message[0] == msgNack)
}

// filteredStream is a stream whose only message is checked before the first Read returns.
type filteredStream struct {
	net.Conn
	unread  *bufio.Reader
	checked bytes.Buffer // consumed by check, and not yet returned by Read
	check   func() error
}

func (f *filter) stream(c net.Conn) *filteredStream {
	s := &filteredStream{Conn: c, unread: bufio.NewReader(io.LimitReader(c, maxStreamBytes))}
	s.check = sync.OnceValue(func() error { return f.checkStream(io.TeeReader(s.unread, &s.checked)) })
	return s
}

// Read implements net.Conn.
func (s *filteredStream) Read(p []byte) (int, error) {
	if err := s.check(); err != nil {
		return 0, err
	}
	if s.checked.Len() > 0 {
		return s.checked.Read(p)
	}
	return s.unread.Read(p)
}

// checkStream reads as much of a stream as is needed to check its message.
func (f *filter) checkStream(r io.Reader) error {
	head := make([]byte, 5) // the type, and the length of an encrypted message
	if _, err := io.ReadFull(r, head[:1]); err != nil {
		return err
	}
	kind := head[0]
	if kind == msgEncrypt {
		if _, err := io.ReadFull(r, head[1:]); err != nil {
			return err
		}
		var message bytes.Buffer
		if _, err := io.CopyN(&message, r, int64(binary.BigEndian.Uint32(head[1:]))); err != nil {
			return err
		}
		plain, ok := f.decrypt(message.Bytes(), head)
		switch {
		case !ok:
			return nil // memberlist cannot decrypt it either, and reports that the keys differ
		case len(plain) == 0:
			return errRejected
		}
		kind, r = plain[0], bytes.NewReader(plain[1:])
	}
	if slices.Contains([]byte{msgPing, msgAck, msgError}, kind) {
		return nil
	}
	var header struct{ Nodes, UserStateLen int }
	if kind != msgPushPull || codec.NewDecoder(r, &codec.MsgpackHandle{}).Decode(&header) != nil || header.Nodes > 2*maxNodes || header.UserStateLen != 0 {
		return errRejected
	}
	return nil
}
