package daemoncmd

import (
	"cmp"
	"io"
	"strings"

	"holdfast/internal/logs"

	"github.com/hashicorp/go-hclog"
	"github.com/urfave/cli/v3"
)

// Values of --log-format.
const (
	logText = "text"
	logJSON = "json"
)

// logFlags returns the logging flags.
func logFlags(b flagBuilder) []cli.Flag {
	return []cli.Flag{
		b.text("log-level", "info", "minimum log `LEVEL`: debug, info, warn or error"),
		b.text("log-format", logText, "log `FORMAT`: text or json"),
		b.text("audit-log", "", "log administrative and denied requests to `FILE`, or - for standard output"),
	}
}

// levelSynonyms maps etcd and Consul log levels to the closest Holdfast level.
var levelSynonyms = map[string]string{
	"trace":   "debug",
	"warning": "warn",
	"err":     "error",
	"panic":   "error",
	"fatal":   "error",
}

func (p *optionParser) logLevel() hclog.Level {
	const flag = "log-level"
	name := strings.ToLower(p.cmd.String(flag))
	level := hclog.LevelFromString(cmp.Or(levelSynonyms[name], name))
	if level < hclog.Debug || level > hclog.Error {
		p.fail(flag, "unknown level", "use debug, info, warn or error")
	}
	return level
}

// logFormat parses --log-format, and returns logText or logJSON if it is valid.
func (p *optionParser) logFormat() string {
	const flag = "log-format"
	format := p.cmd.String(flag)
	if format == "" || format == "console" { // "console" is etcd's name for the text format
		return logText
	}
	if format != logText && format != logJSON {
		p.fail(flag, "unknown format", "use text or json")
	}
	return format
}

func newLog(o *Options, output io.Writer) *logs.Logger {
	return logs.New(logs.Options{Output: output, Level: o.LogLevel, JSON: o.LogFormat == logJSON}).Module("agent")
}
