package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast/kernel"
	"holdfast/node/backup/replay"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/replica"
)

// Results of [CheckLineage].
var (
	// ErrOtherLineage means that a data directory holds a member of another lineage than the expected one.
	ErrOtherLineage = errors.New("holds a member of another lineage")
	// ErrNoLineage means that a data directory holds a member whose cluster has not started yet, as after a restore.
	ErrNoLineage = errors.New("holds a member that has no lineage yet")
)

// CheckLineage returns nil if dir holds no member, or a member whose lineage begins with the given hexadecimal digits. An
// interrupted recovery counts as the lineage from which it began. CheckLineage neither locks nor modifies the directory.
func CheckLineage(dir, prefix string) error {
	id, hasLog, err := datadir.LoadDamagedIdentity(dir)
	if err != nil {
		return err
	}
	lineages := []kernel.Lineage{id.Lineage}
	if hasLog && (id.Recovering || id.Lineage == kernel.Lineage{}) { // the log is then ahead of member/id, or behind it
		member, err := replica.ReadDamaged(datadir.RaftPath(dir))
		if err != nil {
			return withDiskAdvice(err)
		}
		lineages = []kernel.Lineage{member.State.Lineage()}
		// Each attempt that has written its snapshot has changed the lineage, and has left only this member.
		if id.Recovering && len(member.State.Members()) == 1 {
			for _, attempt := range member.State.View().Recoveries {
				lineages = append(lineages, attempt.From)
			}
		}
	}
	switch current := lineages[0]; {
	case current == kernel.Lineage{} && !hasLog:
		return nil
	case current == kernel.Lineage{}:
		return fmt.Errorf("%s %w", dir, ErrNoLineage)
	case !slices.ContainsFunc(lineages, func(l kernel.Lineage) bool { return strings.HasPrefix(l.String(), prefix) }):
		return fmt.Errorf("%s %w (%s, not %s)", dir, ErrOtherLineage, replay.LineageName(current), prefix)
	}
	return nil
}

// JustRecovered reports whether dir holds a member that was recovered, and has not started since. It neither locks nor modifies
// the directory.
func JustRecovered(dir string) (bool, error) {
	id, hasLog, err := datadir.LoadDamagedIdentity(dir)
	if err != nil || !hasLog || len(id.HadLog) > 0 { // a recovery clears HadLog, and a running member fills it
		return false, err
	}
	member, err := replica.ReadDamaged(datadir.RaftPath(dir))
	if err != nil {
		return false, withDiskAdvice(err)
	}
	return len(member.State.Members()) == 1 && len(member.State.View().Recoveries) > 0, nil
}
