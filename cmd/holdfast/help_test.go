package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/ctl"
	"holdfast/cmd/holdfast/internal/daemoncmd"
	"holdfast/cmd/internal/program"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/urfave/cli/v3"
)

var update = flag.Bool("update", false, "regenerate docs/reference/cli.md and docs/reference/configuration.md")

// completeApp returns the program with the commands and flags that the library adds when it runs.
func completeApp(t *testing.T) *cli.Command {
	app := newApp(nil, io.Discard, io.Discard)
	require.Nil(t, program.Execute(t.Context(), app, []string{"holdfast", "--help"}))
	return app
}

func TestEveryCommandHasAnExample(t *testing.T) {
	var names []string
	require.NoError(t, completeApp(t).Walk(func(cmd *cli.Command) error {
		if cmd == cmd.Root() {
			return nil
		}
		name := program.CommandName(cmd)
		names = append(names, name)
		var help strings.Builder
		args := append(strings.Fields(cmd.FullName()), "--help")
		assert.Zero(t, ctl.Execute(t.Context(), newApp(nil, &help, io.Discard), args), name)
		assert.Contains(t, help.String(), "\nExamples:\n  "+cmd.FullName(), name)
		if len(cmd.Lineage()) == 2 {
			assert.Contains(t, cmdline.Categories, cmd.Category, name)
		}
		return nil
	}))
	for name := range examples {
		assert.Contains(t, names, name)
	}
}

// The main help fits on one screen, and every command that it omits is listed in a topic.
func TestMainHelpAndTopicsListEveryCommand(t *testing.T) {
	app := completeApp(t)
	text := helpText(app)
	assert.LessOrEqual(t, strings.Count(text, "\n"), 40)
	for _, topic := range helpTopics {
		assert.Nil(t, app.Command(topic.name), "the topic hides a command")
		text += topic.text(app)
	}
	for _, cmd := range app.VisibleCommands() {
		assert.Regexp(t, `\n  `+cmd.Name+`[ ,]`, text)
	}
}

// Each example selects its command, has valid flags, and has as many arguments as the synopsis specifies.
func TestHelpExamplesParse(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("holdfast.yaml", nil, 0o600))
	for name, list := range examples {
		for _, example := range list {
			args := strings.Fields("holdfast " + name + " " +
				strings.NewReplacer(`\`, "", `'`, "", `"`, "").Replace(example))
			if name == cmdline.AgentCommand {
				_, err := daemoncmd.ParseOptions(args)
				assert.NoError(t, err, args)
				continue
			}
			app := newApp(nil, io.Discard, io.Discard)
			require.NoError(t, app.Walk(func(cmd *cli.Command) error {
				cmd.Action = func(_ context.Context, cmd *cli.Command) error {
					assert.Equal(t, name, program.CommandName(cmd))
					operands := strings.Fields(cmd.ArgsUsage)
					if !strings.Contains(cmd.ArgsUsage, "...") {
						assert.LessOrEqual(t, cmd.NArg(), len(operands), args)
					}
					required, _, _ := strings.Cut(cmd.ArgsUsage, "[")
					assert.GreaterOrEqual(t, cmd.NArg(), len(strings.Fields(required)), args)
					return cmdline.Of(cmd).Check()
				}
				return nil
			}))
			assert.Nil(t, program.Execute(t.Context(), app, cmdline.Scan(app, args)), args)
		}
	}
}

func TestConfigurationPageIsUpToDate(t *testing.T) {
	var text strings.Builder
	for _, group := range flagGroups(completeApp(t).Command(cmdline.AgentCommand)) {
		require.NotEmpty(t, group[0].topic)
		fmt.Fprintf(&text, "\n## %s\n\n", group[0].topic)
		listFlags(&text, "", group)
	}
	introduction := checkGenerated(t, "configuration.md", text.String())

	_, sample, _ := strings.Cut(introduction, "```yaml\n")
	sample, _, _ = strings.Cut(sample, "```")
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("holdfast.yaml", []byte(sample), 0o600))
	options, err := daemoncmd.ParseOptions([]string{"holdfast", "agent", "--config", "holdfast.yaml"})
	require.NoError(t, err)
	assert.Equal(t, 3, options.BootstrapExpect)
}

func TestCommandLinePageIsUpToDate(t *testing.T) {
	app := completeApp(t)
	var text strings.Builder
	text.WriteString("\n## Global options\n\n")
	listFlags(&text, "", slices.Concat(flagGroups(app)...))
	for _, category := range cmdline.Categories {
		fmt.Fprintf(&text, "\n## %s\n\n", category)
		for _, cmd := range app.VisibleCommands() {
			if cmd.Category == category {
				listCommand(&text, cmd)
			}
		}
	}
	checkGenerated(t, "cli.md", text.String())
}

// listCommand writes a Markdown list item for a command, or one for each of its subcommands.
func listCommand(text *strings.Builder, cmd *cli.Command) {
	if len(cmd.VisibleCommands()) > 0 && cmd.Name != "completion" {
		for _, sub := range cmd.VisibleCommands() {
			listCommand(text, sub)
		}
		return
	}
	fmt.Fprintf(text, "- **`%s`**", strings.TrimSpace(program.CommandName(cmd)+" "+cmd.ArgsUsage))
	for _, alias := range cmd.Aliases {
		fmt.Fprintf(text, " (alias `%s`)", alias)
	}
	fmt.Fprintf(text, ": %s.", cmd.Usage)
	if example := examplesOf(cmd)[0]; example != cmd.FullName() {
		fmt.Fprintf(text, " Example: `%s`", example)
	}
	text.WriteString("\n")
	flags := slices.Concat(flagGroups(cmd)...)
	switch {
	case cmd.Name == cmdline.AgentCommand:
		text.WriteString("  - See [Configuration](configuration.md) for the flags.\n")
	case cmd.Lineage()[len(cmd.Lineage())-2].Category == cmdline.CategoryCompatibility || cmd.Name == "recover":
		// These commands repeat the flags of others, so the page only lists their names.
		var names []string
		for _, f := range flags {
			names = append(names, strings.TrimSuffix(strings.Fields(f.syntax)[0], ","))
		}
		if names != nil {
			fmt.Fprintf(text, "  - Flags: `%s`\n", strings.Join(names, "`, `"))
		}
	default:
		listFlags(text, "  ", flags)
	}
}

func listFlags(text *strings.Builder, indent string, flags []flagHelp) {
	for _, f := range flags {
		api := map[string]string{cmdline.OptionsV2: "(v2) ", cmdline.OptionsV3: "(v3) "}[f.topic]
		fmt.Fprintf(text, "%s- `%s`: %s%s\n", indent, f.syntax, api, strings.ReplaceAll(f.description, "*", `\*`))
	}
}

// checkGenerated compares or, with -update, replaces the generated part of a page. It returns the hand-written part.
func checkGenerated(t *testing.T, page, want string) (introduction string) {
	const marker = "<!-- The rest of this page is generated by: go test ./cmd/holdfast -run Page -update -->\n"
	path := "../../docs/reference/" + page
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	introduction, got, found := strings.Cut(string(content), marker)
	require.True(t, found, "%s must contain %s", page, marker)
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(introduction+marker+want), 0o644))
	} else {
		assert.Equal(t, want, got, "%s is stale; run: go test ./cmd/holdfast -run Page -update", page)
	}
	return introduction
}

// All numbers, durations and lists use the types in flag_values.go.
func TestFlagsUseSharedValueTypes(t *testing.T) {
	require.NoError(t, newApp(nil, io.Discard, io.Discard).Walk(func(cmd *cli.Command) error {
		for _, f := range cmd.Flags {
			switch f.(type) {
			case *cli.IntFlag, *cli.Int64Flag, *cli.UintFlag, *cli.Uint64Flag, *cli.DurationFlag, *cli.StringSliceFlag:
				t.Errorf("%s --%s: use numberFlag, durationFlag or listFlag", cmd.Name, f.Names()[0])
			}
			if parser := reflect.ValueOf(f).Elem().FieldByName("Config"); parser.Kind() == reflect.Func && parser.IsNil() {
				t.Errorf("%s --%s: set Config to a parser", cmd.Name, f.Names()[0])
			}
		}
		return nil
	}))
}
