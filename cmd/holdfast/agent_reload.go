package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/urfave/cli/v3"

	"holdfast/kernel"
	"holdfast/node"
)

// settingsOf returns the values of the agent's flags, from wherever they come.
func settingsOf(cmd *cli.Command) map[string]string {
	settings := map[string]string{}
	for _, f := range cmd.Flags {
		settings[f.Names()[0]] = formatValue(f.Get())
	}
	return settings
}

// rereadOptions reads command line, environment and configuration file as a start would.
func rereadOptions() (o agentOptions, err error) {
	app := newApp(nil, io.Discard, io.Discard)
	app.Command("agent").Action = func(_ context.Context, cmd *cli.Command) error {
		o, _, err = readAgentOptions(cmd)
		return err
	}
	return o, app.Run(context.Background(), scanArguments(app, os.Args))
}

// reload reads the configuration again. What can change while the node runs changes. An error changes
// nothing.
func (s *service) reload() {
	const what = "configuration"
	file := s.settings["config"]
	if file == "" {
		s.log.Infof("%s: nothing to reload because the node was started without --config", what)
		return
	}
	found, err := rereadOptions()
	if err != nil {
		s.log.Warnf("%s: reload failed, keeping the current settings: %v", what, err)
		return
	}
	// The lines about the changes are written if the old or the new level lets them through.
	s.log.SetLevel(min(s.log.Raw().GetLevel(), found.LogLevel))
	defer s.log.SetLevel(found.LogLevel)
	changes := 0
	for _, name := range slices.Sorted(maps.Keys(found.settings)) {
		before, now := s.settings[name], found.settings[name]
		if before == now {
			continue
		}
		changes++
		values := fmt.Sprintf(" from %q to %q", before, now)
		if slices.Contains(secretFlags, name) {
			values = ""
		}
		if !s.change(name, &found) {
			advice := "restart this node to apply the change"
			switch name {
			case kernel.SettingQuota:
				advice = "this setting only applies to a new cluster; run: holdfast quota set SIZE"
			case kernel.SettingHistoryEvents:
				advice = "this setting only applies to a new cluster"
			}
			s.log.Warnf("%s: --%s changed%s in %s; %s", what, name, values, file, advice)
			continue
		}
		s.settings[name] = now
		s.log.Infof("%s: changed --%s%s", what, name, values)
	}
	if changes == 0 {
		s.log.Infof("%s: reloaded %s with no changes", what, file)
	}
}

// change gives a setting the value that was found. It reports whether that is possible while the node runs.
func (s *service) change(name string, found *agentOptions) bool {
	switch name {
	case "log-level": // reload does it
	case "snapshot-count":
		entries := found.SnapshotCount
		s.changes = append(s.changes, func(m *node.Member) { m.SetSnapshotEntries(entries) })
	case "dead-server-after":
		limit := found.DeadServerAfter
		s.changes = append(s.changes, func(m *node.Member) { m.SetDeadServerAfter(limit) })
	default:
		return false
	}
	return true
}
