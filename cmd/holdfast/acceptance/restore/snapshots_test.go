//go:build gate

package restore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"holdfast/jepsen/process"
	"holdfast/node/backup"

	"github.com/klauspost/compress/gzip"
)

// maxCorruptedGrowth bounds the memory that a member may use for corrupted archives.
const maxCorruptedGrowth = 64 << 20

var errRejected = errors.New("rejected")

// snapshotRequest downloads a snapshot, or with PUT restores archive.
func (r *run) snapshotRequest(method string, m *process.Node, archive []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(r.ctx, method, m.ClientURL+"/v1/snapshot", bytes.NewReader(archive))
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s of a snapshot via %s: %w with status %d: %.200s",
			method, m.Name, errRejected, resp.StatusCode, body)
	}
	return body, err
}

// eventually retries f, for example during an election.
func (r *run) eventually(f func() error) error {
	for deadline := time.Now().Add(readyTimeout); ; r.pause() {
		if err := f(); err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

// snapshots starts and ends with the changed state.
func (r *run) snapshots() error {
	first := r.cluster.Members[0]
	random := rand.NewChaCha8([32]byte{})
	for i := range min(r.Keys/64, 400) { // so that a restore needs several log entries
		value := make([]byte, 25_000)
		_, _ = random.Read(value) // never fails
		if err := r.eventually(func() error {
			return r.send(first, http.MethodPut, fmt.Sprint("/bulk/", i), hex.EncodeToString(value))
		}); err != nil {
			return err
		}
	}
	var changed, old []byte
	err := r.whileLeaderIsKilled(0, func(follower *process.Node) error {
		return r.eventually(func() (err error) {
			changed, err = r.snapshotRequest(http.MethodGet, follower, nil)
			return err
		})
	})
	if err != nil {
		return fmt.Errorf("save a snapshot: %w", err)
	}
	if err := r.restore(first, "old", r.places[0].location(), backup.Overwrite); err != nil {
		return err
	}
	if old, err = r.snapshotRequest(http.MethodGet, first, nil); err != nil {
		return err
	}
	began := time.Now()
	if err := r.restoreSnapshot(first, changed, r.changed); err != nil {
		return err
	}
	took := time.Since(began)
	for i := range r.SnapshotKills {
		err := r.whileLeaderIsKilled(took*time.Duration(i+1)/time.Duration(r.SnapshotKills+1),
			func(follower *process.Node) error {
				return r.restoreSnapshot(follower, [][]byte{old, changed}[i%2], []state{r.old, r.changed}[i%2])
			})
		if err != nil {
			return err
		}
	}
	if err := r.step("restore corrupted archives", func() error { return r.restoreCorrupted(changed) }); err != nil {
		return err
	}
	if err := r.step("restore into another cluster", r.restoreElsewhere); err != nil {
		return err
	}
	return r.step("lose all members, then restore", func() error { return r.restoreAfterLoss(changed) })
}

// whileLeaderIsKilled calls f with a follower, kills the leader after a delay, and restarts it when f has returned.
func (r *run) whileLeaderIsKilled(delay time.Duration, f func(follower *process.Node) error) error {
	leader, follower, err := r.leaderAndFollower()
	if err != nil {
		return err
	}
	killed := make(chan error)
	time.AfterFunc(delay, func() { killed <- leader.Kill() })
	return errors.Join(f(follower), <-killed, r.start(leader))
}

func (r *run) restoreSnapshot(m *process.Node, archive []byte, want state) error {
	if _, err := r.snapshotRequest(http.MethodPut, m, archive); err != nil {
		return err
	}
	return r.expect(m, want)
}

// commonHash waits until all members have the same state hash, and returns it.
func (r *run) commonHash(members ...*process.Node) (hash string, err error) {
	err = r.eventually(func() error {
		for i, m := range members {
			var reported struct {
				Hash string `json:"state_hash"`
			}
			body, _, err := process.Fetch(r.ctx, m.OpsURL+"/debug/kernel")
			if err := cmp.Or(err, json.Unmarshal(body, &reported)); err != nil || reported.Hash == "" ||
				i > 0 && reported.Hash != hash {
				return errors.Join(err,
					fmt.Errorf("%s reports %s; the previous member has state hash %q", m.Name, body, hash))
			}
			hash = reported.Hash
		}
		return nil
	})
	return hash, err
}

func (r *run) restoreCorrupted(good []byte) error {
	m := r.cluster.Members[0]
	want, err := r.commonHash(r.cluster.Members...)
	before, errUsage := m.Usage()
	if err := errors.Join(err, errUsage); err != nil {
		return err
	}
	other := bytes.Clone(good)
	for i := range other {
		other[i] ^= byte(i)
	}
	rng := rand.New(rand.NewPCG(1, 2))
	for range r.Corrupted {
		bad, how := corrupt(good, other, rng)
		if len(bad) == len(good) && bytes.Equal(gunzip(bad), gunzip(good)) {
			continue // another encoding of the same content
		}
		if _, err := r.snapshotRequest(http.MethodPut, m, bad); !errors.Is(err, errRejected) {
			return errors.Join(fmt.Errorf("an archive %s was not rejected", how), err)
		}
	}
	after, errUsage := m.Usage()
	got, err := r.commonHash(r.cluster.Members...)
	if growth := after.Peak - before.Peak; got != want || growth > maxCorruptedGrowth {
		err = errors.Join(err,
			fmt.Errorf("the state hash went from %s to %s, and peak memory grew by %d MiB", want, got, growth>>20))
	}
	return errors.Join(err, errUsage)
}

// gunzip returns nil if the data is invalid.
func gunzip(compressed []byte) []byte {
	z, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return nil
	}
	content, err := io.ReadAll(z)
	if err != nil {
		return nil
	}
	return content
}

func (r *run) restoreElsewhere() error {
	ctx, cancel := context.WithTimeout(r.ctx, readyTimeout)
	defer cancel()
	dir := filepath.Join(r.Dir, "elsewhere")
	archive, err := r.snapshotRequest(http.MethodGet, r.cluster.Members[0], nil)
	if err := errors.Join(err, os.Mkdir(dir, 0o700)); err != nil {
		return err
	}
	other, err := process.StartCluster(ctx, r.Program, dir, 3)
	if err != nil {
		return err
	}
	if _, err = r.snapshotRequest(http.MethodPut, other.Members[1], archive); err == nil {
		_, err = r.commonHash(append(other.Members, r.cluster.Members[0])...)
	}
	return errors.Join(err, other.StopAll())
}

// restoreAfterLoss restores into a new cluster at the old addresses, which must then accept writes.
func (r *run) restoreAfterLoss(archive []byte) error {
	err := r.cluster.KillAll()
	for _, m := range r.cluster.Members {
		err = errors.Join(err, os.RemoveAll(m.DataDir), m.Start())
	}
	ctx, cancel := context.WithTimeout(r.ctx, readyTimeout)
	defer cancel()
	for _, m := range r.cluster.Members {
		err = errors.Join(err, m.WaitReady(ctx))
	}
	if err := cmp.Or(err, r.restoreSnapshot(r.cluster.Members[2], archive, r.changed)); err != nil {
		return err
	}
	return r.eventually(func() error { return r.send(r.cluster.Members[0], http.MethodPut, "/after", "restore") })
}

// corrupt returns a damaged copy of an archive and a description of the damage.
func corrupt(good, other []byte, rng *rand.Rand) (bad []byte, how string) {
	at := rng.IntN(len(good))
	switch rng.IntN(6) {
	case 0:
		return good[:at], fmt.Sprintf("cut off at %d", at)
	case 1:
		end := min(len(good), at+1+rng.IntN(4096))
		return append(bytes.Clone(good[:at]), good[end:]...), fmt.Sprintf("without bytes %d to %d", at, end)
	case 2:
		return append(bytes.Clone(good[:at]), other[min(at, len(other)):]...), fmt.Sprintf(
			"with the end of another archive from %d on",
			at)
	case 3:
		return append(bytes.Clone(good), good[at:]...), fmt.Sprintf("with its end from %d on once more", at)
	case 4:
		var bomb bytes.Buffer
		z, _ := gzip.NewWriterLevel(&bomb, gzip.BestSpeed) // the level is valid
		_, _ = io.CopyN(z, zeros{}, 64<<20)                // writes to a bytes.Buffer cannot fail
		_ = z.Close()
		return bomb.Bytes(), "64 MiB of zeros in a few bytes"
	}
	bad = bytes.Clone(good)
	at = len(bad)/8 + rng.IntN(len(bad)*3/4) // skip the gzip header, which contains unchecked bytes
	bad[at] ^= 1 << rng.IntN(8)
	return bad, fmt.Sprintf("with another bit in byte %d", at)
}

type zeros struct{}

// Read implements io.Reader.
func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}
