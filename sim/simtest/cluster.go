package simtest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"holdfast/sim/engine"
)

// cluster is the state of one run.
type cluster struct {
	world    *engine.World
	servers  []server
	active   []*fault
	duration time.Duration // System.Duration
	// Progress between these times shows that the system recovers while faults continue. Without faults, they span the duration.
	firstRepair, lastRepair   time.Duration
	duringFaults, afterFaults int      // lines of progress
	strictLoss                bool     // a power cut has lost something that ext4 may have kept
	crash                     *failure // set when a process exits or prints too much

	mu       sync.Mutex // guards the log, because a process that never blocks keeps printing after the run
	log      []Line
	logBytes int
}

// newCluster starts the machines of a run, and schedules its faults.
func (s *simulator) newCluster(ctx context.Context, id runID) *cluster {
	r := rand.New(rand.NewPCG(id.seed, 0))
	c := &cluster{duration: s.Duration, lastRepair: s.Duration}
	c.world = engine.NewWorld(ctx, engine.Config{
		Runtime:         s.runtime,
		Seed:            engine.Seed(id.seed | id.timing<<60),
		LatencyMinNanos: 1e5,
		LatencyMaxNanos: logUniform(r, 3e5, 2e7),
		SyncMinNanos:    1e5,
		SyncMaxNanos:    logUniform(r, 3e5, 2e7),
		TailPerMille:    logUniform(r, 1, 100),
		TailMaxNanos:    4e7,
		Output: func(m *engine.Machine, text string) {
			switch l := c.print(m.Name, text); {
			case l.At > s.Duration && s.Progress(l):
				c.afterFaults++
			case l.At > c.firstRepair && l.At <= c.lastRepair && s.Progress(l):
				c.duringFaults++
			}
			if c.logBytes > maxLogBytes {
				c.fail(m.Name, fmt.Sprintf("was killed, because the output of the run exceeds %d MiB", maxLogBytes>>20))
				m.KillAfter(0, nil)
			}
		},
	})
	machine := func(host string, args []string) *engine.Machine {
		m := &engine.Machine{Name: host, Args: args, Env: replaceHost(s.Env, host), Disk: s.disk.Copy()}
		m.Disk.Ext4 = s.Ext4
		return c.world.Add(m)
	}
	hosts := s.hosts()
	for i, scheduler := range drawSchedulers(r, len(hosts)) {
		scheduler.heavy = scheduler.heavy && !s.calm
		m := machine(hosts[i], s.args[hosts[i]])
		c.servers = append(c.servers, server{Machine: m, scheduler: scheduler, env: m.Env})
	}
	var ends []time.Duration
	for i, f := range s.drawFaults(r, hosts) {
		if id.faults&(1<<i) != 0 {
			c.world.At(int64(f.at), func() { c.begin(f) })
			c.world.At(int64(f.at+f.lasts), func() { c.end(f) })
			ends = append(ends, f.at+f.lasts)
		}
	}
	if len(ends) > 0 {
		c.firstRepair, c.lastRepair = slices.Min(ends), slices.Max(ends)
	}
	for _, m := range c.servers {
		c.startServer(m)
	}
	for i := range s.Clients {
		m := machine(fmt.Sprint("c", i+1), hosts)
		if s.Client != s.Server {
			m.Module = 1
		}
		c.start(m)
	}
	return c
}

// server is a machine that runs the server.
type server struct {
	*engine.Machine
	scheduler scheduler
	env       []string // without the variables of the scheduler
}

func (c *cluster) startServer(m server) {
	m.Env = slices.Concat(m.scheduler.env(c.duration-time.Duration(c.world.Now())), m.env)
	c.start(m.Machine)
}

func (c *cluster) print(host, text string) Line {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := Line{At: time.Duration(c.world.Now()), Host: host, Text: text}
	if len(c.log) > 0 {
		l.At = max(l.At, c.log[len(c.log)-1].At+1)
	}
	c.log = append(c.log, l)
	c.logBytes += len(text) + 64 // an estimate of the overhead
	return l
}

func (c *cluster) start(m *engine.Machine) { m.Start(exitHook{cluster: c, host: m.Name}) }

func (c *cluster) fail(host, cause string) {
	c.crash = &failure{kind: crashed, err: errors.New(host + " " + cause), log: c.log, host: host}
}

// exitHook fails the run when a process exits by itself, even with status 0.
type exitHook struct {
	engine.NopHooks
	cluster *cluster
	host    string
}

func (h exitHook) Exited(e engine.Exit) {
	if !e.Killed {
		h.cluster.fail(h.host, "exited, but servers and clients must run forever: "+e.Text)
	}
}
