package tables

import (
	"maps"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"holdfast/kernel"
	"holdfast/node/backup"
)

// MaxTables is the maximum number of tables in one backup.
const MaxTables = 10_000

// table is the name of a table in the state machine; see [kernel.RootTable].
type table string

// name returns the table's name in the API. Names that JSON cannot represent are percent-encoded and given a trailing
// slash, which cannot occur in a directory name.
func (t table) name() string {
	if !utf8.ValidString(string(t)) {
		return url.PathEscape(string(t)) + "/"
	}
	return string(t)
}

// directory returns the value of Table.Directory.
func (t table) directory() []byte {
	if t == kernel.RootTable {
		return nil
	}
	return []byte(strings.TrimSuffix(string(t), "/"))
}

// size returns the table's size in v, which is 0 if it does not exist.
func (t table) size(v *kernel.View) int64 { return v.TableSize(string(t)) }

// table returns the table described by this manifest entry.
func (t *Table) table() table {
	if len(t.Directory) == 0 {
		return kernel.RootTable
	}
	return table(kernel.TableOfDir(string(t.Directory)))
}

// selection is the result of selectTables.
type selection struct {
	tables    []table  // kernel.RootTable comes first, and the others are sorted
	missing   []string // the names that were not found
	omitsKeys bool     // whether a table that is not empty was left out
}

// selectTables finds the named tables in v, or all tables if names is empty.
func selectTables(v *kernel.View, names []string) (selection, error) {
	found := make(map[string]bool, len(names))
	for _, name := range names {
		found[name] = false
	}
	isWanted := func(t table) bool {
		_, named := found[t.name()]
		return named || len(names) == 0
	}

	var s selection
	if root := table(kernel.RootTable); isWanted(root) {
		s.tables = []table{root}
	} else {
		s.omitsKeys = root.size(v) > 0
	}
	others := map[table]bool{}
	for name := range v.Tables() {
		if !isWanted(table(name)) {
			s.omitsKeys = true
			continue
		}
		others[table(name)] = true
		if len(s.tables)+len(others) > MaxTables {
			return s, backup.Reject("cannot back up more than %d tables; specify which tables to include, or save the whole store with: holdfast snapshot save FILE",
				MaxTables)
		}
	}
	s.tables = append(s.tables, slices.Sorted(maps.Keys(others))...)

	for _, t := range s.tables {
		found[t.name()] = true
	}
	for _, name := range names {
		if !found[name] && !slices.Contains(s.missing, name) {
			s.missing = append(s.missing, name)
		}
	}
	return s, nil
}
