package backup

import (
	"fmt"
	"iter"
	"net/url"
	"slices"
	"unicode/utf8"

	"holdfast/kernel"
	"holdfast/kernel/tree"
)

// MaxTables is the maximum number of tables in one backup.
const MaxTables = 10_000

// table is a subtree that is backed up and restored as a unit.
type table struct {
	name string
	dir  string // the table's directory, or "" for the keys directly under /
}

// tableOf returns the table for a top-level directory. Names that JSON cannot represent are percent-encoded and given a
// trailing slash, which cannot occur in a directory name.
func tableOf(dir string) table {
	name := dir[1:]
	switch {
	case name == kernel.RootTable:
		name = kernel.RootDirTable // must not collide with the table of the keys directly under /
	case !utf8.ValidString(name):
		name = url.PathEscape(name) + "/"
	}
	return table{name: name, dir: dir}
}

// listTables returns the named tables in v, or all tables if names is empty. missing lists the names that were not
// found.
func listTables(v *kernel.View, names []string) (tables []table, missing []string, err error) {
	wanted := make(map[string]bool, len(names))
	for _, name := range names {
		wanted[name] = true
	}
	addIfWanted := func(t table) {
		if len(names) == 0 || wanted[t.name] {
			tables = append(tables, t)
			delete(wanted, t.name)
		}
	}

	addIfWanted(table{name: kernel.RootTable})
	v.Children("/", func(child *tree.Node) bool {
		if !child.Dir {
			return true // keys directly under / belong to the root table
		}
		addIfWanted(tableOf(child.Path))
		return len(tables) <= MaxTables
	})
	if len(tables) > MaxTables {
		return nil, nil, reject("cannot back up more than %d tables; specify which tables to include, or save the whole store with: holdfast snapshot save FILE",
			MaxTables)
	}

	// The names that are still wanted were not found.
	for _, name := range names {
		if wanted[name] && !slices.Contains(missing, name) {
			missing = append(missing, name)
		}
	}
	return tables, missing, nil
}

// table returns the table described by this manifest entry.
func (t *Table) table() table {
	if len(t.Directory) == 0 {
		return table{name: kernel.RootTable}
	}
	return tableOf("/" + string(t.Directory))
}

// swapName returns the table's name in the state machine.
func (t table) swapName() string {
	if t.dir == "" || t.name == kernel.RootDirTable {
		return t.name
	}
	return t.dir[1:]
}

// exists reports whether the table exists in v. RootTable exists if it has at least one key.
func (t table) exists(v *kernel.View) bool {
	for range t.nodes(v) {
		return true
	}
	return false
}

// nodes returns the table's nodes in path order, starting with the directory itself.
func (t table) nodes(v *kernel.View) iter.Seq[*tree.Node] {
	return func(yield func(*tree.Node) bool) {
		if t.dir == "" {
			// The root table consists of the keys directly under /. Each directory there is a table of its own.
			v.Children("/", func(child *tree.Node) bool {
				if child.Dir {
					return true
				}
				return yield(child)
			})
			return
		}
		dir, err := v.Get(t.dir)
		if err != nil || !dir.Dir {
			return // the table does not exist
		}
		if yield(dir) {
			v.Descendants(t.dir, yield)
		}
	}
}

// checkContains returns an error if n does not belong to the table.
func (t table) checkContains(n *tree.Node) error {
	// Find the first element of the path, such as "/a" for "/a/b/c".
	topLevelPath, isNested := n.Path, false
	for i := 1; i < len(n.Path); i++ {
		if n.Path[i] == '/' {
			topLevelPath, isNested = n.Path[:i], true
			break
		}
	}
	isRootKey := !isNested && !n.Dir
	if isRootKey && t.dir == "" {
		return nil
	}
	if !isRootKey && t.dir == topLevelPath {
		return nil
	}
	return fmt.Errorf("%w: found a key that belongs to another table", errDamaged)
}
