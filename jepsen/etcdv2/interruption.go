package etcdv2

import (
	"cmp"
	"fmt"
	"time"

	"holdfast/jepsen"
)

// Interruption returns the reason why a member failed to serve a request within timeout, or ended a watch. It returns ""
// if the operation was served, or if its client misbehaved or stopped waiting earlier.
//
// The workload must use the default watch timeout, and have too little traffic for a stream to reach its size limit.
func Interruption(o *jepsen.Operation, timeout time.Duration) string {
	took := time.Duration(o.Return - o.Call)
	inBurst := (took - burstTimeout).Abs() < time.Millisecond
	expectsEvents := o.Op == jepsen.Stream || o.Op == jepsen.Watch && len(o.Events) == 0
	switch {
	case o.ErrorCode/100 == jepsen.CodeRaftInternal/100:
		return cmp.Or(o.Error, fmt.Sprint("error code ", o.ErrorCode))
	case o.ErrorCode != 0, o.Behavior != "", o.KeptConn, inBurst, o.GaveUp && took < timeout, o.Error == errNotExecuted.Error():
		return ""
	case o.Error == "" && expectsEvents && took < jepsen.DefaultWatchTimeout:
		return "the member ended the watch"
	}
	return o.Error
}
