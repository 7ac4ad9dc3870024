//go:build linux

package hostile

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"time"

	"holdfast/jepsen/process"
)

const (
	manyKeys = 1_000_000
	// listings is the number of clients that read a whole listing. The same number abandon the listing early.
	listings         = 4
	listingAbandoned = "200, abandoned"
	listingTimeout   = 4 * time.Minute

	// maxSnapshots is the daemon's limit on concurrent snapshot downloads.
	maxSnapshots     = 2
	tooManySnapshots = "503 503 2 snapshot downloads are already in progress; try again later, or use another member"
)

var listedValue = strings.Repeat("v", 100)

func downloadCases() []Case {
	return []Case{
		{
			Name: "listing everything", count: manyKeys, exclusive: true, prepare: writeManyKeys, attack: listEverything,
			description: "the store holds %d keys of 100 bytes; four clients list them all, four abandon their listings, and eight write",
			want:        map[string]int{fmt.Sprintf("200, %d keys", manyKeys): listings, listingAbandoned: listings},
		},
		{
			Name: "unread snapshots", count: 200, prepare: writeRandomValues,
			description: "the store holds 32 MiB of random data; %d clients request a snapshot and read only the response header",
			want:        map[string]int{accepted: maxSnapshots, tooManySnapshots: 200 - maxSnapshots},
			attack: func(ctx context.Context, s *harness) error {
				defer process.Sleep(ctx, 5*observeTime)
				return s.clients(ctx, s.client, s.count, dialers, func(c *conn, _ int) error {
					s.open(c, get("/v1/snapshot"))
					return nil
				})
			},
		},
	}
}

func writeManyKeys(ctx context.Context, s *harness) error {
	const writers = 512
	return s.clients(ctx, s.client, writers, writers, func(c *conn, first int) (err error) {
		for i := first; i < s.count && err == nil && ctx.Err() == nil; i += writers {
			err = c.put(fmt.Sprintf("/listed/%d/%d", i/1000, i), listedValue)
		}
		return err
	})
}

func listEverything(ctx context.Context, s *harness) error {
	stopWriters := s.startWriters(ctx, 8, func(client, i int) (string, string) {
		return fmt.Sprintf("/other/%d/%d", client, i%100), listedValue
	})
	err := s.clients(ctx, s.client, 2*listings, 2*listings, func(c *conn, i int) error {
		response, err := c.send(get("/v2/keys/listed?recursive=true"))
		if err := errors.Join(err, c.SetDeadline(time.Now().Add(listingTimeout))); err != nil {
			return err
		}
		if i < listings {
			_, err := io.CopyN(io.Discard, response.Body, 64<<10)
			s.record(fmt.Sprintf("%d, abandoned", response.StatusCode))
			return err
		}
		// Each node starts with a brace, and only keys have a value.
		keys := 0
		body := bufio.NewReaderSize(response.Body, 64<<10)
		for err == nil {
			var node []byte
			node, err = body.ReadSlice('{')
			keys += bytes.Count(node, []byte(`"value":"`))
		}
		s.record(fmt.Sprintf("%d, %d keys", response.StatusCode, keys))
		if errors.Is(err, io.EOF) {
			return nil
		}
		return fmt.Errorf("read a listing: %w", err)
	})
	return errors.Join(err, stopWriters())
}

// writeRandomValues writes more data than the socket buffers hold, even after compression.
func writeRandomValues(ctx context.Context, s *harness) error {
	// 1 MiB in base64.
	random := rand.NewChaCha8([32]byte{})
	data := make([]byte, 3<<18)
	return s.writeValues(ctx, 32, func(i int) (string, string) {
		_, _ = random.Read(data) // never fails
		return fmt.Sprint("/random/", i), base64.RawURLEncoding.EncodeToString(data)
	})
}
