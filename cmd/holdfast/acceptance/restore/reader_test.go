//go:build gate

package restore

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"holdfast/jepsen/process"
)

const (
	tables = 20
	// readTimeout bounds the time to list one table.
	readTimeout = 30 * time.Second
	// readInterval is the delay between reads, which keeps the reader from using a whole CPU.
	readInterval = 50 * time.Millisecond
	// missing is the state of a table that does not exist.
	missing = "missing"
)

func tableName(i int) string { return fmt.Sprintf("t%02d", i) }

// state holds a hash of each table's nodes.
type state [tables]string

// readTable returns the hash of all nodes of a table, with their values and indices.
func readTable(ctx context.Context, m *process.Node, table int) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet,
		m.ClientURL+"/v2/keys/"+tableName(table)+"?recursive=true&sorted=true", nil)
	if err != nil {
		return "", err
	}
	r.Close = true // do not reuse a connection to a killed member
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	_, err = io.Copy(sum, response.Body)
	if err = errors.Join(err, response.Body.Close()); err != nil {
		return "", err
	}
	switch response.StatusCode {
	case http.StatusOK:
		return hex.EncodeToString(sum.Sum(nil)), nil
	case http.StatusNotFound:
		return missing, nil
	}
	return "", fmt.Errorf("list table %s of %s: status %d", tableName(table), m.Name, response.StatusCode)
}

func readState(ctx context.Context, m *process.Node) (s state, err error) {
	for i := range s {
		if s[i], err = readTable(ctx, m, i); err != nil {
			return s, err
		}
	}
	return s, nil
}

// reader reads the tables in turn, each time from a different member.
type reader struct {
	members []*process.Node

	mu    sync.Mutex
	known [tables]map[string]bool // the valid states of each table
	reads int
	wrong []string
}

// allow marks s as a valid state of the tables.
func (r *reader) allow(s state) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, hash := range s {
		if r.known[i] == nil {
			r.known[i] = map[string]bool{missing: true}
		}
		r.known[i][hash] = true
	}
}

func (r *reader) run(ctx context.Context) {
	for i := 0; ctx.Err() == nil; i++ {
		r.poll(ctx, i)
		select {
		case <-ctx.Done():
		case <-time.After(readInterval):
		}
	}
}

// poll performs one read. number selects the table and the member.
func (r *reader) poll(ctx context.Context, number int) {
	m := r.members[number%len(r.members)]
	table := number % tables
	hash, err := readTable(ctx, m, table)
	if err != nil {
		return // the member may have been killed
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reads++
	if !r.known[table][hash] {
		r.wrong = append(r.wrong,
			fmt.Sprintf("%s showed table %s with nodes that it never had together", m.Name, tableName(table)))
	}
}

// result returns the number of reads and any violations.
func (r *reader) result() (reads int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.wrong) > 0 {
		err = fmt.Errorf("%d of %d reads were wrong; first: %s", len(r.wrong), r.reads, r.wrong[0])
	}
	return r.reads, err
}
