package operator

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"holdfast/jepsen"
	"holdfast/transport"

	"github.com/valyala/fasthttp"
)

const (
	// SampleInterval is the minimum interval between the samples of a member.
	SampleInterval = time.Second
	// sampleTimeout bounds the wait for each response of a sample. It is enough for the slowest clusters.
	sampleTimeout = 20 * time.Second
	// largeWriteBytes exceeds the size of a packet, and is below every size limit of a run.
	largeWriteBytes = 1500
	// memberOffset keeps the samples of different members from competing for the short queues of a run.
	memberOffset = 70 * time.Millisecond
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
	// Ready and Healthy are the responses of /readyz and /health, which are requested afterward.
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

// LargeWrite returns a request to an endpoint that does not fit in a packet. It is committed, but changes nothing.
func LargeWrite(endpoint string) Change {
	path := "/v2/keys/absent?prevValue=" + strings.Repeat("x", largeWriteBytes)
	return Change{Op: Request, Endpoint: endpoint, Method: "DELETE", Path: path, Also: "Key not found"}
}

// Monitor samples every endpoint until its process is killed. The calls of report for different endpoints are concurrent.
func Monitor(network transport.Network, endpoints []string, report func(Sample)) {
	var wg sync.WaitGroup
	for member, endpoint := range endpoints {
		wg.Go(func() {
			time.Sleep(time.Duration(member) * memberOffset)
			for round := 0; ; round++ {
				next := time.Now().Add(SampleInterval)
				report(sample(network, endpoint, member, round))
				time.Sleep(time.Until(next))
			}
		})
	}
	wg.Wait()
}

func sample(network transport.Network, endpoint string, member, round int) Sample {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	o := &operator{ctx: ctx, network: network, task: &Task{ResponseTimeout: sampleTimeout}}
	s := Sample{Member: member, Round: round}
	var read keyError
	s.Read, read = o.measure(endpoint, "GET", "/v2/keys/absent?quorum=true")
	if s.Read.Error == "" {
		write := LargeWrite(endpoint)
		s.Write, _ = o.measure(endpoint, write.Method, write.Path)
	}
	if s.Read.Error == "" && s.Write.Error == "" {
		key, value := SampleWrite(member, round)
		s.Watch = o.watchWrite(endpoint, key, value, read.Index+1)
	}
	s.Ready, _ = o.measure(endpoint, "GET", "/readyz?exclude=non_learner")
	s.Healthy, _ = o.measure(endpoint, "GET", "/health")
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
		return written // there may be no event, and the watch ends with the sample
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
	for strings.Contains(body, "too many requests in progress") && time.Since(began) < sampleTimeout {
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
