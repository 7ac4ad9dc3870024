package restore

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/process"
)

// ErrWrong is wrapped by the error about what clients saw and must not see.
var ErrWrong = errors.New("a restore broke a promise")

// Config describes a run.
type Config struct {
	Program process.Program
	// Dir is the directory for the data directories and the logs.
	Dir string
	// Keys is the number of keys of the store, each with a value of a kilobyte.
	Keys int
	// Kills is the number of restores during which the leader is killed, each time later.
	Kills int
	// Altered is the number of damaged archives.
	Altered int
	// Progress gets a line for every step.
	Progress io.Writer
}

// Report is the result of a run.
type Report struct {
	Restores, Refused int
	Writes, Reads     int64
	// Told is how often a watcher was told that it has to read anew.
	Told  int64
	Wrong []string
}

// Err returns nil if nothing is wrong, and an error that wraps [ErrWrong] otherwise.
func (r *Report) Err() error {
	if len(r.Wrong) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %d findings; first: %s", ErrWrong, len(r.Wrong), r.Wrong[0])
}

const (
	valueBytes = 1000
	mostGrowth = 64 << 20         // of a member's memory by damaged archives
	settleTime = 30 * time.Second // for members to start, to agree, and for watches to end
)

type run struct {
	Config
	rep     *Report
	cluster *process.Cluster
}

// Run runs all steps. An error means that this was not possible. What is wrong is in the report.
func Run(ctx context.Context, cfg Config) (rep *Report, err error) {
	r := &run{Config: cfg, rep: &Report{}}
	if r.cluster, err = r.start(ctx, "first"); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.cluster.KillAll()) }()
	for _, step := range []func(context.Context) error{r.saveWhileTheLeaderIsKilled, r.intoAFreshCluster, r.underLoad, r.damaged} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	return r.rep, nil
}

func (r *run) start(ctx context.Context, name string) (*process.Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	dir := filepath.Join(r.Dir, name)
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, err
	}
	return process.StartCluster(ctx, r.Program, dir, 3)
}

func (r *run) wrong(format string, args ...any) {
	r.rep.Wrong = append(r.rep.Wrong, fmt.Sprintf(format, args...))
}

func (r *run) say(format string, args ...any) { fmt.Fprintf(r.Progress, format+"\n", args...) }

// fill writes all keys with values that begin with a letter.
func (r *run) fill(ctx context.Context, c *process.Cluster, letter string) error {
	value := strings.Repeat(letter, valueBytes)
	return r.write(ctx, c, func(int) string { return value })
}

// write writes all keys.
func (r *run) write(ctx context.Context, c *process.Cluster, value func(i int) string) error {
	var wg sync.WaitGroup
	failed := make(chan error, writers)
	for w := range writers {
		wg.Go(func() {
			client := (&load{endpoints: c.URLs(), began: time.Now()}).client(w)
			defer client.Close()
			for i := w; i < r.Keys; i += writers {
				write := jepsen.Operation{Op: jepsen.Write, Key: fmt.Sprintf("%s/%06d", dataDir, i), Arg: value(i)}
				o := client.Do(ctx, write)
				for try := 0; try < 3 && o.Outcome != jepsen.OK; try++ { // a busy machine has elections
					o = client.Do(ctx, write)
				}
				if o.Outcome != jepsen.OK {
					failed <- fmt.Errorf("fill the store: %s", o.Error)
					return
				}
			}
		})
	}
	wg.Wait()
	close(failed)
	return <-failed
}

// saveWhileTheLeaderIsKilled saves through a follower. What was written before must be in the archive.
func (r *run) saveWhileTheLeaderIsKilled(ctx context.Context) error {
	if err := r.fill(ctx, r.cluster, "a"); err != nil {
		return err
	}
	leader, err := r.cluster.Leader(ctx)
	if err != nil {
		return err
	}
	follower, err := r.cluster.Follower(ctx)
	if err != nil {
		return err
	}
	var killing sync.WaitGroup
	killing.Go(func() { err = leader.Kill() })
	archive, saved := save(ctx, follower)
	for tries := 0; saved != nil && tries < 100; tries++ { // there is no leader for a moment
		pause(ctx, 10*retryPause)
		archive, saved = save(ctx, follower)
	}
	killing.Wait()
	if err := errors.Join(err, saved, leader.Start(), r.ready(ctx, leader)); err != nil {
		return err
	}
	if err := restore(ctx, follower, archive); err != nil {
		return err
	}
	r.rep.Restores++
	r.values(ctx, follower, "a")
	r.say("saved while the leader was killed: %d bytes with all %d keys", len(archive), r.Keys)
	return nil
}

func (r *run) ready(ctx context.Context, m *process.Member) error {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	return m.WaitReady(ctx)
}

// values checks that a member has all keys with values that begin with a letter.
func (r *run) values(ctx context.Context, m *process.Member, letter string) {
	c := (&load{endpoints: []string{m.ClientURL}, began: time.Now()}).client(0)
	defer c.Close()
	c.Timeout = settleTime
	o := c.Do(ctx, jepsen.Operation{Op: jepsen.List, Key: dataDir})
	for tries := 0; o.Outcome != jepsen.OK && tries < 10; tries++ { // there is no leader for a moment
		pause(ctx, retryPause)
		o = c.Do(ctx, jepsen.Operation{Op: jepsen.List, Key: dataDir})
	}
	if len(o.Nodes) != r.Keys {
		r.wrong("%s has %d of %d keys: %s", m.Name, len(o.Nodes), r.Keys, o.Error)
		return
	}
	for i := range o.Nodes {
		if !strings.HasPrefix(o.Nodes[i].Value, letter) {
			r.wrong("%s: %s = %.20q, it should begin with %s", m.Name, o.Nodes[i].Key, o.Nodes[i].Value, letter)
			return
		}
	}
}

// intoAFreshCluster restores into another cluster. All its members must then have the state of the first.
func (r *run) intoAFreshCluster(ctx context.Context) error {
	want, err := stateHash(ctx, r.cluster.Members[0])
	if err != nil {
		return err
	}
	archive, err := save(ctx, r.cluster.Members[0])
	if err != nil {
		return err
	}
	fresh, err := r.start(ctx, "fresh")
	if err != nil {
		return err
	}
	err = restore(ctx, fresh.Members[1], archive)
	if err == nil {
		r.rep.Restores++
		err = r.agree(ctx, fresh, want)
		r.say("restored into a fresh cluster: state %.16s on all members", want)
	}
	return errors.Join(err, fresh.StopAll())
}

// agree waits until all members have a state. If want is empty any state will do.
func (r *run) agree(ctx context.Context, c *process.Cluster, want string) error {
	deadline := time.Now().Add(settleTime)
	for {
		hashes := make([]string, len(c.Members))
		same := true
		for i, m := range c.Members {
			var err error
			if hashes[i], err = stateHash(ctx, m); err != nil {
				return err
			}
			same = same && hashes[i] == hashes[0]
		}
		if same && (want == "" || hashes[0] == want) {
			return nil
		}
		if time.Now().After(deadline) {
			r.wrong("members have the states %v, they should have %s", hashes, want)
			return nil
		}
		pause(ctx, retryPause)
	}
}

// underLoad restores one of two archives after the other while clients work. The leader is killed during
// most of the restores, each time later.
func (r *run) underLoad(ctx context.Context) error {
	archives := map[string][]byte{}
	for _, letter := range []string{"b", "a"} {
		err := r.fill(ctx, r.cluster, letter)
		if err == nil {
			archives[letter], err = save(ctx, r.cluster.Members[0])
		}
		if err != nil {
			return err
		}
	}
	l := &load{endpoints: r.cluster.URLs(), began: time.Now()}
	working, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { l.run(working) })
	defer wg.Wait()
	defer stop()
	pause(ctx, time.Second)
	took := time.Duration(0)
	for i := range r.Kills + 1 {
		letter := []string{"b", "a"}[i%2]
		after := took * time.Duration(i) / time.Duration(max(r.Kills, 1))
		duration, err := r.restoreUnderLoad(ctx, l, archives[letter], letter, i > 0, after)
		if err != nil {
			return err
		}
		if i == 0 {
			took = duration
		}
	}
	if err := r.disaster(ctx, l, archives["b"]); err != nil {
		return err
	}
	stop()
	wg.Wait()
	r.rep.Writes, r.rep.Reads, r.rep.Told = l.acked.Load(), l.reads.Load(), l.told.Load()
	r.rep.Wrong = append(r.rep.Wrong, l.wrong...)
	return r.agree(ctx, r.cluster, "")
}

func (r *run) restoreUnderLoad(ctx context.Context, l *load, archive []byte, letter string, kill bool, after time.Duration) (time.Duration, error) {
	leader, err := r.cluster.Leader(ctx)
	if err != nil {
		return 0, err
	}
	through, err := r.cluster.Follower(ctx)
	if err != nil {
		return 0, err
	}
	var killing sync.WaitGroup
	var killed error
	if kill {
		killing.Go(func() {
			pause(ctx, after)
			killed = leader.Kill()
		})
	}
	began := time.Now()
	err = restore(ctx, through, archive)
	took := time.Since(began)
	killing.Wait()
	if err = errors.Join(err, killed); err != nil {
		return 0, err
	}
	r.rep.Restores++
	r.values(ctx, through, letter)
	r.waitWatches(ctx, l, through)
	how := "no member was killed"
	if kill {
		how = fmt.Sprintf("the leader was killed after %v", after.Round(time.Millisecond))
		if err := errors.Join(leader.Start(), r.ready(ctx, leader)); err != nil {
			return 0, err
		}
	}
	r.say("restored %d keys under load in %v; %s", r.Keys, took.Round(time.Millisecond), how)
	return took, nil
}

// disaster destroys all members with their disks, and restores an archive into a new cluster at the old
// addresses. The clients that were there before go on.
func (r *run) disaster(ctx context.Context, l *load, archive []byte) error {
	if err := r.cluster.KillAll(); err != nil {
		return err
	}
	var err error
	for _, m := range r.cluster.Members {
		err = errors.Join(err, os.RemoveAll(m.DataDir), m.Start())
	}
	for _, m := range r.cluster.Members {
		err = errors.Join(err, r.ready(ctx, m))
	}
	if err != nil {
		return err
	}
	before := l.acked.Load()
	if err := restore(ctx, r.cluster.Members[2], archive); err != nil {
		return err
	}
	r.rep.Restores++
	r.values(ctx, r.cluster.Members[0], "b")
	deadline := time.Now().Add(settleTime)
	for l.acked.Load() < before+10*writers {
		if time.Now().After(deadline) {
			r.wrong("after the loss of all members the clients did not go on")
			return nil
		}
		pause(ctx, retryPause)
	}
	r.say("all members and their disks were lost, and the store was restored into a new cluster; the clients went on")
	return nil
}

// waitWatches waits until every watcher has gone beyond the index of the restore. One that still waited for an
// event of the old store would stay behind.
func (r *run) waitWatches(ctx context.Context, l *load, m *process.Member) {
	c := l.client(0)
	defer c.Close()
	c.Endpoint = m.ClientURL
	deadline := time.Now().Add(settleTime)
	o := c.Do(ctx, jepsen.Operation{Op: jepsen.LocalRead, Key: workDir})
	for o.Outcome != jepsen.OK {
		if time.Now().After(deadline) {
			r.wrong("%s does not respond after the restore: %s", m.Name, o.Error)
			return
		}
		pause(ctx, retryPause)
		o = c.Do(ctx, jepsen.Operation{Op: jepsen.LocalRead, Key: workDir})
	}
	index := o.EtcdIndex
	for i := range l.next {
		for l.next[i].Load() <= index {
			if time.Now().After(deadline) {
				r.wrong("after the restore to index %d watcher %d still waits for index %d", index, i, l.next[i].Load())
				return
			}
			pause(ctx, retryPause)
		}
	}
}

// damaged restores archives that were altered. None may change anything.
func (r *run) damaged(ctx context.Context) error {
	member := r.cluster.Members[0]
	// With values that repeat, some other bits of a compressed archive stand for the same state.
	noise := rand.NewChaCha8([32]byte{})
	values := make([]string, r.Keys)
	for i := range values {
		b := make([]byte, valueBytes/2)
		_, _ = noise.Read(b) // never fails
		values[i] = hex.EncodeToString(b)
	}
	if err := r.write(ctx, r.cluster, func(i int) string { return values[i] }); err != nil {
		return err
	}
	good, err := save(ctx, member)
	if err != nil {
		return err
	}
	want, err := stateHash(ctx, member)
	if err != nil {
		return err
	}
	before, err := member.Usage()
	if err != nil {
		return err
	}
	other := append([]byte{}, good...)
	for i := range other {
		other[i] ^= byte(i)
	}
	rng := rand.New(rand.NewPCG(1, 2))
	for range r.Altered {
		bad, how := altered(good, other, rng)
		switch err := restore(ctx, member, bad); {
		case errors.Is(err, errRefused):
			r.rep.Refused++
		case err != nil:
			return fmt.Errorf("an archive %s: %w", how, err)
		default:
			r.wrong("an archive %s was restored", how)
		}
	}
	after, err := member.Usage()
	if err != nil {
		return err
	}
	if after.Peak-before.Peak > mostGrowth {
		r.wrong("damaged archives cost %d MiB of memory", (after.Peak-before.Peak)>>20)
	}
	r.say("%d of %d corrupted archives were rejected, using %d MiB of memory", r.rep.Refused, r.Altered, (after.Peak-before.Peak)>>20)
	return r.agree(ctx, r.cluster, want)
}
