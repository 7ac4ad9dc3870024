package httpd

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/valyala/fasthttp"
)

// Parameters parses the query of a request. It keeps the first error for End.
type Parameters struct {
	args  *fasthttp.Args
	known []string
	err   error
}

// ParametersOf returns a parser for a query.
func ParametersOf(args *fasthttp.Args) *Parameters { return &Parameters{args: args} }

// Has reports whether a parameter is present, even if it is empty.
func (p *Parameters) Has(name string) bool { return p.args.Has(name) }

// Fail records an error, unless there is one already.
func (p *Parameters) Fail(format string, args ...any) {
	p.err = cmp.Or(p.err, fmt.Errorf(format, args...))
}

// End returns the first error, or else an error for a parameter that was not read.
func (p *Parameters) End() error {
	for name := range p.args.All() {
		isCredential := string(name) == "token"
		if !isCredential && !slices.Contains(p.known, string(name)) {
			p.Fail("unknown parameter %.40q", name)
			break
		}
	}
	return p.err
}

// Text returns a parameter, or "" if it is absent.
func (p *Parameters) Text(name string) string {
	p.known = append(p.known, name)
	if len(p.args.PeekMulti(name)) > 1 {
		p.Fail("%q must not be repeated", name)
	}
	return string(p.args.Peek(name))
}

// List returns the values of a parameter that may be repeated.
func (p *Parameters) List(name string) (values []string) {
	p.known = append(p.known, name)
	for _, value := range p.args.PeekMulti(name) {
		values = append(values, string(value))
	}
	return values
}

// Flag returns a boolean parameter. One without a value is true.
func (p *Parameters) Flag(name string) bool {
	value, err := strconv.ParseBool(cmp.Or(p.Text(name), "true"))
	if err != nil {
		p.Fail("%q must be true or false", name)
	}
	return value && p.args.Has(name)
}

// Number returns a parameter from 1 to maximum, or fallback if it is absent.
func (p *Parameters) Number(name string, fallback, maximum int64) int64 {
	if !p.args.Has(name) {
		return fallback
	}
	n, err := strconv.ParseInt(p.Text(name), 10, 64)
	if err != nil || n < 1 || n > maximum {
		p.Fail("%q must be a number from 1 to %d", name, maximum)
	}
	return n
}
