package conform

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// scope holds the values of a scenario's placeholders and tokens.
type scope struct {
	base  int64             // X-Etcd-Index at the start of the scenario
	names map[string]string // built-in placeholders, such as root, loop and i
	vars  map[string]any    // captured values
	at    time.Time         // the time that @time refers to
}

var placeholder = regexp.MustCompile(`\$\{[^}]*\}`)

// expand replaces the placeholders in s:
//
//	${root} ${rname} ${hroot} ${loop} ${i}  names of the scenario
//	${@+3}   the base index plus 3;  ${@020+3}  the same with 20 digits
//	${x*10}  ten times x
//	${var}, ${var.path.0}  a captured value or a part of it
func (s *scope) expand(text string) (string, error) {
	var firstErr error
	out := placeholder.ReplaceAllStringFunc(text, func(m string) string {
		v, err := s.value(m[2 : len(m)-1])
		if err != nil && firstErr == nil {
			firstErr = err
		}
		return v
	})
	return out, firstErr
}

func (s *scope) value(name string) (string, error) {
	if v, ok := s.names[name]; ok {
		return v, nil
	}
	if rest, ok := strings.CutPrefix(name, "@"); ok {
		format := "%d"
		if r, ok := strings.CutPrefix(rest, "020"); ok {
			rest, format = r, "%020d"
		}
		n, err := strconv.ParseInt(rest, 10, 64)
		if err != nil {
			return "", fmt.Errorf("placeholder ${%s}: not an index; write ${@+1}", name)
		}
		return fmt.Sprintf(format, s.base+n), nil
	}
	if star := strings.LastIndex(name, "*"); star > 0 {
		if n, err := strconv.Atoi(name[star+1:]); err == nil && n >= 0 && n*star <= maxBodyBytes {
			return strings.Repeat(name[:star], n), nil
		}
	}
	v, ok := lookup(s.vars, name)
	if !ok {
		return "", fmt.Errorf("placeholder ${%s}: nothing has that name; capture it first", name)
	}
	return plain(v), nil
}

// lookup returns the element of v at a dotted path of object keys and array indexes. An empty path returns v.
func lookup(v any, path string) (any, bool) {
	for path != "" {
		var head string
		head, path, _ = strings.Cut(path, ".")
		switch x := v.(type) {
		case map[string]any:
			member, ok := x[head]
			if !ok {
				return nil, false
			}
			v = member
		case []any:
			i, err := strconv.Atoi(head)
			if err != nil || i < 0 || i >= len(x) {
				return nil, false
			}
			v = x[i]
		default:
			return nil, false
		}
	}
	return v, true
}

// plain formats a JSON value as text. Strings are unquoted; other values are encoded as JSON.
func plain(v any) string {
	if s, ok := v.(string); ok {
		return s
	}
	b, _ := json.Marshal(v) // cannot fail: v was decoded from JSON
	return string(b)
}
