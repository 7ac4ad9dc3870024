package cluster

import (
	"errors"
	"fmt"
	"strings"

	"holdfast/internal/render"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/replica"
	"holdfast/transport"
)

// This file contains the warnings and errors of plan.go, split.go and copy.go.

// A node cannot always detect that it runs from a copy, so these accompany any advice that would harm its original.
const (
	unlessCopy    = "only if this is not a copy"
	adviceForCopy = "to run a copy as a separate cluster, start it with --force-new-cluster and with its own --initial-advertise-peer-urls and --snapshot-location"
	adviceDrill   = "for a drill or staging, see docs/guides/disaster.md"
)

// errCopy returns the error for a copy of the member that has responded at originalAddr. That member may have
// acknowledged writes since it was copied, so a move normally needs a new copy.
func (c *Config) errCopy(id uint64, originalAddr string) error {
	return fmt.Errorf("%s: %w: member %016x was found running at its registered address, %s; %s; "+
		"to move the member to %s instead, and %s for a drill or staging, stop the other process permanently, and replace this directory with a new copy; "+
		"if this directory already has the member's latest data, run %s instead of copying",
		c.DataDir, ErrCopy, id, originalAddr, adviceForCopy, c.peerAddr(), unlessCopy,
		render.InlineCommand("rm %s", render.PathOperand(datadir.CopyMarkerPath(c.DataDir))))
}

func (c *Config) forceIgnoredWithoutData() string {
	return fmt.Sprintf("settings: --force-new-cluster is ignored because %s contains no member's data; remove the flag", c.DataDir)
}

func (c *Config) forceIgnoredAfterRestore() string {
	return fmt.Sprintf("settings: --force-new-cluster is ignored because %s was just restored; remove the flag; to run this member alone, run: holdfast recover --data-dir %s",
		c.DataDir, render.ShellWord(c.DataDir))
}

func (c *Config) forceIgnoredAgain() string {
	return fmt.Sprintf("settings: --force-new-cluster is ignored because the previous start also had it, so this node remains a member of its cluster; %s, remove the flag; to force a new cluster again, run: holdfast recover --data-dir %s",
		unlessCopy, render.ShellWord(c.DataDir))
}

const bootstrapIgnoredForJoinList = "settings: --bootstrap is ignored because the join addresses belong to an existing cluster; remove the flag"

func (c *Config) bootstrapIgnoredForMember() string {
	return fmt.Sprintf("settings: --bootstrap is ignored because %s already contains a member's data; remove the flag", c.DataDir)
}

func (c *Config) bootstrapIgnoredForCluster(r reply) string {
	return fmt.Sprintf("settings: --bootstrap and --bootstrap-expect are ignored because the cluster at %s lists %s as a member; to rejoin it, remove the flag, and run %s; to create a new cluster, stop the old members, and restart this server",
		r.addr, c.Name, c.joinCommand(r.addr))
}

func bootstrapIgnoredForOldData(dir string) string {
	return fmt.Sprintf("settings: --bootstrap and --bootstrap-expect are ignored because %s contains data from a previous cluster; start a remaining member of that cluster or, if none remains, run: holdfast recover --data-dir %s; to start without the data, move it elsewhere",
		dir, render.ShellWord(dir))
}

func bootstrapObstacle(advice string) obstacle {
	return obstacle{what: "bootstrap: not creating a cluster", advice: advice}
}

func rivalObstacle(addr string) obstacle {
	return bootstrapObstacle(addr + " is also starting with --bootstrap; set the flag on only one server")
}

// peerObstacle returns the obstacle for a configured peer that belongs to another cluster.
func peerObstacle(r reply, advice string) obstacle {
	return obstacle{what: fmt.Sprintf("start: waiting for %s, which %v", r.addr, ErrOtherCluster), advice: advice}
}

// otherClusterObstacle is peerObstacle for an initial member.
func otherClusterObstacle(self datadir.Identity, r reply) obstacle {
	advice := "use the same values on all members of a new cluster; if the others were restored, restore the same snapshot here; or add this member to that cluster and start it with --initial-cluster-state existing"
	source := "--initial-cluster and --initial-cluster-token"
	if self.Restored {
		advice = "for a drill or staging, restore with an --initial-cluster that lists no member of that cluster; " +
			unlessCopy + ", stop all members that have the old data, and restore the same file with the same --initial-cluster and --initial-cluster-token on each"
		source = "the restored snapshot and member list"
	}
	return peerObstacle(r, fmt.Sprintf("its cluster ID is %x, but the ID derived from %s is %x; %s",
		r.ClusterID, source, self.Cluster, advice))
}

// standaloneObstacle is peerObstacle for a standalone member.
func (c *Config) standaloneObstacle(self datadir.Identity, r reply) obstacle {
	return peerObstacle(r, fmt.Sprintf("that peer reports %v, but %s holds a separate single-member cluster from an earlier start (%v); "+
		"if the address is wrong, correct it; otherwise, and "+unlessCopy+", stop all members first; "+
		"to create one empty cluster, rename member/ on each (here: %s), and start them again; "+
		"to keep the data of %s, start only its cluster, wait until it serves, %s; "+
		"to keep this member's data, start only this member, and add the others with empty data directories",
		r.cluster(), c.DataDir, clusterIdentity(self), c.moveAsideCommand(self), r.addr,
		c.replaceAdvice(self, r.addr, c.listedID(r))))
}

// formerClusterObstacle returns the obstacle for a member that would create a cluster, although that of r lists it.
func (c *Config) formerClusterObstacle(r reply) obstacle {
	return obstacle{
		what: "start: not creating a new cluster, because this member belongs to the cluster at " + r.addr,
		advice: fmt.Sprintf("if its data is lost, stop it, %s; to create a new cluster, stop the old members",
			c.rejoinAdvice(r.addr, c.listedID(r))),
	}
}

// listedID returns the ID of the member that r lists at this node's address, or "".
func (c *Config) listedID(r reply) string {
	for _, m := range r.Members {
		if hasPeerURL(&m, c.peerURL()) {
			return formatID(m.ID)
		}
	}
	return ""
}

// cluster returns the IDs of the peer's cluster.
func (r reply) cluster() transport.ClusterIdentity {
	return transport.ClusterIdentity{Cluster: r.ClusterID, Lineage: r.Lineage}
}

// moveAsideCommand returns the quoted command that makes this node a new member, and keeps the data of self.
func (c *Config) moveAsideCommand(self datadir.Identity) string {
	path := render.PathOperand(datadir.MemberPath(c.DataDir))
	return render.InlineCommand("mv %s %s", path, fmt.Sprintf("%s.%.8s", path, self.Lineage))
}

// replaceAdvice is like rejoinAdvice for a node that has the data of the member self.
func (c *Config) replaceAdvice(self datadir.Identity, addr, listedAs string) string {
	return fmt.Sprintf("run %s, %s", c.moveAsideCommand(self), c.rejoinAdvice(addr, listedAs))
}

// rejoinAdvice returns the steps that add this node to the cluster at addr. listedAs is the ID under which that cluster
// still lists it, or "".
func (c *Config) rejoinAdvice(addr, listedAs string) string {
	if c.Mode == Server {
		return fmt.Sprintf("and start this server with --retry-join %s and without --bootstrap", render.ShellWord(addr))
	}
	commands := render.InlineCommand("holdfast member add %s --peer-urls %s", c.Name, strings.Join(c.PeerURLs, ","))
	if listedAs != "" {
		commands = render.InlineCommand("holdfast member remove %s", listedAs) + " and " + commands
	}
	return fmt.Sprintf("run %s against that cluster, and start this member with the printed settings", commands)
}

// errSuperseded returns the error for a member whose SupersededBy is set.
func (c *Config) errSuperseded(self datadir.Identity) error {
	other := self.SupersededBy
	cause := fmt.Sprintf("was recovered from this member's cluster (%v), and has removed this member", clusterIdentity(self))
	if other.ListedAs != "" {
		cause = fmt.Sprintf("lists this member as a voter, but this member has since created a new cluster in an empty directory (%v)", clusterIdentity(self))
	}
	return fmt.Errorf("%s: member %016x: %w: the cluster at %s (%s) %s; no data was deleted; to keep that cluster, %s; "+
		"to keep this member's data instead, and "+unlessCopy+", stop all other members and rename their member/, run %s, start this member, and add the others again; see docs/guides/troubleshooting.md",
		c.DataDir, self.Member, ErrSuperseded, other.Addr, other.Cluster, cause, c.replaceAdvice(self, other.Addr, other.ListedAs),
		render.InlineCommand("holdfast recover --data-dir %s", c.DataDir))
}

func (c *Config) errRecovering() error {
	return fmt.Errorf("start: %s: %w; to complete it, run: holdfast recover --data-dir %s", c.DataDir, ErrRecovering, render.ShellWord(c.DataDir))
}

func (c *Config) errNotInitial() error {
	return fmt.Errorf("start: --initial-cluster does not include this member's peer URL %s; list every member", c.peerURL())
}

func (c *Config) errUnlisted(self datadir.Identity, addr string) error {
	return fmt.Errorf("start: %s: member %016x is %w at %s; add it to that cluster first, then start it with --initial-cluster-state existing",
		c.DataDir, self.Member, ErrNotMember, addr)
}

func (c *Config) errUnconfirmed(self datadir.Identity, addr string) error {
	return fmt.Errorf("start: %s: member %016x has no log in this directory, and %s cannot confirm that it is a new member: %w; start the other members first",
		c.DataDir, self.Member, addr, ErrUnverified)
}

var errNoOtherMembers = errors.New("start: --initial-cluster-state existing: --initial-cluster lists no other members; list the current members of the cluster")

// Advice for errCannotJoin.
const (
	adviceAddMember     = "add this member first with 'holdfast member add', using its advertised peer URL"
	adviceStartMajority = "start a majority of the other members first"
	adviceStartOthers   = "start the other members first, or correct their peer URLs in --initial-cluster"
)

// errCannotJoin returns the error for a new member of an existing cluster, if none of the replies gave it an ID.
func (c *Config) errCannotJoin(cause error, replies []reply, advice string) error {
	var failures []string
	for _, r := range replies {
		switch {
		case r.err != nil:
			failures = append(failures, r.err.Error())
		case !r.hasLeader():
			failures = append(failures, r.addr+" has no leader")
		default:
			failures = append(failures, fmt.Sprintf("%s has no member with peer URL %s", r.addr, c.peerURL()))
		}
	}
	return fmt.Errorf("start: --initial-cluster-state existing: %w: %s; %s", cause, strings.Join(failures, ", "), advice)
}

// errRestoreMismatch returns the error for flags that contradict the restored addresses in the described way.
func (c *Config) errRestoreMismatch(addrs []string, format string, args ...any) error {
	return fmt.Errorf("start: %s: %w: the snapshot was restored for the members at %s, but %s; on every member, move %s elsewhere and restore the snapshot with --name, --initial-advertise-peer-urls and an --initial-cluster that lists all members; if the restored list is right, correct the flags",
		c.DataDir, ErrRestoreMismatch, strings.Join(addrs, ","), fmt.Sprintf(format, args...), datadir.MemberPath(c.DataDir))
}

// errBootstrapped returns the error for a member that has no log but is known to the peer at addr. Reusing its old ID
// could let it vote twice in a term.
func (c *Config) errBootstrapped(self datadir.Identity, addr string) error {
	if self.Restored {
		return fmt.Errorf("start: %s: member %016x was restored again, but %s reports that it has already run since the same restore: %w; "+adviceDrill+"; "+unlessCopy+": to replace this member, run 'holdfast member remove %016x', add it again, and start it without member/; to restore the whole cluster again, stop and restore all members first",
			c.DataDir, self.Member, addr, ErrBootstrapped, self.Member)
	}
	return fmt.Errorf("start: %s: member %016x has no log in this directory, but %s reports that it was already initialized: %w; only if that member has lost its data, and this is not a copy of its configuration, run 'holdfast member remove %016x', then add it again; if the other members have no quorum, see docs/guides/disaster.md",
		c.DataDir, self.Member, addr, ErrBootstrapped, self.Member)
}

// joinCommand returns the quoted command that makes this node join the cluster at a peer address. It specifies the endpoint,
// because an operator's environment usually lists those of the whole cluster.
func (c *Config) joinCommand(addr string) string {
	endpoint := "URL"
	if len(c.ClientURLs) > 0 {
		endpoint = c.ClientURLs[0]
	}
	return render.InlineCommand("holdfast join --endpoints %s %s", endpoint, addr)
}

// errRemoved returns the error for a member that was removed from its cluster.
func (c *Config) errRemoved(id uint64) error {
	if c.Mode == Server {
		return fmt.Errorf("%s: member %016x: %w; to rejoin the cluster, restart this server and run %s with a member's peer address",
			c.DataDir, id, replica.ErrRemoved, c.joinCommand("ADDRESS"))
	}
	return fmt.Errorf("%s: member %016x: %w; to rejoin the cluster, run 'holdfast member add' and start this server with an empty --data-dir and --initial-cluster-state existing",
		c.DataDir, id, replica.ErrRemoved)
}
