package etcdv3

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	httpclient "holdfast/internal/client"
	"holdfast/jepsen/internal/access"
	"holdfast/jepsen/internal/swarm"
	"holdfast/jepsen/internal/values"
	"holdfast/kernel/mvcc"
	"holdfast/node/changes"
)

// The keys of RepairWorkload. All but the ballast are in the directory that its operator repairs.
const (
	repairDirectory  = "r"
	repairLock       = "r/lock"
	leaderKey        = "r/leader"
	ballastDirectory = "q"
)

// Repair is one attempt to apply a revert or an import.
type Repair struct {
	// Interrupted is set if an earlier attempt had an unknown outcome.
	Interrupted bool `json:"interrupted,omitempty"`

	// These fields are the parameters of /v1/revert. First and Last are a range of revisions. An import has only Prefix
	// and Match, and To is the revision of its snapshot.
	Prefix        string `json:"prefix,omitempty"`
	Match         string `json:"match,omitempty"`
	Action        string `json:"action,omitempty"`
	Author        string `json:"author,omitempty"`
	First         int64  `json:"first,omitempty"`
	Last          int64  `json:"last,omitempty"`
	To            int64  `json:"to,omitempty"`
	From          int64  `json:"from,omitempty"`
	IncludeLeased bool   `json:"include_leased,omitempty"`

	// Compared is the time at which an import began to read the keys. TTLs lists those of the leases that it may grant.
	Compared int64   `json:"compared,omitempty"`
	TTLs     []int64 `json:"ttls,omitempty"`

	// Status is the HTTP status of an error. Revisions lists the revisions that the repair reported as its own.
	Status    int     `json:"status,omitempty"`
	Revisions []int64 `json:"revisions,omitempty"`
	// Conflicts and Skipped are the numbers of keys that it reported as left alone.
	Conflicts int `json:"conflicts,omitempty"`
	Skipped   int `json:"skipped,omitempty"`
}

// query returns the parameters of /v1/revert.
func (r *Repair) query() url.Values {
	query := url.Values{}
	add := func(name string, value any, isSet bool) {
		if isSet {
			query.Set(name, fmt.Sprint(value))
		}
	}
	add("prefix", r.Prefix, r.Prefix != "")
	add("match", r.Match, r.Match != "")
	add("action", r.Action, r.Action != "")
	add("author", r.Author, r.Author != "")
	add("revision", fmt.Sprintf("%d-%d", r.First, r.Last), r.First != 0)
	add("to", r.To, r.To != 0)
	add("from", r.From, r.From != 0)
	add("include_leased", true, r.IncludeLeased)
	return query
}

// Sizes in RepairWorkload. A transaction of fillBatch values, and one value of the ballast, fit the lowest request limits.
const (
	fillBatch    = 4
	ballastBytes = 1500
	// maxBallast is the most free space that an operator fills.
	maxBallast = 32 << 10
)

// dataKeys returns the keys that the applications write. The second directory is like a Kubernetes namespace.
func (w *worker) dataKeys() []string {
	keys := make([]string, swarm.Choose(w.env.Seed, "repaired keys", 4, 8, 12, 20))
	for i := range keys {
		keys[i] = fmt.Sprintf("%s/%c/%c/%d", repairDirectory, "ab"[i%2], "xy"[i/2%2], i/4)
	}
	return keys
}

func (w *worker) putData(key string) Request {
	r := w.put(key, 0)
	r.Value = values.Long(r.Value, swarm.Choose(w.env.Seed, "repaired value bytes", 0, 100, 400))
	return r
}

// changeData writes or deletes one key, as an application that keeps running during a repair.
func (w *worker) changeData() {
	key := pick(w.client, w.dataKeys()...)
	w.send(pick(w.client, w.putData(key), w.putData(key), Request{Kind: Delete, Span: Span{Key: key}}))
}

// fillData writes most of the data keys. It returns the last revision that it has created, or 0.
func (w *worker) fillData() (revision int64) {
	keys := w.dataKeys()
	for len(keys) > 0 {
		txn := Request{Kind: Txn}
		for ; len(keys) > 0 && len(txn.Then) < fillBatch; keys = keys[1:] {
			if !w.oneIn(5) {
				txn.Then = append(txn.Then, w.putData(keys[0]))
			}
		}
		o := w.send(txn)
		if o.Outcome != ok {
			break
		}
		revision = o.Revision
	}
	return revision
}

// operate damages the keys and repairs them. The lock holders and the applications keep running.
func (w *worker) operate() {
	w.send(Request{Kind: Delete, Span: directory(ballastDirectory)})
	good := w.fillData()
	if good == 0 {
		return
	}
	var snapshot []byte
	if w.oneIn(3) {
		snapshot = w.env.SaveSnapshot()
	}
	if w.oneIn(2) && !w.env.Next() { // lets the locks change hands
		return
	}

	var mistake int64
	if w.oneIn(3) {
		mistake = w.fillData()
	} else { // the last span includes the locks
		mistake = w.send(Request{Kind: Delete, Span: pick(w.client, directory("r/a"), directory("r/b/x"),
			Span{Key: "r/a", End: "r/c"}, Span{Key: "r/a", End: "r/c"}, directory(repairDirectory))}).Revision
	}
	if w.oneIn(2) {
		w.fillQuota()
	}
	if w.oneIn(2) && !w.env.Next() {
		return
	}

	r := Repair{IncludeLeased: w.oneIn(4)}
	if w.oneIn(3) {
		r.Match = pick(w.client, "r/*/x/*", "r/**", "r/*", "**/0")
	}
	if r.Match == "" || w.oneIn(4) {
		r.Prefix = pick(w.client, "r/", "r/", "r/", "r/a/", "r/l")
	}
	if snapshot != nil {
		w.importSnapshot(r, snapshot)
	} else {
		w.revert(w.selectChanges(r, good, max(mistake, good)))
	}
}

// fillQuota leaves about as much of a small quota free as the data keys need, or less.
func (w *worker) fillQuota() {
	status := w.send(Request{Kind: Status}).Response
	needed := int64(len(w.dataKeys()) * (mvcc.OverheadBytes + values.Len(w.putData("").Value)))
	excess := status.Quota - status.Size - w.rng.Int64N(needed+needed/4)
	for i := 0; excess > mvcc.OverheadBytes && excess < maxBallast; i++ {
		put := w.put(ballastDirectory+"/"+strconv.Itoa(i), 0)
		size := min(excess-mvcc.OverheadBytes, ballastBytes)
		put.Value = values.Long(put.Value, int(size))
		if w.send(put).Outcome != ok {
			return
		}
		excess -= size + mvcc.OverheadBytes
	}
}

// selectChanges adds a selection of changes to a selection of keys. The keys were intact at the revision good.
func (w *worker) selectChanges(r Repair, good, mistake int64) Repair {
	if w.oneIn(4) {
		r.Action = pick(w.client, "create", "update", "delete", "delete")
	}
	if w.oneIn(5) {
		user, _ := access.SplitUser(w.env.Logins[0])
		r.Author = pick(w.client, anonymous, anonymous, root, user)
	}
	switch {
	case w.oneIn(4):
		r.First = pick(w.client, mistake, good)
		r.Last = mistake + w.rng.Int64N(3)
		if w.oneIn(2) { // this may select the keys of other workloads
			r.Prefix = ""
			r.Match = ""
		}
	case r.Action == "" && r.Author == "", w.oneIn(2):
		r.To = max(1, pick(w.client, good, good, mistake-1, good-w.rng.Int64N(20)))
	}
	return r
}

// anonymous is the author of the changes while authentication is disabled.
const anonymous = "anonymous"

// revert previews a revert, and applies the preview.
func (w *worker) revert(r Repair) {
	const path = "/v1/revert"
	var preview struct {
		From int64 `json:"from,string"`
		To   int64 `json:"to,string"`
	}
	err := w.overHTTP(w.env.Timeout, func(ctx context.Context, c *httpclient.Client) error {
		response, err := c.Get(ctx, path, r.query())
		return errors.Join(err, json.Unmarshal(response.Body, &preview))
	})
	if err != nil || w.oneIn(3) && !w.env.Next() { // keys change while the operator reads the preview
		return
	}
	r.From = preview.From
	r.To = preview.To

	w.finishRepair(Revert, r, func(ctx context.Context, c *httpclient.Client, o *Op) error {
		response, err := c.Write(ctx, http.MethodPost, path, r.query(), nil)
		if _, isUnknown := errors.AsType[*httpclient.UnknownOutcomeError](err); isUnknown {
			o.Outcome = unknown
		}
		if httpclient.StatusOf(err) == http.StatusConflict && strings.Contains(err.Error(), changes.AllSkipped) {
			return nil // the checker verifies that there was nothing to write
		}
		if err != nil {
			return err
		}
		var result struct {
			Revision           int64 `json:"revision,string"`
			Conflicts, Skipped int
		}
		if err := json.Unmarshal(response.Body, &result); err != nil {
			return err
		}
		if result.Revision != 0 {
			o.Repair.Revisions = []int64{result.Revision}
		}
		o.Repair.Conflicts = result.Conflicts
		o.Repair.Skipped = result.Skipped
		return nil
	})
}

// errObstacle is the error of an import that its preview rules out.
var errObstacle = errors.New("nothing was changed")

// finishRepair repeats a repair until it succeeds or is rejected. It abandons some attempts, as an operator who presses
// Ctrl-C. If an attempt fails although it may have had an effect, it must set the operation's Outcome.
func (w *worker) finishRepair(kind Kind, r Repair, attempt func(context.Context, *httpclient.Client, *Op) error) {
	for !w.skip() {
		own := r
		o := &Op{Process: w.process, User: w.user, Member: w.endpoint, Call: w.env.Now(), Outcome: failed}
		o.Request.Kind = kind
		o.Repair = &own
		timeout := max(w.env.Timeout, time.Second) // an import takes many requests
		if w.oneIn(4) {
			timeout = w.duration(pick(w.client, 10*time.Millisecond, 80*time.Millisecond))
		}
		err := w.overHTTP(timeout, func(ctx context.Context, c *httpclient.Client) error { return attempt(ctx, c, o) })
		o.Return = w.env.Now()
		if err == nil {
			o.Outcome = ok
		} else {
			o.Error = err.Error()
			own.Status = httpclient.StatusOf(err)
		}
		w.env.Record(o)
		if err == nil || own.Status/100 == 4 || errors.Is(err, errObstacle) || !w.env.Next() {
			return
		}
		r.Interrupted = r.Interrupted || o.Outcome == unknown
		w.move()
	}
}

// overHTTP calls f with the client of the holdfast command, for the current member.
func (w *worker) overHTTP(timeout time.Duration, f func(context.Context, *httpclient.Client) error) error {
	c, err := httpclient.New([]string{w.endpoint}, timeout)
	if err != nil {
		return err
	}
	defer c.Close()
	c.UseDialer(w.env.Dial)
	c.Authorize(w.env.Authorization)
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return f(ctx, c)
}
