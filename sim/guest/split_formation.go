//go:build wasip1

package main

import (
	"fmt"
	"slices"
	"time"

	"holdfast/node"
	"holdfast/node/health"
)

// This file has the scenarios of a split-brain drill in which nodes must not form the cluster that they could: one without
// authentication, or one that lacks the writes in a backup.

// newHosts returns hosts for one cluster. They do not list each other yet.
func (d *splitDrill) newHosts(count int) (hosts []*host) {
	for i := range count {
		hosts = append(hosts, d.newHost(i+1))
		hosts[i].key = hosts[0].key
	}
	return hosts
}

// trialBeforeProduction runs one server alone, and then configures three with a root password. They may grow its cluster only if
// that has authentication.
func (d *splitDrill) trialBeforeProduction() {
	d.servers = true
	hosts := d.newHosts(3)
	trial, others := hosts[0], hosts[1:]
	isClosed := d.r.IntN(3) == 0
	trial.hasPassword = isClosed
	d.start(trial)
	d.createKey(trial)
	d.stop(trial)
	for _, h := range hosts {
		h.peers = hosts
		h.hasPassword = true
	}
	if isClosed {
		d.start(hosts...)
		d.awaitVoters(hosts)
		d.expectNoOpenMember(hosts)
		d.expectService(hosts...)
		return
	}

	d.expectFailedStart(trial, node.ErrOpenMember)
	trial.peers = nil
	d.start(hosts...)
	d.expectService(trial)
	d.awaitStep("expect "+trial.dir+" to report that it is open", func() bool {
		return trial.server.Stats().UnexpectedlyOpen && trial.server.Health().State == health.Degraded
	})
	d.expectNoMember(others)
}

// missingPassword starts three initial members, of which one lacks the root password until it is restarted.
func (d *splitDrill) missingPassword() {
	hosts := d.newHosts(3)
	lacking := oneOf(d.r, hosts...)
	for _, h := range hosts {
		h.peers = hosts
		h.hasPassword = h != lacking
	}
	d.start(hosts...)
	if d.servers {
		d.expectNoMember(hosts)
	} else {
		d.expectNoOpenMember(hosts)
	}
	d.stop(lacking)
	lacking.hasPassword = true
	d.start(lacking)
	d.awaitVoters(hosts)
	d.expectNoOpenMember(hosts)
}

// emptiedNextToBackup restarts all servers of a cluster without their data. They have a backup directory, and --bootstrap-expect.
func (d *splitDrill) emptiedNextToBackup() {
	d.servers = true
	count := oneOf(d.r, 1, 3)
	start := func() []*host {
		hosts := d.newHosts(count)
		for _, h := range hosts {
			h.peers = hosts
			h.location = "/" // see clonedBackup
		}
		d.start(hosts...)
		return hosts
	}
	original := start()
	d.expectSnapshot(original[0], nil)
	d.stop(original...)
	d.expectNoMember(start())
}

// survivorBehindBackup forces a new cluster from a member that has missed writes in the backup, and then from one that has them.
func (d *splitDrill) survivorBehindBackup() {
	hosts := d.newHosts(3)
	for _, h := range hosts {
		h.peers = hosts
		h.location = "/" // see clonedBackup
	}
	stale, current := hosts[0], hosts[1]
	d.start(hosts...)
	d.awaitVoters(hosts)
	d.stop(stale)
	d.createKey(current)
	d.expectSnapshot(current, nil)
	d.stop(hosts...)
	stale.force = true
	d.expectFailedStart(stale, node.ErrBehindBackup)
	d.forceNewCluster(current)
}

// expectNever checks for meetingTime that none of the hosts meets a condition.
func (d *splitDrill) expectNever(what string, hosts []*host, holds func(*host) bool) {
	description := "expect no node that " + what
	d.step(description, func() {
		for until := time.Now().Add(meetingTime); time.Now().Before(until); time.Sleep(meetingTime / 30) {
			if i := slices.IndexFunc(hosts, holds); i >= 0 {
				must(description, fmt.Errorf("%s %s", hosts[i].dir, what))
			}
		}
	})
}

func (d *splitDrill) expectNoMember(hosts []*host) {
	d.expectNever("is a member", hosts, func(h *host) bool { return h.server.Member() != nil })
}

func (d *splitDrill) expectNoOpenMember(hosts []*host) {
	d.expectNever("serves without authentication", hosts, func(h *host) bool {
		m := h.server.Member()
		return m != nil && m.Ready() && !m.Applied().Access.Enabled
	})
}

// expectFailedStart checks that a stopped host does not start.
func (d *splitDrill) expectFailedStart(h *host, want error) {
	description := "expect " + h.dir + " not to start"
	d.step(description, func() { mustFail(description, d.startCopy(h, nil), want) })
}
