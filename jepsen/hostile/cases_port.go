//go:build linux

package hostile

import (
	"cmp"
	"context"
	"io"
	"strings"
	"time"

	"holdfast/jepsen/process"
)

// garbage holds payloads that might be sent to the wrong port.
var garbage = []string{
	get("/v2/keys/"),
	clientHello(),
	strings.Repeat("\x00", 1<<20),
	strings.Repeat("\xff", 1<<20),
	"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
	preamble("\x09"),                              // an unknown protocol
	"HFST\x01\x02\x00\x00",                        // an unsupported version
	preamble("\x01") + strings.Repeat("x", 1<<20), // Raft preamble, then garbage
	preamble("\x02") + strings.Repeat("x", 1<<20), // forwarding preamble, then garbage
	preamble("\x02") + strings.Repeat("\xff", 13),
	preamble("\x03") + strings.Repeat("x", 1<<20), // join preamble, then garbage
}

func portCases() []Case {
	const recognized = 7 // the number of payloads that get a response before the peer port closes the connection
	return []Case{
		{
			Name:        "peer port: garbage",
			count:       20,
			want:        map[string]int{closed: 20 * (len(garbage) - recognized), closedAfterData: 20 * recognized},
			description: "%d times each: HTTP, TLS, zeros, ones, wrong and right preambles with garbage behind them",
			attack: func(ctx context.Context, s *harness) error {
				return s.clients(ctx, s.peer, s.count*len(garbage), dialers, func(c *conn, i int) error {
					return s.sendToPeer(c, garbage[i%len(garbage)])
				})
			},
		},
		{
			Name: "peer port: silence", count: 1000, want: map[string]int{closed: 1000},
			description: "%d connections send nothing",
			attack: func(ctx context.Context, s *harness) error {
				return s.clients(ctx, s.peer, s.count, s.count, func(c *conn, _ int) error { return s.sendToPeer(c, "") })
			},
		},
		{
			Name: "peer port: claims", count: 2 * 400, attack: claim,
			// Each protocol keeps connections open up to its limit.
			want:        map[string]int{held: 128, heldAsPeer: 256, closed: 1 + 2*400 - 128 - 256},
			description: "%d connections use the member's own identity, announce a Raft request of 32 MiB or a forwarded request of 2 MiB, and send no more",
		},
		{
			Name: "ops port: garbage", count: 20,
			want:        map[string]int{headTooLong: 5 * 20, tooSlow: 3 * 20, bad: 2 * 20, "404 404 page not found": 20},
			description: "%d times each: HTTP for the other port, TLS, zeros, ones, the peer port's preambles",
			attack: func(ctx context.Context, s *harness) error {
				return s.sendAll(ctx, s.ops, s.count*len(garbage), senders, func(i int) io.Reader {
					return strings.NewReader(garbage[i%len(garbage)])
				})
			},
		},
		{
			Name: "ops port: silence", count: 200, want: map[string]int{held: 63, closedSilently: 137},
			description: "%d connections send nothing, more than the limit of 64, of which the measurement has one",
			attack:      func(ctx context.Context, s *harness) error { return connectOnly(ctx, s, s.ops) },
		},
	}
}

// sendToPeer sends text to the peer port and waits until the connection is closed.
func (s *harness) sendToPeer(c *conn, text string) error {
	go func() { _, _ = io.WriteString(c, text) }()
	s.record(readEnd(c))
	return c.Close()
}

const (
	closed          = "closed"
	closedAfterData = "closed after a response"
	heldAsPeer      = "held open and treated as a peer"
)

// readEnd reads until the connection is closed or times out, and describes the outcome.
func readEnd(c *conn) string {
	n, err := io.Copy(io.Discard, c.in)
	switch end := describeError(cmp.Or(err, io.EOF)); {
	case end == timedOut && n > 0:
		return heldAsPeer
	case end == timedOut:
		return held
	case end != closedSilently && end != connectionReset:
		return end
	case n > 0:
		return closedAfterData
	}
	return closed
}

// handshake connects to the peer port with the given protocol and identity, and returns the member's identity.
func (s *harness) handshake(proto, identity string) (*conn, string, error) {
	c, err := s.dial(s.peer)
	if err != nil {
		return nil, "", err
	}
	reply := make([]byte, 6+identityBytes)
	if _, err = io.WriteString(c, "HFST"+proto+"\x04"+identity); err == nil {
		_, err = io.ReadFull(c, reply)
	}
	return c, string(reply[6:]), err
}

// identityBytes is the length of an identity: feature level, cluster ID and lineage.
const identityBytes = 2 + 8 + 16

// claim opens connections that announce a large request but never send it. The attacker reuses the member's own
// identity, which the handshake reveals to any peer.
func claim(ctx context.Context, s *harness) error {
	_, learned, err := s.handshake("\x02", strings.Repeat("\x00", identityBytes))
	if err != nil {
		return err
	}
	beginnings := [][2]string{
		{"\x01", "\x01\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x02\x00\x00\x00\x00"}, // a Raft append of 32 MiB
		{"\x02", "\x00\x20\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01"},             // a proposal of 2 MiB
	}
	// Connect sequentially, because the daemon evicts the oldest connections that have not sent anything yet.
	if err := each(ctx, s.count, 1, func(i int) error {
		process.Sleep(ctx, time.Millisecond)
		b := beginnings[i%len(beginnings)]
		c, _, err := s.handshake(b[0], learned)
		if err == nil {
			_, err = io.WriteString(c, b[1])
		}
		return err
	}); err != nil {
		return err
	}
	return s.observe(ctx, readEnd)
}

// preamble returns the preamble of an unidentified peer for a protocol of the peer port.
func preamble(proto string) string {
	return "HFST" + proto + "\x04" + strings.Repeat("\x00", identityBytes)
}
