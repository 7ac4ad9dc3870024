package jepsen

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/valyala/fasthttp"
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
func (c *Client) backUp(id string, tables []string, limit time.Duration) Operation {
	o := Operation{Process: c.Process, Member: c.Endpoint, User: c.Manager, Op: Backup, Key: "/", BackupID: id, Tables: tables, Outcome: Unknown, Call: c.Now()}
	var answer struct {
		Index  uint64 `json:"index"`
		Tables []struct {
			Name, Status string
		} `json:"tables"`
	}
	err := c.ask("POST", "/backup", &tablesRequest{BackupID: id, Location: c.Backups, Tables: tables}, time.Now().Add(limit), &answer)
	if o.asked(c, err); o.Outcome == OK {
		o.EtcdIndex = answer.Index
		for _, t := range answer.Tables {
			if t.Status == "completed" {
				o.Saved = append(o.Saved, t.Name)
			}
		}
	}
	o.Return = c.Now()
	return o
}

// restoreTables restores tables from a backup and waits for completion. It returns one operation per table.
func (c *Client) restoreTables(from *savedTables, tables []string, mode string, limit time.Duration) []Operation {
	ops := make([]Operation, len(tables))
	for i, table := range tables {
		ops[i] = Operation{
			Process: c.Process + i*Places, Member: c.Endpoint, Op: RestoreTable, Key: "/", BackupID: from.id, Table: table, Mode: mode,
			User: c.Manager, Archive: from.index, Outcome: Unknown, Call: c.Now(),
		}
	}
	until := time.Now().Add(limit)
	var begun struct {
		JobID string `json:"job_id"`
	}
	err := c.ask("POST", "/restore", &tablesRequest{from.id, c.Backups, tables, mode}, until, &begun)
	for i := range ops {
		ops[i].asked(c, err)
	}
	if err == nil {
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
func (c *Client) awaitRestore(job string, ops []Operation, until time.Time) {
	for i := range ops {
		ops[i].Outcome, ops[i].Error = Unknown, "the restore did not end in time"
	}
	for time.Now().Before(until) {
		var now *struct {
			JobID  string `json:"job_id"`
			Status string `json:"status"`
			Tables []struct{ Name, State, Error string }
		}
		err := c.ask("GET", "/restore", nil, until, &now)
		if err != nil || now == nil || now.JobID != job || now.Status == "running" {
			time.Sleep(restorePause)
			continue
		}
		for _, t := range now.Tables {
			i := slices.IndexFunc(ops, func(o Operation) bool { return o.Table == t.Name })
			if i < 0 {
				continue
			}
			switch o := &ops[i]; t.State {
			case "completed":
				o.Outcome, o.Error = OK, ""
			case "skipped":
				o.Outcome, o.Error = Fail, t.State
			default:
				o.Error = t.Error
			}
		}
		return
	}
}

// tablesError is an error response from the backup and restore API.
type tablesError struct {
	status int
	why    string
}

// Error returns the status and body of the response.
func (r *tablesError) Error() string { return fmt.Sprintf("status %d: %s", r.status, r.why) }

// ask sends a request to the backup and restore API and decodes the response into answer. For an error status, it
// returns a *tablesError.
func (c *Client) ask(method, path string, body *tablesRequest, until time.Time, answer any) error {
	var content []byte
	if body != nil {
		var err error
		if content, err = json.Marshal(body); err != nil {
			return err
		}
	}
	c.unreached = false
	l, err := c.reach(context.Background(), until)
	if err != nil {
		c.unreached = true
		return err
	}
	release := l.setDeadline(context.Background(), until)
	l.reading = Conduct("").reading(nil)
	c.out = fmt.Appendf(c.out[:0], "%s %s%s HTTP/1.1\r\nHost: member", method, tablesPath, path)
	c.appendAuthorization(c.Manager)
	c.out = fmt.Appendf(c.out, "\r\nContent-Length: %d\r\n\r\n%s", len(content), content)
	c.resp.StreamBody, c.resp.SkipBody = false, false
	if _, err = l.conn.Write(c.out); err == nil {
		err = c.resp.ReadLimitBody(l.reader, maxResponseBytes)
	}
	l.used = true
	if !release() || err != nil || c.resp.ConnectionClose() {
		c.drop(l)
	}
	switch status := c.resp.StatusCode(); {
	case err != nil:
		return err
	case status >= fasthttp.StatusBadRequest:
		return &tablesError{status, string(c.resp.Body())}
	case answer != nil:
		return json.Unmarshal(c.resp.Body(), answer)
	}
	return nil
}
