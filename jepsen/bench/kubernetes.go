package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"holdfast/jepsen/process"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sync/errgroup"
)

// The churn runs in rounds, each with a list. Time is compressed: between two compactions, 60% of the objects change.
const (
	churnRounds         = 9
	roundsPerCompaction = 4
	percentPerRound     = 15
	churnRate           = 800 // updates per second
)

// kubernetesLimits holds the thresholds of kubernetes.
type kubernetesLimits struct {
	usage       Threshold // CPU time, disk writes and memory
	slowest     Threshold // the slowest update
	restart     Threshold // the restart of all members
	replacement Threshold // the replacement of a member
}

// kubernetes runs three members through the load of a Kubernetes cluster, a restart and the replacement of a member.
// It fails if a watch is canceled or a revision is compacted early.
func kubernetes(limits kubernetesLimits) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		var (
			cpu         = r.row("update", "CPU ms", limits.usage)
			slowest     = r.row("slowest update", "ms", limits.slowest)
			disk        = r.row("disk writes", diskUnit, limits.usage)
			peak        = r.row("peak memory", "bytes/live byte", limits.usage)
			restart     = r.row("restart to first write", "s", limits.restart)
			replacement = r.replacementRows(limits.replacement)
		)
		objects := r.Sizes.Objects
		perRound := max(1, objects*percentPerRound/100)
		updates := churnRounds * perRound
		r.liveBytes = kubernetesValues.total(objects)
		return r.runEach(ctx, 3, func(s *store) error {
			d, err := newDataset(ctx, s, objects, kubernetesValues)
			if err != nil {
				return err
			}
			err = s.recordDiskWrites(disk, kubernetesValues.total(updates), func() error {
				return s.recordCPU(cpu, updates, func() error {
					latency, err := churn(ctx, d, perRound)
					if err == nil {
						slowest.add(s.side, milliseconds(latency))
					}
					return err
				})
			})
			if err != nil {
				return err
			}
			if err := s.recordPeak(peak, r.liveBytes); err != nil {
				return err
			}
			if err := s.KillAll(); err != nil {
				return err
			}
			if err := s.timeStart(ctx, restart, pollInterval); err != nil {
				return fmt.Errorf("restart: %w", err)
			}
			if err := r.replaceFollower(ctx, s, int64(slices.Max(d.revisions)), replacement); err != nil {
				return fmt.Errorf("replace a member: %w", err)
			}
			return nil
		})
	}
}

// churn updates objects while they are watched, listed and compacted. It returns the latency of the slowest update.
func churn(ctx context.Context, d *dataset, perRound int) (slowest time.Duration, err error) {
	request := prefixWatch([]byte(objectDir))
	request.PrevKv = true
	watch, err := countEvents(ctx, d.target, request)
	if err != nil {
		return 0, err
	}
	defer watch.stop()
	for round := range churnRounds {
		group, ctx := errgroup.WithContext(ctx)
		group.Go(func() error {
			if round > 0 && round%roundsPerCompaction == 0 {
				if err := d.compact(ctx); err != nil {
					return err
				}
			}
			return d.list(ctx, 0)
		})
		group.Go(func() error {
			latencies, err := d.update(ctx, perRound, churnRate)
			slowest = max(slowest, slices.Max(latencies))
			return err
		})
		if err := group.Wait(); err != nil {
			return 0, err
		}
	}
	return slowest, watch.wait(ctx, churnRounds*perRound)
}

type replacementRows struct{ duration, cpu *Row }

func (r *runner) replacementRows(limit Threshold) replacementRows {
	return replacementRows{
		duration: r.row("replacing a member", "s", limit),
		cpu:      r.row("CPU time of the replacement", "CPU ms", limit),
	}
}

// replaceFollower replaces a follower with a new member, and records the time until that member has applied
// the given revision.
func (r *runner) replaceFollower(ctx context.Context, s *store, revision int64, rows replacementRows) error {
	ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
	defer cancel()
	// A member that is still loading its data would add to the CPU time.
	for _, m := range s.Members {
		if _, err := s.waitForRevision(ctx, m, revision); err != nil {
			return err
		}
	}
	leader, followers, err := s.roles(ctx)
	if err != nil {
		return err
	}
	old := followers[0]
	status, err := s.waitForRevision(ctx, old, revision)
	if err != nil {
		return err
	}
	if err := errors.Join(old.Kill(), os.RemoveAll(old.DataDir)); err != nil {
		return err
	}
	replacement, err := process.New(s.Program, s.dir, "replacement")
	if err != nil {
		return err
	}
	r.own(replacement)
	if err := s.target(leader).replaceMember(ctx, status.MemberId, replacement.PeerURL); err != nil {
		return err
	}
	s.Members[slices.Index(s.Members, old)] = replacement
	replacement.Formation = s.FormationFlags("existing")
	replacement.Extra = r.quotaFlags(s.Program)
	start := time.Now()
	if err := replacement.Start(); err != nil {
		return err
	}
	// In an idle cluster, a new etcd member can fail to start after it has received a snapshot: it rejects its own first
	// proposal with "too many requests" until it applies another entry.
	var writer sync.WaitGroup
	writer.Go(func() { s.target(leader).keepWriting(ctx) })
	defer writer.Wait()
	defer cancel()
	return s.recordCPU(rows.cpu, 1, func() error {
		_, err := s.waitForRevision(ctx, replacement, revision)
		if err == nil {
			rows.duration.add(s.side, time.Since(start).Seconds())
		}
		return err
	})
}

// keepWriting sends about ten small writes per second until ctx is done. Their results do not matter.
func (t Target) keepWriting(ctx context.Context) {
	writer := t.session(0, time.Second)
	defer writer.close()
	for process.Sleep(ctx, 100*time.Millisecond) {
		writer.setDeadline(time.Now().Add(time.Second))
		_ = writer.put(readinessKey, nil)
	}
}

// replaceMember removes a member and adds one with the given peer URL. It retries, because etcd rejects membership
// changes until its members have been connected for several seconds.
func (t Target) replaceMember(ctx context.Context, id uint64, peerURL string) error {
	return t.callV3(ctx, func(s *grpcSession) error {
		cluster := pb.NewClusterClient(s.channel)
		err := process.Retry(ctx, func() error {
			_, err := cluster.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: id})
			if errors.Is(err, rpctypes.ErrGRPCMemberNotFound) {
				return nil // an earlier attempt succeeded
			}
			return err
		})
		if err != nil {
			return err
		}
		return process.Retry(ctx, func() error {
			_, err := cluster.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{peerURL}})
			if errors.Is(err, rpctypes.ErrGRPCPeerURLExist) {
				return nil // an earlier attempt succeeded
			}
			return err
		})
	})
}

// waitForRevision waits until m has applied a revision, and returns the header of its status.
func (s *store) waitForRevision(ctx context.Context, m *process.Node, revision int64) (*pb.ResponseHeader, error) {
	var header *pb.ResponseHeader
	err := process.Retry(ctx, func() error {
		return s.target(m).callV3(ctx, func(c *grpcSession) error {
			status, err := pb.NewMaintenanceClient(c.channel).Status(ctx, &pb.StatusRequest{})
			if err != nil {
				return err
			}
			header = status.Header
			if header.Revision < revision {
				return fmt.Errorf("%s is at revision %d; want %d", m.Name, header.Revision, revision)
			}
			return nil
		})
	})
	return header, err
}
