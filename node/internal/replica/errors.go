package replica

import (
	"fmt"

	"holdfast/node/internal/request"
)

// Errors that the methods of [Replica] return. Only ErrUnknown means that a request may have had an effect. See
// package request for details.
var (
	ErrNoLeader   = request.ErrNoLeader
	ErrBusy       = request.ErrBusy
	ErrStopped    = request.ErrStopped
	ErrNotReady   = request.ErrNotReady
	ErrUnreadable = request.ErrUnreadable
	ErrForbidden  = request.ErrForbidden
	ErrTimeout    = request.ErrTimeout
	ErrUnknown    = request.ErrUnknown
	ErrRemoved    = request.ErrRemoved
)

// errStoppedByRemoval is returned for requests to a member that has detected its own removal.
var errStoppedByRemoval = fmt.Errorf("%w (%w)", ErrStopped, ErrRemoved)
