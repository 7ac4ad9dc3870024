package etcdv3

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"holdfast/jepsen/anomaly"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

// checkStatus checks the headers of all responses, and the responses of the Maintenance, Cluster and Health services.
func (c *checker) checkStatus() Result {
	res := Result{Checker: statusChecker}
	c.checkHeaders(&res)
	var hashes []*Op
	for _, o := range c.Ops {
		if o.Outcome != ok {
			continue
		}
		var problem string
		switch o.Request.Kind {
		case Hash, HashKV:
			problem = c.checkHash(o, hashes)
			hashes = append(hashes, o)
		case Status:
			problem = c.checkMemberStatus(&o.Response)
		case Alarm:
			problem = checkAlarms(o)
		case MemberList:
			problem = checkMemberList(o)
		case HealthCheck, HealthWatch:
			if (o.Response.Health == healthpb.HealthCheckResponse_SERVING) != (o.Request.Service == "") {
				problem = "exactly the service without a name is serving"
			}
		}
		if problem != "" {
			res.add(anomaly.InvalidResponse, o.Return, "%s returned %s, but %s", o, text(o.Response), problem)
		}
	}
	return res
}

// checkHeaders checks that the responses about keys and leases have complete headers with the same cluster ID, and that
// no client sees the term of a member decrease.
func (c *checker) checkHeaders(res *Result) {
	var cluster uint64
	latest := map[server]*Op{} // never iterated
	for _, o := range c.Ops {
		if o.Outcome != ok || o.Request.Kind.area() == adminArea || o.Request.Kind == Watch {
			continue
		}
		res.Checked++
		cluster = cmp.Or(cluster, o.ClusterID)
		switch earlier := latest[o.server()]; {
		case o.ClusterID == 0 || o.ClusterID != cluster || o.MemberID == 0 || o.Revision == 0 || o.Term == 0:
			res.add(anomaly.InvalidResponse, o.Return, "%s returned the header %s; expected all fields, and cluster %d",
				o, text(o.Header), cluster)
		case earlier != nil && earlier.Return < o.Call && o.Term < earlier.Term:
			res.add(anomaly.NonMonotonicRead, o.Return, "%s returned term %d, after %s had returned term %d",
				o, o.Term, earlier, earlier.Term)
		}
		latest[o.server()] = o
	}
}

// checkHash checks that a hash equals an earlier one if and only if the keys are equal. It describes the violation, or
// returns "".
func (c *checker) checkHash(o *Op, earlier []*Op) string {
	resp := &o.Response
	number := o.readRevision()
	switch {
	case o.Request.Kind == Hash:
	case resp.HashRevision != number:
		return fmt.Sprintf("it must hash revision %d", number)
	case resp.Compacted == 0, max(resp.Compacted, 0) < c.compactedBefore(o),
		resp.Compacted > 0 && !c.mayBeCompacted(resp.Compacted-1, o.Return):
		return "that is not the last compaction"
	}
	rev := c.at(number)
	for _, other := range earlier {
		otherRev := c.at(other.readRevision())
		known := rev != nil && otherRev != nil
		sameKeys := other.readRevision() == number || known && slices.Equal(rev.store, otherRev.store)
		switch sameHash := resp.Hash == other.Response.Hash; {
		case sameKeys && !sameHash:
			return fmt.Sprintf("%s returned the hash %d for the same keys", other, other.Response.Hash)
		case known && !sameKeys && sameHash:
			return fmt.Sprintf("%s returned the same hash for different keys", other)
		}
	}
	return ""
}

func (c *checker) checkMemberStatus(resp *Response) string {
	errs := strings.Join(resp.Errors, "\n")
	switch {
	case strings.Contains(errs, rpctypes.ErrNoLeader.Error()) != (resp.Leader == 0):
		return "it must report either a leader or the lack of one"
	case strings.Contains(errs, pb.AlarmType_CORRUPT.String()):
		return "no member may diverge"
	case resp.Size <= 0 || resp.SizeInUse != resp.Size:
		return "both sizes must be equal and positive"
	case c.Quota != 0 && resp.Quota != 0 && resp.Quota != c.Quota:
		return fmt.Sprintf("the quota is %d bytes", c.Quota)
	}
	return ""
}

func checkAlarms(o *Op) string {
	r := &o.Request
	selectsNoSpace := r.Action == int32(pb.AlarmRequest_GET) &&
		(r.Alarm == pb.AlarmType_NONE || r.Alarm == pb.AlarmType_NOSPACE)
	noSpace := []RaisedAlarm{{MemberID: o.MemberID, Type: pb.AlarmType_NOSPACE}}
	if o.Response.Alarms != nil && (!selectsNoSpace || !slices.Equal(o.Response.Alarms, noSpace)) {
		return "only the member's own NOSPACE alarm may be listed, and only on request"
	}
	return ""
}

func checkMemberList(o *Op) string {
	seen := map[uint64]bool{0: true}
	for _, m := range o.Response.Members {
		if seen[m.ID] || m.PeerURLs == nil {
			return "each member needs its own ID and a peer URL"
		}
		seen[m.ID] = true
	}
	if o.Request.Linearizable && o.Response.Members == nil {
		return "the cluster has members"
	}
	return ""
}
