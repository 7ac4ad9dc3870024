package inspect

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"holdfast/httpd"
	"holdfast/kernel/author"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/repair"
	"holdfast/node/changes"
)

// MaxRevisionRanges is the maximum number of entries in the parameter "revision".
const MaxRevisionRanges = 100

// selection specifies changes in the history. /v1/history lists them, and /v1/revert undoes them.
type selection struct {
	span      mvcc.Span
	patterns  changes.Patterns
	revisions []revisionRange // none selects all
	action    repair.Action   // "" selects all
	author    string          // see Author.Matches; "" selects all
	// isRoot is set if the caller may see the addresses of authors, and therefore select by them.
	isRoot  bool
	matched map[*author.Author]bool // caches Author.Matches
}

// revisionRange includes both of its ends.
type revisionRange struct{ first, last int64 }

// selectionParameters returns the parameters "key" or "prefix", "match", "revision", "action" and "author". Only "prefix" may
// be empty, so that a value that a script has left out does not select more than intended.
func selectionParameters(p *httpd.Parameters) selection {
	patterns, err := changes.ParsePatterns(p.List("match"))
	if err != nil {
		p.Fail(`"match": %v`, err)
	}
	s := selection{
		span:      mvcc.Prefix(patterns.Prefix()),
		patterns:  patterns,
		revisions: revisionsParameter(p),
		action:    repair.Action(p.Text("action")),
		author:    p.Text("author"),
		matched:   map[*author.Author]bool{},
	}
	if prefix := p.Text("prefix"); len(prefix) > len(patterns.Prefix()) || !strings.HasPrefix(patterns.Prefix(), prefix) {
		s.span = mvcc.Prefix(prefix)
	}
	if p.Has("key") {
		s.span = mvcc.Span{Key: p.Text("key")}
	}
	switch {
	case p.Has("key") && (s.span.Key == "" || p.Has("prefix")):
		p.Fail(`"key" must not be empty, or be combined with "prefix"`)
	case p.Has("action") && !slices.Contains([]repair.Action{repair.Create, repair.Update, repair.Delete}, s.action):
		p.Fail(`"action" must be create, update or delete`)
	case p.Has("author") && s.author == "":
		p.Fail(`"author" must not be empty`)
	}
	return s
}

// revisionsParameter returns the parameter "revision", a list such as "42,50-57".
func revisionsParameter(p *httpd.Parameters) (ranges []revisionRange) {
	if !p.Has("revision") {
		return nil
	}
	for entry := range strings.SplitSeq(p.Text("revision"), ",") {
		from, to, isRange := strings.Cut(strings.TrimSpace(entry), "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseInt(from, 10, 64)
		last, lastErr := strconv.ParseInt(to, 10, 64)
		if firstErr != nil || lastErr != nil || first < 1 || last < first || len(ranges) == MaxRevisionRanges {
			p.Fail(`"revision" must list up to %d revisions or ranges, such as 42,50-57`, MaxRevisionRanges)
			return nil
		}
		ranges = append(ranges, revisionRange{first: first, last: last})
	}
	return ranges
}

// listerParameters returns the parameters "keys_only" and "reveal".
func listerParameters(p *httpd.Parameters) changes.Lister {
	return changes.Lister{KeysOnly: p.Flag("keys_only"), Reveal: p.Flag("reveal")}
}

// after returns the last revision that precedes all selected revisions, or 0.
func (s *selection) after() int64 {
	if len(s.revisions) == 0 {
		return 0
	}
	first := int64(math.MaxInt64)
	for _, r := range s.revisions {
		first = min(first, r.first)
	}
	return first - 1
}

// selects reports whether an event of s.span is selected.
func (s *selection) selects(e mvcc.Event) bool {
	inRange := func(r revisionRange) bool { return r.first <= e.KV.Mod && e.KV.Mod <= r.last }
	return (len(s.revisions) == 0 || slices.ContainsFunc(s.revisions, inRange)) &&
		(s.action == "" || s.action == actionOf(e)) &&
		(s.author == "" || s.matchesAuthor(e.KV.Stamp)) &&
		s.patterns.Match(e.KV.Key)
}

func (s *selection) matchesAuthor(stamp author.Stamp) bool {
	matches, known := s.matched[stamp.Author]
	if !known {
		matches = authorOf(stamp, s.isRoot).Matches(s.author)
		s.matched[stamp.Author] = matches
	}
	return matches
}

func actionOf(e mvcc.Event) repair.Action {
	switch {
	case e.Deleted():
		return repair.Delete
	case e.KV.Version == 1:
		return repair.Create
	}
	return repair.Update
}
