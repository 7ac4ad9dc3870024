package versus

import "context"

// idle has the lines about a cluster without clients.
type idle struct{ requests, cpu *Line }

func newIdle() *idle {
	return &idle{
		requests: &Line{Name: "idle, 3 members: Raft requests", Unit: "/s"},
		cpu:      &Line{Name: "idle, 3 members: CPU", Unit: "ms/s"},
	}
}

func (l *idle) lines() []*Line { return []*Line{l.requests, l.cpu} }

// idle measures an idle cluster of each store at the same time.
func (r *run) idle(ctx context.Context, lines *idle) error {
	return r.withTrios(ctx, "idle", func(trios map[*side]*trio) error {
		if err := pause(ctx, 2*settleTime); err != nil {
			return err
		}
		before := map[*side]spent{}
		for _, s := range r.sides {
			var err error
			if before[s], err = trios[s].spent(ctx); err != nil {
				return err
			}
		}
		if err := pause(ctx, r.Idle); err != nil {
			return err
		}
		for _, s := range r.sides {
			after, err := trios[s].spent(ctx)
			if err != nil {
				return err
			}
			seconds := r.Idle.Seconds()
			lines.cpu.add(s, 1000*(after.cpu-before[s].cpu)/seconds)
			if s.program.Ops {
				lines.requests.add(s, (after.requests-before[s].requests)/seconds)
			}
		}
		return nil
	})
}

// spent is what a cluster has used since its start.
type spent struct{ cpu, requests float64 }

func (t *trio) spent(ctx context.Context) (sum spent, err error) {
	for _, m := range t.cluster.Members {
		used, err := m.Usage()
		if err != nil {
			return spent{}, err
		}
		sum.cpu += used.CPU.Seconds()
		if !t.program.Ops {
			continue // etcd does not count its messages
		}
		requests, err := sumMetrics(ctx, m, `holdfast_raft_rpc_requests_total{class="append",direction="sent"`, `holdfast_raft_rpc_requests_total{class="heartbeat",direction="sent"`)
		if err != nil {
			return spent{}, err
		}
		sum.requests += requests
	}
	return sum, nil
}
