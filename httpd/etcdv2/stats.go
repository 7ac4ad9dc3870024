package etcdv2

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/node"
	"holdfast/transport/raftrpc"
)

// serveStats returns a handler for a path under /v2/stats. If collect returns false, as it does for /v2/stats/leader on
// a follower, the response has status 403.
func serveStats(collect func(*node.Member) (stats any, ok bool)) httpd.Handler {
	return func(ctx *fasthttp.RequestCtx, r *httpd.Request) {
		if !httpd.Allows(ctx, "GET") {
			return
		}
		stats, ok := collect(r.Member)
		if !ok {
			sendMessage(ctx, fasthttp.StatusForbidden, "not current leader")
			return
		}
		body, err := json.Marshal(stats)
		if err != nil {
			sendMessage(ctx, fasthttp.StatusInternalServerError, err.Error())
			return
		}
		ctx.Response.Header.SetContentType(httpd.TypeJSON)
		ctx.Response.SetBody(body)
	}
}

// storeStats returns the counters of this member's store since its start.
func (h *handler) storeStats(m *node.Member) (any, bool) {
	writes, watchers := m.StoreStats()
	reads := h.node.Stats()
	return struct {
		GetsSuccess             uint64 `json:"getsSuccess"`
		GetsFail                uint64 `json:"getsFail"`
		SetsSuccess             uint64 `json:"setsSuccess"`
		SetsFail                uint64 `json:"setsFail"`
		DeleteSuccess           uint64 `json:"deleteSuccess"`
		DeleteFail              uint64 `json:"deleteFail"`
		UpdateSuccess           uint64 `json:"updateSuccess"`
		UpdateFail              uint64 `json:"updateFail"`
		CreateSuccess           uint64 `json:"createSuccess"`
		CreateFail              uint64 `json:"createFail"`
		CompareAndSwapSuccess   uint64 `json:"compareAndSwapSuccess"`
		CompareAndSwapFail      uint64 `json:"compareAndSwapFail"`
		CompareAndDeleteSuccess uint64 `json:"compareAndDeleteSuccess"`
		CompareAndDeleteFail    uint64 `json:"compareAndDeleteFail"`
		ExpireCount             uint64 `json:"expireCount"`
		Watchers                int    `json:"watchers"`
	}{
		GetsSuccess:             reads.ReadsSuccess,
		GetsFail:                reads.ReadsFail,
		SetsSuccess:             writes.Sets.Success,
		SetsFail:                writes.Sets.Fail,
		DeleteSuccess:           writes.Deletes.Success,
		DeleteFail:              writes.Deletes.Fail,
		UpdateSuccess:           writes.Updates.Success,
		UpdateFail:              writes.Updates.Fail,
		CreateSuccess:           writes.Creates.Success,
		CreateFail:              writes.Creates.Fail,
		CompareAndSwapSuccess:   writes.Swaps.Success,
		CompareAndSwapFail:      writes.Swaps.Fail,
		CompareAndDeleteSuccess: writes.CompareDeletes.Success,
		CompareAndDeleteFail:    writes.CompareDeletes.Fail,
		ExpireCount:             writes.Expired,
		Watchers:                watchers,
	}, true
}

type leaderInfo struct {
	Leader    string    `json:"leader"`
	Uptime    string    `json:"uptime"`
	StartTime time.Time `json:"startTime"`
}

// selfStats returns the counters of this member. As in etcd, rates are omitted while they are zero.
func selfStats(m *node.Member) (any, bool) {
	status := m.Status()
	transportStats, _ := m.TransportStats()
	leader := leaderInfo{Leader: strconv.FormatUint(status.LeaderID, 16), StartTime: status.LeaderSince.UTC()}
	if status.LeaderID != 0 {
		leader.Uptime = time.Since(status.LeaderSince).String()
	}
	appends := transportStats.Traffic[raftrpc.ClassAppend]
	return struct {
		Name              string     `json:"name"`
		ID                string     `json:"id"`
		State             string     `json:"state"`
		StartTime         time.Time  `json:"startTime"`
		LeaderInfo        leaderInfo `json:"leaderInfo"`
		RecvAppendCount   uint64     `json:"recvAppendRequestCnt"`
		RecvPkgRate       float64    `json:"recvPkgRate,omitempty"`
		RecvBandwidthRate float64    `json:"recvBandwidthRate,omitempty"`
		SendAppendCount   uint64     `json:"sendAppendRequestCnt"`
		SendPkgRate       float64    `json:"sendPkgRate,omitempty"`
		SendBandwidthRate float64    `json:"sendBandwidthRate,omitempty"`
	}{
		Name:              status.Name,
		ID:                strconv.FormatUint(status.ID, 16),
		State:             stateName(status.State),
		StartTime:         status.Started.UTC(),
		LeaderInfo:        leader,
		RecvAppendCount:   appends.ReceivedRequests,
		RecvPkgRate:       transportStats.RecvAppend.RequestsPerSecond,
		RecvBandwidthRate: transportStats.RecvAppend.BytesPerSecond,
		SendAppendCount:   appends.SentRequests,
		SendPkgRate:       transportStats.SendAppend.RequestsPerSecond,
		SendBandwidthRate: transportStats.SendAppend.BytesPerSecond,
	}, true
}

// stateName returns etcd's name for a Raft state: StateLeader, StateFollower, ...
func stateName(state string) string {
	if state == "" {
		return "State"
	}
	return "State" + strings.ToUpper(state[:1]) + state[1:]
}

// followerStats are a leader's counters for one follower. Latencies are in milliseconds.
type followerStats struct {
	Latency struct {
		Current           float64 `json:"current"`
		Average           float64 `json:"average"`
		StandardDeviation float64 `json:"standardDeviation"`
		Minimum           float64 `json:"minimum"`
		Maximum           float64 `json:"maximum"`
	} `json:"latency"`
	Counts struct {
		Fail    uint64 `json:"fail"`
		Success uint64 `json:"success"`
	} `json:"counts"`
}

// leaderStats returns the per-follower counters. It returns false if this member is not the leader.
func leaderStats(m *node.Member) (any, bool) {
	status := m.Status()
	if status.State != "leader" {
		return nil, false
	}
	followers := map[string]followerStats{} // json.Marshal sorts them
	_, peers := m.TransportStats()
	for _, peer := range peers {
		var follower followerStats
		const millisPerSecond = 1000
		follower.Latency.Current = peer.Latency.Current * millisPerSecond
		follower.Latency.Average = peer.Latency.Average * millisPerSecond
		follower.Latency.StandardDeviation = peer.Latency.StandardDeviation * millisPerSecond
		follower.Latency.Minimum = peer.Latency.Minimum * millisPerSecond
		follower.Latency.Maximum = peer.Latency.Maximum * millisPerSecond
		follower.Counts.Fail = peer.Fail
		follower.Counts.Success = peer.Success
		followers[string(peer.ID)] = follower
	}
	return struct {
		Leader    string                   `json:"leader"`
		Followers map[string]followerStats `json:"followers"`
	}{Leader: strconv.FormatUint(status.ID, 16), Followers: followers}, true
}
