package inspect

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/internal/logs"
	"holdfast/internal/render"
	"holdfast/node"
	"holdfast/node/backup/replay"
)

// backupAdvice explains how to restore keys from the backup. Only the root role may receive it.
type backupAdvice struct {
	target replay.Target
	saved  node.Saved // listed for target
	// lineages is [node.Member.SnapshotLineages]. Another cluster may share a location, and its data must not be suggested.
	lineages    []string
	logInterval time.Duration
	importFlags string
}

// String returns the advice. It ends with the commands, if any, each on an indented line.
func (a backupAdvice) String() string {
	var text strings.Builder
	for _, err := range a.saved.Failures {
		fmt.Fprintf(&text, "%s; ", logs.Escape(err.Error()))
	}
	source, ambiguous, passed := a.choose()
	if ambiguous {
		text.WriteString(`that time is ambiguous, because a clock was wrong, so prefer a revision from "holdfast history --from" or "holdfast snapshot list"; `)
	}
	if a.importFlags == placeholderFlags {
		text.WriteString(`replace PATTERN below with the keys to restore, such as '/app/**' ("holdfast history --from" lists them); `)
	}
	importCommand := "holdfast import --v3 " + a.importFlags
	if source == nil {
		text.WriteString(`no backup from that point or earlier was found for this cluster (see "holdfast snapshot list"); `)
		fmt.Fprintf(&text, "if you have another snapshot, run:\n  %s FILE", importCommand)
		return text.String()
	}

	at := fmt.Sprint(a.target.Revision)
	switch {
	case !source.Nearest.Exact:
		at = fmt.Sprint(source.Nearest.Before.Revision) // unlike its time, this does not depend on a clock
		if !passed && a.logInterval > 0 {
			fmt.Fprintf(&text, "the backup does not reach that point yet, so try again in %v; until then, ", a.logInterval)
		} else if !ambiguous {
			text.WriteString("the backup does not include that point; ")
		}
		fmt.Fprintf(&text, "the nearest earlier point is %v; ", source.Nearest.Before)
	case a.target.Revision == 0:
		at = a.target.String()
	}
	where := "with the bucket's credentials and endpoint in your AWS settings"
	if len(source.Members) > 0 {
		where = "on the machine of member " + logs.Escape(strings.Join(source.Members, " or ")) + ", as a user who can read the backup"
	}
	from := render.ShellWord(source.Location)
	if source.HasOthers {
		from += " --lineage " + source.Lineage
	}
	file := "at-" + strings.ReplaceAll(at, ":", "") + replay.SnapshotSuffix
	fmt.Fprintf(&text, "to preview and restore these keys as they were then, whoever changed them since (keys created later are kept), "+
		"run these commands %s:\n  holdfast snapshot save --from %s --at %s %s\n  %s %s", where, from, at, file, importCommand, file)
	return text.String()
}

// choose returns the files that come closest to the target without being later, or nil. If the clocks passed the target more
// than once, it reports that, and uses the first passage. passed reports whether any file is later than the target.
func (a backupAdvice) choose() (source *node.SavedLineage, ambiguous, passed bool) {
	own := slices.DeleteFunc(slices.Clone(a.saved.Lineages), func(l node.SavedLineage) bool { return !slices.Contains(a.lineages, l.Lineage) })
	// precedes reports whether a point of a lineage is earlier in the cluster's history than l's nearest point.
	precedes := func(lineage string, p replay.Point, l node.SavedLineage) bool {
		byRecovery := cmp.Compare(slices.Index(a.lineages, lineage), slices.Index(a.lineages, l.Lineage))
		return p.Index != 0 && cmp.Or(byRecovery, cmp.Compare(p.Index, l.Nearest.Before.Index)) < 0
	}
	for _, l := range own {
		ambiguous = ambiguous || l.Nearest.Ambiguous
		passed = passed || l.Nearest.After.Index != 0
		switch {
		case l.Nearest.Before.Index == 0:
		case slices.ContainsFunc(own, func(other node.SavedLineage) bool { return precedes(other.Lineage, other.Nearest.After, l) }):
			ambiguous = true
		case source == nil, l.Nearest.Exact, !source.Nearest.Exact && precedes(source.Lineage, source.Nearest.Before, l):
			source = &l
		}
	}
	return source, ambiguous, passed
}
