package agent

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"

	"github.com/urfave/cli/v3"
	"gopkg.in/yaml.v3"
)

// maxConfigBytes is the largest accepted configuration file.
const maxConfigBytes = 1 << 20

// source is where a setting comes from.
type source int

const (
	fromCommandLine source = iota
	fromEnvironment
	fromFile
	fromEtcdVariable
)

// setting is a value for the agent that the flag library does not read.
type setting struct {
	name, value string // name is that of a flag
	from        source
	where       string // the variable, or the file and line
}

// label names the setting in a list.
func (s setting) label() string {
	switch s.from {
	case fromCommandLine:
		return "--" + s.name
	case fromFile:
		return s.name
	}
	return s.where
}

// settingsReader applies settings to the agent's flags, and collects what there is to report.
type settingsReader struct {
	cmd                    *cli.Command
	etcdFile               bool     // the file was specified in etcd's way
	problems, notes        []string // sentences
	ignored, etcdVariables []string // labels
}

// applySettings sets flags from etcd's flags, the configuration file and etcd's variables, in this order of precedence.
// The error lists all settings that cannot be used.
func applySettings(cmd *cli.Command) (notes []string, err error) {
	r := &settingsReader{cmd: cmd}
	ours, etcds := r.environment()
	var unknown []setting
	for _, f := range cmdline.Of(cmd).Unknown {
		unknown = append(unknown, setting{name: f.Name, value: f.Value, from: fromCommandLine})
	}
	r.apply(unknown)
	r.apply(ours)
	if i := slices.IndexFunc(etcds, func(s setting) bool { return s.name == "config-file" }); i >= 0 {
		r.apply(etcds[i : i+1])
		etcds = slices.Delete(etcds, i, i+1)
	}
	r.apply(r.file(cmd.String("config")))
	r.apply(etcds)
	if len(r.etcdVariables) > 0 {
		r.notes = append(r.notes, "using etcd environment variables: "+strings.Join(r.etcdVariables, ", "))
	}
	if len(r.ignored) > 0 {
		r.notes = append(r.notes, "ignoring etcd settings that Holdfast does not use: "+strings.Join(r.ignored, ", ")+"; see docs/etcd.md")
	}
	if len(r.problems) > 0 {
		text := strings.ReplaceAll(strings.Join(r.problems, "\n"+cmd.FullName()+": "), "--data-dir DATA_DIR", "--data-dir "+cmd.String("data-dir"))
		err = &program.UsageError{Text: cmdline.AgentCommand + ": " + text}
	}
	return r.notes, err
}

func (r *settingsReader) problem(format string, args ...any) {
	r.problems = append(r.problems, fmt.Sprintf(format, args...))
}

func (r *settingsReader) apply(settings []setting) {
	own := program.FlagNames(r.cmd.Flags)
	for _, s := range settings {
		where, flag := cmp.Or(s.where, s.label()), cmp.Or(cmdline.EtcdAliases[s.name], s.name)
		if s.from == fromFile {
			where += ": " + s.name
		}
		on, notBool := cmdline.ParseBool(s.value, false)
		if s.name == "debug" && on {
			flag, s.value = "log-level", "debug"
		}
		rule, rejected := cmdline.EtcdRejected[s.name]
		switch {
		case slices.Contains(own, flag) && (s.from != fromFile || flag != "config" && flag != checkConfig):
			r.set(s, flag, where)
		case rejected && s.value != "" && s.value != rule.Neutral && (on || notBool != nil):
			r.problem("%s: %s", where, rule.Reason)
		case rejected:
		case slices.Contains(cmdline.EtcdIgnored, s.name) || strings.HasPrefix(s.name, "experimental-"):
			r.ignored = append(r.ignored, s.label())
		case s.from == fromCommandLine:
			r.problem(`command line: flag provided but not defined: -%s%s; see "holdfast agent --help"`, s.name, program.DidYouMean("--", s.name, append(own, cmdline.EtcdOnlyFlags()...)))
		default:
			r.problem(`%s: unknown setting %q%s; see "holdfast agent --help"`, s.where, s.name, program.DidYouMean("", s.name, own))
		}
	}
}

// set sets a flag, unless a source with higher precedence has done so.
func (r *settingsReader) set(s setting, flag, where string) {
	if cmdline.HasFlag(r.cmd, flag) || r.cmd.IsSet(flag) && s.from != fromCommandLine {
		// Overriding the file is routine. In the other cases there are two names for one setting.
		if (s.from != fromFile || flag != s.name) && s.value != cmdline.FormatValue(r.cmd.Value(flag)) {
			r.notes = append(r.notes, fmt.Sprintf("%s is ignored because --%s is set", s.label(), flag))
		}
		return
	}
	if err := r.cmd.Set(flag, s.value); err != nil {
		r.problem("%s: invalid value %q: %v", where, s.value, err)
	}
	r.etcdFile = r.etcdFile || s.name == "config-file"
	if s.from == fromEtcdVariable {
		r.etcdVariables = append(r.etcdVariables, s.where)
	}
}

// environment returns the variables that stand for etcd's flags, with our prefix and with etcd's. As in etcd, an empty
// variable is not set.
func (r *settingsReader) environment() (ours, etcds []setting) {
	etcdOnly := cmdline.EtcdOnlyFlags()
	known, client := slices.Concat(cmdline.SharedWithEtcd, etcdOnly), program.FlagNames(cmdline.GlobalFlags())
	for _, entry := range slices.Sorted(slices.Values(os.Environ())) {
		variable, value, _ := strings.Cut(entry, "=")
		prefix, rest, _ := strings.Cut(variable, "_")
		name := cmdline.FlagName(rest)
		switch prefix += "_"; {
		case value == "" || cmdline.KubernetesVariables.MatchString(entry):
		case prefix == cmdline.EnvPrefix && slices.Contains(client, name):
			if slices.Contains(cmdline.SharedWithEtcd, name) && !r.cmd.IsSet(name) {
				r.notes = append(r.notes, fmt.Sprintf("%s applies only to client commands; the agent reads %s", variable, agentVariable(name)))
			}
		case prefix == cmdline.EnvPrefix && slices.Contains(etcdOnly, name):
			ours = append(ours, setting{name, value, fromEnvironment, variable})
		case prefix != cmdline.EtcdPrefix:
		case slices.Contains(known, name):
			etcds = append(etcds, setting{name, value, fromEtcdVariable, variable})
		case program.Nearest(name, cmdline.SharedWithEtcd) != "":
			r.problem("unknown setting %s in the environment; use %s, or unset it", variable, etcdVariable(program.Nearest(name, cmdline.SharedWithEtcd)))
		default: // it may belong to another program
			r.ignored = append(r.ignored, variable)
		}
	}
	return ours, etcds
}

// file returns the settings in a configuration file. path may be empty.
func (r *settingsReader) file(path string) []setting {
	if path == "" {
		return nil
	}
	top, err := readConfigFile(path)
	if err != nil {
		r.problem("--config %s: %v; fix the file or omit the flag", path, err)
		return nil
	}
	return r.section(path, top, "", true)
}

// section returns the settings in a YAML mapping. prefix precedes their names.
func (r *settingsReader) section(path string, mapping *yaml.Node, prefix string, isTop bool) (settings []setting) {
	for pair := range slices.Chunk(mapping.Content, 2) {
		name, value := prefix+pair[0].Value, cmp.Or(pair[1].Alias, pair[1])
		name = cmp.Or(cmdline.EtcdSectionKeys[name], name)
		where := fmt.Sprintf("--config %s, line %d", path, pair[0].Line)
		if inner, ok := cmdline.EtcdSections[name]; ok && isTop && (value.Kind == yaml.MappingNode || value.Tag == "!!null") {
			settings = append(settings, r.section(path, value, inner, false)...)
			continue
		}
		values := []string{value.Value}
		switch {
		case value.Kind != yaml.ScalarNode && value.Decode(&values) != nil:
			r.problem("%s: %s must be a single value or a list of values", where, name)
		case len(values) == 0:
		case r.etcdFile && (value.Tag == "!!null" || values[0] == "" && len(values) == 1): // etcd's sample lists all keys that way
		case value.Tag == "!!null":
			r.problem("%s: %s has no value; set a value or remove the line", where, name)
		default:
			settings = append(settings, setting{name, strings.Join(values, ","), fromFile, where})
		}
	}
	return settings
}

// readConfigFile returns the file's top-level mapping. It is empty for an empty file.
func readConfigFile(path string) (*yaml.Node, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, errors.Unwrap(err) // the path is in the message already
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, maxConfigBytes+1))
	if err != nil {
		return nil, fmt.Errorf("read: %w", err)
	}
	if len(content) > maxConfigBytes {
		return nil, fmt.Errorf("file exceeds %d bytes", maxConfigBytes)
	}
	var document yaml.Node
	for decoder := yaml.NewDecoder(bytes.NewReader(content)); ; {
		var next yaml.Node
		if err := decoder.Decode(&next); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		if next.Content[0].Tag == "!!null" {
			continue
		}
		if document.Kind != 0 {
			return nil, fmt.Errorf("unexpected second YAML document at line %d", next.Line)
		}
		document = next
	}
	if document.Kind == 0 {
		return &document, nil
	}
	top := document.Content[0]
	if top.Kind != yaml.MappingNode {
		return nil, errors.New(`expected a YAML mapping of "name: value" lines`)
	}
	// Decode finds errors that Unmarshal into a node does not, mainly duplicate names.
	if err := document.Decode(&map[string]any{}); err != nil {
		return nil, err
	}
	return top, nil
}
