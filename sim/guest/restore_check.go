//go:build wasip1

package main

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/valyala/fasthttp"
)

// probeTimeout is how long a client of a restore drill waits for a response.
const probeTimeout = 300 * time.Millisecond

// allKeys is a v3 range request for all keys, without its braces.
const allKeys = `"key":"AA==","range_end":"AA=="`

// rangeResponse and txnResponse hold the fields of the v3 responses that a restore drill checks.
type rangeResponse struct {
	Header struct {
		Revision int64 `json:"revision,string"`
	} `json:"header"`
	Keys []struct {
		Key   []byte `json:"key"`
		Value []byte `json:"value"`
	} `json:"kvs"`
}

type txnResponse struct {
	Succeeded bool `json:"succeeded"`
	Responses []struct {
		Range *rangeResponse `json:"response_range"`
	} `json:"responses"`
}

// cluster names the only cluster in which a machine may serve. Clients write it as the value of their keys.
func (m *machine) cluster() string {
	if m.origin == alone {
		return m.name
	}
	return string(m.origin)
}

// post sends a request to the v3 JSON gateway, and returns the response if it has succeeded in time.
func post[Response any](s *server, uri, body string) *Response {
	status, text, err := s.sendOnce("POST", uri, []byte(body), probeTimeout)
	if err != nil || status != fasthttp.StatusOK {
		return nil
	}
	response := new(Response)
	must("POST "+uri, json.Unmarshal(text, response))
	return response
}

// probe tries to acquire one new lock through all running nodes concurrently, and checks the responses. It returns the
// machines that have served the request.
func (d *restoreDrill) probe() (serving []*machine) {
	key := "lock-" + strconv.FormatUint(rand.Uint64(), 36)
	locks := make([]*txnResponse, len(d.machines))
	localReads := make([]*rangeResponse, len(d.machines))
	var clients sync.WaitGroup
	for i, m := range d.machines {
		if m.server == nil {
			continue
		}
		encode := base64.StdEncoding.EncodeToString
		txn := fmt.Sprintf(`{"compare":[{"key":%[1]q,"target":"CREATE","create_revision":"0"}],`+
			`"success":[{"request_range":{%[3]s}},{"request_put":{"key":%[1]q,"value":%[2]q}}],`+
			`"failure":[{"request_range":{%[3]s}}]}`, encode([]byte(key)), encode([]byte(m.cluster())), allKeys)
		clients.Go(func() { locks[i] = post[txnResponse](m.server, "/v3/kv/txn", txn) })
		clients.Go(func() {
			localReads[i] = post[rangeResponse](m.server, "/v3/kv/range", `{"serializable":true,`+allKeys+`}`)
		})
	}
	clients.Wait()

	var holders []string
	for i, m := range d.machines {
		if locks[i] != nil && locks[i].Succeeded && m.origin != alone {
			holders = append(holders, m.name)
		}
	}
	if len(holders) > 1 {
		must("acquire a lock", fmt.Errorf("the cluster has split: %d clients hold the same lock, through %s",
			len(holders), strings.Join(holders, ", ")))
	}
	for i, m := range d.machines {
		step := "read from " + m.name + " with " + string(m.origin)
		if localReads[i] != nil {
			must(step, d.checkOrigin(m, localReads[i]))
		}
		if locks[i] != nil {
			serving = append(serving, m)
			must(step, d.checkOrigin(m, locks[i].Responses[0].Range))
			must(step, d.checkAcknowledged(m, locks[i].Responses[0].Range))
		}
	}
	for i, m := range d.machines {
		// An empty machine may join the old cluster, or create any number of new ones.
		if locks[i] != nil && locks[i].Succeeded && m.origin != noData {
			d.progress.Acknowledged[m.cluster()] = append(d.progress.Acknowledged[m.cluster()], key)
		}
	}
	return serving
}

func (r *rangeResponse) values() map[string]string {
	values := map[string]string{}
	for _, kv := range r.Keys {
		values[string(kv.Key)] = string(kv.Value)
	}
	return values
}

// checkOrigin checks that a restored member serves a new lineage, with the keys of its snapshot and of its own cluster.
func (d *restoreDrill) checkOrigin(m *machine, r *rangeResponse) error {
	if m.origin == noList {
		return errors.New("the member serves, although its restored member list contradicts its flags")
	}
	if !m.origin.isRestored() {
		return nil
	}
	snapshot := d.snapshot(m.origin).View()
	values := r.values()
	for kv := range snapshot.V3.Keys.All() {
		if values[kv.Key] != kv.Value {
			return fmt.Errorf("the snapshot has %s=%q, but the member has %q", kv.Key, kv.Value, values[kv.Key])
		}
		delete(values, kv.Key)
	}
	for key, value := range values {
		if value != m.cluster() {
			return fmt.Errorf("the member has the key %s, which was written to the cluster with %s", key, value)
		}
	}
	if old := snapshot.V3.Keys.Revision(); r.Header.Revision < old+1e8 {
		return fmt.Errorf("the revision went from %d to %d, which the old cluster may have issued", old, r.Header.Revision)
	}
	return checkNewLineage(snapshot, m.server.Member().Applied())
}

// checkAcknowledged checks that a linearizable read has all keys that the member's cluster has acknowledged.
func (d *restoreDrill) checkAcknowledged(m *machine, r *rangeResponse) error {
	values := r.values()
	for _, key := range d.progress.Acknowledged[m.cluster()] {
		if values[key] == "" {
			return fmt.Errorf("the acknowledged key %s was lost", key)
		}
	}
	return nil
}

// awaitService probes the nodes until all serve that must.
func (d *restoreDrill) awaitService() {
	required := slices.DeleteFunc(slices.Clone(d.machines), func(m *machine) bool { return !d.mustServe(m) })
	// A start that another cluster has blocked waits for the default BootstrapTimeout if a peer is down.
	const bootstrapTimeout = 10 * time.Second
	awaitWithin(bootstrapTimeout+drillTimeout, "serve with a majority", func() bool {
		serving := d.probe()
		return !slices.ContainsFunc(required, func(m *machine) bool { return !slices.Contains(serving, m) })
	})
}

// mustServe reports whether a machine belongs to a running majority of intact members.
func (d *restoreDrill) mustServe(m *machine) bool {
	intact := func(one *machine) bool { return one.server != nil && !one.lostLog }
	votes := 0
	for _, other := range d.machines {
		if other.origin == alone && m.origin.isRestored() && m.origin != alone {
			return false // a restored member waits while another cluster has a leader
		}
		if intact(other) && other.cluster() == m.cluster() {
			votes++
		}
	}
	voters := len(d.machines)
	if m.origin.isRestored() {
		voters = len(m.restore.Members)
	}
	return intact(m) && m.origin != noData && m.origin != noList && votes > voters/2
}
