package inspect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/httpd"
	"holdfast/internal/render"
	"holdfast/node"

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
	// Warnings describes the members whose snapshots are missing from the list.
	Warnings []string `json:"warnings,omitempty"`
}

// Schedule holds the settings for scheduled snapshots.
type Schedule struct {
	Location       string `json:"location"`
	IntervalMillis int64  `json:"interval_ms"`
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
		Slow:  (*fasthttp.RequestCtx).IsPost,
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
	response := Snapshots{Lineage: lineages[len(lineages)-1], Snapshots: []Snapshot{}}
	if cfg := h.node.SnapshotSchedule(); cfg.Location != "" {
		response.Schedule = &Schedule{Location: cfg.Location, IntervalMillis: cfg.Interval.Milliseconds(), Retain: cfg.Retain}
	}
	saved, failures := r.Member.SavedSnapshots(context.Background(), node.SnapshotFilter{WithBeforeRestore: true})
	for _, s := range saved {
		response.Snapshots = append(response.Snapshots, snapshotOf(s))
	}
	for _, err := range failures {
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

// snapshotAdvice explains how to restore keys from the newest snapshot that is not later than a moment. flags select the
// keys. Only the root role may receive the result.
func snapshotAdvice(ctx context.Context, m *node.Member, flags string, to moment) string {
	// Another cluster may share the location, and its data must not be suggested.
	filter := node.SnapshotFilter{MaxTime: to.time, MaxRevision: to.revision, Lineages: m.SnapshotLineages()}
	saved, failures := m.SavedSnapshots(ctx, filter)
	var text strings.Builder
	for _, err := range failures {
		fmt.Fprintf(&text, "%v; ", err)
	}
	command := "holdfast import --v3 " + flags
	if len(saved) == 0 {
		fmt.Fprintf(&text, `no scheduled snapshot from that point or earlier was found for this cluster; if you have another snapshot (see "holdfast snapshot list"), run: %s FILE`, command)
		return text.String()
	}
	if !to.time.IsZero() && !slices.IsSortedFunc(saved, func(a, b node.SavedSnapshot) int { return a.Time.Compare(b.Time) }) {
		text.WriteString(`the times of the snapshots are out of order because a clock was wrong, so choose one by its revision in "holdfast snapshot list"; `)
		fmt.Fprintf(&text, "then run: %s FILE", command)
		return text.String()
	}

	newest := saved[len(saved)-1]
	where := "on the machine of member " + strings.Join(newest.Members, " or ") + ", as a user who can read the file"
	if newest.InBucket {
		where = "with the bucket's credentials and endpoint in your AWS settings"
	}
	fmt.Fprintf(&text, "the newest snapshot up to that point has revision %d, from %s; ",
		newest.Revision, newest.Time.Format(time.RFC3339))
	fmt.Fprintf(&text, "to preview and restore its versions of these keys, whoever changed them since (keys created later are kept), run this %s: %s %s",
		where, command, render.ShellWord(newest.File))
	return text.String()
}
