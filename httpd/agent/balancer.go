package agent

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/httpd"
	"holdfast/internal/logs"
	"holdfast/transport/latency"
)

const (
	// requestsPerTurn is how many requests of a client connection go to one member. A busy client thus uses all
	// members, while each of many quiet clients needs a connection to only one.
	requestsPerTurn = 16
	// followWindow is how long after a write the local reads of new connections go to the same member.
	followWindow = time.Second

	// probeInterval is the time between two rounds of probes. An agent without clients runs only one of idleRounds.
	probeInterval = time.Second
	idleRounds    = 10
	// A probe is late if it takes slowFactor times as long as is usual for a majority of the members, plus slowMargin.
	slowFactor = 3
	slowMargin = 100 * time.Millisecond
	// Until a majority has responded, probes are compared with the fastest one, and minorityMargin applies instead.
	minorityMargin = time.Second
	// maxPenalty is reached after three consecutive failed probes, and is the most probes that a member must then pass.
	maxPenalty = 10
)

var (
	errMemberGone = errors.New("the member has failed")
	errMemberSick = errors.New("the member is slow or cannot reach the leader; retry to use another member")
	// errCannotRead is the result of a probe to which the member responded with an error.
	errCannotRead = errors.New("it cannot serve a linearizable read")
	errProbeLate  = errors.New("it is much slower than the other members, or does not respond")
)

// memberList lists the running members by their client URLs. See [node.Upstream].
type memberList interface {
	ServerURLs() []string
	Latency() time.Duration
}

// balancer chooses the members for HTTP requests and gRPC calls. Its methods are safe for concurrent use.
//
// It judges members by probes: linearizable reads, which a member completes only if it is reachable, is connected to a
// leader with a quorum, and has applied all committed writes. Clients' requests are not measured, because their cost
// varies, and one client could make any member appear slow. Each round probes all members concurrently and compares
// them, so no member is at a disadvantage if all are slow or if there is no leader.
type balancer struct {
	log *logs.Logger

	used     atomic.Bool  // a member was chosen since the last round
	attached atomic.Int64 // see attach

	mu      sync.Mutex
	members map[string]*upstream
	turn    uint
	// lastWriter is the member that was last chosen for a request other than a local read, at lastWrite.
	lastWriter string
	lastWrite  time.Time

	// usual is the time that a majority has recently needed for a probe. It rises immediately and falls gradually,
	// because on slow disks a probe takes anything from no time to a few syncs. Only run uses it.
	usual time.Duration
}

// upstream is a client URL of a running member.
type upstream struct {
	url string
	// running is canceled when the member is no longer listed. Connections to a frozen member would stay open.
	running context.Context
	drop    context.CancelFunc
	probing atomic.Bool

	// The remaining fields are guarded by balancer.mu.
	failure error // the result of the last probe
	// penalty is the number of probes that the member must pass before it is used again.
	penalty int
	// tolerated is a child of running. It is canceled and replaced to move requests to other members.
	tolerated context.Context
	evict     context.CancelFunc
}

// rank orders members from best to worst. Even a member without a leader can serve local reads.
func (m *upstream) rank() int {
	switch {
	case m.failure == nil && m.penalty == 0:
		return 0
	case m.failure == nil:
		return 1
	case errors.Is(m.failure, errCannotRead):
		return 2
	}
	return 3
}

// placement is what the choice of a member depends on.
type placement struct {
	affinity *httpd.Affinity // nil for the agent's own requests
	overTLS  bool            // the request must not be sent in clear text
	// localRead is set if a member responds from its own state. Such a request stays with the member of the previous
	// one, which has applied the client's writes.
	localRead bool
}

// order returns the members in the order in which a request should try them. The error is errClearText.
func (b *balancer) order(list memberList, p placement) ([]*upstream, error) {
	urls, err := proxyTargets(list.ServerURLs(), p.overTLS)
	if len(urls) == 0 {
		return nil, err
	}
	b.used.Store(true)
	b.mu.Lock()
	defer b.mu.Unlock()
	members := b.lookUp(urls)
	slices.SortStableFunc(members, func(x, y *upstream) int { return cmp.Compare(x.rank(), y.rank()) })
	best := 1
	for best < len(members) && members[best].rank() == members[0].rank() {
		best++
	}
	first := b.choose(members[:best], p)
	members[0], members[first] = members[first], members[0]
	return members, nil
}

// choose returns the index of the member for a request, among equally healthy ones. The caller must hold mu.
func (b *balancer) choose(members []*upstream, p placement) int {
	affinity := cmp.Or(p.affinity, &httpd.Affinity{})
	if affinity.Member == "" && p.localRead && time.Since(b.lastWrite) < followWindow {
		affinity.Member = b.lastWriter // the client may open a connection for each request
	}
	i := slices.IndexFunc(members, func(m *upstream) bool { return m.url == affinity.Member })
	if i < 0 || (affinity.Requests >= requestsPerTurn && !p.localRead) {
		i = int(b.turn % uint(len(members)))
		b.turn++
		*affinity = httpd.Affinity{Member: members[i].url}
	}
	affinity.Requests++
	if !p.localRead && p.affinity != nil {
		b.lastWriter = affinity.Member
		b.lastWrite = time.Now()
	}
	return i
}

// lookUp returns the members with the given URLs. A new member counts as healthy. The caller must hold mu.
func (b *balancer) lookUp(urls []string) []*upstream {
	members := make([]*upstream, len(urls))
	for i, url := range urls {
		if b.members[url] == nil {
			m := &upstream{url: url}
			m.running, m.drop = context.WithCancel(context.Background())
			m.tolerated, m.evict = context.WithCancel(m.running)
			b.members[url] = m
		}
		members[i] = b.members[url]
	}
	return members
}

// attach cancels a request to m if the member fails. A movable request, which can be repeated or resumed on another
// member, is also canceled if m becomes sick. The caller must call detach exactly once.
func (b *balancer) attach(m *upstream, movable bool, cancel context.CancelCauseFunc) (detach func()) {
	until, cause := m.running, errMemberGone
	if movable {
		b.mu.Lock()
		until, cause = m.tolerated, errMemberSick
		b.mu.Unlock()
	}
	stop := context.AfterFunc(until, func() { cancel(cause) })
	b.attached.Add(1)
	return func() {
		stop()
		b.attached.Add(-1)
	}
}

// hasAlternative reports whether another member has passed its last probe, and can take over the clients of m.
func (b *balancer) hasAlternative(m *upstream) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.hasAlternativeLocked(m)
}

func (b *balancer) hasAlternativeLocked(m *upstream) bool {
	needsTLS := strings.HasPrefix(m.url, "https://")
	for url, other := range b.members {
		if other != m && other.failure == nil && (!needsTLS || strings.HasPrefix(url, "https://")) {
			return true
		}
	}
	return false
}

// A probeFunc makes a member perform a linearizable read. It must return within a limited time.
type probeFunc func(*upstream) error

// run probes the members until ctx is done, and then waits for the remaining probes.
func (b *balancer) run(ctx context.Context, list memberList, probe probeFunc) {
	var probes sync.WaitGroup
	defer probes.Wait()
	ticker := time.NewTicker(probeInterval)
	defer ticker.Stop()
	for round := 0; ctx.Err() == nil; round++ {
		members := b.refresh(list.ServerURLs())
		if b.used.Swap(false) || b.attached.Load() > 0 || round%idleRounds == 0 {
			results, count := startProbes(&probes, members, probe)
			b.judge(members, b.collect(results, count, list.Latency()))
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
}

// refresh drops the members that are not in urls, and returns the others.
func (b *balancer) refresh(urls []string) []*upstream {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, url := range slices.Sorted(maps.Keys(b.members)) { // sorted, to keep simulations deterministic
		if !slices.Contains(urls, url) {
			b.members[url].drop()
			delete(b.members, url)
		}
	}
	return b.lookUp(urls)
}

type probeResult struct {
	member *upstream
	err    error
}

// startProbes probes each member that has completed its previous probe. A late probe is left to complete, because
// canceling it would close its connection and so delay the next one too.
func startProbes(probes *sync.WaitGroup, members []*upstream, probe probeFunc) (_ <-chan probeResult, count int) {
	results := make(chan probeResult, len(members))
	for _, m := range members {
		if m.probing.Swap(true) {
			continue
		}
		count++
		probes.Go(func() {
			err := probe(m)
			m.probing.Store(false)
			results <- probeResult{member: m, err: err}
		})
	}
	return results, count
}

// collect returns the results of the count probes that have just started, except for those that are late.
func (b *balancer) collect(results <-chan probeResult, count int, slowestStep time.Duration) map[*upstream]error {
	began := time.Now()
	inTime := map[*upstream]error{}
	var late <-chan time.Time // nil until a probe succeeds, because there is nothing to compare with
	passed, failed, hasMajority := 0, 0, false
	for range count {
		select {
		case result := <-results:
			inTime[result.member] = result.err
			if result.err != nil {
				failed++
			} else {
				passed++
			}
		case <-late:
			return inTime
		}
		switch {
		case !hasMajority && 2*passed > count-failed:
			hasMajority = true
			b.usual = max(time.Since(began), b.usual-b.usual/4)
			late = time.After(slowFactor*b.usual + slowMargin - time.Since(began))
		case passed > 0 && late == nil:
			late = time.After((slowFactor-1)*time.Since(began) + latency.Extend(minorityMargin, slowestStep))
		}
	}
	return inTime
}

// judge records the results of a round. A member that fails while another one passes gets no new requests. If it keeps
// failing, its movable requests are canceled.
func (b *balancer) judge(members []*upstream, inTime map[*upstream]error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	anyPassed := false
	for _, m := range members {
		err, ok := inTime[m]
		if !ok {
			err = errProbeLate
		}
		m.failure = err
		anyPassed = anyPassed || err == nil
	}
	for _, m := range members {
		switch {
		case m.failure == nil && m.penalty > 0:
			m.penalty--
			if m.penalty == 0 {
				b.log.Recovered("avoiding member "+m.url, "member "+m.url+" is healthy again")
			}
		case m.failure != nil && anyPassed:
			m.penalty = min(2*m.penalty+2, maxPenalty)
			if m.penalty == maxPenalty && b.hasAlternativeLocked(m) {
				b.log.InfoRecurring("avoiding member "+m.url, m.failure)
				m.evict()
				m.tolerated, m.evict = context.WithCancel(m.running)
			}
		}
	}
}
