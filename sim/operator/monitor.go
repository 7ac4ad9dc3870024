package operator

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/jepsen"
	"holdfast/transport"
)

const (
	// SampleInterval is the interval between the rounds of [Monitor].
	SampleInterval = time.Second
	// SampleTimeout bounds the wait for each response of a sample.
	SampleTimeout = 4 * time.Second
	// largeWriteBytes exceeds the size of a packet, and is below every size limit of a run.
	largeWriteBytes = 1500
	// These offsets within a round keep the requests from competing for the short queues of a run.
	memberOffset    = 70 * time.Millisecond
	readinessOffset = 310 * time.Millisecond
	healthOffset    = 470 * time.Millisecond
)

// Sample describes how one member responded to clients and to health checks in one round.
type Sample struct {
	// Member is an index into the endpoints.
	Member int `json:"member"`
	Round  int `json:"round"`
	// Read is a quorum read, Write is a write that does not fit in a packet, and Watch is a write and its watch event.
	// They are sent in this order, up to the first failure.
	Read  Result `json:"read"`
	Write Result `json:"write"`
	Watch Result `json:"watch"`
	// Ready and Healthy are the responses of /readyz and /health.
	Ready   Result `json:"ready"`
	Healthy Result `json:"healthy"`
}

// Result is the result of a request.
type Result struct {
	Took time.Duration `json:"took"`
	// Error is empty if the request was served.
	Error string `json:"error,omitempty"`
}

// SampleWrite returns the key and the value that a sample may write. Samples change no other keys.
func SampleWrite(member, round int) (key, value string) {
	return fmt.Sprint("/sample", member), fmt.Sprintf("sample-%d-%d", member, round)
}

// Monitor samples every endpoint in each of the given number of rounds. A round does not wait for the previous round.
// The calls of report are concurrent.
func Monitor(network transport.Network, endpoints []string, rounds int, report func(Sample)) {
	o := &operator{network: network, task: &Task{ResponseTimeout: SampleTimeout}}
	var wg sync.WaitGroup
	for round := range rounds {
		for member, endpoint := range endpoints {
			wg.Go(func() {
				time.Sleep(time.Duration(round)*SampleInterval + time.Duration(member)*memberOffset)
				report(o.sample(endpoint, member, round))
			})
		}
	}
	wg.Wait()
}

func (o *operator) sample(endpoint string, member, round int) Sample {
	s := Sample{Member: member, Round: round}
	var wg sync.WaitGroup
	wg.Go(func() {
		time.Sleep(readinessOffset)
		s.Ready, _ = o.measure(endpoint, "GET", "/readyz?exclude=non_learner")
	})
	wg.Go(func() {
		time.Sleep(healthOffset)
		s.Healthy, _ = o.measure(endpoint, "GET", "/health")
	})
	var read keyError
	s.Read, read = o.measure(endpoint, "GET", "/v2/keys/absent?quorum=true")
	if s.Read.Error == "" {
		// This write is committed, but changes nothing.
		s.Write, _ = o.measure(endpoint, "DELETE", "/v2/keys/absent?prevValue="+strings.Repeat("x", largeWriteBytes))
	}
	if s.Read.Error == "" && s.Write.Error == "" {
		key, value := SampleWrite(member, round)
		s.Watch = o.watchWrite(endpoint, key, value, read.Index+1)
	}
	wg.Wait()
	return s
}

// watchWrite writes a key, and waits for its first event from the given index on.
func (o *operator) watchWrite(endpoint, key, value string, index uint64) Result {
	watched := make(chan Result, 1)
	go func() {
		result, _ := o.measure(endpoint, "GET", fmt.Sprintf("/v2/keys%s?wait=true&waitIndex=%d", key, index))
		watched <- result
	}()
	written, rejection := o.measure(endpoint, "PUT", "/v2/keys"+key+"?value="+value)
	if written.Error != "" || rejection.Code != 0 {
		return written // there may be no event, and the watch is left to time out
	}
	return <-watched
}

// keyError is an error response of the v2 keys API.
type keyError struct {
	Code  int    `json:"errorCode"`
	Index uint64 `json:"index"`
}

// measure sends a request, and repeats it while the member is overloaded. Rejections that result from the contents of
// the store, or from the watches of other clients, count as served.
func (o *operator) measure(endpoint, method, path string) (Result, keyError) {
	began := time.Now()
	status, body, err := o.request(endpoint, method, path, "")
	for strings.Contains(body, "too many requests in progress") && time.Since(began) < SampleTimeout {
		time.Sleep(pause)
		status, body, err = o.request(endpoint, method, path, "")
	}
	result := Result{Took: time.Since(began)}
	var rejection keyError
	_ = json.Unmarshal([]byte(body), &rejection) // other responses leave it empty
	switch {
	case err != nil:
		result.Error = err.Error()
	case status < fasthttp.StatusMultipleChoices:
	case rejection.Code == jepsen.CodeKeyNotFound, rejection.Code == jepsen.CodeQuota:
	case rejection.Code == jepsen.CodeEventCleared:
	default:
		result.Error = fmt.Sprintf("status %d: %s", status, cmp.Or(strings.Join(strings.Fields(body), " "), "no body"))
	}
	return result, rejection
}
