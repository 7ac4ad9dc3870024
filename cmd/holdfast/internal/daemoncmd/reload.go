package daemoncmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/node"

	"github.com/urfave/cli/v3"
)

// settingsOf returns the effective values of the daemon's flags, keyed by name.
func settingsOf(cmd *cli.Command) map[string]string {
	settings := map[string]string{}
	for _, f := range cmd.Flags {
		settings[f.Names()[0]] = cmdline.FormatValue(f.Get())
	}
	return settings
}

// ParseOptions reads the options from a complete command line, the environment and the configuration file, as the
// daemon does at startup.
func ParseOptions(args []string) (o Options, err error) {
	command := Command()
	command.Action = func(_ context.Context, cmd *cli.Command) error {
		o, _, err = readSettings(cmd)
		return err
	}
	app := &cli.Command{
		Name:      "holdfast",
		Writer:    io.Discard,
		ErrWriter: io.Discard,
		Flags:     cmdline.GlobalFlags(),
		Commands:  []*cli.Command{command},
	}
	err = app.Run(context.Background(), cmdline.Scan(app, args))
	return o, err
}

// reload rereads the configuration and applies the settings that can change at run time. On error, the current settings
// are kept.
func (s *service) reload() {
	const logPrefix = "configuration"
	file := s.settings["config"]
	if file == "" {
		s.log.Infof("%s: nothing to reload because the node was started without --config", logPrefix)
		return
	}
	reloaded, err := ParseOptions(os.Args)
	if err != nil {
		s.log.Warnf("%s: reload failed, keeping the current settings: %v", logPrefix, err)
		return
	}
	// Log the changes at the more verbose of the old and new levels.
	s.log.SetLevel(min(s.log.Raw().GetLevel(), reloaded.LogLevel))
	defer s.log.SetLevel(reloaded.LogLevel)
	changes := 0
	for _, name := range slices.Sorted(maps.Keys(reloaded.settings)) {
		oldValue, newValue := s.settings[name], reloaded.settings[name]
		if oldValue == newValue {
			continue
		}
		changes++
		values := fmt.Sprintf(" from %q to %q", oldValue, newValue)
		if slices.Contains(secretFlags, name) {
			values = ""
		}
		if !s.changeSetting(name, &reloaded) {
			s.log.Warnf("%s: --%s changed%s in %s; restart this node to apply the change", logPrefix, name, values, file)
			continue
		}
		s.settings[name] = newValue
		s.log.Infof("%s: changed --%s%s", logPrefix, name, values)
	}
	if changes == 0 {
		s.log.Infof("%s: reloaded %s with no changes", logPrefix, file)
	}
}

// changeSetting applies the new value of a setting. It returns false if the setting cannot be changed at run time.
func (s *service) changeSetting(name string, reloaded *Options) bool {
	switch name {
	case "log-level":
		return true // reload applies it
	case "snapshot-count":
		entries := reloaded.SnapshotCount
		s.changes = append(s.changes, func(m *node.Member) { m.SetSnapshotEntries(entries) })
	case "dead-server-after":
		limit := reloaded.DeadServerAfter
		s.changes = append(s.changes, func(m *node.Member) { m.SetDeadServerAfter(limit) })
	default:
		return false
	}
	return true
}
