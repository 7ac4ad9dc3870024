package schedule

import (
	"context"
	"errors"
	"slices"

	"holdfast/kernel"
	"holdfast/node/backup"
	"holdfast/node/backup/replay"
)

// This file keeps track of the old log files in a bucket. Their listing takes one billed request per thousand files, so only a
// new leader lists them, in the background. Its uploads and its pruning then keep the result up to date.

// survey is a listing of the whole log.
type survey struct {
	cancel context.CancelFunc
	done   chan struct{}
	// ranges and err are set before done is closed.
	ranges []replay.Range
	err    error
}

func (v *survey) isDone() bool {
	select {
	case <-v.done:
		return true
	default:
		return false
	}
}

// startSurvey starts a survey, after which the uploader lists the location again.
func (u *uploader) startSurvey(ctx context.Context) *survey {
	s := u.schedule
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), attemptTimeout) // it outlives the attempt
	v := &survey{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer cancel()
		v.err = s.withStorage(ctx, func(storage backup.Storage) error {
			files, err := replay.ListLineage(ctx, storage, s.lineage())
			if err != nil {
				return err
			}
			err = s.checkListing(ctx, storage, files)
			v.ranges = files.Ranges()
			return err
		})
		close(v.done)
		if v.err == nil {
			u.refresh()
		} else if !errors.Is(ctx.Err(), context.Canceled) {
			s.cfg.Log.WarnRecurring("cannot list the old log files in "+s.cfg.Location+", so the status omits them", v.err)
		}
	}()
	return v
}

func (u *uploader) stopSurvey() {
	if u.survey != nil {
		u.survey.cancel()
		u.survey = nil
	}
}

// knownRanges returns what this leader has found to be recoverable so far, and advances the survey if a listing needs one.
func (u *uploader) knownRanges(ctx context.Context, files *replay.Lineage) []replay.Range {
	switch {
	case u.surveyed || files.Unlisted == 0:
		u.surveyed = true
		u.stopSurvey()
	case u.survey == nil:
		u.survey = u.startSurvey(ctx)
	case !u.survey.isDone():
	case u.survey.err == nil:
		u.surveyed = true
		defer u.stopSurvey()
		return slices.Concat(u.survey.ranges, u.ranges)
	case !errors.Is(u.survey.err, backup.ErrTooMany): // which would only recur
		u.survey = u.startSurvey(ctx)
	}
	return u.ranges
}

// assess returns the ranges to report after a listing, and the ranges whose gaps are real. They differ until the survey has
// finished, because the old log counts as neither recoverable nor missing.
func (u *uploader) assess(ctx context.Context, files *replay.Lineage) (reported, assumed []replay.Range) {
	reported = files.RangesWith(u.knownRanges(ctx, files), kernel.LogIndex(u.schedule.firstLogged.Load()))
	if u.surveyed {
		return reported, reported
	}
	reported = slices.DeleteFunc(reported, func(r replay.Range) bool { return r.Last.Index < files.Unlisted })
	return reported, files.RangesWith([]replay.Range{{Last: replay.Point{Index: files.Unlisted}}}, 0)
}
