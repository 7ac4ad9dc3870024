package daemoncmd

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/node"

	"github.com/urfave/cli/v3"
)

// namedDirSuffix follows the value of --name in the name of a default data directory.
const namedDirSuffix = ".holdfast"

// dataDir returns the daemon's data directory.
func dataDir(cmd *cli.Command) string {
	if usesDefaultDataDir(cmd) {
		return defaultDataDir(cmd.String("name"))
	}
	return cmd.String("data-dir")
}

func usesDefaultDataDir(cmd *cli.Command) bool {
	return !cmd.IsSet("data-dir") || cmd.String("data-dir") == ""
}

// defaultDataDir returns the default data directory for a value of --name. As in etcd, each name has its own, so that
// several members can be started in one directory.
func defaultDataDir(name string) string {
	if cmp.Or(name, defaultName) == defaultName {
		return DefaultDataDir
	}
	return name + namedDirSuffix
}

// NamedDataDirs returns the default data directories in the working directory that hold a member started with --name.
func NamedDataDirs() []string {
	dirs, _ := filepath.Glob("*" + namedDirSuffix) // the pattern is valid
	return slices.DeleteFunc(dirs, func(dir string) bool { return !node.HasMember(dir) })
}

// checkDefaultDataDir keeps a member from silently starting empty next to its data, as it would after a change of
// --name or a switch from etcd. The directories of the other members in --initial-cluster are expected.
func (p *optionParser) checkDefaultDataDir(o *Options) {
	if !usesDefaultDataDir(p.cmd) || o.Mode == node.ModeClient || node.HasMember(o.DataDir) {
		return
	}
	if p.cmd.IsSet("data-dir") {
		p.warn("--data-dir is empty, so a new member starts in %s", o.DataDir)
	}
	name := p.cmd.String("name")
	startEmpty := fmt.Sprintf("to start without that data, set --data-dir %s", o.DataDir)
	etcdDir := name + ".etcd"
	if _, err := os.Stat(filepath.Join(etcdDir, "member")); err == nil {
		p.fail("name", etcdDir+" contains this member's etcd data, which holdfast cannot read (see docs/migration.md)",
			startEmpty)
	}
	for _, dir := range append(NamedDataDirs(), DefaultDataDir) {
		isListed := slices.ContainsFunc(o.InitialCluster, func(m node.InitialMember) bool {
			return defaultDataDir(m.Name) == dir
		})
		if isListed || !node.HasMember(dir) {
			continue
		}
		switch {
		case dir == DefaultDataDir || name == defaultName: // --name was probably added or removed
			p.fail("name",
				fmt.Sprintf("selects the new data directory %s, but %s contains a member's data", o.DataDir, dir),
				fmt.Sprintf("to use it, set --data-dir %s; %s", dir, startEmpty))
		default:
			p.warn("a new member starts in %s; if this node was called %s before, stop it and set --data-dir %s",
				o.DataDir, strings.TrimSuffix(dir, namedDirSuffix), dir)
		}
	}
}
