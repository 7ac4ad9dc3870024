package cmdline

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"

	"holdfast/internal/logs"

	"github.com/hashicorp/go-hclog"
	"github.com/urfave/cli/v3"
)

// Values of the agent's --log-format.
const (
	LogText = "text"
	LogJSON = "json"
)

// LogFormats maps the valid values of --log-format to LogText or LogJSON. "console" is etcd's name for text.
var LogFormats = map[string]string{LogText: LogText, "console": LogText, LogJSON: LogJSON}

// Loggers maps the valid values of etcd's --logger to the log format that they imply.
var Loggers = map[string]string{"capnslog": LogText, "zap": LogJSON}

// LogFormat returns the format of the agent's output, which is LogText or LogJSON. It works even if the settings are
// invalid, so that errors about them have the same format.
func (l *Line) LogFormat() string {
	if l.Command.Name != AgentCommand {
		return LogText
	}
	fallback := LogText
	if l.AsEtcd {
		fallback = LogJSON
	}
	return cmp.Or(LogFormats[l.setting("log-format")], Loggers[l.setting("logger")], fallback)
}

// setting returns the value of a flag that the agent shares with etcd, even if parsing has stopped before that flag.
func (l *Line) setting(name string) string {
	if value, ok := l.last(name); ok {
		return value
	}
	if l.Command.IsSet(name) || l.Command.IsSet("config") {
		return cmp.Or(l.Command.String(name), os.Getenv(EnvName(name)))
	}
	return cmp.Or(os.Getenv(EnvName(name)), os.Getenv(EtcdName(name)))
}

// Print writes a message in the format that the command line selects: as an entry of the agent's JSON log, as a JSON
// object with the key "warning" or "message", or as text.
func (l *Line) Print(w io.Writer, level hclog.Level, text string) {
	text = strings.TrimSuffix(text, "\n")
	switch {
	case l.LogFormat() == LogJSON:
		logs.New(logs.Options{Output: w, JSON: true}).Module(AgentCommand).Raw().Log(level, text)
	case l.WantsJSON():
		key := "message"
		if level >= hclog.Warn {
			key = "warning"
		}
		_ = json.NewEncoder(w).Encode(map[string]string{key: text}) // there is nowhere left to report an error
	default:
		fmt.Fprintln(w, text)
	}
}

// Warn prints a warning of one line to standard error, prefixed with the command name.
func Warn(cmd *cli.Command, format string, args ...any) {
	Of(cmd).Print(cmd.Root().ErrWriter, hclog.Warn, cmd.FullName()+": "+logs.Escape(fmt.Sprintf(format, args...)))
}

// Note prints a message to standard error, such as the progress of a command.
func Note(cmd *cli.Command, format string, args ...any) {
	Of(cmd).Print(cmd.Root().ErrWriter, hclog.Info, fmt.Sprintf(format, args...))
}
