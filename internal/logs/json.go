package logs

import (
	"encoding/json"
	"fmt"
	"io"
	"path"
	"runtime"
	"strings"
)

// jsonTimeFormat is the format of etcd's timestamps.
const jsonTimeFormat = "2006-01-02T15:04:05.000000Z0700"

// jsonEntry is a log entry with the field names of etcd's log, so that the same log pipelines can read it.
type jsonEntry struct {
	Level   json.RawMessage `json:"level"`
	Time    json.RawMessage `json:"ts,omitempty"`
	Module  json.RawMessage `json:"logger,omitempty"`
	Caller  string          `json:"caller"`
	Message json.RawMessage `json:"msg"`
	// Fields holds the attributes of Raft's debug messages.
	Fields map[string]json.RawMessage `json:"fields,omitempty"`
}

// jsonWriter converts each of hclog's JSON entries, whose field names are not configurable, to a jsonEntry.
type jsonWriter struct{ to io.Writer }

// Write implements io.Writer.
func (w jsonWriter) Write(line []byte) (int, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(line, &fields); err != nil {
		return 0, err
	}
	take := func(name string) json.RawMessage {
		defer delete(fields, name)
		return fields[name]
	}
	encoder := json.NewEncoder(w.to)
	encoder.SetEscapeHTML(false)
	return len(line), encoder.Encode(jsonEntry{
		Level:   take("@level"),
		Time:    take("@timestamp"),
		Module:  take("@module"),
		Caller:  callerPosition(),
		Message: take("@message"),
		Fields:  fields,
	})
}

// callerPosition returns the directory, file and line of the innermost caller outside this package and hclog.
func callerPosition() string {
	const maxDepth = 16
	var callers [maxDepth]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers[:])])
	for {
		frame, more := frames.Next()
		isLogger := strings.HasPrefix(frame.Function, "holdfast/internal/logs.") ||
			strings.HasPrefix(frame.Function, "github.com/hashicorp/go-hclog.")
		if !isLogger || !more {
			return fmt.Sprintf("%s/%s:%d", path.Base(path.Dir(frame.File)), path.Base(frame.File), frame.Line)
		}
	}
}
