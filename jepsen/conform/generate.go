package conform

import (
	"math/rand/v2"
	"net/url"
	"strconv"
	"strings"
)

const maxCalls = 24

// Vocabulary for generated scripts. Using few names causes frequent conflicts. The odd* lists hold edge cases that
// servers tend to handle differently.
var (
	keyNames     = []string{"a", "a", "a", "b", "b", "c", "_h"}
	edgeKeyNames = []string{
		"é", "%C3%A9", "x%20y", "x+y", "%2F", "a%2Fb", ".", "..", "%2e", "%2E%2e", "...", "", "日本", "a%00", "a;b", "a:b",
		"a=b", "a@b", "%3F", "%23", "~", "%25", "%zz", "A", "_", "__h", "%5F", "%22", "%3C%26%3E", "%FF", "%E2%80%A8",
		"%F0%9F%98%80", "a.", ".a", "00000000000000000001",
	}
	values     = []string{"1", "2", "1", "2", "v", ""}
	edgeValues = []string{
		"héllo wörld", "<a href=\"x\">&amp;</a>", "日本語", "\u2028\u2029", "\xff\xfe", "line\nbreak\ttab",
		"back\\slash \"quoted\"", "😀", "\x00", "\x7f\x1b",
		strings.Repeat("long", 700), "a=b&c=d", "+ %", "{\"json\":true}", "${x}", "'", "\ufeff", "\xed\xa0\x80",
	}
	bools     = []string{"true", "true", "true", "false"}
	edgeBools = []string{
		"1", "0", "t", "T", "TRUE", "True", "f", "F", "FALSE", "False", "yes", "2", "", "tRUE", "%20true", "null",
		"true&dir=false",
	}
	ttls     = []string{"100", "1000", "100000", "86400"}
	edgeTTLs = []string{"-1", "x", "", "1.5", "1e3", "0x10", "+500", "00300", "%20100", "99999999999999999999", "100s"}
	indexes  = []string{"0", "1", "99999999", "-1", "x", "", "1.0", "18446744073709551615", "18446744073709551616", "007"}
)

// A generator holds the state for generating one script.
type generator struct {
	rng *rand.Rand
	// edgeCaseRate is the probability of choosing an edge case. It is fixed per script, so that many scripts are
	// well-formed and reach deep states, while others are full of edge cases.
	edgeCaseRate float64
	calls        []Call
	writes       []int // IDs of calls that may have modified the store
}

// Generate returns a random script that is fully determined by seed.
func Generate(seed uint64) Script {
	g := &generator{rng: rand.New(rand.NewPCG(seed, 0x9e3779b97f4a7c15))}
	g.edgeCaseRate = []float64{0, 0.03, 0.1, 0.3}[g.rng.IntN(4)]
	for n := 4 + g.rng.IntN(maxCalls-3); len(g.calls) < n; {
		g.add(g.call())
	}
	g.reachTop()
	return Script{Seed: seed, Calls: g.calls}
}

func (g *generator) chance(p float64) bool { return g.rng.Float64() < p }

// maybe appends a parameter to a list with probability p.
func (g *generator) maybe(p float64, list *[]string, param string) {
	if g.chance(p) {
		*list = append(*list, param)
	}
}

// pick returns a random element of odd with probability g.edgeCaseRate, and of plain otherwise.
func (g *generator) pick(plain, odd []string) string {
	if g.chance(g.edgeCaseRate) {
		return odd[g.rng.IntN(len(odd))]
	}
	return plain[g.rng.IntN(len(plain))]
}

// key returns a random path. It favors previously written keys and their neighbors, because most responses would
// otherwise be "not found".
func (g *generator) key() string {
	if len(g.writes) > 0 && g.chance(0.6) {
		k := g.earlier().Key
		switch up := strings.LastIndex(k, "/"); {
		case up > 0 && g.chance(0.15):
			k = k[:up]
		case g.chance(0.1):
			k += "/" + g.pick(keyNames, edgeKeyNames)
		}
		return k
	}
	var b strings.Builder
	for range []int{1, 1, 1, 2, 2, 3, 0}[g.rng.IntN(7)] {
		b.WriteString("/" + g.pick(keyNames, edgeKeyNames))
	}
	if g.chance(g.edgeCaseRate / 2) {
		b.WriteString("/")
	}
	return b.String()
}

func (g *generator) add(c Call) {
	c.ID = len(g.calls)
	if c.Method != "GET" && c.Method != "HEAD" && c.Method != "OPTIONS" {
		g.writes = append(g.writes, c.ID)
	}
	g.calls = append(g.calls, c)
}

// reachTop redirects a few writes to the root of the store. It skips POSTs, which would leave behind keys that other
// scripts do not expect.
func (g *generator) reachTop() {
	for i := range g.calls {
		c := &g.calls[i]
		c.Top = (c.Method == "PUT" || c.Method == "DELETE") && g.chance(0.02)
	}
}

func (g *generator) call() Call {
	switch n := g.rng.IntN(100); {
	case n < 38:
		return g.put()
	case n < 58:
		return g.get()
	case n < 68:
		return g.post()
	case n < 82:
		return g.delete()
	case n < 93:
		return g.replay()
	case n < 97:
		return g.live()
	default:
		return Call{
			Method: []string{"HEAD", "HEAD", "OPTIONS", "PATCH"}[g.rng.IntN(4)],
			Key:    g.key(),
			Query:  g.flags("recursive", "quorum", "sorted"),
		}
	}
}

// flag formats one boolean parameter.
func (g *generator) flag(name string) string {
	if g.chance(g.edgeCaseRate / 3) {
		return name // omit the equals sign
	}
	return name + "=" + g.pick(bools, edgeBools)
}

// flags returns a random subset of the named boolean parameters.
func (g *generator) flags(of ...string) []string {
	var q []string
	for _, name := range of {
		g.maybe(0.3, &q, g.flag(name))
	}
	return q
}

// put generates a set, update, create, swap or refresh.
func (g *generator) put() Call {
	if g.chance(0.3) {
		return g.conditional()
	}
	c := Call{Method: "PUT", Key: g.key()}
	var params []string
	g.maybe(0.85, &params, "value="+url.QueryEscape(g.pick(values, edgeValues)))
	g.maybe(0.2, &params, g.flag("dir"))
	g.maybe(0.25, &params, "ttl="+g.pick(ttls, edgeTTLs))
	g.maybe(0.03, &params, g.flag("refresh"))
	g.maybe(0.1, &params, g.flag("noValueOnSuccess"))
	params = append(params, g.conditions(&c, 0.08)...)
	g.maybe(g.edgeCaseRate/3, &params, g.irrelevantParameter())
	g.place(&c, params)
	return c
}

// conditional generates a swap, update or refresh with only the required parameters.
func (g *generator) conditional() Call {
	c := Call{Method: "PUT", Key: g.key()}
	value := "value=" + url.QueryEscape(g.pick(values, edgeValues))
	var params []string
	switch g.rng.IntN(4) {
	case 0:
		params = []string{value, "prevValue=" + url.QueryEscape(g.pick(values[:4], edgeValues))}
	case 1:
		params = append(g.conditionIndex(&c), value)
	case 2:
		params = []string{value, g.flag("prevExist")}
	default:
		params = []string{"refresh=true", "ttl=" + url.QueryEscape(g.pick(ttls, edgeTTLs))}
		g.maybe(0.7, &params, g.flag("prevExist"))
	}
	g.maybe(0.2, &params, "ttl="+g.pick(ttls, ttls))
	g.place(&c, params)
	return c
}

// conditions generates prevExist, prevValue and prevIndex, each with the given probability.
func (g *generator) conditions(c *Call, chance float64) []string {
	var params []string
	g.maybe(chance, &params, g.flag("prevExist"))
	g.maybe(chance, &params, "prevValue="+url.QueryEscape(g.pick(values, edgeValues)))
	if g.chance(chance) {
		params = append(params, g.conditionIndex(c)...)
	}
	return params
}

// conditionIndex adds a prevIndex to the call, usually taken from an earlier response.
func (g *generator) conditionIndex(c *Call) []string {
	if len(g.writes) == 0 || g.chance(0.2) {
		return []string{"prevIndex=" + url.QueryEscape(indexes[g.rng.IntN(len(indexes))])}
	}
	w := g.earlier()
	c.Key = w.Key // otherwise the index would hardly ever match
	c.Ref = &Ref{Call: w.ID, Param: "prevIndex", Delta: []int{0, 0, 0, 1, -1}[g.rng.IntN(5)]}
	return nil
}

// earlier returns a random recent write.
func (g *generator) earlier() Call {
	n := min(len(g.writes), 4)
	return g.calls[g.writes[len(g.writes)-1-g.rng.IntN(n)]]
}

// irrelevantParameter returns a random parameter that does not apply to the request.
func (g *generator) irrelevantParameter() string {
	return []string{
		g.flag("wait"), g.flag("stream"), g.flag("recursive"), g.flag("sorted"), g.flag("quorum"), "waitIndex=x",
		"unknown=1", "value=1;x=2", "%zz=1", "=",
	}[g.rng.IntN(10)]
}

// place adds parameters to the form, the query, or both.
func (g *generator) place(c *Call, params []string) {
	c.Form = []string{}
	for _, p := range params {
		switch {
		case g.chance(0.1):
			c.Query = append(c.Query, p)
		case g.chance(g.edgeCaseRate / 2):
			c.Query = append(c.Query, p)
			c.Form = append(c.Form, p)
		default:
			c.Form = append(c.Form, p)
		}
	}
	if g.chance(g.edgeCaseRate / 2) { // send the form without its content type
		c.Body = strings.Join(c.Form, "&")
		c.Form = nil
	}
}

func (g *generator) get() Call {
	c := Call{Method: "GET", Key: g.key(), Query: g.flags("recursive", "sorted", "quorum")}
	g.maybe(g.edgeCaseRate/2, &c.Query,
		[]string{
			"waitIndex=x", "waitIndex=1", "stream=true", "wait=false", "wait=x", "wait", "ttl=x", "prevIndex=x",
		}[g.rng.IntN(8)])
	return c
}

func (g *generator) post() Call {
	c := Call{Method: "POST", Key: g.key()}
	params := []string{"value=" + url.QueryEscape(g.pick(values, edgeValues))}
	g.maybe(0.15, &params, "ttl="+g.pick(ttls, edgeTTLs))
	g.maybe(0.15, &params, g.flag("dir"))
	g.maybe(0.1, &params, g.flag("noValueOnSuccess"))
	params = append(params, g.conditions(&c, g.edgeCaseRate/4)...)
	g.place(&c, params)
	return c
}

func (g *generator) delete() Call {
	c := Call{Method: "DELETE", Key: g.key(), Query: g.flags("dir", "recursive")}
	c.Query = append(c.Query, g.conditions(&c, 0.15)...)
	return c
}

// replay generates a watch that replays the event of an earlier write.
func (g *generator) replay() Call {
	if len(g.writes) == 0 {
		return g.put()
	}
	w := g.earlier()
	c := Call{Method: "GET", Key: w.Key, Query: []string{"wait=true"}, Watch: HistoryWatch,
		Ref: &Ref{Call: w.ID, Param: "waitIndex", Delta: -g.rng.IntN(3)}}
	switch {
	case w.Method == "POST", g.chance(0.3):
		c.Query = append(c.Query, "recursive=true")
	}
	if parent := strings.LastIndex(c.Key, "/"); parent > 0 && g.chance(0.2) {
		c.Key = c.Key[:parent]
		c.Query = []string{"wait=true", "recursive=true"}
	}
	if w.Method == "DELETE" && len(w.Query) > 0 && g.chance(0.4) {
		c.Key += "/" + strconv.Itoa(g.rng.IntN(3)) // below the removed key
	}
	return c
}

// live generates a watch that stays open.
func (g *generator) live() Call {
	c := Call{Method: "GET", Key: g.key(), Query: []string{"wait=true"}, Watch: LiveWatch}
	g.maybe(0.6, &c.Query, "recursive=true")
	g.maybe(0.5, &c.Query, "stream=true")
	return c
}
