package bench

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

const maxMessageBytes = 4 << 20

// grpcSession is a session with etcd's v3 API. It encodes the few messages that it needs by hand,
// because etcd's client library would add all of etcd's modules to go.mod, and would choose
// endpoints and retry on its own. TTLs, swaps and watches are not implemented.
type grpcSession struct {
	*socket
	transport *http.Transport
}

func newGRPCSession(s *socket) *grpcSession {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	dial := func(context.Context, string, string) (net.Conn, error) { return s.dial() }
	return &grpcSession{s, &http.Transport{Protocols: &protocols, DialContext: dial}}
}

// call sends one message to a method and passes each field of the response messages to visit.
func (s *grpcSession) call(method string, message []byte, visit visitor) error {
	frame := make([]byte, 5, 5+len(message)) // compression flag (0) and message length
	binary.BigEndian.PutUint32(frame[1:], uint32(len(message)))
	req, err := http.NewRequest(http.MethodPost, "http://"+s.address+"/etcdserverpb."+method, bytes.NewReader(append(frame, message...)))
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	req.Header.Set("Content-Type", "application/grpc")
	req.Header.Set("TE", "trailers")
	resp, err := s.transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: HTTP status %d", method, resp.StatusCode)
	}
	if err := readMessages(resp.Body, visit); err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	// A response without messages carries its status in the headers instead of the trailers.
	status, text := resp.Trailer.Get("Grpc-Status"), resp.Trailer.Get("Grpc-Message")
	if status == "" {
		status, text = resp.Header.Get("Grpc-Status"), resp.Header.Get("Grpc-Message")
	}
	if status != "0" {
		if plain, err := url.PathUnescape(text); err == nil {
			text = plain
		}
		return fmt.Errorf("%s: gRPC status %q: %s", method, status, text)
	}
	return nil
}

// readMessages reads the gRPC messages in r and calls visit for each of their fields.
func readMessages(r io.Reader, visit visitor) error {
	var head [5]byte
	var message []byte
	for {
		switch _, err := io.ReadFull(r, head[:]); {
		case err == io.EOF:
			return nil
		case err != nil:
			return fmt.Errorf("read response: %w", err)
		case head[0] != 0:
			return errors.New("read response: unexpected compressed message")
		}
		n := binary.BigEndian.Uint32(head[1:])
		if n > maxMessageBytes {
			return fmt.Errorf("read response: message of %d bytes exceeds the limit of %d", n, maxMessageBytes)
		}
		message = slices.Grow(message[:0], int(n))[:n]
		if _, err := io.ReadFull(r, message); err != nil {
			return fmt.Errorf("read response: %w", errors.Join(err, io.ErrUnexpectedEOF))
		}
		if err := readFields(message, visit); err != nil {
			return err
		}
	}
}

// A visitor receives a field of a message. The content of a length-delimited field is valid only
// during the call, and is nil for other fields.
type visitor func(field protowire.Number, content []byte) error

func ignoreFields(protowire.Number, []byte) error { return nil }

func readFields(message []byte, visit visitor) error {
	for len(message) > 0 {
		field, kind, n := protowire.ConsumeField(message)
		if n < 0 {
			return fmt.Errorf("read message: %w", protowire.ParseError(n))
		}
		var content []byte
		if kind == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(message)
			content, _ = protowire.ConsumeBytes(message[tag:])
		}
		if err := visit(field, content); err != nil {
			return err
		}
		message = message[n:]
	}
	return nil
}

func appendField(b []byte, field protowire.Number, content []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), content)
}

// prefixRange encodes the key (1) and range_end (2) fields for all keys below dir. The range ends at '0', the byte
// after '/'.
func prefixRange(dir []byte) []byte {
	return appendField(appendField(nil, 1, []byte(string(dir)+"/")), 2, []byte(string(dir)+"0"))
}

// put sends a PutRequest with key (1) and value (2).
func (s *grpcSession) put(key, value []byte, ttl int) error {
	if ttl > 0 {
		return errors.ErrUnsupported
	}
	return s.call("KV/Put", appendField(appendField(nil, 1, key), 2, value), ignoreFields)
}

// get sends a RangeRequest with key (1) and serializable (7), and expects kvs (2).
func (s *grpcSession) get(key []byte, quorum bool) error {
	request := protowire.AppendVarint(protowire.AppendTag(appendField(nil, 1, key), 7, protowire.VarintType), protowire.EncodeBool(!quorum))
	missing := errNotFound
	err := s.call("KV/Range", request, func(field protowire.Number, _ []byte) error {
		if field == 2 {
			missing = nil
		}
		return nil
	})
	return cmp.Or(err, missing)
}

func (s *grpcSession) list(dir []byte) error {
	return s.call("KV/Range", prefixRange(dir), ignoreFields)
}

func (s *grpcSession) removeAll(dir []byte) error {
	return s.call("KV/DeleteRange", prefixRange(dir), ignoreFields)
}

func (s *grpcSession) index([]byte) (uint64, error) { return 0, errors.ErrUnsupported }

func (s *grpcSession) swap(_, _ []byte, _ uint64) (uint64, bool, error) {
	return 0, false, errors.ErrUnsupported
}

func (s *grpcSession) watch([]byte, uint64, bool, func(), func()) error { return errors.ErrUnsupported }

// An etcd snapshot consists of database pages followed by their SHA-256.
const (
	snapshotPageBytes = 512
	snapshotSumBytes  = 32
)

// snapshot copies the blob (3) of each SnapshotResponse.
func (s *grpcSession) snapshot(w io.Writer) error {
	size := 0
	err := s.call("Maintenance/Snapshot", nil, func(field protowire.Number, content []byte) error {
		if field != 3 {
			return nil
		}
		size += len(content)
		_, err := w.Write(content)
		return err
	})
	if err == nil && (size <= snapshotSumBytes || size%snapshotPageBytes != snapshotSumBytes) {
		err = fmt.Errorf("incomplete snapshot of %d bytes", size)
	}
	return err
}
