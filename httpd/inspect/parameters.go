package inspect

import (
	"holdfast/httpd"
	"holdfast/kernel/mvcc"
)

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
