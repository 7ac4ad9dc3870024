package etcdv2

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/access"
)

// Workload is a named client behavior. Its clients operate under the directory of the same name.
type Workload struct {
	Name string
	// Work runs one client.
	Work func(*Session)
	// keys is the default for Env.Keys, or 0 if the workload uses a fixed set of paths.
	keys int
}

func (w *Workload) root() string { return "/" + w.Name }

// names returns the paths of the shared keys. If keys is 0, the workload's default count is used.
func (w *Workload) names(keys int) []string {
	if w.keys == 0 {
		return nil
	}
	list := make([]string, cmp.Or(keys, w.keys))
	for i := range list {
		list[i] = fmt.Sprintf("%s/%d", w.root(), i)
	}
	return list
}

// keyWorkloads returns the workloads that modify only keys.
func keyWorkloads() []Workload {
	return []Workload{
		{Name: "register", Work: workRegister, keys: 4},
		{Name: "cas", Work: workCAS, keys: 3},
		{Name: "queue", Work: workQueue, keys: 0},
		{Name: "dirs", Work: workDirs, keys: 0},
		{Name: "ttl", Work: workTTL, keys: 4},
		{Name: "lock", Work: workLock, keys: 1},
		{Name: "watch", Work: workWatch, keys: 0},
		{Name: "mixed", Work: workMixed, keys: 0},
	}
}

// Workloads returns all v2 workloads. Each writes only under the directory of the same name, such as /register.
func Workloads() []Workload {
	return append(keyWorkloads(), Workload{Name: AccessWorkload, Work: workAccess}, Workload{Name: "poll", Work: workPoll})
}

// KeyWorkloads returns the names of the workloads that modify only keys. They require Env.Users when run alongside the
// "access" workload.
func KeyWorkloads() []string {
	var names []string
	for _, w := range keyWorkloads() {
		names = append(names, w.Name)
	}
	return names
}

// Run runs the workload's clients until they finish their steps or ctx is done. Operations in progress, except for
// watches, run to completion. It returns an error for an invalid Env or a recorder failure, but not for failed
// operations.
func (w *Workload) Run(ctx context.Context, env jepsen.Env) error {
	if err := env.Complete(); err != nil {
		return fmt.Errorf("workload %s: %w", w.Name, err)
	}
	env.Users = env.Users || w.Name == AccessWorkload
	tokens := new(access.Pool)
	var wg sync.WaitGroup
	for i := range env.Clients {
		wg.Go(func() {
			s := newSession(ctx, w, &env, i)
			s.tokens = tokens
			defer s.client.Close()
			w.Work(s)
		})
	}
	wg.Wait()
	return env.Recorder.Err()
}
