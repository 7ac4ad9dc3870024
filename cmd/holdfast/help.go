package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"

	"github.com/urfave/cli/v3"
)

// helpWidth is the column at which flag descriptions are wrapped.
const helpWidth = 100

// Replace the library's help, which sorts categories alphabetically, does not wrap long lines, and has no section for
// examples.
func init() {
	cli.HelpPrinter = func(w io.Writer, _ string, cmd any) { _, _ = io.WriteString(w, helpText(cmd.(*cli.Command))) }
}

// helpCommand returns the "holdfast help [COMMAND...]" command. It replaces the library's help command, which is added
// to every subcommand and would prevent "holdfast get help" from reading the key "help".
func helpCommand() *cli.Command {
	return &cli.Command{
		Name: "help", Category: cmdline.CategoryLocal,
		Usage: "show help for a command", ArgsUsage: "[COMMAND...]",
		Action: func(_ context.Context, cmd *cli.Command) error {
			target := cmd.Root()
			for _, name := range cmd.Args().Slice() {
				next := target.Command(name)
				if next == nil {
					return program.UnknownCommand(cmd, target, name)
				}
				target = next
			}
			_, err := io.WriteString(cmd.Root().Writer, helpText(target))
			return err
		},
	}
}

// helpText returns the help page of a command.
func helpText(cmd *cli.Command) string {
	var text strings.Builder
	section := func(heading string, lines ...string) {
		if body := strings.Join(lines, "\n"); body != "" {
			fmt.Fprintf(&text, "\n%s:\n  %s\n", heading, strings.ReplaceAll(body, "\n", "\n  "))
		}
	}
	fmt.Fprintf(&text, "%s - %s\n", cmd.FullName(), cmd.Usage)
	section("Usage", synopsis(cmd))
	section("Aliases", strings.Join(cmd.Aliases, ", "))
	if cmd.Description != "" {
		fmt.Fprintf(&text, "\n%s\n", strings.TrimSpace(cmd.Description))
	}
	section("Examples", examplesOf(cmd)...)
	// Commands without a category come first.
	for _, category := range append([]string{""}, cmdline.Categories...) {
		section(cmp.Or(category, "Commands"), subcommandLines(cmd, category)...)
	}

	isRoot := cmd == cmd.Root()
	heading := "Options"
	if isRoot {
		heading = "Global options"
	}
	for _, group := range flagGroups(cmd) {
		section(cmp.Or(group[0].topic, heading), flagLines(group)...)
	}
	if len(cmd.VisibleCommands()) > 0 {
		fmt.Fprintf(&text, "\nRun \"%s COMMAND --help\" for details about a command.\n", cmd.FullName())
	} else if usesGlobalOptions(cmd) {
		text.WriteString("\nRun \"holdfast --help\" for the global options.\n")
	}
	return text.String()
}

// subcommandLines returns one line of help for each visible subcommand of cmd in the given category.
func subcommandLines(cmd *cli.Command, category string) []string {
	var lines []string
	for _, sub := range cmd.VisibleCommands() {
		if sub.Category == category {
			lines = append(lines, fmt.Sprintf("%-16s %s", strings.Join(sub.Names(), ", "), sub.Usage))
		}
	}
	return lines
}

// flagLines returns the syntax of each flag, followed by its wrapped description and environment variables.
func flagLines(flags []flagHelp) []string {
	const sectionIndent = 2 // added by helpText
	var lines []string
	for _, f := range flags {
		description := f.description
		for _, variable := range f.variables {
			description += " [$" + variable + "]"
		}
		lines = append(lines, f.syntax, wrapText(description, "    ", helpWidth-sectionIndent))
	}
	return lines
}

// usesGlobalOptions reports whether the global options apply to cmd, which must not be the root command.
func usesGlobalOptions(cmd *cli.Command) bool {
	lineage := cmd.Lineage() // from cmd up to the root
	topLevel := lineage[len(lineage)-2]
	return topLevel.Category != cmdline.CategoryServer && topLevel.Category != cmdline.CategoryLocal
}

// synopsis returns the usage line of a command.
func synopsis(cmd *cli.Command) string {
	if len(cmd.VisibleCommands()) > 0 {
		return cmd.FullName() + " COMMAND [options]"
	}
	return strings.TrimSpace(cmd.FullName() + " [options] " + cmd.ArgsUsage)
}

// flagHelp is the documentation of a flag.
type flagHelp struct {
	topic       string
	syntax      string // such as "--output, -o FORMAT"
	description string // includes the default value
	variables   []string
}

// placeholderSyntax matches the name of a flag's value in its usage text.
var placeholderSyntax = regexp.MustCompile("`(.*?)`")

// flagGroups returns the documentation of a command's own flags, with one group for each topic.
func flagGroups(cmd *cli.Command) (groups [][]flagHelp) {
	for _, f := range cmd.Flags {
		if f.Names()[0] == "help" {
			continue
		}
		help := describeFlag(f)
		startsTopic := len(groups) == 0 || groups[len(groups)-1][0].topic != help.topic
		if startsTopic {
			groups = append(groups, nil)
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], help)
	}
	return groups
}

// describeFlag returns the documentation of a flag, including its default value.
func describeFlag(f cli.Flag) flagHelp {
	doc := f.(cli.DocGenerationFlag)
	var names []string
	for _, name := range f.Names() {
		dashes := strings.Repeat("-", min(len(name), 2)) // a one-letter name has a single dash
		names = append(names, dashes+name)
	}
	help := flagHelp{
		topic:       f.(cli.CategorizableFlag).GetCategory(),
		syntax:      strings.Join(names, ", "),
		description: strings.ReplaceAll(doc.GetUsage(), "`", ""),
		variables:   doc.GetEnvVars(),
	}

	// The usage text names the flag's value in backquotes.
	if match := placeholderSyntax.FindStringSubmatch(doc.GetUsage()); match != nil {
		help.syntax += " " + match[1]
	}

	defaultValue := strings.Trim(cmp.Or(doc.GetDefaultText(), doc.GetValue()), `"`)
	hasDefault := doc.TakesValue() && defaultValue != "" && defaultValue != "0"
	if f.(cli.RequiredFlag).IsRequired() {
		help.description += " (required)"
	} else if hasDefault {
		help.description += " (default: " + defaultValue + ")"
	}
	return help
}

// wrapText breaks text into indented lines that fit in width columns.
func wrapText(text, indent string, width int) string {
	var lines []string
	for word := range strings.FieldsSeq(text) {
		last := len(lines) - 1
		fitsOnLastLine := last >= 0 && len(lines[last])+len(" ")+len(word) <= width
		if fitsOnLastLine {
			lines[last] += " " + word
		} else {
			lines = append(lines, indent+word)
		}
	}
	return strings.Join(lines, "\n")
}
