package datadir

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"holdfast/wal/durable"

	"github.com/stretchr/testify/require"
)

func openAndClose(dir string) error {
	d := New(dir)
	return errors.Join(d.Open(nil /* log */), d.Close())
}

// shell runs a script in dir, and returns its output.
func shell(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	output, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s: %s", script, output)
	return string(output)
}

// openAsInspected opens dir, and checks that Inspect predicts the result and that a rejected directory is unchanged.
func openAsInspected(t *testing.T, dir string) (Contents, error) {
	t.Helper()
	before := shell(t, dir, "find .")
	predicted, err := Inspect(dir)
	if err != nil {
		require.EqualError(t, openAndClose(dir), err.Error())
		require.Equal(t, before, shell(t, dir, "find ."))
		return predicted, err
	}
	require.NoError(t, openAndClose(dir))
	found, err := Inspect(dir)
	require.NoError(t, err)
	require.Equal(t, predicted, found)
	require.Equal(t, found.HasLog, exists(filepath.Join(RaftPath(dir), logDir)))
	return found, nil
}

// stoppedMember returns a data directory named "data" in which a member has run.
func stoppedMember(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "data")
	createMember(t, dir, Identity{LogCreated: true})
	shell(t, dir, "echo salt >member/log/header")
	require.NoError(t, openAndClose(dir))
	return dir
}

// nextTick is a command that waits for the file system's coarse clock to advance.
const nextTick = `touch ../old ../new; until [ -n "$(find ../new -newer ../old)" ]; do touch ../new; done; `

func TestOperatorChangesKeepOrDiscardTheMember(t *testing.T) {
	const copyBack = "cp -r . ../saved; rm -r ./*; cp -r ../saved/* .; "
	for name, test := range map[string]struct {
		script string
		keeps  bool
	}{
		"copy":                       {script: copyBack, keeps: true},
		"copy of non-empty files":    {script: copyBack + `find . \( -type l -o -empty \) -delete`, keeps: true},
		"copy over itself":           {script: "cp -rL . ../saved; cp -r ../saved/* .", keeps: true},
		"only member is saved":       {script: "cp -r member ..; rm -r ./*; cp -r ../member .", keeps: true},
		"raft is moved and back":     {script: "mv raft raft.bak; mv raft.bak raft", keeps: true},
		"member is a relative link":  {script: "mv member real; ln -s real member", keeps: true},
		"layout of an earlier build": {script: "rm -r raft; ln -s member raft; echo 1 >last-member", keeps: true},
		"raft is removed":            {script: "rm -r raft/"},
		"raft is emptied":            {script: "rm raft/*"},
		"raft is moved":              {script: "mv raft raft.bak"},
		"raft is removed in a copy":  {script: copyBack + nextTick + "rm -r raft"},
		"member is moved":            {script: "mv member member.bak"},
		"member is moved down":       {script: "mkdir backup; mv member backup"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := stoppedMember(t)
			shell(t, dir, test.script)
			contents, err := openAsInspected(t, dir)
			require.NoError(t, err)
			require.Equal(t, test.keeps, contents.HasLog)
			require.True(t, contents.HadMember)
			require.NotEmpty(t, shell(t, dir, "find . -name header"), "the data was deleted")
		})
	}
}

// The last command in the error starts a node without the data, and the first, if there are two, with it.
func TestAmbiguousDirectoryIsRejectedWithCommands(t *testing.T) {
	command := regexp.MustCompile(`run '([^']*)'`)
	for name, test := range map[string]struct {
		beforeRestart string
		script        string
		keep          string // if the error has no command for that
	}{
		"member is copied in after raft was removed": {script: nextTick + "cp -pr member ..; rm -r raft member; cp -pr ../member ."},
		"only raft is saved": {
			script: "mv raft member ..; rm -r ./*; mv ../raft .",
			keep:   "mv ../member .",
		},
		"raft is moved back after a start": {
			beforeRestart: "mv raft raft.bak",
			script:        "rm -r raft; mv raft.bak raft",
			keep:          "rmdir member; mv member.removed member",
		},
		"a copy skips a symbolic link": {beforeRestart: "mv member ..; ln -s ../member member", script: "rm member"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, keeps := range []bool{false, true} {
				dir := stoppedMember(t)
				shell(t, dir, test.beforeRestart)
				require.NoError(t, openAndClose(dir))
				shell(t, dir, test.script)
				_, err := openAsInspected(t, dir)
				require.ErrorIs(t, err, errAmbiguous)

				commands := command.FindAllStringSubmatch(err.Error(), -1)
				switch {
				case !keeps:
					shell(t, dir, commands[len(commands)-1][1])
				case test.keep != "":
					shell(t, dir, test.keep)
				default:
					shell(t, dir, commands[0][1])
				}
				contents, err := openAsInspected(t, dir)
				require.NoError(t, err)
				require.Equal(t, keeps, contents.HasLog)
			}
		})
	}
}

func TestOnlyDataOfOtherMembersIsRejected(t *testing.T) {
	for file, want := range map[string]error{
		"extra.args":                  nil,
		"default.etcd/notes":          nil,
		"tmp/restore":                 nil,
		"left-overs/notes":            nil,
		"member/notes":                nil,
		"raft/notes":                  nil,
		"wal/0.wal":                   nil,
		"member.bak/snap/db":          nil,
		"snap/db":                     ErrNotDataDirectory,
		"default.etcd/member/snap/db": ErrNotDataDirectory,
		"raft/raft.db":                ErrNotDataDirectory,
	} {
		dir := t.TempDir()
		shell(t, dir, "mkdir -p "+filepath.Dir(file)+"; touch "+file)
		contents, err := openAsInspected(t, dir)
		require.ErrorIs(t, err, want, file)
		require.Zero(t, contents, file)
		require.NoError(t, New(dir).UsePaths("", t.TempDir()))
		_, err = SetAside(dir)
		require.NoError(t, err)
		require.FileExists(t, filepath.Join(dir, file))
	}

	dir := stoppedMember(t)
	for _, wrong := range []string{"..", memberDir, raftDir} {
		_, err := openAsInspected(t, filepath.Join(dir, wrong))
		require.ErrorIs(t, err, ErrNotDataDirectory, wrong)
	}
}

func TestCopyKeepsPathsOutsideTheDirectory(t *testing.T) {
	disk := t.TempDir()
	d := New(t.TempDir())
	require.NoError(t, d.Open(nil /* log */))
	require.NoError(t, d.UsePaths(disk, disk))
	createMember(t, disk, Identity{UID: 1})
	_, err := SetAside(d.Path())
	require.NoError(t, err)
	want := createMember(t, disk, Identity{UID: 2})
	require.NoError(t, errors.Join(d.RecordMember(), d.Close()))
	require.Empty(t, shell(t, d.Path(), "find . "+disk+" -type l"))

	saved := t.TempDir()
	require.NoError(t, os.CopyFS(saved, os.DirFS(d.Path())))
	contents, err := openAsInspected(t, saved)
	require.NoError(t, err)
	require.Equal(t, want, contents.Identity)
	require.True(t, HasMember(contents.Former[0]))
	_, ephemeral := New(saved).Paths()
	require.Equal(t, disk, ephemeral)

	require.NoError(t, os.RemoveAll(disk))
	_, err = openAsInspected(t, saved)
	require.ErrorIs(t, err, fs.ErrNotExist)
}

// raft/ is removed, and a snapshot is restored. After a crash at any step, the old member stays discarded, and the new
// member is kept once it has been committed.
func TestInterruptedReplacementIsNeverAmbiguous(t *testing.T) {
	do := durable.Do
	defer func() { durable.Do = do }()
	committed := false
	for step, done := 0, false; !done; step++ {
		dir := stoppedMember(t)
		require.NoError(t, os.RemoveAll(filepath.Join(dir, raftDir)))
		count := 0
		durable.Do = func(op, path string, f func() error) error {
			count++
			if count > step {
				return os.ErrClosed
			}
			return do(op, path, f)
		}
		d := New(dir)
		err := d.Open(nil /* log */)
		if err == nil {
			err = d.Install(func(staging string) error {
				createLog(t, filepath.Join(RaftPath(staging), logDir))
				return SaveIdentity(staging, Identity{Member: 3, Cluster: 4, Restored: true})
			})
		}
		done = err == nil
		durable.Do = do
		require.NoError(t, d.Close())

		_, _, replaced := installPaths(dir)
		committed = committed || exists(replaced)
		contents, err := openAsInspected(t, dir)
		require.NoError(t, err, "step %d", step)
		require.Equal(t, committed, contents.HasLog, "step %d", step)
		require.Equal(t, committed, contents.Identity.Restored, "step %d", step)
	}
}

func TestMisplacedCopyOfMemberIsRejected(t *testing.T) {
	for _, place := range []string{".", "member/member"} {
		dir := t.TempDir()
		require.NoError(t, os.MkdirAll(MemberPath(dir), 0o700))
		createLog(t, filepath.Join(dir, place, logDir))
		for _, name := range []string{idFile, markerFile} {
			require.NoError(t, os.WriteFile(filepath.Join(dir, place, name), []byte("x"), 0o600))
		}
		require.ErrorIs(t, New(dir).Open(nil /* log */), errAmbiguous, place)
	}
}

// createLog creates a directory that counts as a log. This package never reads its files.
func createLog(t *testing.T, dir string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(dir, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "header"), nil, 0o600))
}

// A caller that repeats an interrupted restore treats ErrHasData as proof that the first attempt has succeeded.
func TestUnreadableMemberIsNotReportedAsData(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.Symlink(MemberPath(dir), MemberPath(dir)))
	err := New(dir).CheckUnused()
	require.Error(t, err)
	require.NotErrorIs(t, err, ErrHasData)
}
