package load

import (
	"fmt"
	"strings"

	"holdfast/internal/fair"
)

// The operations under which watches and their events are counted.
const (
	V2Watch = "v2 watch"
	V3Watch = "Watch"
)

// Activity is one kind of request from one client, such as a Range of /registry/pods/.
type Activity struct {
	Client Client
	// Operation is the name of a method or a route. It must not contain text from the request.
	Operation string
	// Prefix is the zero value for a request without a key.
	Prefix Prefix
}

// Client is the sender of a request.
type Client struct {
	fair.Client
	// Certificate is the common name in the client's verified certificate, or "".
	Certificate string
}

// maxOriginBytes is the length of the longest IP address.
const maxOriginBytes = 45

// NewClient returns the client that draws on a share and has the given certificate name, which may be empty.
func NewClient(share fair.Client, certificate string) Client {
	if share.User == fair.Guests {
		share.User = ""
	}
	if share.User != "" {
		certificate = ""
	}
	if len(share.Origin) > maxOriginBytes { // any client can claim an origin
		share.Origin = ""
	}
	return Client{Client: share, Certificate: certificate}
}

// String describes the client for a log.
func (c Client) String() string {
	switch {
	case c.User != "":
		return fmt.Sprintf("user %q at %s", c.User, c.Address())
	case c.Certificate != "":
		return fmt.Sprintf("certificate %q at %s", c.Certificate, c.Address())
	}
	return c.Address()
}

const (
	// prefixDepth separates the resource types of Kubernetes and the clusters of Patroni.
	prefixDepth    = 2
	maxPrefixBytes = 79
)

// Prefix identifies a group of keys. It is an array, so that it needs no allocation and does not retain the request.
type Prefix struct {
	length uint8
	bytes  [maxPrefixBytes]byte
}

// PrefixOf returns the first two directories of a key, or the key itself if it is not in a directory. It considers only
// the first 79 bytes.
func PrefixOf(key string) (p Prefix) {
	key = key[:min(len(key), maxPrefixBytes)]
	end := len(key)
	rest := strings.TrimPrefix(key, "/")
	for range prefixDepth {
		slash := strings.IndexByte(rest, '/')
		if slash < 0 {
			break
		}
		rest = rest[slash+1:]
		end = len(key) - len(rest)
	}
	p.length = uint8(copy(p.bytes[:], key[:end]))
	return p
}

// Bytes returns the prefix, which need not be valid UTF-8. The result shares its memory with p.
func (p *Prefix) Bytes() []byte { return p.bytes[:p.length] }

// Usage is the load that an activity causes. In a [Report], all fields except Watches and Lag are per second.
type Usage struct {
	// Requests includes the failed requests, and each message that a client sends on a stream.
	Requests float64 `json:"requests"`
	Errors   float64 `json:"errors"`
	// ReceivedBytes is the size of the requests, and SentBytes the size of the responses and events, without headers.
	ReceivedBytes float64 `json:"received_bytes"`
	SentBytes     float64 `json:"sent_bytes"`
	// Seconds is the elapsed time of the requests, not counting watches, streams and waits for locks.
	Seconds float64 `json:"seconds"`
	// Watches is the number of open watches.
	Watches int64 `json:"watches"`
	// Lag is the number of v3 revisions or v2 indexes by which the slowest watch is behind its member.
	Lag int64 `json:"lag"`
}

func (u *Usage) add(other *Usage) {
	u.Requests += other.Requests
	u.Errors += other.Errors
	u.ReceivedBytes += other.ReceivedBytes
	u.SentBytes += other.SentBytes
	u.Seconds += other.Seconds
	u.Watches += other.Watches
	u.Lag = max(u.Lag, other.Lag)
}

// per converts the totals of a period to rates.
func (u Usage) per(seconds float64) Usage {
	u.Requests /= seconds
	u.Errors /= seconds
	u.ReceivedBytes /= seconds
	u.SentBytes /= seconds
	u.Seconds /= seconds
	return u
}

// weight expresses the usage as a number of small requests, so that a few expensive requests outweigh many cheap ones.
func (u *Usage) weight() float64 {
	const (
		perByte   = 1.0 / 1024
		perSecond = 100
	)
	return u.Requests + u.Errors + (u.ReceivedBytes+u.SentBytes)*perByte + u.Seconds*perSecond + float64(u.Watches+u.Lag)
}
