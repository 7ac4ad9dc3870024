//go:build gate

package restore

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"holdfast/jepsen/process"
	"holdfast/node/backup"
)

// skipped is the number of tables that are deleted before a restore that skips existing tables.
const skipped = 3

// restoreInEachMode tests every restore mode. It starts and ends with the changed state.
func (r *run) restoreInEachMode() error {
	for i, p := range r.places {
		m := r.cluster.Members[i]
		from := " " + p.from()
		for _, s := range []struct {
			what string
			do   func() error
			want state
		}{
			{
				"overwrite all tables" + from,
				func() error { return r.restore(m, "old", p.location(), backup.Overwrite) },
				r.old,
			},
			{"fail_if_exists: all tables exist", func() error { return r.expectRejected(m, p) }, r.old},
			{
				fmt.Sprintf("skip_if_exists, %d tables are missing,%s", skipped, from),
				func() error { return r.restoreMissing(m, p, skipped, backup.SkipIfExists) },
				r.mixed(),
			},
			{
				"fail_if_exists, all tables are missing," + from,
				func() error { return r.restoreMissing(m, p, tables, backup.FailIfExists) },
				r.changed,
			},
		} {
			if err := r.step(s.what, s.do); err != nil {
				return err
			}
			if err := r.expect(r.cluster.Members[(i+1)%len(r.cluster.Members)], s.want); err != nil {
				return fmt.Errorf("%s: %w", s.what, err)
			}
		}
	}
	return nil
}

// mixed returns the state in which only the first tables are changed.
func (r *run) mixed() state {
	s := r.old
	copy(s[:skipped], r.changed[:skipped])
	return s
}

func (r *run) expectRejected(m *process.Node, p backupLocation) error {
	err := r.restore(m, "changed", p.location(), backup.FailIfExists)
	if err == nil {
		return errors.New("it was restored")
	}
	if !strings.Contains(err.Error(), "table "+tableName(0)+" already exists; nothing was changed") {
		return err
	}
	return nil
}

// restoreMissing deletes the first count tables, and restores the changed state in the given mode.
func (r *run) restoreMissing(m *process.Node, p backupLocation, count int, mode string) error {
	for i := range count {
		if err := r.send(m, http.MethodDelete, "/"+tableName(i), ""); err != nil {
			return err
		}
	}
	return r.restore(m, "changed", p.location(), mode)
}
