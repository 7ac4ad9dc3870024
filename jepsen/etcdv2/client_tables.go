package etcdv2

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
)

const (
	// tablesPath is the path prefix of the Antfly-compatible API.
	tablesPath = "/api/v1"
	// restorePause is the polling interval for the status of a restore.
	restorePause = 20 * time.Millisecond
)

// savedTables is the client's record of a table backup.
type savedTables struct {
	id, endpoint string
	index        uint64   // 0 if unknown
	tables       []string // empty if unknown
}

// tablesRequest is the body of a backup or restore request.
type tablesRequest struct {
	BackupID string   `json:"backup_id"`
	Location string   `json:"location"`
	Tables   []string `json:"table_names,omitempty"`
	Mode     string   `json:"restore_mode,omitempty"`
}

// backUp backs up the given tables, or all tables if none are given. Without a response, the outcome is unknown.
func (c *Client) backUp(id string, tables []string, limit time.Duration) jepsen.Operation {
	o := jepsen.Operation{
		Process:     c.Process,
		Member:      c.Endpoint,
		User:        c.Manager,
		Op:          jepsen.Backup,
		Key:         "/",
		Outcome:     jepsen.Unknown,
		Call:        c.Now(),
		TableBackup: jepsen.TableBackup{BackupID: id, Tables: tables},
	}
	var resp struct {
		Index  uint64 `json:"index"`
		Tables []struct {
			Name, Status string
		} `json:"tables"`
	}
	request := c.callBackupAPI("POST", "/backup", &tablesRequest{BackupID: id, Location: c.Backups, Tables: tables},
		time.Now().Add(limit), &resp)
	setBackupOutcome(&o, c, &request)
	if o.Outcome == jepsen.OK {
		o.EtcdIndex = resp.Index
		for _, t := range resp.Tables {
			if t.Status == "completed" {
				o.Saved = append(o.Saved, t.Name)
			}
		}
	}
	o.Return = c.Now()
	return o
}

// restoreTables restores tables from a backup and waits for completion. It returns one operation per table.
func (c *Client) restoreTables(from *savedTables, tables []string, mode string, limit time.Duration) []jepsen.Operation {
	ops := make([]jepsen.Operation, len(tables))
	for i, table := range tables {
		ops[i] = jepsen.Operation{
			Process:       c.Process + i*jepsen.ProcessStride,
			Member:        c.Endpoint,
			Op:            jepsen.RestoreTable,
			Key:           "/",
			User:          c.Manager,
			Outcome:       jepsen.Unknown,
			Call:          c.Now(),
			TableBackup:   jepsen.TableBackup{BackupID: from.id, Table: table, Mode: mode},
			RestoreSource: jepsen.RestoreSource{Archive: from.index},
		}
	}
	until := time.Now().Add(limit)
	var begun struct {
		JobID string `json:"job_id"`
	}
	request := c.callBackupAPI("POST", "/restore",
		&tablesRequest{BackupID: from.id, Location: c.Backups, Tables: tables, Mode: mode}, until, &begun)
	for i := range ops {
		setBackupOutcome(&ops[i], c, &request)
	}
	if request.Outcome == jepsen.OK {
		c.awaitRestore(begun.JobID, ops, until)
	}
	for i := range ops {
		ops[i].Return = c.Now()
	}
	return ops
}

// outcomeUnknown appears in API errors for requests that may still take effect.
const outcomeUnknown = "outcome unknown"

// awaitRestore polls a restore job until it finishes. The job resumes if its member restarts. If the deadline passes
// first, the outcomes remain unknown.
func (c *Client) awaitRestore(job string, ops []jepsen.Operation, until time.Time) {
	for i := range ops {
		ops[i].Outcome = jepsen.Unknown
		ops[i].Error = "the restore did not end in time"
	}
	for time.Now().Before(until) {
		var now *struct {
			JobID  string `json:"job_id"`
			Status string `json:"status"`
			Tables []struct{ Name, State, Error string }
		}
		if c.callBackupAPI("GET", "/restore", nil, until, &now).Outcome != jepsen.OK || now == nil || now.JobID != job ||
			now.Status == "running" {
			time.Sleep(restorePause)
			continue
		}
		for _, t := range now.Tables {
			i := slices.IndexFunc(ops, func(o jepsen.Operation) bool { return o.Table == t.Name })
			if i < 0 {
				continue
			}
			switch o := &ops[i]; t.State {
			case "completed":
				o.Outcome = jepsen.OK
				o.Error = ""
			case "skipped":
				o.Outcome = jepsen.Fail
				o.Error = t.State
			default:
				o.Error = t.Error
			}
		}
		return
	}
}

// callBackupAPI sends a request to the backup and restore API, and decodes a successful response into result.
func (c *Client) callBackupAPI(method, path string, body *tablesRequest, until time.Time, result any) jepsen.Operation {
	defer func(timeout time.Duration) { c.Timeout = timeout }(c.Timeout)
	c.Timeout = max(time.Until(until), 1)
	o := c.Do(context.Background(), accessRequest(jepsen.Manage, method+" "+tablesPath+path, body))
	if o.Outcome == jepsen.OK && json.Unmarshal(c.resp.Body(), result) != nil {
		o.Outcome = jepsen.Unknown
		o.Error = ErrResponse.Error()
	}
	return o
}

// setBackupOutcome sets the outcome of a backup or restore from the request that started it. An error status means
// failure unless the response reports an unknown outcome.
func setBackupOutcome(o *jepsen.Operation, c *Client, request *jepsen.Operation) {
	o.Error = request.Error
	switch {
	case request.Outcome == jepsen.OK:
		o.Outcome = jepsen.OK
	case request.Status != 0 && !strings.Contains(request.Error, outcomeUnknown), c.unreached:
		o.Outcome = jepsen.Fail
		o.Status = request.Status
	default:
		o.GaveUp = true
	}
}
