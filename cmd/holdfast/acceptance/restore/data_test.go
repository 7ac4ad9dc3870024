//go:build gate

package restore

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"holdfast/jepsen/process"
	"holdfast/kernel"
	"holdfast/node/backup"
)

const (
	// dirKeys is the number of keys in each directory of a table.
	dirKeys = 1000
	// batchKeys is the number of keys applied per batch.
	batchKeys = 1000
	// maxChanges is the maximum number of keys per table that are changed, deleted and added.
	maxChanges = 50
)

func keyName(table, key int) string {
	return fmt.Sprintf("/%s/d%03d/k%06d", tableName(table), key/dirKeys, key)
}

// makeBackup writes a backup with all keys directly to dir. This takes seconds, whereas a million requests would take
// minutes.
func (r *run) makeBackup(dir string) error {
	s := kernel.New()
	session := kernel.ClockSession{Term: 1}
	if _, err := s.Apply(1, kernel.AppendOpening(nil, session, 1)); err != nil {
		return err
	}
	random := rand.NewChaCha8([32]byte{})
	value := make([]byte, 32)
	var batch [][]byte
	for table := range tables {
		for key := range r.Keys / tables {
			_, _ = random.Read(value) // never fails
			c, err := kernel.AppendCommand(nil, &kernel.KeyCommand{
				Op:    kernel.OpSet,
				Path:  keyName(table, key),
				Value: hex.EncodeToString(value),
			})
			if err != nil {
				return err
			}
			batch = append(batch, c)
			if len(batch) < batchKeys && key < r.Keys/tables-1 {
				continue
			}
			if _, err := s.Apply(s.AppliedIndex()+1, kernel.AppendBatch(nil, session, 0, 0, batch)); err != nil {
				return err
			}
			batch = batch[:0]
		}
	}
	b := &backup.Creator{Locations: backup.Locations{Dirs: []string{dir}}}
	_, err := b.Create(r.ctx, "", backup.Request{BackupID: "made", Location: "file://" + dir},
		func(context.Context) (*kernel.View, error) { return s.View(), nil })
	return err
}

// change modifies, deletes and adds some keys in each table.
func (r *run) change(m *process.Node) error {
	var wg sync.WaitGroup
	failed := make(chan error, tables)
	keys := r.Keys / tables
	for table := range tables {
		wg.Go(func() {
			for i := range min(maxChanges, keys/20) {
				for _, c := range []struct {
					method string
					key    int
				}{{http.MethodPut, 3 * i}, {http.MethodDelete, 3*i + 1}, {http.MethodPut, keys + i}} {
					if err := r.send(m, c.method, keyName(table, c.key), "changed"); err != nil {
						failed <- err
						return
					}
				}
			}
		})
	}
	wg.Wait()
	close(failed)
	return <-failed
}

// send writes or deletes a node.
func (r *run) send(m *process.Node, method, key, value string) error {
	request, err := http.NewRequestWithContext(r.ctx, method, m.ClientURL+"/v2/keys"+key,
		strings.NewReader(url.Values{"value": {value}}.Encode()))
	if err != nil {
		return err
	}
	if method == http.MethodPut {
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	} else {
		request.URL.RawQuery = "recursive=true"
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: status %d: %.200s", method, key, response.StatusCode, text)
	}
	return err
}
