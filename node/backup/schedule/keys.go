package schedule

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"holdfast/kernel"
	"holdfast/node/backup"
	"holdfast/node/backup/replay"
)

// ErrKeys means that this member's keys are missing, unreadable or wrong for the location. Its text is the remedy.
var ErrKeys = errors.New("correct this member's --snapshot-key-file")

// keys returns the current keys, which are zero without encryption. The error wraps ErrKeys.
func (s *Schedule) keys() (replay.Keys, error) {
	if s.cfg.Keys != nil {
		keys, err := s.cfg.Keys()
		if err != nil {
			return keys, fmt.Errorf("%w; %w", err, ErrKeys)
		}
		return keys, nil
	}
	// The files cannot show that the location needs no key, because anyone who can write to it could have replaced them.
	// This member's own settings may be from before its restart.
	self := s.replica.Status().ID
	members, _, published := s.replica.Cluster()
	for _, member := range members {
		encrypts := func(m kernel.MemberSettings) bool {
			return m.ID == member.ID && m.SnapshotEncrypted && m.SnapshotLocation == s.cfg.PublishedLocation()
		}
		if member.ID != self && slices.ContainsFunc(published, encrypts) {
			return replay.Keys{}, fmt.Errorf("member %s encrypts the backup, but no key was specified; %w, or that member's", member.Name, ErrKeys)
		}
	}
	return replay.Keys{}, nil
}

// checkKeys checks that this member's keys match the files. If they do not, the error wraps ErrKeys.
func (s *Schedule) checkKeys(ctx context.Context, storage backup.Storage, files *replay.Lineage) error {
	if _, err := s.keys(); err != nil {
		return err
	}
	return s.explainKeys(replay.CheckKeys(ctx, storage, files))
}

// explainKeys wraps a [replay.KeyError] in ErrKeys, and adds the name of the key file. It returns any other error unchanged.
func (s *Schedule) explainKeys(err error) error {
	if !errors.As(err, new(replay.KeyError)) {
		return err
	}
	file := ""
	if keys, _ := s.keys(); keys.Path() != "" { // an error of the file is reported at the next attempt
		file = " (" + keys.Path() + ")"
	}
	return fmt.Errorf("%w; %w%s, or use a new --snapshot-location to start over with this setting", err, ErrKeys, file)
}
