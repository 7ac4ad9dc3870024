package access

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"holdfast/jepsen/figures"
	"holdfast/jepsen/process"
)

// Config describes a run.
type Config struct {
	Program process.Program
	// Dir is the directory for data and logs.
	Dir string
	// Out gets a line for each row.
	Out io.Writer
}

// runTime limits a run.
const runTime = 5 * time.Minute

// Run tries every row at a cluster of three. An error means that a row could not be tried.
func Run(ctx context.Context, cfg Config) (results []Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, runTime)
	defer cancel()
	c, err := process.StartCluster(ctx, cfg.Program, cfg.Dir, 3)
	if err != nil {
		return nil, fmt.Errorf("access: %w", err)
	}
	defer func() { err = errors.Join(err, c.StopAll()) }()
	s, err := newStage(ctx, c.Members)
	defer s.client.CloseIdleConnections()
	if err != nil {
		return nil, fmt.Errorf("access: prepare: %w", err)
	}
	for _, row := range rows {
		fmt.Fprintln(cfg.Out, row.what)
		r := Result{What: row.what}
		if err := row.try(s, &r); err != nil {
			return results, fmt.Errorf("access: %s: %w", row.what, err)
		}
		results = append(results, r)
	}
	return results, nil
}

// WriteTable writes the results as Markdown, for docs/security.md.
func WriteTable(w io.Writer, results []Result) error {
	t := figures.Table{Heads: []string{"unauthorized request", "requests", "response"}}
	for _, r := range results {
		t.Add(r.What, r.Tried, r.Said)
	}
	return t.WriteMarkdown(w)
}
