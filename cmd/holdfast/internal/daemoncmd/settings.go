package daemoncmd

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/logs"

	"github.com/urfave/cli/v3"
)

// commandLineOnly lists the flags that the configuration file cannot set.
var commandLineOnly = []string{"config", checkConfig, printVersion}

type source int

const (
	fromCommandLine source = iota
	fromEnvironment
	fromFile
	fromEtcdVariable
)

// setting is a daemon setting that is not parsed by the flag library.
type setting struct {
	name, value string // name has no leading dashes
	from        source
	where       string // variable name, or file and line
}

// flag returns the name of the daemon's flag that the setting corresponds to, if there is one.
func (s setting) flag() string { return cmp.Or(cmdline.EtcdAliases[s.name], s.name) }

// label returns the name of the setting as the user specified it.
func (s setting) label() string {
	switch s.from {
	case fromCommandLine:
		return "--" + s.name
	case fromFile:
		return s.name
	}
	return s.where
}

// location returns the prefix of an error about the setting.
func (s setting) location() string {
	if s.from == fromFile {
		return s.where + ": " + s.name
	}
	return s.label()
}

// settingsReader applies settings to the daemon's flags and collects errors and warnings.
type settingsReader struct {
	cmd                    *cli.Command
	etcdFile               bool     // the file was specified with etcd's --config-file
	etcdMetricsURLs        bool     // the operations port was specified with etcd's --listen-metrics-urls
	etcdWALDir             string   // the value of etcd's --wal-dir
	problems, notes        []string // error and warning messages
	ignored, etcdVariables []string // names of the ignored settings and of the ETCD_* variables in use
}

// applySettings sets flags from etcd's flags, the configuration file and etcd's environment variables, in that order of
// precedence. The returned error lists all invalid settings.
func (r *settingsReader) applySettings() error {
	cmd := r.cmd
	holdfastSettings, etcdSettings := r.readEnvironment()
	var unknown []setting
	for _, f := range cmdline.Of(cmd).Unknown {
		unknown = append(unknown, setting{name: f.Name, value: f.Value, from: fromCommandLine})
	}
	r.apply(unknown)
	r.apply(holdfastSettings)

	// ETCD_CONFIG_FILE must be applied early, because it names the file to read.
	if i := slices.IndexFunc(etcdSettings, func(s setting) bool { return s.name == "config-file" }); i >= 0 {
		r.apply(etcdSettings[i : i+1])
		etcdSettings = slices.Delete(etcdSettings, i, i+1)
	}
	r.apply(r.readFile(cmd.String("config")))
	if r.etcdFile && len(etcdSettings) > 0 { // as in etcd; unit files set defaults that contradict the file
		r.notes = append(r.notes, "ignoring the ETCD_* environment variables, because etcd's configuration file is used")
	} else {
		r.apply(etcdSettings)
	}
	r.summarizeEtcdSettings()
	if cmdline.Of(cmd).AsEtcd {
		r.applyEtcdDefaults()
	}

	if len(r.problems) > 0 {
		for i, problem := range r.problems {
			r.problems[i] = logs.Escape(problem)
		}
		text := strings.Join(r.problems, "\n"+cmd.FullName()+": ")
		return logs.KeepLines(&program.UsageError{Text: cmdline.AgentCommand + ": " + text})
	}
	return nil
}

// etcdDefaults lists the defaults that differ if the program is named etcd. The defaults of --data-dir and --log-format
// also differ, but depend on other settings.
var etcdDefaults = map[string]string{
	"listen-client-urls": "http://localhost:2379",
	"listen-peer-urls":   EtcdDefaultPeerURL,
	"listen-ops-urls":    "",
}

func (r *settingsReader) applyEtcdDefaults() {
	for flag, value := range etcdDefaults {
		if !r.cmd.IsSet(flag) {
			_ = r.cmd.Set(flag, value) // a text flag accepts every value
		}
	}
}

// summarizeEtcdSettings adds one warning that lists etcd's variables in use, and one that lists the ignored settings.
func (r *settingsReader) summarizeEtcdSettings() {
	if len(r.etcdVariables) > 0 {
		r.notes = append(r.notes, "using etcd environment variables: "+strings.Join(r.etcdVariables, ", "))
	}
	if len(r.ignored) > 0 {
		r.notes = append(r.notes,
			"ignoring etcd settings that Holdfast does not use: "+strings.Join(r.ignored, ", ")+"; see docs/getting-started/from-etcd.md")
	}
}

func (r *settingsReader) problem(format string, args ...any) {
	addOnce(&r.problems, fmt.Sprintf(format, args...))
}

func (r *settingsReader) note(format string, args ...any) {
	addOnce(&r.notes, fmt.Sprintf(format, args...))
}

// addOnce adds text to list unless it is already there. etcd's file is read twice; see yamlFile.
func addOnce(list *[]string, text string) {
	if !slices.Contains(*list, text) {
		*list = append(*list, text)
	}
}

// apply sets the flag that corresponds to each setting. For a setting without such a flag, it records an error or a
// warning, depending on whether ignoring the setting is safe.
func (r *settingsReader) apply(settings []setting) {
	ownFlags := program.FlagNames(r.cmd.Flags)
	for _, s := range settings {
		where := s.location()
		flag := s.flag()
		isTrue, _ := cmdline.ParseBool(s.value, false)
		if s.name == "debug" && isTrue { // etcd's --debug means --log-level debug
			flag = "log-level"
			s.value = "debug"
		}
		isOff := s.value == "" || isFalse(s.value) && !slices.Contains(allowLists, flag) // "n" is also a name
		reason, rejected := cmdline.EtcdRejected[s.name]
		misplaced := s.from == fromFile && slices.Contains(commandLineOnly, flag)
		switch {
		case slices.Contains(ownFlags, flag) && !misplaced:
			r.set(s, flag, where)
		case rejected && !isOff:
			r.problem("%s: %s", where, reason)
		case rejected:
			continue // an unsupported feature that is turned off is harmless
		case s.name == "feature-gates" && cmdline.CheckFeatureGates(s.value) != nil:
			r.problem("%s: %v", where, cmdline.CheckFeatureGates(s.value))
		case cmdline.IsIgnoredEtcdFlag(s.name):
			r.ignored = append(r.ignored, s.label())
			if s.name == "wal-dir" && (r.etcdWALDir == "" || s.from == fromCommandLine) {
				r.etcdWALDir = s.value
			}
		case s.from == fromFile && r.etcdFile: // etcd ignores unknown keys
			r.notes = append(r.notes,
				fmt.Sprintf("%s: ignoring unknown setting %q%s", s.where, s.name, program.DidYouMean("", s.name, ownFlags)))
		case s.from == fromCommandLine:
			r.problem(`command line: flag provided but not defined: -%s%s; see "holdfast agent --help"`,
				s.name, program.DidYouMean("--", s.name, append(ownFlags, cmdline.EtcdOnlyFlags()...)))
		default:
			r.problem(`%s: unknown setting %q%s; see "holdfast agent --help"`,
				s.where, s.name, program.DidYouMean("", s.name, ownFlags))
		}
	}
}

// set sets a flag unless it was already set by a source with higher precedence.
func (r *settingsReader) set(s setting, flag, where string) {
	setEarlier := r.cmd.IsSet(flag) && s.from != fromCommandLine
	if cmdline.HasFlag(r.cmd, flag) || setEarlier {
		// Overriding the file is common and needs no warning. Warn only if the setting was also given under another
		// name.
		overridesFile := s.from == fromFile && flag == s.name
		if !overridesFile && s.value != cmdline.FormatValue(r.cmd.Value(flag)) {
			r.notes = append(r.notes, fmt.Sprintf("%s is ignored because --%s is set", s.label(), flag))
		}
		return
	}
	if err := r.cmd.Set(flag, s.value); err != nil {
		r.problem("%s: invalid value %q: %v", where, s.value, err)
	}
	if s.name == "config-file" {
		r.etcdFile = true
	}
	if s.name == "listen-metrics-urls" && s.value != "" {
		r.etcdMetricsURLs = true
	}
	if s.from == fromEtcdVariable {
		r.etcdVariables = append(r.etcdVariables, s.where)
	}
}

// readEnvironment returns the environment variables that correspond to etcd flags, separated by prefix (HOLDFAST_ and
// ETCD_). As in etcd, empty variables are ignored.
func (r *settingsReader) readEnvironment() (holdfastSettings, etcdSettings []setting) {
	etcdOnly := cmdline.EtcdOnlyFlags()
	known := slices.Concat(cmdline.SharedWithEtcd, etcdOnly)
	clientFlags := program.FlagNames(cmdline.GlobalFlags())
	for _, entry := range slices.Sorted(slices.Values(os.Environ())) {
		variable, value, _ := strings.Cut(entry, "=")
		prefix, rest, _ := strings.Cut(variable, "_")
		name := cmdline.FlagName(rest)
		prefix += "_"
		if value == "" || cmdline.KubernetesVariables.MatchString(entry) {
			continue
		}
		switch {
		case prefix == cmdline.EnvPrefix && slices.Contains(clientFlags, name):
			if slices.Contains(cmdline.SharedWithEtcd, name) && !r.cmd.IsSet(name) {
				r.notes = append(r.notes, fmt.Sprintf("%s applies only to client commands; the agent reads %s",
					variable, flagVariable(name)))
			}
		case prefix == cmdline.EnvPrefix && slices.Contains(etcdOnly, name):
			holdfastSettings = append(holdfastSettings,
				setting{name: name, value: value, from: fromEnvironment, where: variable})
		case prefix != cmdline.EtcdPrefix:
			continue // not a variable of etcd
		case slices.Contains(known, name):
			etcdSettings = append(etcdSettings, setting{name: name, value: value, from: fromEtcdVariable, where: variable})
		case name == "initial-root-password-file" || name == usersFileFlag: // ignoring it would create an open cluster
			r.problem("%s is not a variable of etcd; use %s instead", variable, cmdline.EnvName(name))
		case program.Nearest(name, cmdline.SharedWithEtcd) != "":
			// Not an error, because images of etcd set variables of their own, such as ETCD_BASE_DIR.
			meant := cmdline.EtcdName(program.Nearest(name, cmdline.SharedWithEtcd))
			r.notes = append(r.notes,
				fmt.Sprintf("ignoring unknown environment variable %s (did you mean %s?)", variable, meant))
		default: // the variable may belong to another program
			r.ignored = append(r.ignored, variable)
		}
	}
	return holdfastSettings, etcdSettings
}
