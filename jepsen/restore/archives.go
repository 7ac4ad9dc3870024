package restore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/klauspost/compress/gzip"

	"holdfast/jepsen/process"
)

// requestTime limits a request with an archive.
const requestTime = time.Minute

// request sends a request with or to an archive, and returns status and body.
func request(ctx context.Context, method, url string, body io.Reader) (int, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return 0, nil, err
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	return resp.StatusCode, answer, err
}

var errRefused = errors.New("refused")

func save(ctx context.Context, m *process.Member) ([]byte, error) {
	status, answer, err := request(ctx, http.MethodGet, m.ClientURL+"/v1/snapshot", nil)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("save through %s: %w with status %d: %.200s", m.Name, errRefused, status, answer)
	}
	return answer, err
}

func restore(ctx context.Context, m *process.Member, archive []byte) error {
	status, answer, err := request(ctx, http.MethodPut, m.ClientURL+"/v1/snapshot", bytes.NewReader(archive))
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("restore through %s: %w with status %d: %.200s", m.Name, errRefused, status, answer)
	}
	return err
}

// stateHash returns the hash of all that clients of a member can see.
func stateHash(ctx context.Context, m *process.Member) (string, error) {
	_, answer, err := request(ctx, http.MethodGet, m.OpsURL+"/debug/kernel", nil)
	if err != nil {
		return "", err
	}
	var state struct {
		Hash string `json:"state_hash"`
	}
	if err := json.Unmarshal(answer, &state); err != nil || state.Hash == "" {
		return "", fmt.Errorf("query the state of %s: %.200s: %w", m.Name, answer, err)
	}
	return state.Hash, nil
}

// altered returns a damaged copy of an archive, and what was done to it.
func altered(good, other []byte, rng *rand.Rand) (bad []byte, how string) {
	at := rng.IntN(len(good))
	switch rng.IntN(6) {
	case 0:
		return good[:at], fmt.Sprintf("cut off at %d", at)
	case 1:
		end := min(len(good), at+1+rng.IntN(4096))
		return append(bytes.Clone(good[:at]), good[end:]...), fmt.Sprintf("without bytes %d to %d", at, end)
	case 2:
		return append(bytes.Clone(good[:at]), other[min(at, len(other)):]...), fmt.Sprintf("with the end of another archive from %d on", at)
	case 3:
		return append(bytes.Clone(good), good[at:]...), fmt.Sprintf("with its end from %d on once more", at)
	case 4:
		var bomb bytes.Buffer
		z, _ := gzip.NewWriterLevel(&bomb, gzip.BestSpeed) // the level exists
		_, _ = io.CopyN(z, zeros{}, 64<<20)                // a buffer takes everything
		_ = z.Close()
		return bomb.Bytes(), "64 MiB of zeros in a few bytes"
	}
	bad = bytes.Clone(good)
	at = len(bad)/8 + rng.IntN(len(bad)*3/4) // the head of gzip has bytes that mean nothing
	bad[at] ^= 1 << rng.IntN(8)
	return bad, fmt.Sprintf("with another bit in byte %d", at)
}

type zeros struct{}

// Read implements io.Reader.
func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}
