package daemoncmd

import (
	"cmp"
	"io"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/internal/logs"

	"github.com/hashicorp/go-hclog"
	"github.com/urfave/cli/v3"
)

// logFlags returns the logging flags.
func logFlags(b flagBuilder) []cli.Flag {
	return []cli.Flag{
		b.text("log-level", "info", "minimum log `LEVEL`: debug, info, warn or error"),
		b.text("log-format", "", "`FORMAT` of all output: text or json (default: text, or json if the program is named etcd)"),
		b.text("logger", "", "etcd's logger `NAME`, which sets the default of --log-format: zap for json, or capnslog for text"),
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

// logFormat validates --log-format and --logger, and returns the format that they select.
func (p *optionParser) logFormat() string {
	if format := p.cmd.String("log-format"); format != "" && cmdline.LogFormats[format] == "" {
		p.fail("log-format", "unknown format", "use text or json")
	}
	if logger := p.cmd.String("logger"); logger != "" && cmdline.Loggers[logger] == "" {
		p.fail("logger", "unknown logger", "use zap, or set --log-format instead")
	}
	return cmdline.Of(p.cmd).LogFormat()
}

func newLog(o *Options, output io.Writer) *logs.Logger {
	options := logs.Options{Output: output, Level: o.LogLevel, JSON: o.LogFormat == cmdline.LogJSON}
	return logs.New(options).Module("agent")
}
