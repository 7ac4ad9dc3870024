package daemoncmd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/internal/render"
	"holdfast/node"

	"github.com/urfave/cli/v3"
)

// The suffixes that follow the value of --name in the name of a default data directory.
const (
	namedDirSuffix = ".holdfast"
	etcdDirSuffix  = ".etcd"
)

// dataDir returns the daemon's data directory. Without --data-dir, it is the default directory that has data, so that
// a member finds its data under either name of the program, and after etcdutl has restored it.
func dataDir(cmd *cli.Command) string {
	if !usesDefaultDataDir(cmd) {
		return cmd.String("data-dir")
	}
	own, etcd := defaultDataDirs(cmd.String("name"))
	if hasData(etcd) || cmdline.Of(cmd).AsEtcd && !hasData(own) {
		return etcd
	}
	return own
}

func usesDefaultDataDir(cmd *cli.Command) bool {
	return !cmd.IsSet("data-dir") || cmd.String("data-dir") == ""
}

// defaultDataDirs returns the default data directories of Holdfast and of etcd for a value of --name. Each name has its
// own, so that several members can be started in one directory.
func defaultDataDirs(name string) (own, etcd string) {
	if cmp.Or(name, defaultName) == defaultName {
		return DefaultDataDir, defaultName + etcdDirSuffix
	}
	return name + namedDirSuffix, name + etcdDirSuffix
}

// hasMember reports whether the data directory holds a member of Holdfast or of etcd. A server that has only waited for its
// cluster has none.
func (o *Options) hasMember() bool { return node.HasMember(o.DataDir) || node.HasEtcdData(o.DataDir) }

// hasData reports whether dir may hold a member of Holdfast or of etcd, or a restored snapshot. That includes a
// directory that is unreadable, links to an unmounted disk, or was being converted.
func hasData(dir string) bool {
	return slices.ContainsFunc([]string{"member", "member.restoring"}, func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return !errors.Is(err, fs.ErrNotExist)
	})
}

// NamedDataDirs returns the default data directories in the working directory that hold a member, except for
// DefaultDataDir.
func NamedDataDirs() []string {
	own, _ := filepath.Glob("*" + namedDirSuffix) // the patterns are valid
	etcd, _ := filepath.Glob("*" + etcdDirSuffix)
	return slices.DeleteFunc(append(own, etcd...), func(dir string) bool { return !node.HasMember(dir) })
}

// checkDefaultDataDir keeps a member from guessing between two directories, and from silently starting empty next to
// its data, as it would after a change of --name. The directories of the other members in --initial-cluster are
// expected.
func (p *optionParser) checkDefaultDataDir(o *Options) {
	if !usesDefaultDataDir(p.cmd) || o.Mode == node.ModeClient {
		return
	}
	name := p.cmd.String("name")
	if own, etcd := defaultDataDirs(name); hasData(own) && hasData(etcd) {
		p.fail("name", fmt.Sprintf("both %s and %s contain data", own, etcd), "choose one with --data-dir")
	}
	if hasData(o.DataDir) {
		return
	}
	if p.cmd.IsSet("data-dir") {
		p.warn("--data-dir is empty, so a new member starts in %s", o.DataDir)
	}
	for _, dir := range append(NamedDataDirs(), DefaultDataDir) {
		isListed := slices.ContainsFunc(o.InitialCluster, func(m node.InitialMember) bool {
			own, etcd := defaultDataDirs(m.Name)
			return dir == own || dir == etcd
		})
		if isListed || !node.HasMember(dir) {
			continue
		}
		suffix := filepath.Ext(dir)
		nameAddedOrRemoved := dir == DefaultDataDir || name == defaultName
		asInEtcd := cmdline.Of(p.cmd).AsEtcd && suffix == etcdDirSuffix // its scripts start next to such directories
		if nameAddedOrRemoved && !asInEtcd {
			p.fail("name",
				fmt.Sprintf("selects the new data directory %s, but %s contains a member's data", o.DataDir, dir),
				fmt.Sprintf("to use it, set --data-dir %s; to start without that data, set --data-dir %s",
					render.ShellWord(dir), render.ShellWord(o.DataDir)))
			continue
		}
		p.warn("a new member starts in %s; if this node was called %s before, stop it and set --data-dir %s",
			o.DataDir, strings.TrimSuffix(dir, suffix), render.ShellWord(dir))
	}
}
