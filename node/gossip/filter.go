package gossip

import (
	"bufio"
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"net"
	"sync"

	"github.com/hashicorp/memberlist"
	"github.com/tinylib/msgp/msgp"
)

// memberlist decompresses incoming messages even if compression is disabled, up to 40 MiB per layer with unlimited
// nesting. It also allocates any size declared by the header of a state exchange or a msgpack extension. None of this
// is configurable, so nodes never compress, and this filter validates the structure of every message before memberlist
// reads it. The filter inspects encrypted messages by decrypting a copy.

// The message types of memberlist's wire format.
const (
	msgPing     = 0
	msgAck      = 2
	msgDead     = 5 // simple packet types range from msgPing to msgDead
	msgPushPull = 6
	msgCompound = 7
	msgEncrypt  = 10
	msgNack     = 11
	msgCRC      = 12
	msgError    = 13
)

// maxStreamBytes limits the bytes read from a stream. It is large enough for the state of maxNodes nodes.
const maxStreamBytes = maxNodes << 10

// maxTextBytes is the maximum length of a string in a message.
const maxTextBytes = memberlist.MetaMaxSize

// fieldLimits maps each field of memberlist's messages to its maximum length (for strings) or value (for numbers).
var fieldLimits = map[string]uint64{
	"Name":         maxTextBytes,
	"Node":         maxTextBytes,
	"SourceNode":   maxTextBytes,
	"From":         maxTextBytes,
	"Meta":         maxTextBytes,
	"Error":        maxTextBytes,
	"Addr":         net.IPv6len,
	"SourceAddr":   net.IPv6len,
	"Target":       net.IPv6len,
	"Port":         math.MaxUint16,
	"SourcePort":   math.MaxUint16,
	"SeqNo":        math.MaxUint32,
	"Incarnation":  math.MaxUint32,
	"State":        uint64(memberlist.StateLeft),
	"Vsn":          6,
	"Nodes":        2 * maxNodes,
	"UserStateLen": 0,
	"Payload":      0,
	"Join":         0,
	"Nack":         0,
}

var errRejected = errors.New(
	"the remote node sent a compressed, oversized or malformed message; upgrade all nodes to the same version")

type filter struct {
	keys []cipher.AEAD
}

// newFilter returns a filter that can decrypt messages with any of the keys. An empty key stands for no encryption, and
// is skipped.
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

// decrypt decrypts a memberlist message, which consists of a version, a nonce and AES-GCM ciphertext. For versions
// other than 1 it returns empty content, which callers reject, because memberlist strips version 0's padding without a
// bounds check.
func (f *filter) decrypt(message, header []byte) (plain []byte, ok bool) {
	for _, key := range f.keys {
		nonceEnd := 1 + key.NonceSize()
		if len(message) < nonceEnd {
			continue
		}
		version := message[0]
		nonce := message[1:nonceEnd]
		ciphertext := message[nonceEnd:]
		plain, err := key.Open(nil, nonce, ciphertext, header)
		if err != nil {
			continue
		}
		if version != 1 {
			return nil, true
		}
		return plain, true
	}
	return nil, false
}

// allowsPacket reports whether a packet contains only well-formed, uncompressed messages.
func (f *filter) allowsPacket(packet []byte, allowPlain bool) bool {
	if plain, ok := f.decrypt(packet, nil); ok {
		packet = plain
	} else if !allowPlain {
		return false
	}
	const crcHeaderBytes = 5 // message type and checksum
	if len(packet) > crcHeaderBytes && packet[0] == msgCRC {
		packet = packet[crcHeaderBytes:]
	}
	if len(packet) < 2 || packet[0] != msgCompound {
		return isSimple(packet)
	}
	return isCompoundOfSimple(packet)
}

// isCompoundOfSimple reports whether all parts of a compound message are simple. After its type, a compound message
// holds the number of parts, a 16-bit length for each part, and then the parts. It must be at least two bytes long.
func isCompoundOfSimple(message []byte) bool {
	count := int(message[1])
	lengths := message[2:]
	if len(lengths) < 2*count {
		return false
	}
	parts := lengths[2*count:]
	for i := range count {
		partBytes := int(binary.BigEndian.Uint16(lengths[2*i:]))
		if partBytes > len(parts) || !isSimple(parts[:partBytes]) {
			return false
		}
		parts = parts[partBytes:]
	}
	return true
}

// isSimple reports whether a message is well-formed and contains no nested messages.
func isSimple(message []byte) bool {
	if len(message) == 0 {
		return false
	}
	if kind := message[0]; kind > msgDead && kind != msgNack {
		return false
	}
	body := bytes.NewReader(message[1:])
	_, ok := checkStruct(msgp.NewReaderSize(body, maxTextBytes))
	return ok
}

// checkStruct reads one encoded memberlist struct and returns its Nodes field. It accepts only a flat map within
// fieldLimits.
func checkStruct(r *msgp.Reader) (nodes uint64, ok bool) {
	fieldCount, err := r.ReadMapHeader()
	if err != nil || uint64(fieldCount) > uint64(len(fieldLimits)) {
		return 0, false
	}
	for range fieldCount {
		nameBytes, err := r.ReadStringHeader()
		if err != nil || nameBytes > maxTextBytes {
			return 0, false
		}
		name, err := r.R.Next(int(nameBytes))
		if err != nil {
			return 0, false
		}
		limit, known := fieldLimits[string(name)]
		if !known {
			return 0, false
		}
		isNodes := string(name) == "Nodes" // the next read overwrites name
		value, err := checkValue(r, limit)
		if err != nil || value > limit {
			return 0, false
		}
		if isNodes {
			nodes = value
		}
	}
	return nodes, true
}

// checkValue reads a scalar or a string of limited length, and returns its value if it is a number.
func checkValue(r *msgp.Reader, limit uint64) (uint64, error) {
	kind, err := r.NextType()
	if err != nil {
		return 0, errRejected
	}
	var size uint32
	switch kind {
	case msgp.IntType, msgp.UintType:
		return r.ReadUint64()
	case msgp.NilType, msgp.BoolType:
		return 0, r.Skip()
	case msgp.BinType:
		size, err = r.ReadBytesHeader()
	default:
		size, err = r.ReadStringHeader() // fails for extensions, arrays and maps
	}
	if err != nil || uint64(size) > min(limit, maxTextBytes) {
		return 0, errRejected
	}
	_, err = r.R.Next(int(size)) // skip the content
	return 0, err
}

// filteredStream is a stream whose single message is validated before the first Read returns. Read returns only the
// bytes consumed by validation.
type filteredStream struct {
	net.Conn
	unread  *bufio.Reader
	checked bytes.Buffer // consumed by check, and not yet returned by Read
	check   func() error
	release func() // called by Close
}

func (f *filter) stream(c net.Conn) *filteredStream {
	s := &filteredStream{Conn: c, unread: bufio.NewReader(io.LimitReader(c, maxStreamBytes)), release: func() {}}
	s.check = sync.OnceValue(func() error { return f.checkStream(io.TeeReader(s.unread, &s.checked)) })
	return s
}

// Read implements net.Conn.
func (s *filteredStream) Read(p []byte) (int, error) {
	if err := s.check(); err != nil {
		return 0, err
	}
	return s.checked.Read(p)
}

// Close implements net.Conn.
func (s *filteredStream) Close() error {
	s.release()
	return s.Conn.Close()
}

// checkStream reads a stream's message and returns an error if it is unsafe for memberlist to decode.
func (f *filter) checkStream(r io.Reader) error {
	head := make([]byte, 5) // message type, followed by the length if encrypted
	if _, err := io.ReadFull(r, head[:1]); err != nil {
		return err
	}
	kind := head[0]
	if kind == msgEncrypt {
		if _, err := io.ReadFull(r, head[1:]); err != nil {
			return err
		}
		var encrypted bytes.Buffer
		size := binary.BigEndian.Uint32(head[1:])
		if _, err := io.CopyN(&encrypted, r, int64(size)); err != nil {
			return err
		}
		plain, ok := f.decrypt(encrypted.Bytes(), head)
		switch {
		case !ok:
			return nil // memberlist cannot decrypt it either, and reports that the keys differ
		case len(plain) == 0:
			return errRejected
		}
		kind = plain[0]
		r = bytes.NewReader(plain[1:])
	}
	if !isStreamMessage(kind) {
		return errRejected
	}

	// The message is one struct, followed by one for each node that it announces in its Nodes field.
	structs := msgp.NewReader(r)
	nodeCount, ok := checkStruct(structs)
	if !ok {
		return errRejected
	}
	for range nodeCount {
		if _, ok := checkStruct(structs); !ok {
			return errRejected
		}
	}
	return nil
}

// isStreamMessage reports whether memberlist sends messages of this type on streams.
func isStreamMessage(kind byte) bool {
	switch kind {
	case msgPing, msgAck, msgError, msgPushPull:
		return true
	}
	return false
}
