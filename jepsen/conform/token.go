package conform

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// missing represents an absent JSON field or header.
type missing struct{}

// tokenForm matches a token of the form "@name(args)suffix". Index tokens, such as "@+1", have no name.
var tokenForm = regexp.MustCompile(`^@([a-z0-9]*)(?:\((.*)\))?([^()]*)$`)

// defaultTolerance is the default tolerance for matching a @time token.
const defaultTolerance = 2 * time.Second

// token returns an error if got does not match the token want:
//
//	@+3 @-1          the base index plus 3, minus 1
//	@time(+5) @time(+5,1)  RFC 3339, UTC, now plus 5 s, give or take 2 s, or 1 s
//	@range(a,b)      a number between; absent counts as 0
//	@ref(var.path)+3 a captured number plus 3;  @ref(...)>=3  at least plus 3
//	@set(a,b)        a comma-separated list in any order
//	@re(...)         a string that matches
//	@optional        anything or nothing: a field that only later versions of etcd have
//	@any @absent @uint @hex @string @rfc3339
func (s *scope) token(want string, got any) error {
	m := tokenForm.FindStringSubmatch(want)
	if m == nil {
		return invalidToken(want)
	}
	name := m[1]
	args := m[2]
	rest := m[3]
	_, none := got.(missing)
	switch {
	case name == "absent":
		return mismatchUnless(none, want, got)
	case name == "optional":
		return nil
	case name == "range":
		return matchRange(want, args, got)
	case none:
		return mismatchUnless(false, want, got)
	case name == "":
		return s.matchIndex(want, got)
	case name == "time":
		return s.matchTime(want, args, got)
	case name == "ref":
		return s.matchRef(want, args, rest, got)
	}
	return matchClass(want, name, args, got)
}

func invalidToken(token string) error { return fmt.Errorf("invalid token %s", token) }

// mismatchUnless returns a mismatch error unless met is true.
func mismatchUnless(met bool, want string, got any) error {
	if met {
		return nil
	}
	return fmt.Errorf("want %s, got %s", want, show(got))
}

// matchClass matches the tokens that do not depend on the scope.
func matchClass(want, name, args string, got any) error {
	text, isText := got.(string)
	switch name {
	case "any":
		return nil
	case "uint":
		n, ok := number(got)
		return mismatchUnless(ok && n.Sign() >= 0, want, got)
	case "rfc3339":
		_, err := time.Parse(time.RFC3339Nano, text)
		return mismatchUnless(err == nil, want, got)
	case "set":
		return mismatchUnless(isText && sortedList(text) == sortedList(args), want, got)
	}
	pattern, known := map[string]string{"hex": `^[0-9a-f]{1,16}$`, "string": "", "re": args}[name]
	matches, err := regexp.MatchString(pattern, text)
	if !known || err != nil {
		return invalidToken(want)
	}
	return mismatchUnless(isText && matches, want, got)
}

// sortedList returns a comma-separated list in canonical form.
func sortedList(list string) string {
	items := strings.Split(strings.ReplaceAll(list, " ", ""), ",")
	slices.Sort(items)
	return strings.Join(items, ",")
}

func (s *scope) matchIndex(want string, got any) error {
	d, err := strconv.ParseInt(want[1:], 10, 64)
	if err != nil {
		return invalidToken(want)
	}
	n, ok := number(got)
	if !ok || !n.IsInt64() {
		return mismatchUnless(false, want, got)
	}
	if n.Int64() != s.base+d {
		return fmt.Errorf("want %s, got @%+d (%v)", want, n.Int64()-s.base, n)
	}
	return nil
}

func (s *scope) matchTime(want, args string, got any) error {
	seconds, tolerance, given := strings.Cut(args, ",")
	off, err := strconv.Atoi(seconds)
	within := defaultTolerance
	if given && err == nil {
		var n int
		n, err = strconv.Atoi(tolerance)
		within = time.Duration(n) * time.Second
	}
	if err != nil {
		return invalidToken(want)
	}
	text, _ := got.(string)
	t, err := time.Parse(time.RFC3339Nano, text)
	if err != nil || !strings.HasSuffix(text, "Z") {
		return mismatchUnless(false, want+" in UTC", got)
	}
	if d := t.Sub(s.at); (d - time.Duration(off)*time.Second).Abs() > within {
		return fmt.Errorf("want %s, got %s, which is %+.1f s", want, text, d.Seconds())
	}
	return nil
}

func matchRange(want, args string, got any) error {
	low, high, _ := strings.Cut(args, ",")
	a, err1 := strconv.ParseInt(low, 10, 64)
	b, err2 := strconv.ParseInt(high, 10, 64)
	if err := errors.Join(err1, err2); err != nil {
		return invalidToken(want)
	}
	n := new(big.Int)
	ok := true
	if _, none := got.(missing); !none {
		n, ok = number(got)
	}
	return mismatchUnless(ok && n.Cmp(big.NewInt(a)) >= 0 && n.Cmp(big.NewInt(b)) <= 0, want, got)
}

func (s *scope) matchRef(want, path, rest string, got any) error {
	ref, found := lookup(s.vars, path)
	from, ok := number(ref)
	if !found || !ok {
		return fmt.Errorf("token %s: no number was captured under that name", want)
	}
	rest, atLeast := strings.CutPrefix(rest, ">=")
	d, err := strconv.ParseInt(rest, 10, 64)
	if err != nil {
		return invalidToken(want)
	}
	n, ok := number(got)
	if !ok {
		return mismatchUnless(false, want, got)
	}
	c := n.Cmp(new(big.Int).Add(from, big.NewInt(d)))
	if c == 0 || atLeast && c > 0 {
		return nil
	}
	return fmt.Errorf("want %s, which is %v plus %d, got %v", want, from, d, n)
}

// number parses an integer from a JSON number or a string.
func number(v any) (*big.Int, bool) {
	switch x := v.(type) {
	case json.Number:
		return new(big.Int).SetString(x.String(), 10)
	case string:
		return new(big.Int).SetString(x, 10)
	}
	return nil, false
}
