package cmdline

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"holdfast/cmd/internal/program"

	"github.com/urfave/cli/v3"
)

// Prefixes of environment variables.
const (
	EnvPrefix  = "HOLDFAST_"
	EtcdPrefix = "ETCD_"
)

// ExtraVariables lists known environment variables, without the prefix, that do not correspond to a flag. It is empty
// except in builds with fault injection.
var ExtraVariables []string

// KubernetesVariables matches the environment variables that Kubernetes sets for a service named holdfast or
// holdfast-*.
var KubernetesVariables = regexp.MustCompile(
	`^[^=]+_SERVICE_(HOST|PORT)[^=]*=|^[^=]+_PORT_[0-9][^=]*=|^[^=]+_PORT=[a-z]+://`)

// CheckEnvironment returns an error if an environment variable looks like a misspelling of one of the flags, so that
// the typo is not silently ignored. Other unknown variables may belong to another program, and only produce a warning
// in ignored.
func CheckEnvironment(cmd *cli.Command, flags []cli.Flag) (ignored []string, err error) {
	settings := variableNames(flags)
	known := slices.Concat(variableNames(GlobalFlags()), variableNames(cmd.Root().Command(AgentCommand).Flags),
		ExtraVariables, []string{PasswordVariable})
	for _, entry := range slices.Sorted(slices.Values(os.Environ())) {
		variable, _, _ := strings.Cut(entry, "=")
		name, hasPrefix := strings.CutPrefix(variable, EnvPrefix)
		if !hasPrefix {
			continue
		}
		isSetting := slices.Contains(known, name) || slices.Contains(EtcdOnlyFlags(), FlagName(name))
		if isSetting || KubernetesVariables.MatchString(entry) {
			continue
		}
		if meant := program.Nearest(name, settings); meant != "" {
			return nil, &program.UsageError{
				Text: fmt.Sprintf("%s: unknown setting %s in the environment; use %s%s, or unset it",
					program.CommandName(cmd), variable, EnvPrefix, meant),
			}
		}
		ignored = append(ignored,
			fmt.Sprintf(`ignoring unknown environment variable %s; see "holdfast agent --help"`, variable))
	}
	return ignored, nil
}

// FlagName converts an environment variable name, without its prefix, to a flag name.
func FlagName(variable string) string { return strings.ToLower(strings.ReplaceAll(variable, "_", "-")) }

// variableNames returns the names of the flags' environment variables, without the prefix.
func variableNames(flags []cli.Flag) (names []string) {
	for _, f := range flags {
		if f, ok := f.(cli.DocGenerationFlag); ok {
			for _, variable := range f.GetEnvVars() {
				names = append(names, strings.TrimPrefix(variable, EnvPrefix))
			}
		}
	}
	return names
}

// EnvName returns the environment variable of a flag.
func EnvName(flag string) string {
	return EnvPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// EtcdName returns the environment variable from which etcd reads a flag.
func EtcdName(flag string) string { return EtcdPrefix + strings.TrimPrefix(EnvName(flag), EnvPrefix) }
