package inspect

import (
	"strconv"
	"time"

	"holdfast/httpd"
	"holdfast/kernel/mvcc"
)

// momentParameter returns a parameter that is a revision, a time in RFC 3339 format, or a duration before now. It returns the
// zero value if the parameter is absent.
func momentParameter(p *httpd.Parameters, name string) moment {
	if !p.Has(name) {
		return moment{}
	}
	text := p.Text(name)
	if revision, err := strconv.ParseInt(text, 10, 64); err == nil && revision > 0 {
		return moment{revision: revision}
	}
	if ago, err := time.ParseDuration(text); err == nil && ago > 0 {
		return moment{time: time.Now().Add(-ago)}
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		p.Fail("%q must be a revision, a duration such as 10m, or a time such as 2026-03-01T14:05:00Z", name)
	}
	return moment{time: at}
}

// selectionParameters returns the parameters "key" or "prefix", "keys_only" and "reveal". The default is the empty prefix.
func selectionParameters(p *httpd.Parameters) selection {
	s := selection{span: mvcc.Prefix(p.Text("prefix")), keysOnly: p.Flag("keys_only"), reveal: p.Flag("reveal")}
	if !p.Has("key") {
		return s
	}
	s.span = mvcc.Span{Key: p.Text("key")}
	if s.span.Key == "" || p.Has("prefix") {
		p.Fail(`"key" must not be empty, or be combined with "prefix"`)
	}
	return s
}
