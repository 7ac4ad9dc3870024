package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/snapshotfile"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/inspect"
	"holdfast/internal/client"
	"holdfast/internal/logs"
	"holdfast/node/backup/replay"

	"github.com/urfave/cli/v3"
)

const keyFileFlagName = "snapshot-key-file"

// keyFileFlag returns the flag of the commands that read a backup or a snapshot.
func keyFileFlag() cli.Flag {
	return &cli.StringFlag{
		Name:      keyFileFlagName,
		Usage:     "`FILE` containing the keys of an encrypted backup",
		Sources:   cli.EnvVars(cmdline.EnvName(keyFileFlagName)),
		TakesFile: true,
		Local:     true,
	}
}

// snapshotKeys reads the file of the keyFileFlag. The result is zero if the flag is not set.
func snapshotKeys(cmd *cli.Command) (replay.Keys, error) {
	return snapshotfile.ReadKeys(cmd.String(keyFileFlagName))
}

// keyAdvice returns the advice for an error that concerns the keys, or fallback for any other error.
func keyAdvice(cmd *cli.Command, err error, fallback string) string {
	setting := "--" + keyFileFlagName + " or " + cmdline.EnvName(keyFileFlagName)
	remedy := "set " + setting + " to a copy of the members' key file, with both the old and the new key after a rotation"
	switch {
	case errors.Is(err, snapshotfile.ErrPlaintextInBucket):
		return "anyone who can write to the bucket could have created it; if you trust the file, download it and specify the local copy"
	case errors.Is(err, replay.ErrNotEncrypted):
		return "if the cluster encrypts this backup, the file may be forged; otherwise, unset " + setting
	case errors.Is(err, replay.ErrWrongKey):
		return remedy + " (no key in " + cmd.String(keyFileFlagName) + " matches)"
	case errors.As(err, new(replay.KeyError)) || errors.As(err, new(snapshotfile.KeyFileError)):
		return remedy
	}
	return fallback
}

// hasSnapshotKey reports whether a key file is specified.
func hasSnapshotKey(cmd *cli.Command) bool { return cmd.String(keyFileFlagName) != "" }

// noteUnencrypted reports that the key, if there is one, does not apply to a file that "snapshot save" has written locally.
func noteUnencrypted(cmd *cli.Command, name string) {
	if hasSnapshotKey(cmd) && bucketOf(name) == "" {
		cmdline.Note(cmd, "Unlike the continuous backup, the saved snapshot is not encrypted.")
	}
}

// checkSaveKey checks that "snapshot save" neither ignores the key on its command line, nor puts an unencrypted snapshot into the
// bucket of the cluster's encrypted backup.
func checkSaveKey(ctx context.Context, cmd *cli.Command, c *client.Client, name string) error {
	location, err := snapshotfile.ParseName(name)
	if err != nil {
		return commandError("snapshot save", name, err, fileAdvice(name, "specify a file in a writable directory"))
	}
	destination := location.Bucket
	if destination == "" && cmdline.HasFlag(cmd, keyFileFlagName) {
		return program.Usage(cmd, "--%s requires --from LOCATION or a FILE in a bucket, because other files are not encrypted", keyFileFlagName)
	}
	if destination == "" || hasSnapshotKey(cmd) {
		return nil
	}
	ctx, cancel := withExplicitTimeout(ctx, cmd)
	defer cancel()
	list, err := decodeResponse[inspect.Snapshots](c.GetLong(ctx, "/v1/scheduled-snapshots", nil))
	isBackupBucket := err == nil && list.Schedule != nil && bucketOf(list.Schedule.Location) == destination
	if isBackupBucket && len(list.Members) == 0 { // a member reports its encryption only with its listing
		err = errors.New("no member can list it")
	}
	if err != nil {
		return commandError("snapshot save", name, fmt.Errorf("cannot check whether the cluster encrypts this bucket: %w", err),
			"nothing was saved; try again, specify --"+keyFileFlagName+", or save to a local file")
	}
	encrypts := slices.ContainsFunc(list.Members, func(m inspect.BackupMember) bool { return m.Encrypted })
	if encrypts && isBackupBucket {
		return commandError("snapshot save", name, errors.New("the cluster encrypts its backup in this bucket, but no key was specified"),
			keyAdvice(cmd, replay.ErrNoKey, ""))
	}
	return nil
}

// fileEncryption describes the newest file of a lineage. Encrypted is nil if that file cannot be read, and Key is empty if no
// key opens it.
type fileEncryption struct {
	Encrypted *bool  `json:"encrypted,omitempty"`
	Key       string `json:"key,omitempty"`
}

// encryptionOf reads the header of a lineage's newest file, and also returns the result as a line of text.
func (l *backupLocation) encryptionOf(ctx context.Context, lineage *replay.Lineage) (_ fileEncryption, line string) {
	name := lineage.Newest(1)[0] // a catalog has no empty lineage
	key, err := replay.KeyOf(ctx, l.storage, name)
	result := fileEncryption{Encrypted: new(true), Key: key}
	var state string
	switch {
	case err == nil && key != "":
		state = "encrypted with key " + key
	case err == nil || errors.Is(err, replay.ErrNotEncrypted):
		result.Encrypted = new(false)
		state = "not encrypted"
	case errors.Is(err, replay.ErrNoKey):
		state = "encrypted; to identify the key, specify --" + keyFileFlagName
	case errors.Is(err, replay.ErrWrongKey):
		state = "encrypted with a key that is not in " + l.cmd.String(keyFileFlagName)
	default:
		cmdline.Warn(l.cmd, "cannot tell whether lineage %s is encrypted: %s: %v", lineage.Name, name, snapshotfile.StripPath(err))
		return fileEncryption{}, ""
	}
	return result, fmt.Sprintf("The newest file of lineage %s is %s.\n", lineage.Name, state)
}

// describeEncryption returns a line for each group of members that have the same keys.
func describeEncryption(members []inspect.BackupMember) (text string) {
	for len(members) > 0 {
		first := members[0]
		var names []string
		members = slices.DeleteFunc(slices.Clone(members), func(m inspect.BackupMember) bool {
			same := m.Encrypted == first.Encrypted && slices.Equal(m.Keys, first.Keys) && m.WrongKeys == first.WrongKeys
			if same {
				names = append(names, m.Name)
			}
			return same
		})
		state := "is not encrypted"
		switch {
		case first.WrongKeys:
			keys := cmp.Or(strings.Join(first.Keys, ", "), "none")
			state = fmt.Sprintf(`is blocked by a missing or wrong key (keys: %s); see "holdfast status"`, keys)
		case len(first.Keys) > 1:
			state = fmt.Sprintf("is encrypted with key %s (other keys: %s)", first.Keys[0], strings.Join(first.Keys[1:], ", "))
		case len(first.Keys) == 1:
			state = "is encrypted with key " + first.Keys[0]
		case first.Encrypted:
			state = "is encrypted, but the key is unknown"
		}
		text += fmt.Sprintf("On %s, the backup %s.\n", printableKey(strings.Join(names, ",")), logs.Escape(state))
	}
	return text
}

// describeFileErrors returns a line for each error, except that more than maxKeyErrors files with the same key error share a line.
func describeFileErrors(failures []error, maxKeyErrors int) (lines []string) {
	counts := map[replay.KeyError]int{}
	for _, err := range failures {
		if cause, ok := errors.AsType[replay.KeyError](err); ok {
			counts[cause]++
		}
	}
	described := map[replay.KeyError]bool{}
	for _, err := range failures {
		cause, _ := errors.AsType[replay.KeyError](err)
		switch {
		case counts[cause] <= maxKeyErrors:
			lines = append(lines, err.Error())
		case !described[cause]:
			described[cause] = true
			lines = append(lines, fmt.Sprintf("%d files with the same error, beginning with %v", counts[cause], err))
		}
	}
	return lines
}
