package conform

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// maxShown is the maximum length of a value in a mismatch message.
const maxShown = 300

// show formats a value for a mismatch message, truncating it if necessary.
func show(v any) string {
	if _, none := v.(missing); none {
		return "nothing"
	}
	b, _ := json.Marshal(v) // cannot fail: v was decoded from JSON
	if len(b) > maxShown {
		return fmt.Sprintf("%s... (%d bytes)", b[:maxShown], len(b))
	}
	return string(b)
}

// comparison collects the differences between an expected and an actual value.
type comparison struct {
	*scope
	ordered bool // the order of nodes matters
	diffs   []string
}

func (c *comparison) add(at string, err error) {
	if err != nil {
		c.diffs = append(c.diffs, at+": "+err.Error())
	}
}

// match compares got with want and records any differences under the path at.
func (c *comparison) match(want, got any, at string) {
	switch w := want.(type) {
	case string:
		c.matchString(w, got, at)
	case map[string]any:
		c.matchObject(w, got, at)
	case []any:
		c.matchArray(w, got, at)
	default: // numbers, booleans and null are compared directly
		c.add(at, mismatchUnless(got == want, show(want), got))
	}
}

func (c *comparison) matchString(want string, got any, at string) {
	if strings.HasPrefix(want, "@") {
		c.add(at, c.token(want, got))
		return
	}
	text, err := c.expand(want)
	if err == nil {
		err = mismatchUnless(got == text, show(text), got)
	}
	c.add(at, err)
}

func (c *comparison) matchObject(want map[string]any, got any, at string) {
	g, ok := got.(map[string]any)
	if !ok {
		c.add(at, mismatchUnless(false, "an object", got))
		return
	}
	for _, k := range sortedKeys(want) {
		v, ok := g[k]
		if !ok {
			v = missing{}
		}
		c.match(want[k], v, at+"."+k)
	}
	for _, k := range sortedKeys(g) {
		if _, ok := want[k]; !ok {
			c.add(at+"."+k, mismatchUnless(false, "nothing", g[k]))
		}
	}
}

func (c *comparison) matchArray(want []any, got any, at string) {
	g, ok := got.([]any)
	if !ok {
		c.add(at, mismatchUnless(false, "an array", got))
		return
	}
	if len(want) > 0 && want[0] == "@contains" {
		c.matchSome(want[1:], g, at)
		return
	}
	if len(want) != len(g) {
		c.add(at, fmt.Errorf("want %d elements, got %d: %s", len(want), len(g), show(g)))
		return
	}
	if !c.ordered {
		want = c.sortByKey(want)
		g = c.sortByKey(g)
	}
	for i := range want {
		c.match(want[i], g[i], fmt.Sprintf("%s[%d]", at, i))
	}
}

// matchSome checks that got contains each element of want. An element {"@lacks": key} requires that key to be absent.
func (c *comparison) matchSome(want, got []any, at string) {
	for _, w := range want {
		if key, ok := lookup(w, "@lacks"); ok {
			lacked, err := c.expand(plain(key))
			c.add(at, err)
			for _, g := range got {
				if k, ok := lookup(g, "key"); ok && k == lacked {
					c.add(at, fmt.Errorf("must not hold %s", show(g)))
				}
			}
			continue
		}
		if !slices.ContainsFunc(got, func(g any) bool {
			try := comparison{scope: c.scope, ordered: c.ordered}
			try.match(w, g, at)
			return len(try.diffs) == 0
		}) {
			c.add(at, fmt.Errorf("want an element like %s, got %s", show(w), show(got)))
		}
	}
}

// sortByKey sorts nodes by their expanded key. Other lists are not changed.
func (c *comparison) sortByKey(list []any) []any {
	keyOf := func(node any) string {
		key, _ := lookup(node, "key")
		text, _ := key.(string)
		if expanded, err := c.expand(text); err == nil { // a response may contain text that looks like a placeholder
			return expanded
		}
		return text
	}
	if slices.ContainsFunc(list, func(node any) bool { return keyOf(node) == "" }) {
		return list
	}
	return slices.SortedStableFunc(slices.Values(list), func(a, b any) int { return strings.Compare(keyOf(a), keyOf(b)) })
}
