package changes

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Limits on [Patterns], which bound the time that one key takes to test.
const (
	maxPatterns     = 32
	maxPatternBytes = 1024
)

// Patterns selects the keys that match at least one pattern. The empty list selects all keys.
//
// A pattern must match the whole key. "*" matches any text without a slash. One segment may be "**", which matches any
// number of segments.
type Patterns []pattern

type pattern struct {
	prefix string // the text before the first "*"
	// head and tail are the segments before and after "**", each split at its asterisks.
	head, tail [][]string
	hasGap     bool
}

// ParsePatterns parses a list of patterns. It rejects an empty pattern.
func ParsePatterns(texts []string) (patterns Patterns, _ error) {
	if len(texts) > maxPatterns {
		return nil, fmt.Errorf("at most %d patterns are allowed", maxPatterns)
	}
	for _, text := range texts {
		p, err := parsePattern(text)
		if err != nil {
			return nil, fmt.Errorf("pattern %.100q: %w", text, err)
		}
		patterns = append(patterns, p)
	}
	return patterns, nil
}

func parsePattern(text string) (p pattern, _ error) {
	if text == "" || len(text) > maxPatternBytes {
		return p, fmt.Errorf("must have 1 to %d bytes", maxPatternBytes)
	}
	p.prefix, _, _ = strings.Cut(text, "*")
	for segment := range strings.SplitSeq(text, "/") {
		switch {
		case segment == "**" && !p.hasGap:
			p.hasGap = true
		case strings.Contains(segment, "**"):
			return p, errors.New(`"**" may occur only once, as a whole segment`)
		case p.hasGap:
			p.tail = append(p.tail, strings.Split(segment, "*"))
		default:
			p.head = append(p.head, strings.Split(segment, "*"))
		}
	}
	if p.hasGap && len(p.tail) == 0 { // "/app/**" selects what is under /app/, but not /app
		p.tail = [][]string{{"", ""}}
	}
	return p, nil
}

// Prefix returns a prefix of all keys that match.
func (list Patterns) Prefix() (prefix string) {
	for i, p := range list {
		if i == 0 {
			prefix = p.prefix
		}
		prefix = CommonPrefix(prefix, p.prefix)
	}
	return prefix
}

// Match reports whether the list selects a key.
func (list Patterns) Match(key string) bool {
	return len(list) == 0 || slices.ContainsFunc(list, func(p pattern) bool { return p.match(key) })
}

func (p pattern) match(key string) bool {
	gap := strings.Count(key, "/") + 1 - len(p.head) - len(p.tail)
	if gap < 0 || (gap > 0 && !p.hasGap) {
		return false
	}
	for _, parts := range p.head {
		var segment string
		segment, key, _ = strings.Cut(key, "/")
		if !matchSegment(parts, segment) {
			return false
		}
	}
	for _, parts := range slices.Backward(p.tail) {
		slash := strings.LastIndexByte(key, '/')
		if !matchSegment(parts, key[slash+1:]) {
			return false
		}
		key = key[:max(slash, 0)]
	}
	return true
}

// matchSegment reports whether a segment consists of the parts, with any text between them.
func matchSegment(parts []string, segment string) bool {
	rest, ok := strings.CutPrefix(segment, parts[0])
	if len(parts) == 1 {
		return ok && rest == ""
	}
	for i := 1; ok && i < len(parts)-1; i++ {
		_, rest, ok = strings.Cut(rest, parts[i])
	}
	return ok && strings.HasSuffix(rest, parts[len(parts)-1])
}

// CommonPrefix returns the longest prefix of both a and b.
func CommonPrefix(a, b string) string {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return a[:n]
}
