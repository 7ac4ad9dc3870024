package etcdv3

import (
	"cmp"
	"strings"
	"time"

	"holdfast/node/load"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
)

// A short call records its load once, when it ends. A call that may run indefinitely records each message.

// countRequest records a decoded request. For a stream of requests, it runs concurrently with the call's handler.
func (c *call) countRequest(key string, bytes int) {
	if c.method.shape != bidiStream {
		c.key = key
	}
	if c.method.shape == single {
		c.usage.ReceivedBytes = float64(bytes)
		return
	}
	c.record(key, load.Usage{Requests: 1, ReceivedBytes: float64(bytes)})
}

// countResponse records a response for c.key.
func (c *call) countResponse(bytes int64) {
	if c.method.shape == single {
		c.usage.SentBytes = float64(bytes)
		return
	}
	c.record(c.key, load.Usage{SentBytes: float64(bytes)})
}

// countEnd records the end of the call. took is 0 for a long-running call.
func (c *call) countEnd(code codes.Code, took time.Duration) {
	if c.method.shape != single {
		if code != codes.OK && code != codes.Canceled { // clients end their streams by canceling them
			c.record(c.key, load.Usage{Errors: 1})
		}
		return
	}
	c.usage.Requests = 1
	c.usage.Seconds = took.Seconds()
	if code != codes.OK {
		c.usage.Errors = 1
	}
	c.record(c.key, c.usage)
}

func (c *call) record(key string, usage load.Usage) {
	if c.member == nil { // the calls of a client agent are recorded by the member that serves them
		return
	}
	n := c.server.node
	n.Meter().Record(&load.Activity{
		Client:    n.MeteredClient(c.caller, c.grant.User()),
		Operation: c.method.Name[strings.LastIndexByte(c.method.Name, '/')+1:],
		Prefix:    load.PrefixOf(key),
	}, usage)
}

// firstKey returns the key that a request is attributed to, or "" if it has none.
func firstKey(request any) string {
	switch r := request.(type) {
	case *pb.RangeRequest:
		return sharedString(r.GetKey())
	case *pb.PutRequest:
		return sharedString(r.GetKey())
	case *pb.DeleteRangeRequest:
		return sharedString(r.GetKey())
	case *pb.WatchRequest:
		return sharedString(r.GetCreateRequest().GetKey())
	case *pb.RequestOp:
		return cmp.Or(firstKey(r.GetRequestRange()), firstKey(r.GetRequestPut()),
			firstKey(r.GetRequestDeleteRange()), firstKey(r.GetRequestTxn()))
	case *pb.TxnRequest:
		if len(r.GetCompare()) > 0 {
			return sharedString(r.Compare[0].Key)
		}
		if len(r.GetSuccess()) > 0 {
			return firstKey(r.Success[0])
		}
	}
	return ""
}
