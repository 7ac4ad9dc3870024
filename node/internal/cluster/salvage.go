package cluster

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"holdfast/internal/render"
	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/formation"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"
	"holdfast/transport"
	"holdfast/wal"
)

// Damage describes what a salvage loses.
type Damage struct {
	// Cause is the error that prevents the member from starting.
	Cause error
	// MaxIndex is the highest log index of which any file has a trace. The entries after [Recovery.Last] are lost.
	MaxIndex kernel.LogIndex
	// KeptUntil is when entry Recovery.Last was written, or zero if that is unknown.
	KeptUntil time.Time
	// Dir is the directory to which [Recovery.Run] moves the damaged files.
	Dir string

	member *replica.DamagedMember
}

// OpenSalvage is like [OpenRecovery], but also accepts a member whose log, vote or snapshots are damaged. The recovery
// then keeps everything before the damage; see [Recovery.Damage]. It fails if any other member is running.
func OpenSalvage(ctx context.Context, dir string, network transport.Network, log io.Writer) (*Recovery, error) {
	return openRecovery(ctx, dir, network, log, recoveryOptions{salvage: true})
}

// readIfDamaged sets r.Damage, r.id and r.member if the member needs a salvage that the operator has requested or
// already confirmed. It modifies no file.
func (r *Recovery) readIfDamaged() error {
	id, hadLog, err := datadir.LoadDamagedIdentity(r.dir)
	if err != nil || !hadLog {
		return err
	}
	cause := ErrRecovering
	if id.Salvage == "" {
		if !r.options.salvage {
			return nil
		}
		if cause = wal.FindDamage(datadir.RaftPath(r.dir)); !wal.IsDamage(cause) {
			return withDiskAdvice(cause)
		}
		id.Salvage = formation.NewLineage().String()[:8] // any unique name
	}

	member, err := replica.ReadDamaged(datadir.RaftPath(r.dir))
	if err != nil {
		return withDiskAdvice(err)
	}
	if !hasData(id, member.State) {
		return fmt.Errorf("%w; nothing was changed, because no intact data precedes the damage; recover a different member, or %s; see docs/guides/disaster.md",
			cause, adviceRestore)
	}
	r.id = id
	r.member = &member.StoppedMember
	r.Damage = &Damage{
		Cause:     cause,
		MaxIndex:  member.MaxIndex,
		KeptUntil: member.KeptUntil,
		Dir:       datadir.SalvagePath(r.target.Path(), id.Salvage),
		member:    member,
	}
	return nil
}

// adviceRestore is the advice if no member has the data.
const adviceRestore = `restore the cluster from a snapshot ("holdfast snapshot save --from LOCATION FILE" rebuilds the newest state in a backup)`

// Advice for a damaged member of a cluster with other voters.
const (
	adviceReplace      = "remove this member from the cluster, and add it again with an empty data directory; if the other members have no quorum, see docs/guides/disaster.md"
	adviceRecoverOther = "recover a different member if possible; see docs/guides/disaster.md"
)

// withDamageAdvice adds advice to an error from opening the files of the member id in dir. If they are damaged and
// another member can help, the advice is inCluster. A salvage loses writes, so it is suggested only as the last resort.
func withDamageAdvice(err error, dir string, id datadir.Identity, inCluster string) error {
	if !wal.IsDamage(err) {
		return withDiskAdvice(err)
	}
	member, readErr := replica.ReadDamaged(datadir.RaftPath(dir))
	advice := "no other voter has the data, so " + adviceRestore + "; see docs/guides/disaster.md"
	switch {
	case readErr != nil:
		advice = "see docs/guides/troubleshooting.md"
	case hasOtherVoter(id, &member.StoppedMember) && !id.Recovering:
		advice = inCluster
	case hasData(id, member.State):
		advice = "no other voter has the data, so " + adviceRestore + ", or keep everything before the damage with: holdfast recover --salvage --data-dir " + render.ShellWord(dir)
	}
	return fmt.Errorf("%w; do not delete anything; %s", err, advice)
}

// hasOtherVoter reports whether another voter has a copy of the data. It prefers the list in the identity, which omits
// members that never started, and does not depend on the damaged files.
func hasOtherVoter(id datadir.Identity, member *replica.StoppedMember) bool {
	if len(id.HadLog) == 0 {
		return len(members.Addrs(member.Voters, id.Member)) > 0
	}
	return slices.ContainsFunc(id.HadLog, func(other uint64) bool {
		isLearner := containsServer(member.Servers, other) && !containsServer(member.Voters, other)
		return other != id.Member && !isLearner
	})
}

func containsServer(servers []members.Peer, id uint64) bool {
	return slices.ContainsFunc(servers, func(s members.Peer) bool { return s.ID == id })
}
