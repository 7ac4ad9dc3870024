//go:build wasip1

package main

import (
	"context"
	"slices"
	"time"

	"holdfast/node"
)

// splitDrill lets two clusters meet. In some scenarios a specific one must stop, and in the others both must keep running.
// This file and split_formation.go have the scenarios, and split_steps.go has their steps and checks.
type splitDrill struct {
	script
	hosts []*host
	// servers is set if the nodes find each other by gossip. Otherwise they are static members.
	servers bool
}

// splitBrain runs a split-brain drill. It exits with status 1 if a check fails.
func splitBrain(args []string) error {
	d := &splitDrill{}
	if err := d.load(args, d.launchEnabled); err != nil {
		return err
	}
	d.servers = d.sometimes()
	scenario := oneOf(d.r,
		d.oldMajorityReturns, d.oldMajorityReturns, d.emptiedFirstNode, d.emptiedFirstNode, d.packageStartedFirst,
		d.simultaneousBootstrap, d.recoveredCopy, d.reusedAddress, d.lateOldMember, d.addedElsewhere,
		d.runningCopy, d.movedMember, d.copyAtReusedIP, d.clonedBackup,
		d.trialBeforeProduction, d.missingPassword, d.emptiedNextToBackup, d.survivorBehindBackup)
	scenario()
	return nil
}

func (d *splitDrill) sometimes() bool { return d.r.IntN(2) == 0 }

// formCluster creates a cluster of three members. If grown is set, the first member creates it alone, as with kubeadm or
// --bootstrap. Clusters that are formed in the same way have the same flags and addresses.
func (d *splitDrill) formCluster(grown bool) []*host {
	hosts := []*host{d.newHost(1), d.newHost(2), d.newHost(3)}
	for i, h := range hosts {
		h.key = hosts[0].key
		switch {
		case !grown:
			h.peers = hosts
		case i > 0:
			d.awaitVoters(hosts[:i])
			h.peers = hosts[:i+1]
			h.joins = true
			if !d.servers {
				d.addMember(hosts[0], h, false /* learner */)
			}
		}
		d.step("start "+h.dir+" in a new cluster", func() { d.launch(h) })
		h.enabled = true
	}
	d.awaitVoters(hosts)
	d.createKey(hosts[0])
	d.expectService(hosts...)
	return hosts
}

// oldMajorityReturns recovers one member while the others are down or cut off. Each of them must stop when it returns.
func (d *splitDrill) oldMajorityReturns() {
	hosts := shuffled(d.r, d.formCluster(d.sometimes()))
	survivor := hosts[0]
	old := hosts[1:]
	d.hide(old, survivor)
	d.stop(survivor)
	d.recover(survivor)
	if d.sometimes() { // the old members are two recoveries behind
		d.stop(survivor)
		survivor.force = false
		d.start(survivor)
		d.addMember(survivor, d.newHost(4), true /* learner */)
		d.stop(survivor)
		d.forceNewCluster(survivor)
	}
	if d.sometimes() { // the operator has yet to empty this member's directory
		d.addMember(survivor, old[0], true /* learner */)
	}
	if d.sometimes() { // the old members may start first
		d.stop(survivor)
	}

	for _, h := range old {
		h.mayStop = true
	}
	d.drill.memory.HealAll()
	if d.sometimes() { // one member returns before the other
		d.start(survivor, old[0])
		d.expectStop(old[0])
	}
	d.start(hosts...)
	d.expectStop(old...)
	d.expectService(survivor)
	d.keepStoppedSide(old[0])
}

// emptiedFirstNode restarts the member that created the cluster, with its original flags and without its data.
func (d *splitDrill) emptiedFirstNode() {
	hosts := d.formCluster(true /* grown */)
	others := hosts[1:]
	d.stop(hosts[0])
	emptied := d.newHost(1)
	emptied.mayStop = true
	if d.r.IntN(3) == 0 { // depending on the timing, the node waits, rejoins, or creates a cluster and stops
		if d.servers && d.sometimes() {
			emptied.peers = hosts
			emptied.bootstraps = true
		}
		d.stop(others[:d.r.IntN(len(others)+1)]...)
		d.start(emptied, others[0], others[1])
		d.expectService(others...)
		d.expectNoRival(emptied, others[0])
		d.expectService(others...)
		return
	}

	d.hide(others, emptied)
	d.start(emptied)
	d.createKey(emptied)
	if d.sometimes() {
		d.stop(emptied)
	}
	d.drill.memory.HealAll()
	d.start(emptied, others[0], others[1])
	d.expectStop(emptied)
	d.expectService(others...)
	d.keepStoppedSide(emptied)
}

// keepStoppedSide checks that a superseded member stays stopped without the other cluster, and that a recovery brings it
// back with its data.
func (d *splitDrill) keepStoppedSide(h *host) {
	d.stop(d.hosts...)
	d.start(h)
	d.expectStop(h)
	d.stop(h)
	h.mayStop = false
	d.recover(h)
}

// packageStartedFirst runs a cluster of one on each of three hosts, and then configures them as one cluster.
func (d *splitDrill) packageStartedFirst() {
	hosts := []*host{d.newHost(1), d.newHost(2), d.newHost(3)}
	unconfigured := d.sometimes()
	for _, h := range hosts {
		h.unconfigured = unconfigured
		d.start(h)
		d.createKey(h)
	}
	for batch := range slices.Chunk(shuffled(d.r, hosts), 1+d.r.IntN(len(hosts))) {
		d.stop(batch...)
		for _, h := range batch {
			h.unconfigured = false
			h.peers = hosts
		}
		d.start(batch...)
	}
	d.expectAtMostOne(hosts, oneOf(d.r, meetingTime, meetingTime, 12*time.Second)) // longer than the bootstrap timeout
}

// simultaneousBootstrap starts two servers that both have --bootstrap, and list each other. They must form one cluster.
func (d *splitDrill) simultaneousBootstrap() {
	d.servers = true
	hosts := []*host{d.newHost(1), d.newHost(2)}
	for _, h := range hosts {
		h.peers = hosts
		h.bootstraps = true
	}
	d.start(hosts...)
	d.awaitVoters(hosts)
}

// recoveredCopy recovers a copy of a member's data at another address. An operator may then add a member of either cluster
// to the other.
func (d *splitDrill) recoveredCopy() {
	hosts := shuffled(d.r, d.formCluster(d.sometimes()))
	original := hosts[0]
	clone := d.copyOf(original)
	d.start(original)
	d.cut(hosts, clone)
	d.recoverOffline(clone)
	d.drill.memory.HealAll()
	if d.r.IntN(4) > 0 {
		d.addMember(hosts[1], clone, d.sometimes())
	}
	if d.sometimes() {
		d.addMember(clone, oneOf(d.r, hosts...), true /* learner */)
	}
	d.expectLastingService(append(hosts, clone)...)
}

// runningCopy starts a copy of a running member at another address. It must exit, also later while the original is down,
// until it gets --force-new-cluster.
func (d *splitDrill) runningCopy() {
	hosts := shuffled(d.r, d.formCluster(d.sometimes()))
	original := hosts[0]
	clone := d.copyOf(original)
	d.start(original)
	d.expectCopyToExit(clone, hosts...)
	d.stop(original)
	d.expectCopyToExit(clone, hosts[1:]...)
	if d.sometimes() {
		d.start(original)
	}
	d.forceCopy(clone, hosts)
	d.start(original)
	d.expectLastingService(append(hosts, clone)...)
}

// movedMember gives a member a new peer URL. It is no copy, even if its old address still reaches it.
func (d *splitDrill) movedMember() {
	hosts := shuffled(d.r, d.formCluster(d.sometimes()))
	moved := hosts[0]
	d.stop(moved)
	moved.advertised = moved.ip + ":3380"
	moved.listens = []string{moved.advertised}
	if d.r.IntN(4) > 0 {
		moved.listens = append(moved.listens, moved.ip+":2380")
	}
	d.start(moved)
	d.expectLastingService(hosts...)
}

// copyAtReusedIP recovers a copy that advertises its own address, but is reached at that of its stopped original.
func (d *splitDrill) copyAtReusedIP() {
	hosts := shuffled(d.r, d.formCluster(d.sometimes()))
	clone := d.copyOf(hosts[0])
	clone.advertised = clone.ip + ":2380"
	clone.ip = hosts[0].ip
	d.forceCopy(clone, hosts)
	d.expectLastingService(clone, hosts[1], hosts[2])
}

// clonedBackup starts a clone with the snapshot location of its original, which has saved later writes. The clone must leave
// that location alone, even after it has overtaken the original. After a single write, its start alone suffices for that.
func (d *splitDrill) clonedBackup() {
	const lead = 40 // more entries than the starts of the clone add
	original := d.newHost(1)
	original.location = "/" // on the simulated disk, an os.Root can open itself only here
	isQuiet := d.sometimes()
	original.keepsLog = isQuiet
	d.start(original)
	d.createKey(original)
	clone := d.copyOf(original)
	d.start(original)
	if isQuiet {
		d.writeEntries(original, 1)
		d.awaitUpload(original)
	} else {
		d.writeEntries(original, lead)
		d.expectSnapshot(original, nil)
	}
	d.stop(original)

	d.start(clone)
	d.expectSnapshot(clone, node.ErrLocationAhead)
	d.writeEntries(clone, 2*lead)
	d.expectLastingService(clone)
	d.expectSnapshot(clone, node.ErrLocationAhead)
	d.start(original)
	d.expectSnapshot(original, nil)
}

// reusedAddress starts a recovered member of an earlier cluster at the address of a member of the current one. Static
// clusters with the same flags differ only in their lineages.
func (d *splitDrill) reusedAddress() {
	earlier := d.formCluster(false /* grown */)
	d.stop(earlier...)
	current := d.formCluster(false /* grown */)
	d.stop(current[0])
	d.cut(current[1:], earlier[0])
	d.recover(earlier[0])
	d.drill.memory.HealAll()
	d.expectLastingService(earlier[0], current[1], current[2])
}

// lateOldMember replaces a cluster with a new cluster of one, and then boots one old member, which has no quorum.
func (d *splitDrill) lateOldMember() {
	old := d.formCluster(d.sometimes())
	d.stop(old...)
	successor := d.newHost(1)
	d.start(successor)
	d.createKey(successor)
	d.start(oneOf(d.r, old[1:]...))
	d.expectLastingService(successor)
}

// addedElsewhere adds or joins a cluster of one to another cluster by mistake.
func (d *splitDrill) addedElsewhere() {
	hosts := d.formCluster(d.sometimes())
	single := d.newHost(4)
	single.name = oneOf(d.r, single.name, hosts[0].name)
	d.start(single)
	d.createKey(single)
	if d.servers {
		d.step("join "+single.dir, func() {
			hosts[0].server.awaitReady()
			single.server.awaitReady()
			err := hosts[0].server.Join(context.Background(), node.Embedder(), single.ip)
			mustFail("join another cluster", err, node.ErrTwoClusters)
		})
	}
	d.addMember(hosts[0], single, d.sometimes())
	d.expectLastingService(append(hosts, single)...)
}
