package program_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/urfave/cli/v3"
	"go.uber.org/goleak"

	"holdfast/cmd/internal/program"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// Each kind of error produces the expected exit code and message. Usage errors also refer to the help.
func TestErrorsMapToExitCodesAndMessages(t *testing.T) {
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"get", "k"}, program.ExitSuccess, ""},
		{[]string{"get"}, program.ExitUsage, "tool get: command line: the key is missing; see \"tool get --help\"\n"},
		{[]string{"get", "a", "b"}, program.ExitUsage, "tool get: command line: unexpected argument \"b\"; see \"tool get --help\"\n"},
		{[]string{"get", "broken"}, program.ExitFailed, "tool it is broken\n"},
		{[]string{"get", "plain"}, 7, "As it is.\n"},
		{[]string{"get", "silent"}, 8, ""},
		{[]string{"got"}, program.ExitUsage, "tool command line: unknown command \"got\" (did you mean get?); see \"tool --help\"\n"},
		{nil, program.ExitUsage, "tool command line: no command specified; see \"tool --help\"\n"},
		{
			[]string{"get", "--cuont", "1", "k"},
			program.ExitUsage,
			"tool get: command line: flag provided but not defined: -cuont (did you mean --count?); see \"tool get --help\"\n",
		},
		{
			[]string{"get", "--count", "11", "k"},
			program.ExitUsage,
			"tool get: command line: invalid value \"11\" for flag -count: must be between 1 and 10; see \"tool get --help\"\n",
		},
		{
			[]string{"get", "--only", "a,c", "k"},
			program.ExitUsage,
			"tool get: command line: invalid value \"a,c\" for flag -only: \"c\" is not one of a, b; see \"tool get --help\"\n",
		},
	} {
		var out, errs bytes.Buffer
		app := &cli.Command{Name: "tool", Writer: &out, ErrWriter: &errs, Commands: []*cli.Command{{
			Name: "get",
			Flags: []cli.Flag{
				program.Int("count", 1, 1, 10, "a `NUMBER`"),
				program.Names("only", []string{"a", "b"}, "`NAMES`"),
			},
			Action: func(_ context.Context, cmd *cli.Command) error {
				args, err := program.Arguments(cmd, 1, 1, "the key")
				if err != nil {
					return err
				}
				return map[string]error{
					"broken": errors.New("it is broken"),
					"plain":  &program.PlainError{Text: "As it is.", Code: 7},
					"silent": &program.PlainError{Code: 8},
				}[args[0]]
			},
		}}}
		assert.Equal(t, c.code, program.Run(t.Context(), app, append([]string{"tool"}, c.args...)), c.args)
		assert.Equal(t, c.want, errs.String())
	}
}

func ExampleNearest() {
	fmt.Println(program.Nearest("clsuter", []string{"member", "cluster"}))
	// Output: cluster
}
