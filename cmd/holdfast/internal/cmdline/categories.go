package cmdline

import (
	"slices"

	"github.com/urfave/cli/v3"
)

// Command categories, used as headings in the help. They also determine which global flags a command accepts; see
// [Line.Check].
const (
	CategoryServer        = "Running a node"
	CategoryKeys          = "Keys"
	CategoryWatch         = "Watches and locks"
	CategoryConditional   = "Conditional writes and directories"
	CategoryCluster       = "Cluster"
	CategoryBackup        = "Backup and recovery"
	CategoryAccess        = "Access control and secrets"
	CategoryLocal         = "Tools"
	CategoryCompatibility = "Compatibility commands"
)

// Categories lists the command categories in the order in which they are shown.
var Categories = []string{
	CategoryServer, CategoryKeys, CategoryWatch, CategoryConditional, CategoryCluster, CategoryBackup, CategoryAccess,
	CategoryLocal, CategoryCompatibility,
}

// Category groups flags under a heading in the help and in docs/configuration.md.
func Category(name string, lists ...[]cli.Flag) []cli.Flag {
	flags := slices.Concat(lists...)
	for _, f := range flags {
		f.(cli.CategorizableFlag).SetCategory(name)
	}
	return flags
}
