package conform

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// Script is a sequence of generated requests.
type Script struct {
	Seed  uint64
	Calls []Call
}

// Call is one request of a script. Its path and parameters are sent without further escaping.
type Call struct {
	// ID identifies the call in references. It does not change when other calls are removed.
	ID     int
	Method string
	Key    string // relative to the script's root directory
	// Top sends the call to the store's read-only root instead of Key.
	Top   bool
	Query []string
	Form  []string // sent as a form unless it is nil
	Body  string   // sent without a content type if Form is nil
	Ref   *Ref     // optional
	Watch WatchMode
}

// WatchMode specifies whether and how a call watches its key.
type WatchMode int

// The watch modes of a Call.
const (
	NoWatch      WatchMode = iota
	HistoryWatch           // waits briefly for an event from the history
	LiveWatch              // stays open, and is compared at the end of the script
)

// Ref is a query parameter whose value is the modifiedIndex returned by an earlier call, plus Delta.
// If that call changed nothing, the referring call is not sent.
type Ref struct {
	Call  int
	Param string
	Delta int
}

// target returns the path and query, with index as the value of the reference.
func (c Call) target(root, index string) string {
	path := "/v2/keys/" + root + c.Key
	query := c.Query
	if c.Top {
		path = "/v2/keys/"
	}
	if c.Ref != nil {
		query = append(slices.Clone(query), c.Ref.Param+"="+index)
	}
	if len(query) == 0 {
		return path
	}
	return path + "?" + strings.Join(query, "&")
}

// request builds the call's request. It returns false if the referenced call is not in indexes.
func (c Call) request(root string, indexes map[int]uint64) (r request, ok bool) {
	ref := cmp.Or(c.Ref, &Ref{})
	index, ok := indexes[ref.Call]
	r = request{
		method: c.Method,
		target: c.target(root, fmt.Sprint(int64(index)+int64(ref.Delta))),
		body:   strings.NewReader(c.Body),
	}
	if c.Form != nil {
		r.header = http.Header{"Content-Type": {formType}}
		r.body = strings.NewReader(strings.Join(c.Form, "&"))
	}
	return r, ok || c.Ref == nil
}

// String formats the script as curl commands. $URL is the server and $DIR an unused directory.
func (s Script) String() string {
	var b strings.Builder
	for _, c := range s.Calls {
		ref := cmp.Or(c.Ref, &Ref{})
		method := strings.Replace("-X "+c.Method, "-X HEAD", "-I", 1)
		fmt.Fprintf(&b, "%3d  curl -s %s %q",
			c.ID, method, "$URL"+c.target("$DIR", fmt.Sprintf("<index of call %d>%+d", ref.Call, ref.Delta)))
		switch {
		case c.Form != nil:
			fmt.Fprintf(&b, " -d %q", strings.Join(c.Form, "&"))
		case c.Body != "":
			fmt.Fprintf(&b, " -H Content-Type: -d %q", c.Body)
		case c.Watch == LiveWatch:
			b.WriteString(" &")
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// reductions returns all variants of s with one call removed, followed by all variants with one parameter removed.
func (s Script) reductions() (all []Script) {
	replace := func(i int, with ...Call) {
		all = append(all, Script{Seed: s.Seed, Calls: slices.Replace(slices.Clone(s.Calls), i, i+1, with...)})
	}
	for i := 0; i < len(s.Calls) && len(s.Calls) > 1; i++ {
		replace(i)
	}
	for i, c := range s.Calls {
		for j := range c.Query {
			if smaller := c; c.Watch == NoWatch || j > 0 { // a watch keeps wait=true
				smaller.Query = slices.Delete(slices.Clone(c.Query), j, j+1)
				replace(i, smaller)
			}
		}
		for j := range c.Form {
			smaller := c
			smaller.Form = slices.Delete(slices.Clone(c.Form), j, j+1)
			replace(i, smaller)
		}
	}
	return all
}
