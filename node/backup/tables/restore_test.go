package tables

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
	"holdfast/node/backup"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// singleStore is a store with one member and no log.
type singleStore struct {
	t        testing.TB
	state    *kernel.State
	restores int
	// before is called before each restore of a table. Its error is that of the restore.
	before func() error
	// killed is the number of the command of a restore before which its member is killed.
	killed, commands int
	// swap is the last one that was staged.
	swap kernel.Swap
}

func newStore(t testing.TB, commands ...kernel.Command) *singleStore {
	s := &singleStore{t: t, state: kernel.New(), before: func() error { return nil }, killed: -1}
	_, err := s.state.Apply(1, kernel.AppendOpening(nil, kernel.ClockSession{Term: 1}, 0))
	require.NoError(t, err)
	for i := range commands {
		require.NoError(t, s.apply(commands[i]))
	}
	return s
}

func (s *singleStore) apply(c kernel.Command) error {
	wire, err := kernel.AppendCommand(nil, c)
	if err != nil {
		return err
	}
	out, err := s.state.Apply(s.state.AppliedIndex()+1, kernel.AppendBatch(nil, s.state.ClockSession(), 0, 0, [][]byte{wire}))
	require.NoError(s.t, err)
	if out.Results[0].Err != nil {
		return out.Results[0].Err
	}
	return nil
}

// View implements Store.
func (s *singleStore) View(context.Context) (*kernel.View, error) { return s.state.View(), nil }

// ID implements Store.
func (s *singleStore) ID() uint64 { return 1 }

var errKilled = errors.New("killed")

// do applies a command of a restore, unless the member is killed before it.
func (s *singleStore) do(c kernel.Command) error {
	s.commands++
	if s.killed >= 0 && s.commands > s.killed {
		return errKilled
	}
	return s.apply(c)
}

// RestoreStep implements Store.
func (s *singleStore) RestoreStep(_ context.Context, step kernel.Command) error { return s.do(step) }

// Restore implements Store, as package replica does.
func (s *singleStore) Restore(_ context.Context, id string, stage func(*kernel.Stager) (kernel.Swap, error)) error {
	if err := s.before(); err != nil {
		return err
	}
	s.restores++
	to := kernel.NewStager(id, s.do)
	w, err := stage(to)
	s.swap = w
	if err == nil {
		err = to.Swap(w)
	}
	var rejection *kernel.Error
	if err != nil && !errors.As(err, &rejection) {
		_ = s.do(&kernel.AbortRestore{RestoreID: id}) // there may be nothing to abort
	}
	return err
}

// restore restores the backup "n", and waits for its end.
func (f *fixture) restore(s *singleStore, mode string, tables ...string) (*RestoreProgress, error) {
	r := &Restorer{Locations: f.Locations}
	before := s.state.Job()
	result, err := r.Start(f.t.Context(),
		RestoreRequest{Request: Request{BackupID: "n", Location: f.location, Tables: tables}, Mode: mode}, s)
	if err != nil {
		assert.Same(f.t, before, s.state.Job(), "a refused restore is none")
		return nil, err
	}
	assert.Equal(f.t, triggered, result.Status)
	assert.Equal(f.t, Running, LastRestore(s.state.View()).Status)
	assert.Equal(f.t, LastRestore(s.state.View()).Revision, result.Revision)
	if before != nil {
		assert.Greater(f.t, result.Revision, before.Revision)
	}
	for r.Resume(f.t.Context(), s) != nil {
		require.Less(f.t, s.restores, 10)
	}
	return LastRestore(s.state.View()), nil
}

func states(p *RestoreProgress) string {
	var list []string
	for _, t := range p.Tables {
		list = append(list, t.Name+" "+t.State)
	}
	return p.Status + ": " + strings.Join(list, ", ")
}

// Each mode handles existing tables as documented, and leaves other tables unchanged.
func TestRestoreModeDeterminesHandlingOfExistingTables(t *testing.T) {
	f := newFixture(t)
	_, err := f.create("n", sampleView(t))
	require.NoError(t, err)
	whole := len(allNodes(sampleView(t)))

	s := newStore(t)
	p, err := f.restore(s, "")
	require.NoError(t, err)
	assert.Equal(t, "completed: _root completed, a completed, a-b completed, users completed", states(p))
	assert.Len(t, allNodes(s.state.View()), whole)
	short, failure := s.state.View().Get("/users/short")
	require.Nil(t, failure)
	assert.Equal(t, 100*clustertime.Second, short.Deadline-s.state.Now(), "what is left of it")

	_, err = f.restore(s, FailIfExists)
	assert.ErrorContains(t, err, "table _root already exists; nothing was changed")
	_, err = f.restore(s, "replace")
	assert.ErrorContains(t, err, "restore_mode")

	for _, c := range []kernel.Command{
		set("/users/a/b", "changed"),
		set("/users/new", ""),
		set("/other/x", ""),
		&kernel.KeyCommand{Op: kernel.OpDelete, Path: "/a", Dir: true, Recursive: true},
	} {
		require.NoError(t, s.apply(c))
	}
	p, err = f.restore(s, SkipIfExists)
	require.NoError(t, err)
	assert.Equal(t, "completed: _root skipped, a completed, a-b skipped, users skipped", states(p))
	changed, _ := s.state.View().Get("/users/a/b")
	assert.Equal(t, "changed", changed.Value)

	p, err = f.restore(s, Overwrite, "users")
	require.NoError(t, err)
	assert.Equal(t, "completed: users completed", states(p))
	changed, _ = s.state.View().Get("/users/a/b")
	assert.Equal(t, "2", changed.Value)
	assert.Len(t, allNodes(s.state.View()), whole+2, "with /other/x")
}

// patroni returns the commands that make a node the primary in both APIs.
func patroni(primary string, lease int64) []kernel.Command {
	leader := set("/service/leader", primary)
	leader.HasTTL = true
	leader.TTLSeconds = 30
	return []kernel.Command{
		leader,
		set("/service/config", "saved"),
		&kernel.GrantLease{ID: lease, TTL: 30},
		&kernel.V3Write{Op: &mvcc.Put{Key: "/service/leader", Value: primary, Lease: lease}},
	}
}

// A leader key is restored only in the mode Overwrite or into an empty cluster, and the preview predicts the result.
func TestLeaderKeyIsRestoredOnlyOnRequest(t *testing.T) {
	f := newFixture(t)
	_, err := f.create("n", viewOf(t, append(patroni("former", 1), set("/earlier/table", ""))...))
	require.NoError(t, err)
	inUse := []kernel.Command{set("/other/key", "")}
	const mayMove = "may move to another client"
	for _, c := range []struct {
		name, mode  string
		store       []kernel.Command
		wantLeader  string
		wantSkipped uint64
		wantWarning string
	}{
		{name: "deleted", mode: FailIfExists, store: inUse, wantSkipped: 2, wantWarning: "Skipped keys with a lease"},
		{name: "deleted", mode: SkipIfExists, store: inUse, wantSkipped: 2, wantWarning: "Skipped keys with a lease"},
		{name: "deleted", mode: Overwrite, store: inUse, wantLeader: "former", wantWarning: mayMove},
		{name: "empty", mode: FailIfExists, wantLeader: "former", wantWarning: mayMove},
		{name: "empty", mode: SkipIfExists, wantLeader: "former", wantWarning: mayMove},
		{name: "running", mode: SkipIfExists, store: patroni("current", 2), wantLeader: "current"},
		{name: "running", mode: Overwrite, store: patroni("current", 2), wantLeader: "former", wantWarning: mayMove},
	} {
		t.Run(c.name+" "+c.mode, func(t *testing.T) {
			s := newStore(t, c.store...)
			r := &Restorer{Locations: f.Locations}
			request := RestoreRequest{Request: Request{BackupID: "n", Location: f.location}, Mode: c.mode, DryRun: true}
			dryRun, err := r.Start(t.Context(), request, s)
			require.NoError(t, err)
			assert.Equal(t, previewed, dryRun.Status)
			assert.Zero(t, s.commands)
			assert.EqualValues(t, c.wantSkipped, dryRun.Preview.Skipped.Len())

			sizeBefore := s.state.Usage().Size
			request.DryRun = false
			_, err = r.Start(t.Context(), request, s)
			require.NoError(t, err)
			s.killed = 7 // the job is resumed after its first two tables, when the store is no longer empty
			require.ErrorIs(t, r.Resume(t.Context(), s), errKilled)
			s.killed = -1
			require.NoError(t, r.Resume(t.Context(), s))

			view := s.state.View()
			progress := LastRestore(view)
			assert.Equal(t, Completed, progress.Status)
			assert.Equal(t, c.wantSkipped, progress.Tables[2].KeysSkipped)
			assert.Contains(t, strings.Join(progress.Warnings, " "), c.wantWarning)
			assert.Equal(t, dryRun.Preview.Growth, view.Usage.Size-sizeBefore)
			v2, _ := view.Get("/service/leader")
			assert.Equal(t, c.wantLeader, cmp.Or(v2, new(tree.Node)).Value)
			assert.Equal(t, c.wantLeader, cmp.Or(view.V3.Keys.Get("/service/leader"), new(mvcc.KeyValue)).Value)
			_, failure := view.Get("/service/config")
			assert.Nil(t, failure)
		})
	}
}

// The state machine restores whatever is staged, so the restorer must omit exactly the keys that the preview protects.
func TestProgramStateIsRestoredOnlyOnRequest(t *testing.T) {
	const key = "/registry/db/failover"
	const switchover = `{"member":"pg2"}`
	f := newFixture(t)
	_, err := f.create("n", viewOf(t,
		set(key, switchover),
		set("/registry/leases/a/directory/key", ""),
		&kernel.V3Write{Op: &mvcc.Put{Key: key, Value: switchover}},
		&kernel.GrantLease{ID: 1, TTL: 30},
		&kernel.V3Write{Op: &mvcc.Put{Key: "/registry/leases/a/leased", Lease: 1}},
	))
	require.NoError(t, err)
	for mode, want := range map[string]bool{FailIfExists: false, SkipIfExists: false, Overwrite: true} {
		s := newStore(t, set("/other/key", ""))
		progress, err := f.restore(s, mode, "registry")
		require.NoError(t, err)
		assert.Equal(t, want, progress.Tables[0].KeysSkipped == 0, mode)
		view := s.state.View()
		v2, _ := view.Get(key)
		assert.Equal(t, want, v2 != nil, mode)
		assert.Equal(t, want, view.V3.Keys.Get(key) != nil, mode)
		_, failure := view.Get("/registry/leases/a/directory/key")
		assert.Nil(t, failure, mode)
	}
}

// Above the quota, a table cannot grow even if an earlier table has shrunk by more.
func TestRestoreChecksQuotaForEachTable(t *testing.T) {
	f := newFixture(t)
	_, err := f.create("n", viewOf(t, set("/a/x", ""), set("/b/x", "longer")))
	require.NoError(t, err)
	large := strings.Repeat("x", kernel.MinQuotaBytes)
	s := newStore(t, set("/a/x", large), set("/b/x", ""), set("/c/x", large), &kernel.SetQuota{Bytes: kernel.MinQuotaBytes})
	_, err = f.restore(s, Overwrite)
	assert.ErrorContains(t, err, "table b: the store would grow")

	f = newFixture(t)
	_, err = f.create("n", s.state.View())
	require.NoError(t, err)
	_, err = f.restore(s, Overwrite)
	assert.ErrorContains(t, err, "table a: the store would grow", "it is unchanged, but too large to be staged")
}

func TestEmptyListDoesNotRestoreAllTables(t *testing.T) {
	_, err := newFixture(t).restore(newStore(t), Overwrite, []string{}...)
	assert.ErrorContains(t, err, "table_names is empty")
}

// The directory /_root is distinct from the table of keys directly under /. Names that are not valid UTF-8 are also
// restored.
func TestTablesWithSpecialNamesAreRestored(t *testing.T) {
	commands := []kernel.Command{set("/_root/x", "1"), set("/y", "2"), set("/\xff/z", "3")}
	f := newFixture(t)
	s := newStore(t)
	_, err := f.create("n", viewOf(t, commands...))
	require.NoError(t, err)
	p, err := f.restore(s, "")
	require.NoError(t, err)
	assert.Equal(t, "completed: _root completed, _root/ completed, %FF/ completed", states(p))
	assert.Equal(t, allNodes(viewOf(t, commands...)), allNodes(s.state.View()))
}

// Detectable problems are rejected before anything changes.
func TestInvalidRestoreChangesNothing(t *testing.T) {
	f := newFixture(t)
	_, err := f.create("n", sampleView(t))
	require.NoError(t, err)
	for _, c := range []struct {
		name  string
		store *singleStore
		id    string
		table string
		cause string
	}{
		{name: "no backup", store: newStore(t), id: "m", cause: `backup "m" not found`},
		{name: "no table", store: newStore(t), id: "n", table: "none", cause: `table "none" not found in backup "n"`},
		{
			name:  "a key in place of a directory",
			store: newStore(t, set("/users", "")),
			id:    "n",
			table: "users",
			cause: "/users is a key in the store but a directory in the backup",
		},
		{
			name:  "a directory in place of a key",
			store: newStore(t, set("/top/x", "")),
			id:    "n",
			table: "_root",
			cause: "/top is a directory in the store but a key in the backup",
		},
		{name: "another restore", store: newStore(t, &kernel.StageChunk{RestoreID: "r", Number: 1}), id: "n", cause: ErrRestoring.Error()},
	} {
		t.Run(c.name, func(t *testing.T) {
			before := allNodes(c.store.state.View())
			r := &Restorer{Locations: f.Locations}
			names := []string{c.table}
			if c.table == "" {
				names = nil
			}
			_, err := r.Start(t.Context(),
				RestoreRequest{Request: Request{BackupID: c.id, Location: f.location, Tables: names}, Mode: Overwrite},
				c.store)
			assert.ErrorContains(t, err, c.cause)
			assert.Equal(t, before, allNodes(c.store.state.View()))
			assert.Zero(t, c.store.restores)
		})
	}
	s := newStore(t)

	// The last file is damaged, and not even the first table was touched.
	path := filepath.Join(f.dir, "shard-1-users-n.tar.zst")
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	content[len(content)/2] ^= 1
	require.NoError(t, os.WriteFile(path, content, 0o600))
	_, err = f.restore(s, Overwrite)
	assert.ErrorContains(t, err, "shard-1-users-n.tar.zst: corrupt")
	require.NoError(t, os.Remove(path))
	_, err = f.restore(s, Overwrite)
	var rejection *backup.RequestError
	require.ErrorAs(t, err, &rejection, "a missing file is a fault of the backup, too")
	assert.ErrorContains(t, err, "; nothing was changed; choose another backup")
	assert.Zero(t, s.restores)
}

// A failed table keeps its previous contents and does not affect other tables. Its error is recorded.
func TestFailedTableRestoreKeepsOldContents(t *testing.T) {
	f := newFixture(t)
	_, err := f.create("n", sampleView(t))
	require.NoError(t, err)
	s := newStore(t, set("/a/old", ""))
	number := 0
	s.before = func() error {
		number++
		if number == 2 {
			return errors.New("no quorum")
		}
		if number == 4 { // after the check, another client creates the table
			c := set("/a-b/old", "")
			return s.apply(c)
		}
		if number == 5 {
			return os.Remove(filepath.Join(f.dir, "shard-1-users-n.tar.zst"))
		}
		return nil
	}
	p, err := f.restore(s, Overwrite)
	require.NoError(t, err)
	assert.Equal(t, "partial: _root completed, a completed, a-b completed, users failed", states(p),
		"without a quorum it waits")
	assert.Contains(t, p.Tables[3].Error, "read the backup: shard-1-users-n.tar.zst")
	_, failure := s.state.View().Get("/users")
	assert.NotNil(t, failure)
	assert.Zero(t, s.state.Restoring())
}

// A member is killed before each command of a restore in turn. After a restart or takeover, the remaining tables are
// restored exactly once.
func TestRestoreResumesAfterCrash(t *testing.T) {
	f := newFixture(t)
	_, err := f.create("n", sampleView(t))
	require.NoError(t, err)
	r := &Restorer{Locations: f.Locations}
	all := allNodes(sampleView(t))
	for killed, ended := 1, false; !ended; killed++ {
		s := newStore(t)
		_, err := r.Start(t.Context(),
			RestoreRequest{Request: Request{BackupID: "n", Location: f.location, Tables: nil}, Mode: ""}, s)
		require.NoError(t, err)
		s.killed = killed
		ended = r.Resume(t.Context(), s) == nil
		s.killed = -1
		require.NoError(t, r.Resume(t.Context(), s))
		assert.Equal(t, "completed: _root completed, a completed, a-b completed, users completed",
			states(LastRestore(s.state.View())), "killed before command %d", killed)
		assert.Len(t, allNodes(s.state.View()), len(all))
		assert.Zero(t, s.state.Restoring())
	}
}

// endingStore ends a restore while another one waits.
type endingStore struct {
	*singleStore
	views int
	end   func()
}

// View implements Store.
func (s *endingStore) View(ctx context.Context) (*kernel.View, error) {
	s.views++
	if s.views == 2 {
		s.end()
	}
	return s.singleStore.View(ctx)
}

// A client that sees the last table of a restore can start the next restore, even if the final steps are still pending.
func TestNextRestoreCanStartAfterLastTable(t *testing.T) {
	f := newFixture(t)
	_, err := f.create("n", sampleView(t))
	require.NoError(t, err)
	r := &Restorer{Locations: f.Locations}
	all := len(allNodes(sampleView(t)))
	waited := 0
	request := RestoreRequest{Request: Request{BackupID: "n", Location: f.location, Tables: nil}, Mode: Overwrite}
	for killed := 1; ; killed++ {
		s := newStore(t)
		_, err := r.Start(t.Context(), request, s)
		require.NoError(t, err)
		s.killed = killed
		if r.Resume(t.Context(), s) == nil {
			break
		}
		s.killed = -1
		inPlace := len(allNodes(s.state.View())) == all
		_, err = r.Start(t.Context(), request, &endingStore{
			singleStore: s,
			end:         func() { assert.NoError(t, r.Resume(t.Context(), s)) },
		})
		if !inPlace {
			require.ErrorIs(t, err, ErrRestoring)
			continue
		}
		require.NoError(t, err, "killed before command %d", killed)
		waited++
	}
	assert.Equal(t, 2, waited, "before the step of the last table, and before the last step")
}

// A canceled restore leaves the remaining tables unchanged, and another restore can start.
func TestCanceledRestoreSkipsRemainingTables(t *testing.T) {
	f := newFixture(t)
	_, err := f.create("n", sampleView(t))
	require.NoError(t, err)
	s := newStore(t)
	none, err := Cancel(t.Context(), s)
	require.NoError(t, err)
	assert.Nil(t, none)
	number := 0
	s.before = func() error {
		number++
		if number != 2 {
			return nil
		}
		p, err := Cancel(t.Context(), s)
		require.NoError(t, err)
		assert.Equal(t, "partial: _root completed, a failed, a-b failed, users failed", states(p))
		assert.Equal(t, "the restore was cancelled", p.Tables[1].Error)
		return nil
	}
	r := &Restorer{Locations: f.Locations}
	_, err = r.Start(t.Context(),
		RestoreRequest{Request: Request{BackupID: "n", Location: f.location, Tables: nil}, Mode: ""}, s)
	require.NoError(t, err)
	_, err = r.Start(t.Context(),
		RestoreRequest{Request: Request{BackupID: "n", Location: f.location, Tables: nil}, Mode: ""}, s)
	require.ErrorIs(t, err, ErrRestoring)
	var rejection *kernel.Error
	require.ErrorAs(t, r.Resume(t.Context(), s), &rejection)
	require.NoError(t, r.Resume(t.Context(), s), "there is nothing more to do")
	p, err := f.restore(s, SkipIfExists)
	require.NoError(t, err)
	assert.Equal(t, "completed: _root skipped, a completed, a-b completed, users completed", states(p))
}

// busyStore calls meanwhile between the read and the step of a cancellation.
type busyStore struct {
	*singleStore
	meanwhile func()
}

// RestoreStep implements Store.
func (s busyStore) RestoreStep(ctx context.Context, step kernel.Command) error {
	s.meanwhile()
	return s.singleStore.RestoreStep(ctx, step)
}

// A cancellation succeeds although the job always takes a step first, and reports a table whose step is missing.
func TestCancelSucceedsWhileRestoreMakesProgress(t *testing.T) {
	f := newFixture(t)
	_, err := f.create("n", sampleView(t))
	require.NoError(t, err)
	s := newStore(t, &kernel.RaiseFeatureLevel{Level: 1, Lineage: kernel.Lineage{1}})
	r := &Restorer{Locations: f.Locations}
	_, err = r.Start(t.Context(),
		RestoreRequest{Request: Request{BackupID: "n", Location: f.location, Tables: nil}, Mode: ""}, s)
	require.NoError(t, err)
	p, err := Cancel(t.Context(), busyStore{singleStore: s, meanwhile: func() {
		s.killed = s.commands + 3 // a step, a chunk and a swap
		require.ErrorIs(t, r.Resume(t.Context(), s), errKilled)
		s.killed = -1
	}})
	require.NoError(t, err)
	require.NotNil(t, p)
	assert.Equal(t, "partial: _root completed, a failed, a-b failed, users failed", states(p))
}

// A job is rejected at its first step, or has space for all of them, even if every table fails with a long message.
func TestRestoreProgressRecordNeverExceedsSizeLimit(t *testing.T) {
	for _, c := range []struct {
		tables, nameBytes int
		fits              bool
	}{{100, 10_400, true}, {100, 10_500, false}} {
		s := newStore(t)
		p := &RestoreProgress{Status: Running}
		for i := range c.tables {
			p.Tables = append(p.Tables, TableProgress{Name: fmt.Sprintf("%0*d", c.nameBytes, i), State: Waiting})
		}
		job := newJobRecorder(kernel.RestoreJob{ID: "j"})
		err := job.record(t.Context(), s, kernel.RestoreStep{}, step{Begun: p}, c.tables+1)
		if !c.fits {
			require.ErrorIs(t, err, kernel.ErrLimit, c)
			continue
		}
		require.NoError(t, err, c)
		long := "cause: " + strings.Repeat("<é", 10_000)
		for i := range c.tables {
			require.NoError(t, job.record(t.Context(), s, kernel.RestoreStep{},
				step{Table: i, State: Failed, Error: long}, c.tables-i), c)
		}
		require.NoError(t,
			job.record(t.Context(), s, kernel.RestoreStep{Ended: true}, step{Ended: &p.Started, Error: long}, 0), c)
		p = LastRestore(s.state.View())
		assert.Equal(t, Failed, p.Status)
		assert.Regexp(t, `^cause: <é.*\.\.\.$`, p.Tables[0].Error)
	}
}

// A restore passes on the lineage of the cluster that created the backup.
func TestRestoreRecordsSourceLineage(t *testing.T) {
	f := newFixture(t)
	s := newStore(t, &kernel.RaiseFeatureLevel{Level: 1, Lineage: kernel.Lineage{1}})
	_, err := f.create("n", s.state.View())
	require.NoError(t, err)
	_, err = f.restore(s, Overwrite)
	require.NoError(t, err)
	assert.Equal(t, kernel.Lineage{1}, s.swap.Origin)
}

// lateStore repeats the first step of a job, as package replica does when the outcome is unknown.
type lateStore struct {
	*singleStore
	meanwhile func()
}

// RestoreStep implements Store.
func (s *lateStore) RestoreStep(ctx context.Context, step kernel.Command) error {
	if err := s.singleStore.RestoreStep(ctx, step); err != nil || s.meanwhile == nil {
		return err
	}
	meanwhile := s.meanwhile
	s.meanwhile = nil
	meanwhile()
	return s.singleStore.RestoreStep(ctx, step)
}

// Start succeeds even if its first step is retried after some tables were restored.
func TestStartRestoreIsIdempotent(t *testing.T) {
	f := newFixture(t)
	_, err := f.create("n", sampleView(t))
	require.NoError(t, err)
	r := &Restorer{Locations: f.Locations}
	s := &lateStore{singleStore: newStore(t)}
	s.meanwhile = func() { require.NoError(t, r.Resume(t.Context(), s)) }
	result, err := r.Start(t.Context(),
		RestoreRequest{Request: Request{BackupID: "n", Location: f.location, Tables: nil}, Mode: Overwrite}, s)
	require.NoError(t, err)
	assert.Equal(t, LastRestore(s.state.View()).JobID, result.JobID)
	assert.Equal(t, Completed, LastRestore(s.state.View()).Status)
}

func TestMissingTableErrorListsOnlyTheFirstTables(t *testing.T) {
	s := source{manifest: &Manifest{}}
	for _, name := range "abcdefghijkl" {
		s.manifest.Tables = append(s.manifest.Tables, Table{Name: string(name)})
	}
	assert.Equal(t, `"a", "b", "c", "d", "e", "f", "g", "h", "i", "j" and 2 more`, s.describeTables())
}
