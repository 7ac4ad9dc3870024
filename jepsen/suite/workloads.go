package suite

import (
	"context"
	"fmt"
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/etcdv2"
	"holdfast/jepsen/etcdv3"
)

func allWorkloads() []etcdv2.Workload { return append(etcdv2.Workloads(), v3Workloads()...) }

// Workloads returns the names that RunWorkload accepts.
func Workloads() (names []string) {
	for _, w := range allWorkloads() {
		names = append(names, w.Name)
	}
	return names
}

func findWorkload(name string) (etcdv2.Workload, error) {
	for _, w := range allWorkloads() {
		if w.Name == name {
			return w, nil
		}
	}
	return etcdv2.Workload{}, fmt.Errorf("unknown workload %q; valid values: %v", name, Workloads())
}

// RunWorkload runs the clients of one of the [Workloads], as described at [etcdv2.Workload.Run].
func RunWorkload(ctx context.Context, name string, env jepsen.Env) error {
	w, err := findWorkload(name)
	if err != nil {
		return err
	}
	return w.Run(ctx, env)
}

// ReadBack reads the final state of the named workloads from every member, with an [etcdv2.FinalReader] and, after v3
// workloads, with [etcdv3.ReadBack]. Call it after all other clients have finished. It stops when ctx is done.
func ReadBack(ctx context.Context, names []string, env jepsen.Env) error {
	var workloads []etcdv2.Workload
	for _, name := range names {
		w, err := findWorkload(name)
		if err != nil {
			return fmt.Errorf("read back: %w", err)
		}
		workloads = append(workloads, w)
	}
	reader, err := etcdv2.NewFinalReader(ctx, workloads, env)
	if err != nil {
		return fmt.Errorf("read back: %w", err)
	}
	defer reader.Close()
	for _, endpoint := range env.Endpoints {
		responded := reader.ReadMember(endpoint)
		if err := env.Recorder.Err(); err != nil {
			return err
		}
		if responded && slices.ContainsFunc(names, IsV3) {
			v3 := v3Env(reader.Session, nil)
			v3.Endpoints = []string{endpoint}
			etcdv3.ReadBack(ctx, v3, reader.Env().RecoveryLimit)
		}
	}
	return env.Recorder.Err()
}

// Expirations is the result of [AwaitExpirations].
type Expirations struct {
	// Key is how late a v2 key expired, and Lock is how late a v3 lock was handed over. Each is nil if it was not tested.
	Key  *time.Duration `json:"key,omitempty"`
	Lock *time.Duration `json:"lock,omitempty"`
	// Error is empty if the member passed.
	Error string `json:"error,omitempty"`
}

// AwaitExpirations tests one member with [etcdv2.FinalReader.AwaitExpiration] and, if the named workloads include one for
// v3, with [etcdv3.AwaitHandover]. The tests run in turn, so that neither advances the cluster's time for the other.
func AwaitExpirations(reader *etcdv2.FinalReader, names []string, endpoint string) (result Expirations) {
	late, tested, err := reader.AwaitExpiration(endpoint)
	if tested {
		result.Key = new(late)
	}
	if err == nil && slices.ContainsFunc(names, IsV3) {
		v3 := v3Env(reader.Session, nil)
		v3.Endpoints = []string{endpoint}
		v3.Timeout = reader.Env().RecoveryLimit
		late, tested, err = etcdv3.AwaitHandover(reader.Context(), v3)
		if tested {
			result.Lock = new(late)
		}
	}
	if err != nil {
		result.Error = err.Error()
	}
	return result
}
