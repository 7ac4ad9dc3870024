package inspect

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"holdfast/kernel/mvcc"

	"github.com/valyala/fasthttp"
)

// parameters parses the query of a request. It keeps the first error for end.
type parameters struct {
	args  *fasthttp.Args
	known []string
	err   error
}

func (p *parameters) fail(format string, args ...any) {
	p.err = cmp.Or(p.err, fmt.Errorf(format, args...))
}

// end returns the first error, or else an error for a parameter that was not read.
func (p *parameters) end() error {
	for name := range p.args.All() {
		isCredential := string(name) == "token"
		if !isCredential && !slices.Contains(p.known, string(name)) {
			p.fail("unknown parameter %.40q", name)
			break
		}
	}
	return p.err
}

// text returns a parameter, or "" if it is absent.
func (p *parameters) text(name string) string {
	p.known = append(p.known, name)
	if len(p.args.PeekMulti(name)) > 1 {
		p.fail("%q must not be repeated", name)
	}
	return string(p.args.Peek(name))
}

// flag returns a boolean parameter. One without a value is true.
func (p *parameters) flag(name string) bool {
	value, err := strconv.ParseBool(cmp.Or(p.text(name), "true"))
	if err != nil {
		p.fail("%q must be true or false", name)
	}
	return value && p.args.Has(name)
}

// number returns a parameter from 1 to maximum, or fallback if it is absent.
func (p *parameters) number(name string, fallback, maximum int64) int64 {
	if !p.args.Has(name) {
		return fallback
	}
	n, err := strconv.ParseInt(p.text(name), 10, 64)
	if err != nil || n < 1 || n > maximum {
		p.fail("%q must be a number from 1 to %d", name, maximum)
	}
	return n
}

// moment returns a parameter that is a revision, a time in RFC 3339 format, or a duration before now. It returns the
// zero value if the parameter is absent.
func (p *parameters) moment(name string) moment {
	if !p.args.Has(name) {
		return moment{}
	}
	text := p.text(name)
	if revision, err := strconv.ParseInt(text, 10, 64); err == nil && revision > 0 {
		return moment{revision: revision}
	}
	if ago, err := time.ParseDuration(text); err == nil && ago > 0 {
		return moment{time: time.Now().Add(-ago)}
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		p.fail("%q must be a revision, a duration such as 10m, or a time such as 2026-03-01T14:05:00Z", name)
	}
	return moment{time: at}
}

// selection returns the parameters "key" or "prefix", "keys_only" and "reveal". The default is the empty prefix.
func (p *parameters) selection() selection {
	s := selection{span: mvcc.Prefix(p.text("prefix")), keysOnly: p.flag("keys_only"), reveal: p.flag("reveal")}
	if !p.args.Has("key") {
		return s
	}
	s.span = mvcc.Span{Key: p.text("key")}
	if s.span.Key == "" || p.args.Has("prefix") {
		p.fail(`"key" must not be empty, or be combined with "prefix"`)
	}
	return s
}
