package gossip

import (
	"regexp"
	"strings"
)

type logger interface {
	Warnf(format string, args ...any)
}

// logFilter logs only actionable memberlist log lines. It drops noise such as each failed attempt to reach a node
// that is down.
type logFilter struct {
	out logger
	// noUDP is set if packets are sent over peer connections, in which case warnings about UDP do not apply.
	noUDP bool
}

// unreadable matches memberlist's log lines about unreadable messages, and captures the cause and the sender's host. It
// is anchored at the start because other lines quote remote input.
var unreadable = regexp.MustCompile(
	`^\[ERR\] memberlist: (?:failed to receive|Decrypt packet failed): (.*) from=\[?([^ ]*?)\]?:\d+\n?$`)

// Write implements io.Writer. memberlist writes one line at a time.
func (f *logFilter) Write(line []byte) (int, error) {
	text := string(line)
	if match := unreadable.FindStringSubmatch(text); match != nil {
		cause, senderHost := match[1], match[2]
		if isKeyError(cause) {
			f.out.Warnf("rejected gossip from %s: the --encrypt keys do not match, or only one node has a key; start all nodes with the same --encrypt key",
				senderHost)
		}
	}
	onlyTCPWorks := strings.HasPrefix(text, "[WARN] memberlist: Was able to connect to ")
	if onlyTCPWorks && !f.noUDP {
		f.out.Warnf("a node is reachable over TCP but not UDP; unless its address has just changed, allow both protocols on the peer port")
	}
	return len(line), nil
}
