package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"

	"github.com/urfave/cli/v3"
)

// helpWidth is the column at which flag descriptions are wrapped.
const helpWidth = 100

// nameWidth is the width of the first column in a list of commands.
const nameWidth = 16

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
		Usage: "show help for a command or a topic", ArgsUsage: "[COMMAND...]",
		Action: func(_ context.Context, cmd *cli.Command) error {
			for _, topic := range helpTopics {
				if cmd.NArg() == 1 && cmd.Args().First() == topic.name {
					_, err := io.WriteString(cmd.Root().Writer, topic.text(cmd.Root()))
					return err
				}
			}
			target := cmd.Root()
			for i, name := range cmd.Args().Slice() {
				next := target.Command(name)
				if next == nil {
					cmdline.Of(cmd).Undefined = strings.Join(cmd.Args().Slice()[:i+1], " ") // may be one of etcdctl's commands
					return program.UnknownCommand(cmd, target, name)
				}
				target = next
			}
			_, err := io.WriteString(cmd.Root().Writer, helpText(target))
			return err
		},
	}
}

// helpPage is a help text under construction.
type helpPage struct{ strings.Builder }

// section adds a heading and its indented lines, unless there are none.
func (p *helpPage) section(heading string, lines ...string) {
	if body := strings.Join(lines, "\n"); body != "" {
		fmt.Fprintf(p, "\n%s:\n  %s\n", heading, strings.ReplaceAll(body, "\n", "\n  "))
	}
}

// helpTopic is a help page for commands or options that the main help omits, so that it fits on one screen.
type helpTopic struct {
	name, summary string
	description   string
	category      string // of the commands that the page lists, or "" for the global options
}

var helpTopics = []helpTopic{
	{name: "options", summary: "global options: --endpoints, --api, --json, TLS and credentials"},
	{name: "access", summary: "access control: auth, user, role, token and secrets", category: cmdline.CategoryAccess},
	{name: "tools", summary: "cert, keygen, wal, version and shell completion", category: cmdline.CategoryLocal},
	{
		name:     "v2",
		summary:  "the v2 key space and its directories",
		category: cmdline.CategoryV2,
		description: "v2 and v3 are separate key spaces. Commands use v3 unless you specify --api 2 or set\n" +
			"HOLDFAST_API=2. With v2, set, get, rm, ls, watch, exec-watch and role have the flags and the\n" +
			"output of etcdctl's v2 commands, and du shows v2 directories. For example:\n\n" +
			"  holdfast --api 2 set /config/color blue\n" +
			"  holdfast --api 2 ls --recursive /config\n\n" +
			"See docs/reference/etcd-v2.md for a tutorial.",
	},
	{
		name:     "compatibility",
		summary:  "commands from Consul, Redis Enterprise, Antfly and older etcdctl",
		category: cmdline.CategoryCompatibility,
	},
}

// text returns the help page of a topic.
func (t helpTopic) text(root *cli.Command) string {
	var page helpPage
	fmt.Fprintf(&page, "%s help %s - %s\n", root.Name, t.name, t.summary)
	if t.description != "" {
		fmt.Fprintf(&page, "\n%s\n", t.description)
	}
	if t.category == "" {
		page.section("Global options", flagLines(slices.Concat(flagGroups(root)...))...)
	} else {
		page.section(t.category, subcommandLines(root, t.category)...)
	}
	return page.String()
}

// mainHelpText returns the help page of the root command.
func mainHelpText(root *cli.Command) string {
	var page helpPage
	fmt.Fprintf(&page, "%s - %s\n\nUsage: %s\n", root.Name, root.Usage, synopsis(root))
	page.section("Keys (v3)", subcommandLines(root, cmdline.CategoryKeys, cmdline.CategoryWatch)...)
	page.section(cmdline.CategoryCluster, subcommandLines(root, cmdline.CategoryServer, cmdline.CategoryCluster)...)
	page.section(cmdline.CategoryBackup, subcommandLines(root, cmdline.CategoryBackup)...)
	var topics []string
	for _, topic := range helpTopics {
		topics = append(topics, fmt.Sprintf("%-*s %s", nameWidth, topic.name, topic.summary))
	}
	page.section(`Run "holdfast help COMMAND" for options and examples, or "holdfast help TOPIC"`, topics...)
	return page.String()
}

// helpText returns the help page of a command.
func helpText(cmd *cli.Command) string {
	if cmd == cmd.Root() {
		return mainHelpText(cmd)
	}
	var page helpPage
	fmt.Fprintf(&page, "%s - %s\n", cmd.FullName(), cmd.Usage)
	page.section("Usage", synopsis(cmd))
	page.section("Aliases", strings.Join(cmd.Aliases, ", "))
	if cmd.Description != "" {
		fmt.Fprintf(&page, "\n%s\n", strings.TrimSpace(cmd.Description))
	}
	page.section("Examples", examplesOf(cmd)...)
	page.section("Commands", subcommandLines(cmd, "")...)
	for _, group := range flagGroups(cmd) {
		page.section(cmp.Or(group[0].topic, "Options"), flagLines(group)...)
	}
	if len(cmd.VisibleCommands()) > 0 {
		fmt.Fprintf(&page, "\nRun \"%s COMMAND --help\" for details about a command.\n", cmd.FullName())
	} else if usesGlobalOptions(cmd) {
		page.WriteString("\nRun \"holdfast help options\" for the global options.\n")
	}
	return page.String()
}

// subcommandLines returns one line of help for each visible subcommand of cmd in the given categories.
func subcommandLines(cmd *cli.Command, categories ...string) []string {
	var lines []string
	for _, sub := range cmd.VisibleCommands() {
		if !slices.Contains(categories, sub.Category) {
			continue
		}
		names := strings.Join(sub.Names(), ", ")
		if len(names) > nameWidth {
			names = sub.Name // the command's own page lists its aliases
		}
		lines = append(lines, fmt.Sprintf("%-*s %s", nameWidth, names, sub.Usage))
	}
	return lines
}

// flagLines returns the syntax of each flag, followed by its wrapped description and environment variables.
func flagLines(flags []flagHelp) []string {
	const sectionIndent = 2 // added by helpPage.section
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
	for _, f := range cmd.VisibleFlags() {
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
