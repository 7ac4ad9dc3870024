package gossip

import (
	"regexp"
	"strings"
	"unicode"

	"holdfast/kernel/cluster"
)

// logFilter passes on what an operator can do something about. memberlist also logs each attempt to
// reach a node that is down.
type logFilter struct {
	logf func(format string, args ...any)
}

// sender finds the peer in a line of memberlist. Its port is another one at each attempt.
var sender = regexp.MustCompile(`from=\[?([^ ]*?)\]?:\d+`)

// printable replaces control characters in memberlist's messages, which quote what other nodes have sent.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsGraphic(r) {
			return ' '
		}
		return r
	}, text)
}

// Write implements io.Writer. memberlist writes one line at a time.
func (f *logFilter) Write(line []byte) (int, error) {
	text := printable(strings.TrimSpace(string(line)))
	if strings.HasPrefix(text, "[DEBUG]") {
		return len(line), nil // the result of our own attempts, which Join returns, too
	}
	from := "a node"
	if match := sender.FindStringSubmatch(text); match != nil {
		from = match[1]
		text = strings.TrimSpace(strings.TrimSuffix(text, match[0]))
	}
	_, cause, foreign := strings.Cut(text, cluster.ErrTwoClusters.Error())
	switch {
	case foreign:
		f.logf("%s refused: %v%s", from, cluster.ErrTwoClusters, cause)
	case isKeyError(text):
		f.logf("%s refused: it has another --encrypt key, or one of the two has none; start all with the same --encrypt KEY", from)
	case strings.Contains(text, "UDP probes failed"):
		f.logf("a node answers over TCP and not over UDP; let both pass at the peer port")
	}
	return len(line), nil
}
