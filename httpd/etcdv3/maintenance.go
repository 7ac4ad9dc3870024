package etcdv3

import (
	"bufio"
	"cmp"
	"hash/crc32"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"holdfast/httpd"
	"holdfast/kernel/mvcc"
	"holdfast/node"
)

// fullPercent is the share of the quota at which the NOSPACE alarm begins. A store rarely reaches its quota exactly,
// because the write that would exceed it is rejected.
const fullPercent = 99

// serveStatus reports the member's status. There is no fragmentation, so DbSize and DbSizeInUse are both the size that
// counts against the quota.
func serveStatus(c *call, _ *pb.StatusRequest) error {
	raftStatus := c.member.Status()
	usage := c.member.Usage()
	_, clusterVersion := c.member.Members()
	size := max(usage.Size, 1) // etcdctl divides by it
	response := &pb.StatusResponse{
		Header:           c.currentHeader(),
		Version:          node.EtcdVersion,
		StorageVersion:   clusterVersion,
		Leader:           raftStatus.LeaderID,
		RaftTerm:         raftStatus.Term,
		RaftIndex:        uint64(raftStatus.Commit),
		RaftAppliedIndex: uint64(raftStatus.Applied),
		IsLearner:        c.member.IsLearner(),
		DbSize:           size,
		DbSizeInUse:      size,
		DbSizeQuota:      usage.Quota,
		DowngradeInfo:    new(pb.DowngradeInfo),
	}
	if raftStatus.LeaderID == 0 {
		response.Errors = []string{rpctypes.ErrNoLeader.Error()}
	}
	for _, alarm := range c.alarms() {
		response.Errors = append(response.Errors, alarm.String())
	}
	return c.sendProto(response)
}

// alarms returns this member's alarms. They describe its current state, and end together with their cause.
func (c *call) alarms() (list []*pb.AlarmMember) {
	usage := c.member.Usage()
	nearlyFull := usage.Quota > 0 && usage.Size*100 >= usage.Quota*fullPercent
	if nearlyFull {
		list = append(list, &pb.AlarmMember{MemberID: c.member.ID(), Alarm: pb.AlarmType_NOSPACE})
	}
	if c.member.Status().Diverged {
		list = append(list, &pb.AlarmMember{MemberID: c.member.ID(), Alarm: pb.AlarmType_CORRUPT})
	}
	return list
}

// serveAlarm lists the alarms. The other actions require the root role: raising an alarm is not supported, and
// disarming one has no effect, because alarms block nothing.
func serveAlarm(c *call, r *pb.AlarmRequest) error {
	if r.Action == pb.AlarmRequest_GET {
		alarms := slices.DeleteFunc(c.alarms(), func(a *pb.AlarmMember) bool {
			return r.Alarm != pb.AlarmType_NONE && a.Alarm != r.Alarm
		})
		return c.sendProto(&pb.AlarmResponse{Header: c.currentHeader(), Alarms: alarms})
	}
	if err := c.requireRoot(); err != nil {
		return err
	}
	if r.Action == pb.AlarmRequest_ACTIVATE {
		return status.Error(codes.Unimplemented,
			"holdfast derives alarms from the state of the store, so they cannot be raised; see docs/getting-started/from-etcd.md")
	}
	return c.send(c.newResponse(c.member.Revision()))
}

// serveDefragment is a no-op, because there is no database file.
func serveDefragment(c *call, _ *pb.DefragmentRequest) error { return c.send(new(message)) }

func serveDowngrade(*call, *pb.DowngradeRequest) error {
	return status.Error(codes.Unimplemented,
		"holdfast cannot be downgraded to an earlier version of etcd's API; see docs/getting-started/from-etcd.md")
}

func serveHash(c *call, _ *pb.HashRequest) error {
	hash, revision, err := c.hashKeys(0)
	if err != nil {
		return err
	}
	return c.sendProto(&pb.HashResponse{Header: c.header(revision), Hash: hash})
}

// serveHashKV responds with a checksum of the keys as of the requested revision, or as of the current one if the
// request has none.
func serveHashKV(c *call, r *pb.HashKVRequest) error {
	hash, revision, err := c.hashKeys(r.Revision)
	if err != nil {
		return err
	}
	compacted := cmp.Or(c.member.Applied().V3.Keys.History().Compacted, -1) // -1 in etcd before the first compaction
	return c.sendProto(&pb.HashKVResponse{
		Header:          c.header(revision),
		Hash:            hash,
		CompactRevision: compacted,
		HashRevision:    cmp.Or(max(r.Revision, 0), revision),
	})
}

// hashKeys returns a checksum of this member's keys as of a revision, and its current revision. Checksums are equal
// among members, but differ from etcd's.
func (c *call) hashKeys(at int64) (sum uint32, revision int64, _ error) {
	const serializable = true
	revision, page, err := c.read(&mvcc.Range{Span: mvcc.All, Revision: at}, serializable)
	if err != nil {
		return 0, 0, err
	}
	table := crc32.MakeTable(crc32.Castagnoli)
	sum = 1                 // the JSON gateway would omit a checksum of 0 for an empty store
	encoded := new(message) // reused to encode each key-value pair
	for _, kv := range page.KVs {
		currentField.add(encoded, kv)
		sum = crc32.Update(sum, table, encoded.tail)
		encoded.tail = encoded.tail[:0]
	}
	return sum, revision, nil
}

// serveMoveLeader transfers the leadership to another voter. As in etcd, only the leader accepts the request.
func serveMoveLeader(c *call, r *pb.MoveLeaderRequest) error {
	leaderID, _ := c.member.Leader()
	if leaderID != c.member.ID() {
		return rpctypes.ErrGRPCNotLeader
	}
	if !c.isVoter(r.TargetID) {
		return rpctypes.ErrGRPCBadLeaderTransferee
	}
	if r.TargetID != leaderID {
		if err := c.member.TransferLeadership(r.TargetID); err != nil {
			return err
		}
	}
	return c.send(new(message))
}

// serveSnapshot sends the file that Config.WriteSnapshot writes. The responses do not report the remaining bytes. It needs
// no quorum, because etcd's recovery procedure begins with a snapshot of a surviving member.
func serveSnapshot(c *call, _ *pb.SnapshotRequest) error {
	if c.server.cfg.WriteSnapshot == nil {
		return status.Error(codes.Unimplemented, "this server cannot write etcd snapshots; use GET /v1/snapshot")
	}
	since := c.member.Sync(c.ctx)
	snapshot, err := c.member.Snapshot(c.caller, since)
	if err != nil {
		return err
	}
	defer snapshot.Close()
	defer c.holdState()()
	timeout := time.AfterFunc(httpd.StreamedResponseTimeout, func() { _ = c.conn.Close() })
	defer timeout.Stop()
	_, clusterVersion := c.member.Members()
	blobs := &blobWriter{call: c, version: clusterVersion}
	out := bufio.NewWriterSize(blobs, pieceBytes)
	if err := cmp.Or(c.server.cfg.WriteSnapshot(c.ctx, out, snapshot), out.Flush()); err != nil {
		return cmp.Or(blobs.err, err) // a failed send has the better status
	}
	return nil
}

// blobWriter sends each write as SnapshotResponses of at most pieceBytes, because clients limit the size of a message.
type blobWriter struct {
	call    *call
	version string
	err     error
}

// Write implements io.Writer.
func (w *blobWriter) Write(p []byte) (int, error) {
	sent := 0
	for blob := range slices.Chunk(p, pieceBytes) {
		select {
		case <-w.call.conn.Stopping():
			w.err = node.ErrStopped
		default:
			w.err = w.call.sendProto(&pb.SnapshotResponse{Blob: blob, Version: w.version})
		}
		if w.err != nil {
			return sent, w.err
		}
		sent += len(blob)
	}
	return sent, nil
}
