//go:build linux

package hostile

import (
	"context"
	"io"
	"net"
	"strings"
	"time"
)

// Data that may arrive at the wrong port.
var garbage = []string{
	get("/v2/keys/"),
	clientHello(),
	strings.Repeat("\x00", 1<<20),
	strings.Repeat("\xff", 1<<20),
	"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
	"HFST\x09\x01\x00\x00",                              // an unknown protocol
	"HFST\x01\x02\x00\x00",                              // another version
	"HFST\x01\x01\x00\x00" + strings.Repeat("x", 1<<20), // raft's, then garbage
	"HFST\x02\x01\x00\x00" + strings.Repeat("x", 1<<20), // that for forwarding, then garbage
	"HFST\x02\x01\x00\x00" + strings.Repeat("\xff", 13),
	"HFST\x03\x01\x00\x00" + strings.Repeat("x", 1<<20), // that for joining, then garbage
}

func portRows() []Row {
	return []Row{
		{
			Name: "peer port: garbage", Count: 20, Want: map[string]int{closed: 20 * (len(garbage) - 1), "an answer, then closed": 20},
			Did: "each of %d times: HTTP, TLS, zeros, ones, wrong and right preambles with garbage behind them",
			Attack: func(ctx context.Context, s *stage) error {
				return each(ctx, s.count*len(garbage), openBeside, func(i int) error {
					return s.throw(garbage[i%len(garbage)])
				})
			},
		},
		{
			Name: "peer port: silence", Count: 1000, Want: map[string]int{closed: 1000},
			Did: "%d connections say nothing",
			Attack: func(ctx context.Context, s *stage) error {
				return each(ctx, s.count, s.count, func(int) error { return s.throw("") })
			},
		},
		{
			Name: "peer port: claims", Count: 2 * 400, Attack: claim,
			// For each protocol as many as its limit on connections.
			Want: map[string]int{held: 128, heldAsMember: 256, closed: 1 + 2*400 - 128 - 256},
			Did:  "%d connections with the identity that the member has told, half of them with the head of a request of raft of 32 MiB, half with that of a forwarded one of 2 MiB, send no more",
		},
		{
			Name: "ops port: garbage", Count: 20,
			Want: map[string]int{headTooLong: 5 * 20, tooSlow: 3 * 20, bad: 2 * 20, "404 404 page not found": 20},
			Did:  "each of %d times: HTTP for the other port, TLS, zeros, ones, the peer port's preambles",
			Attack: func(ctx context.Context, s *stage) error {
				return each(ctx, s.count*len(garbage), beside, func(i int) error {
					c, err := s.dial(s.target.Ops)
					if err != nil {
						return err
					}
					s.answers.add(converse(c, strings.NewReader(garbage[i%len(garbage)])))
					return nil
				})
			},
		},
		{
			Name: "ops port: silence", Count: 200, Want: map[string]int{held: 63, silently: 137},
			Did:    "%d connections say nothing, more than the limit of 64, of which the measurement has one",
			Attack: func(ctx context.Context, s *stage) error { return connectOnly(ctx, s, s.target.Ops) },
		},
	}
}

// throw sends something to the peer port and waits until the connection is closed.
func (s *stage) throw(text string) error {
	c, err := s.dial(s.target.Peer)
	if err != nil {
		return err
	}
	go func() { _, _ = io.WriteString(c, text) }()
	s.answers.add(readEnd(c))
	return c.Close()
}

const (
	closed       = "closed"
	heldAsMember = "held, gets the messages of a member"
)

// readEnd reads until the connection ends. The peer port says nothing to who does not speak its protocols.
func readEnd(c net.Conn) string {
	n, err := io.Copy(io.Discard, c)
	end := closed
	if err != nil {
		end = noAnswer(err)
	}
	switch end {
	case wasReset:
		end = closed
	case notInTime:
		end = held
	}
	switch {
	case n > 0 && end == held:
		return heldAsMember
	case n > 0:
		return "an answer, then " + end
	}
	return end
}

// greet opens a connection for a protocol of the peer port, with an identity, and returns that of the member.
func (s *stage) greet(proto, identity string) (*net.TCPConn, string, error) {
	c, err := s.dial(s.target.Peer)
	if err != nil {
		return nil, "", err
	}
	answer := make([]byte, 6+identityBytes)
	if _, err = io.WriteString(c, "HFST"+proto+"\x02"+identity); err == nil {
		_, err = io.ReadFull(c, answer)
	}
	return c, string(answer[6:]), err
}

// identityBytes is the length of an identity: the level of features, the cluster, and its lineage.
const identityBytes = 2 + 8 + 16

// claim opens connections that announce a large request and do not send it. The member tells everybody its identity,
// so the attacker uses it.
func claim(ctx context.Context, s *stage) error {
	_, learned, err := s.greet("\x02", strings.Repeat("\x00", identityBytes))
	if err != nil {
		return err
	}
	beginnings := [][2]string{
		{"\x01", "\x01\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x02\x00\x00\x00\x00"}, // raft: an append of 32 MiB
		{"\x02", "\x00\x20\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01"},             // a proposal of 2 MiB
	}
	// One at a time, because of the connections that have not sent anything yet the oldest are
	// closed.
	if err := each(ctx, s.count, 1, func(i int) error {
		wait(ctx, time.Millisecond)
		b := beginnings[i%len(beginnings)]
		c, _, err := s.greet(b[0], learned)
		if err == nil {
			_, err = io.WriteString(c, b[1])
		}
		return err
	}); err != nil {
		return err
	}
	return s.look(ctx, readEnd)
}
