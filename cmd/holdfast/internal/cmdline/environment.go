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

// ExtraVariables are known variables that no flag reads, without the prefix. Only a build with
// fault injection has any (faults.go).
var ExtraVariables []string

// KubernetesVariables matches what Kubernetes sets for a service with the name holdfast or
// holdfast-something.
var KubernetesVariables = regexp.MustCompile(`^[^=]+_SERVICE_(HOST|PORT)[^=]*=|^[^=]+_PORT_[0-9][^=]*=|^[^=]+_PORT=[a-z]+://`)

// CheckEnvironment returns an error for a variable that looks like a misspelled setting of
// these flags: otherwise the operator would believe that it has an effect. All other unknown
// variables may belong to another program. For each of them ignored has a message.
func CheckEnvironment(cmd *cli.Command, flags []cli.Flag) (ignored []string, err error) {
	settings := variables(flags)
	known := slices.Concat(variables(GlobalFlags()), variables(cmd.Root().Command(AgentCommand).Flags), ExtraVariables, []string{PasswordVariable})
	for _, entry := range slices.Sorted(slices.Values(os.Environ())) {
		variable, _, _ := strings.Cut(entry, "=")
		name, hasPrefix := strings.CutPrefix(variable, EnvPrefix)
		if !hasPrefix || slices.Contains(known, name) || slices.Contains(EtcdOnlyFlags(), FlagName(name)) || KubernetesVariables.MatchString(entry) {
			continue
		}
		if meant := program.Nearest(name, settings); meant != "" {
			return nil, &program.UsageError{Text: fmt.Sprintf("%s: unknown setting %s in the environment; use %s%s, or unset it",
				program.CommandName(cmd), variable, EnvPrefix, meant)}
		}
		ignored = append(ignored, fmt.Sprintf(`ignoring unknown environment variable %s; see "holdfast agent --help"`, variable))
	}
	return ignored, nil
}

// FlagName returns the flag that a variable without its prefix stands for.
func FlagName(variable string) string { return strings.ToLower(strings.ReplaceAll(variable, "_", "-")) }

// variables returns the names of the variables that these flags read, without the prefix.
func variables(flags []cli.Flag) (names []string) {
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
