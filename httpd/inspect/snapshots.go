package inspect

import (
	"errors"
	"time"

	"holdfast/httpd"
	"holdfast/node"
	"holdfast/node/backup/replay"
	"holdfast/node/health"

	"github.com/valyala/fasthttp"
)

// Snapshots is the response of GET /v1/scheduled-snapshots.
type Snapshots struct {
	// Schedule is the responding member's schedule, or nil if it has none.
	Schedule *Schedule `json:"schedule,omitempty"`
	// Lineage is the cluster's current lineage, abbreviated as in a Snapshot.
	Lineage string `json:"lineage"`
	// Snapshots holds the snapshots of all members and lineages, oldest first. The current lineage comes last.
	Snapshots []Snapshot `json:"snapshots"`
	// Lineages describes what can be recovered from each location. The current lineage comes last.
	Lineages []Lineage `json:"lineages"`
	// Members describes the members that have listed their location, sorted by name.
	Members []BackupMember `json:"members,omitempty"`
	// Warnings describes the members whose snapshots are missing from the list. Failed is set if the list therefore shows
	// nothing about the backup, not even that it is empty.
	Warnings []string `json:"warnings,omitempty"`
	Failed   bool     `json:"failed,omitempty"`
}

// BackupMember is the JSON form of [node.BackupMember].
type BackupMember struct {
	Name      string   `json:"name"`
	Encrypted bool     `json:"encrypted"`
	Keys      []string `json:"keys,omitempty"`
	WrongKeys bool     `json:"wrong_keys,omitempty"`
}

// Lineage describes what can be recovered from the files of one lineage in one location.
type Lineage struct {
	health.Backup
	// Location is a URL, or an absolute path on the machines of Members.
	Location string `json:"location"`
}

// Schedule holds the settings for scheduled snapshots.
type Schedule struct {
	Location       string `json:"location"`
	IntervalMillis int64  `json:"interval_ms"`
	// LogIntervalMillis is the time between uploads of the log, or 0 if they are off.
	LogIntervalMillis int64 `json:"log_interval_ms"`
	// Retain is the number of snapshots to keep. 0 keeps all.
	Retain int `json:"retain"`
}

// Snapshot is a snapshot in the location for scheduled snapshots, and the response of POST /v1/scheduled-snapshots.
type Snapshot struct {
	// File is a URL in a bucket, or an absolute path on the machines of Members.
	File    string   `json:"file"`
	Members []string `json:"members,omitempty"`
	// Lineage identifies the cluster that saved the snapshot. It changes with a recovery or an offline restore.
	Lineage string `json:"lineage"`
	// Time is when the state was copied, and Revision is its v3 revision.
	Time     time.Time `json:"time"`
	Revision int64     `json:"revision,string"`
	Bytes    int64     `json:"bytes"`
}

func snapshotOf(saved node.SavedSnapshot) Snapshot {
	s := Snapshot{File: saved.File, Lineage: saved.Lineage, Time: saved.Time, Revision: saved.Revision, Bytes: saved.Bytes}
	if !saved.InBucket {
		s.Members = saved.Members
	}
	return s
}

func (h *handler) snapshotsRoute() httpd.Route {
	return httpd.Route{
		Path:  "/v1/scheduled-snapshots",
		Read:  node.Root,
		Write: node.Root,
		Slow:  func(*fasthttp.RequestCtx) bool { return true },
		Error: httpd.SendMessage,
		Serve: h.serveSnapshots,
	}
}

func (h *handler) serveSnapshots(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !httpd.Allows(ctx, "GET", "HEAD", "POST") {
		return
	}
	ctx.Response.Header.Set(fasthttp.HeaderCacheControl, "no-store")
	p := httpd.ParametersOf(ctx.QueryArgs())
	beforeRestore := ctx.IsPost() && p.Flag("before_restore")
	if err := p.End(); err != nil {
		httpd.SendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
		return
	}
	if ctx.IsPost() {
		takeSnapshot(ctx, r, beforeRestore)
	} else {
		h.listSnapshots(ctx, r)
	}
}

func (h *handler) listSnapshots(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !r.AwaitTurn(ctx, h.snapshotLists) {
		return
	}
	defer h.snapshotLists.Release()
	lineages := r.Member.SnapshotLineages()
	response := Snapshots{Lineage: lineages[len(lineages)-1], Snapshots: []Snapshot{}, Lineages: []Lineage{}}
	if cfg := h.node.SnapshotSchedule(); cfg.Location != "" {
		response.Schedule = &Schedule{
			Location:          cfg.Location,
			IntervalMillis:    cfg.Interval.Milliseconds(),
			LogIntervalMillis: cfg.LogInterval.Milliseconds(),
			Retain:            cfg.Retain,
		}
	}
	work, stop := r.Context(ctx)
	defer stop()
	saved := r.Member.ListSaved(work, replay.Target{})
	for _, l := range saved.Lineages {
		response.Lineages = append(response.Lineages, Lineage{Backup: l.Backup, Location: l.Location})
	}
	for _, s := range saved.Snapshots {
		response.Snapshots = append(response.Snapshots, snapshotOf(s))
	}
	for _, m := range saved.Members {
		response.Members = append(response.Members, BackupMember(m))
	}
	response.Failed = saved.Failed
	for _, err := range saved.Failures {
		response.Warnings = append(response.Warnings, err.Error())
	}
	httpd.SendJSON(ctx, fasthttp.StatusOK, response)
}

func takeSnapshot(ctx *fasthttp.RequestCtx, r *httpd.Request, beforeRestore bool) {
	work, stop := r.Context(ctx)
	defer stop()
	saved, err := r.Member.SaveSnapshot(work, beforeRestore)
	switch {
	case errors.Is(err, node.ErrNoSchedule):
		httpd.SendMessage(ctx, fasthttp.StatusConflict, err.Error())
	case errors.Is(err, node.ErrSnapshotKeys), errors.Is(err, node.ErrLocationAhead):
		httpd.SendMessage(ctx, fasthttp.StatusFailedDependency, err.Error()) // includes its own advice
	case errors.Is(err, node.ErrNoSpace):
		httpd.SendMessage(ctx, fasthttp.StatusInsufficientStorage, err.Error()) // includes its own advice
	case errors.Is(err, node.ErrNotSaved) && node.Temporary(err) == nil:
		httpd.SendMessage(ctx, fasthttp.StatusInsufficientStorage, err.Error()+"; check that the member can write to its --snapshot-location")
	case err != nil:
		sendFailure(ctx, r, err)
	default:
		httpd.SendJSON(ctx, fasthttp.StatusOK, snapshotOf(saved))
	}
}
