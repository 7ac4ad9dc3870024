package cmdline

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"holdfast/cmd/internal/program"

	"github.com/urfave/cli/v3"
)

// Defaults of the global flags.
const (
	DefaultAddress  = "127.0.0.1:2379"
	DefaultEndpoint = "http://" + DefaultAddress
	DefaultTimeout  = 5 * time.Second
)

// Output formats, with the names that etcdctl uses.
const (
	FormatSimple   = "simple"
	FormatExtended = "extended"
	FormatJSON     = "json"
)

// Values of --api.
const (
	APIv2 = "2"
	APIv3 = "3"
)

// Headings of the flags that apply to only one API.
const (
	OptionsV2 = "Options for v2 only (--api 2)"
	OptionsV3 = "Options for v3 only"
)

// GlobalFlags returns the flags accepted by every command that sends requests, before or after the command name.
func GlobalFlags() []cli.Flag {
	return append([]cli.Flag{
		&ListFlag{
			Name: "endpoints", Aliases: []string{"endpoint", "peers", "C"}, Config: ParseList,
			Usage:       "comma-separated client `URLS`, tried in order",
			DefaultText: DefaultEndpoint,
			Sources:     cli.EnvVars("HOLDFAST_ENDPOINTS"),
		},
		&cli.StringFlag{
			Name:    "api",
			Usage:   "`VERSION` of the API, and therefore the key space, that key and role commands use: 2 or 3",
			Value:   APIv3,
			Sources: cli.EnvVars(EnvName("api")),
			Validator: func(version string) error {
				if version != APIv2 && version != APIv3 {
					return errors.New("must be 2 or 3")
				}
				return nil
			},
		},
		&durationFlag{
			Name: "timeout", Aliases: []string{"command-timeout"}, Config: durationIn(time.Second),
			Usage:   "maximum `DURATION` of a request",
			Value:   DefaultTimeout,
			Sources: cli.EnvVars("HOLDFAST_TIMEOUT"),
			Validator: func(d time.Duration) error {
				if d <= 0 {
					return errors.New("must be a positive duration, such as 5s")
				}
				return nil
			},
		},
		&cli.StringFlag{
			Name: "output", Aliases: []string{"o"},
			Usage:   "output `FORMAT`: simple, extended or json",
			Value:   FormatSimple,
			Sources: cli.EnvVars("HOLDFAST_OUTPUT"),
			Validator: func(format string) error {
				switch format {
				case FormatSimple, FormatExtended, FormatJSON:
					return nil
				}
				return fmt.Errorf("unknown format %q: use simple, extended or json", format)
			},
		},
		&cli.BoolFlag{
			Name: "json", Usage: "shorthand for --output json",
			Action: func(_ context.Context, cmd *cli.Command, on bool) error {
				if format := cmd.String("output"); on && HasFlag(cmd, "output") && format != FormatJSON {
					return program.Usage(cmd, "--json conflicts with --output %s; use only one of them", format)
				}
				return nil
			},
		},
	}, slices.Concat(ClientTLSFlags(), credentialFlags())...)
}

// ClientTLSFlags returns the TLS flags of client commands, with the names of etcdctl's v2 and v3 commands.
func ClientTLSFlags() []cli.Flag {
	file := func(name, alias, usage string) cli.Flag {
		return &cli.StringFlag{
			Name:      name,
			Aliases:   []string{alias},
			Usage:     usage,
			Sources:   cli.EnvVars(EnvName(name)),
			TakesFile: true,
		}
	}
	return []cli.Flag{
		file("cert-file", "cert", "PEM client certificate `FILE`"),
		file("key-file", "key", "PEM private key `FILE` for --cert-file"),
		file("ca-file", "cacert", "PEM `FILE` of trusted CAs (default: the system's CAs)"),
	}
}

// PasswordVariable is the environment variable, without the prefix, that holds the password for --username. There is no
// flag for the password, because command lines are visible to other users.
const PasswordVariable = "PASSWORD"

func credentialFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{
			Name: "username", Aliases: []string{"user", "u"},
			Usage:   "authenticate as `USER`, with the password from --password-file, HOLDFAST_PASSWORD or a prompt",
			Sources: cli.EnvVars(EnvPrefix + "USERNAME"),
		},
		&cli.StringFlag{
			Name: "password-file", Usage: "read the password from the first line of `FILE`",
			Sources: cli.EnvVars(EnvPrefix + "PASSWORD_FILE"),
		},
		&cli.StringFlag{
			Name:    "token",
			Usage:   "authenticate with `TOKEN`; prefer HOLDFAST_TOKEN, because flags are visible to other users",
			Sources: cli.EnvVars(EnvPrefix + "TOKEN"),
		},
	}
}

// Command categories, used as headings in the help. They also determine which global flags a command accepts; see
// [Line.Check].
const (
	CategoryServer        = "Running a node"
	CategoryKeys          = "Keys"
	CategoryWatch         = "Watches and locks"
	CategoryCluster       = "Cluster"
	CategoryBackup        = "Backup and recovery"
	CategoryAccess        = "Access control and secrets"
	CategoryLocal         = "Tools"
	CategoryV2            = "Commands for v2 only"
	CategoryCompatibility = "Compatibility commands"
)

// Categories lists the command categories in the order in which they are shown.
var Categories = []string{
	CategoryServer, CategoryKeys, CategoryWatch, CategoryCluster, CategoryBackup, CategoryAccess, CategoryLocal,
	CategoryV2, CategoryCompatibility,
}

// Category groups flags under a heading in the help and in docs/reference/configuration.md.
func Category(name string, lists ...[]cli.Flag) []cli.Flag {
	flags := slices.Concat(lists...)
	for _, f := range flags {
		f.(cli.CategorizableFlag).SetCategory(name)
	}
	return flags
}
