//go:build linux

package hostile

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sys/unix"
)

const (
	// planVariable is the environment variable that passes a plan in JSON to the attacker's process.
	planVariable = "HOSTILE_PLAN"
	// specificWeight is the share of connections of a target with specific payloads, relative to other targets. Those
	// are mostly denied, and would dilute the attack.
	specificWeight = 8
	// coverageTimeout limits how long an attack is extended to reach all of its targets.
	coverageTimeout = 30 * time.Second
	// dialTimeout is longer than any of the daemon's request timeouts.
	dialTimeout = 50 * time.Second
	// socketBufferBytes keeps the attacker's sockets from exhausting the TCP memory of the machine.
	socketBufferBytes = 128 << 10
)

// attackerIP is the source address of all attacks in the table.
var attackerIP = net.IPv4(127, 0, 0, 2)

// A plan describes the attack of one row. Its fields are exported for JSON.
type plan struct {
	Client, Ops string // the member's addresses
	Token       string // empty for an attack without credentials
	Manner      string
	Targets     []target
	Duration    time.Duration
}

// AttackIfChild runs an attack and exits if this process was started by [RunTable], and otherwise returns immediately.
// A program that calls RunTable must call it at the start of main or TestMain.
func AttackIfChild() {
	text, isChild := os.LookupEnv(planVariable)
	if !isChild {
		return
	}
	var p plan
	err := json.Unmarshal([]byte(text), &p)
	if err == nil {
		err = p.run()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// run attacks the member, and prints the outcomes for each target. The attack continues until the process exits.
func (p plan) run() error {
	i := slices.IndexFunc(manners, func(m manner) bool { return m.name == p.Manner })
	if i < 0 {
		return fmt.Errorf("unknown manner %q", p.Manner)
	}
	m := manners[i]
	counts := tallies{}
	calls := p.calls(m, counts)
	if m.overwrites && p.Token != "" {
		for _, c := range p.overwrites(counts) {
			go c.repeat(overwriting, 0)
		}
	}
	// Every call needs a connection. Longer pauses keep the rate of new connections the same.
	connections := max(m.connections, len(calls))
	m.pause = m.pause * time.Duration(connections) / time.Duration(m.connections)
	for i := range connections {
		// The second term varies the style among the connections of one call.
		go calls[i%len(calls)].repeat(m, i%len(calls)+i/len(calls))
	}

	time.Sleep(p.Duration)
	deadline := time.Now().Add(coverageTimeout)
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		for !counts[name].started() {
			if time.Now().After(deadline) {
				return fmt.Errorf("could not send a request to %s: %v", name, counts[name])
			}
			time.Sleep(10 * time.Millisecond)
		}
		fmt.Printf("%s: %v\n", name, counts[name])
	}
	return nil
}

// calls returns the requests of the attack. A request appears several times if it should get more connections.
func (p plan) calls(m manner, counts tallies) (calls []*call) {
	encoder := messageEncoder{}
	for _, t := range p.Targets {
		all, specific := payloadsFor(t)
		list := m.payloads(all)
		if t.Encoding != "" { // large requests are now cheap to send
			list = slices.Concat(list, all.largeInput)
		}
		if t.Method == authenticate && p.Token != "" {
			valid := encode(&pb.AuthenticateRequest{Name: attackerUser, Password: password})
			list = slices.Concat(list, slices.Repeat([]payload{valid}, len(list)))
		}
		weight := 1
		if specific && len(list) < specificWeight {
			weight = specificWeight
		}
		for _, content := range list {
			content = encoder.encode(t, content)
			calls = append(calls, slices.Repeat([]*call{p.newCall(t, content, counts.of(t.String()))}, weight)...)
		}
	}
	return calls
}

// overwrites returns the requests that replace the large values during an attack. They create events for watches, and
// leave unread responses as the only references to the old values.
func (p plan) overwrites(counts tallies) (calls []*call) {
	if p.Targets[0].group() == "v2-keys" {
		t := target{Protocol: overHTTP, Verb: http.MethodPut, Path: v2Keys}
		for i := range largeV2Keys {
			content := payload{uri: fmt.Sprint("/v2/keys/low/large/", i, "?noValueOnSuccess=true"), text: largeForm()}
			calls = append(calls, p.newCall(t, content, counts.of("overwrites")))
		}
		return calls
	}
	const method = "/etcdserverpb.KV/Put"
	t := target{Protocol: overGRPC, Verb: http.MethodPost, Path: method, Method: method}
	for i := range largeKeys {
		content := encode(&pb.PutRequest{Key: largeValueKey(i), Value: filler(largeValueSize)})
		calls = append(calls, p.newCall(t, content, counts.of("overwrites")))
	}
	return calls
}

// A call is a request with everything that is needed to send it.
type call struct {
	target
	payload       payload
	address       string
	authorization string // empty if there are no credentials
	tally         *tally
}

func (p plan) newCall(t target, content payload, counts *tally) *call {
	c := &call{target: t, payload: content, address: p.Client, authorization: p.Token, tally: counts}
	switch {
	case t.Protocol == overOpsPort:
		c.address = p.Ops
	case content.basic != "":
		c.authorization = basicAuthorization(content.basic)
	case t.Method == "" && p.Token != "":
		c.authorization = basicAuthorization(attackerUser + ":" + password)
	}
	return c
}

// repeat attacks over one connection at a time, forever. style selects among the variants of the manner.
func (c *call) repeat(m manner, style int) {
	for ; ; style++ {
		if err := c.attackOnce(m, style); err != nil {
			c.tally.add("connection failed")
		}
		time.Sleep(m.pause)
	}
}

// attackOnce opens a connection, attacks over it, and resets it.
func (c *call) attackOnce(m manner, style int) error {
	netConn, err := dialer(attackerIP).Dial("tcp", c.address)
	if err != nil {
		return err
	}
	socket := netConn.(*net.TCPConn)
	defer socket.Close()
	// A reset leaves no socket in TIME_WAIT, which would use up the ports.
	if err := socket.SetLinger(0); err != nil {
		return err
	}
	if err := socket.SetWriteBuffer(socketBufferBytes); err != nil {
		return err
	}
	// Forge the address that a client agent would report, in case the member trusts it.
	client := "10.0.0." + strconv.Itoa(style%250)
	if c.Protocol == overGRPC {
		return m.grpc(newGRPCConn(socket, c, client), style)
	}
	return m.http(newHTTPConn(socket, c, client), style)
}

// requestsSent is the outcome that counts the requests that were started. Pipelined requests count once per batch.
const requestsSent = "sent"

// A tally counts the outcomes of requests.
type tally struct {
	mu     sync.Mutex
	counts map[string]int
}

func (t *tally) add(outcome string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts[outcome]++
}

func (t *tally) started() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.counts[requestsSent] > 0
}

func (t *tally) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return fmt.Sprint(t.counts)
}

// tallies holds a tally for each target.
type tallies map[string]*tally

func (ts tallies) of(name string) *tally {
	if ts[name] == nil {
		ts[name] = &tally{counts: map[string]int{}}
	}
	return ts[name]
}

// dialer connects from a local address, or from any address if local is nil.
func dialer(local net.IP) *net.Dialer {
	// Let connect choose the port, because bind takes seconds to find one when thousands are in use.
	return &net.Dialer{
		Timeout:   dialTimeout,
		LocalAddr: &net.TCPAddr{IP: local},
		Control: func(_, _ string, c syscall.RawConn) error {
			return c.Control(func(fd uintptr) {
				_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1)
			})
		},
	}
}
