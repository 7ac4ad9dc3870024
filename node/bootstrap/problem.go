package bootstrap

import (
	"errors"
	"fmt"
	"maps"
	"strings"

	"holdfast/node/internal/datadir"
)

// Code is a Redis Enterprise bootstrap error code.
type Code string

// Error codes. If a code concerns a resource or setting, the problem's details identify it.
const (
	ConfigError    Code = "config_error"
	ConnectError   Code = "connect_error"
	AccessDenied   Code = "access_denied"
	InvalidLicense Code = "invalid_license"
	RepairRequired Code = "repair_required"
	NoMemory       Code = "insufficient_node_memory"
	NoFlash        Code = "insufficient_node_flash"
	TimeNotSync    Code = "time_not_sync"
	RackIDRequired Code = "rack_id_required"
	SocketMismatch Code = "socket_directory_mismatch"
	ConfigMismatch Code = "node_config_mismatch"
	PathFailed     Code = "path_error"
	InternalError  Code = "internal_error"
)

// Problem describes a bootstrap failure.
type Problem struct {
	Code Code
	// Details holds code-specific fields. It always includes "message", which describes the problem and how to fix it.
	Details map[string]any
}

// Error implements error.
func (p *Problem) Error() string { return fmt.Sprintf("%s: %v", p.Code, p.Details["message"]) }

// NewProblem returns a problem with a formatted message and further details, which may be nil.
func NewProblem(code Code, details map[string]any, format string, args ...any) *Problem {
	all := map[string]any{"message": strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", "; ")}
	maps.Copy(all, details)
	return &Problem{Code: code, Details: all}
}

// FieldProblem returns a ConfigError problem for a request field.
func FieldProblem(field, format string, args ...any) *Problem {
	return NewProblem(ConfigError, map[string]any{"field": field}, "%s: %s", field, fmt.Sprintf(format, args...))
}

// problemOf converts err to a Problem. It returns nil if err is nil.
func problemOf(err error) *Problem {
	var problem *Problem
	var pathErr *datadir.PathError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &problem):
		return problem
	case errors.As(err, &pathErr):
		return NewProblem(PathFailed, map[string]any{"path": pathErr.Path, "reason": pathErr.Reason}, "%v", pathErr)
	}
	return NewProblem(InternalError, nil, "%v; see this node's log for details", err)
}
