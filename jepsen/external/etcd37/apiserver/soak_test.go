//go:build linux && soak

package apiserver

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/campaign"
	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/patroni"
	"holdfast/jepsen/process"
)

var (
	production   = campaign.Presets()["production"]
	soakTime     = flag.Duration("time", production.Time, "duration of the faults")
	soakInterval = flag.Duration("interval", production.Interval, "mean pause before each fault")
	soakNemeses  = flag.String("nemesis", strings.Join(production.Nemeses, ","), "comma-separated names of nemeses")
	soakSeed     = flag.Uint64("seed", mathrand.Uint64(), "seed of the schedule")
)

// TestApplicationsSurviveFaults runs Kubernetes and Patroni during a production run of package campaign. etcd gets the
// same schedule at the same time, for comparison, so its findings are only logged unless they abort its run.
func TestApplicationsSurviveFaults(t *testing.T) {
	for _, name := range []string{"holdfast", "etcd37"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			soak(t, name)
		})
	}
}

func soak(t *testing.T, name string) {
	dir, err := os.MkdirTemp("", "holdfast-soak-") // the postgres user cannot access t.TempDir
	require.NoError(t, err)
	require.NoError(t, os.Chmod(dir, 0o755))
	t.Logf("seed %d; data and logs are in %s, which is kept if there are findings", *soakSeed, dir)
	cfg := production
	cfg.Program, err = process.FromPath(etcd37.Path(name))
	require.NoError(t, err)
	cfg.FaultsPath = etcd37.Path("holdfast-faults")
	cfg.Dir = dir
	cfg.Progress = t.Output()
	cfg.Time = *soakTime
	cfg.Interval = *soakInterval
	cfg.Nemeses = strings.Split(*soakNemeses, ",")
	cfg.Seed = *soakSeed
	k := &kubernetes{log: t.Output(), compactionInterval: 5 * time.Minute}
	if name == "holdfast" {
		// Let Holdfast compact, as the guide recommends. If kube-apiserver compacts, a fault can interrupt it, and the
		// longer history looks like a leak.
		k.compactionInterval = 0
	}
	cfg.Applications = map[string]campaign.Application{
		"kubernetes": k.start,
		"patroni":    patroniApplication(t.Output()),
	}
	result, err := campaign.Run(t.Context(), cfg)
	require.NoError(t, err)
	require.NoError(t, result.WritePauses(t.Output()))
	for _, check := range result.Checks {
		t.Logf("checker %s: %s, %d checked", check.Checker, check.Verdict, check.Operations)
		for _, finding := range check.Findings {
			t.Log(finding.Detail)
		}
	}
	assert.GreaterOrEqual(t, time.Duration(result.Run.QuietAt), cfg.Time, "the run was aborted")
	if failed := result.Failed(); failed == nil {
		require.NoError(t, os.RemoveAll(dir))
	} else if name == "holdfast" {
		t.Errorf("checker %s failed", failed.Checker)
	}
}

// patroniApplication returns an application that fails if PostgreSQL's primary changes.
func patroniApplication(log io.Writer) campaign.Application {
	return func(ctx context.Context, store *campaign.Store) (func() error, error) {
		const user = "patroni"
		if err := cmp.Or(store.AddUser(ctx, user, "/service/"), removeCommonName(store.Dir, user)); err != nil {
			return nil, err
		}
		stop, err := patroni.Start(ctx, store.Dir, patroni.Store{
			Namespace: store.Namespace,
			URLs:      store.URLs,
			CertDir:   store.Dir,
			User:      user,
			Password:  user,
		}, log)
		return func() error {
			report, err := stop()
			return errors.Join(err, report.Write(log), report.Err())
		}, err
	}
}

// removeCommonName issues a certificate again without its name, which etcd's JSON gateway would reject.
func removeCommonName(dir, name string) error {
	load := func(name string) (tls.Certificate, error) {
		return tls.LoadX509KeyPair(filepath.Join(dir, name+".crt"), filepath.Join(dir, name+".key"))
	}
	ca, errCA := load("ca")
	old, errOld := load(name)
	if err := errors.Join(errCA, errOld); err != nil {
		return err
	}
	template := *old.Leaf
	template.RawSubject = nil
	template.Subject.CommonName = ""
	template.Subject.Organization = []string{name}
	der, err := x509.CreateCertificate(rand.Reader, &template, ca.Leaf, old.Leaf.PublicKey, ca.PrivateKey)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, name+".crt"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o644)
}

const (
	deploymentsPath = "/apis/apps/v1/namespaces/default/deployments"
	soakDeployments = 50
	// changeInterval is the time between two changes of Deployments. Every rolloutEvery-th change replaces the pods.
	changeInterval = 250 * time.Millisecond
	rolloutEvery   = 7
	// changeTimeout is less than the time between two changes of one Deployment.
	changeTimeout = 10 * time.Second
	// No kubelet runs, so a rollout must not wait for its pods.
	soakDeployment = `{"metadata": {"name": %[1]q}, "spec": {"replicas": 2, "revisionHistoryLimit": 1,
		"strategy": {"rollingUpdate": {"maxUnavailable": "100%%"}}, "selector": {"matchLabels": {"app": %[1]q}},
		"template": {"metadata": {"labels": {"app": %[1]q}}, "spec": {"containers": [{"name": "web", "image": "web"}]}}}}`
)

// kubernetes is a control plane with the timeouts of docs/guides/kubernetes.md, and with Deployments that keep changing.
// It fails if an acknowledged change is lost, a process exits, or the controllers stop working. A controller manager
// exits when it loses its leadership.
type kubernetes struct {
	log io.Writer
	// compactionInterval is how often kube-apiserver compacts the store. Zero means never.
	compactionInterval time.Duration

	store           *campaign.Store
	api             *client
	server, manager *process.Node
	// impatient is a second controller manager, which only renews a lease of its own, with the default timeouts. Its
	// losses of leadership are only logged, because no store can prevent them all: when a machine vanishes,
	// kube-apiserver keeps using that connection for 10 s, which is the whole deadline.
	impatient *process.Node

	mu          sync.Mutex
	generations [soakDeployments]int64 // the highest acknowledged
	findings    []error
}

// deploymentState is the part of a Deployment that is checked. Each change of its spec increments its generation.
type deploymentState struct {
	Metadata struct{ Generation int64 }
	Status   struct{ ObservedGeneration int64 }
}

func (k *kubernetes) start(ctx context.Context, store *campaign.Store) (stop func() error, err error) {
	k.store = store
	if err := k.setUp(ctx); err != nil {
		return nil, errors.Join(err, k.kill())
	}
	changing, stopChanging := context.WithCancel(ctx)
	var changes sync.WaitGroup
	count := 0
	changes.Go(func() {
		for ; process.Sleep(changing, changeInterval); count++ {
			k.restartExited()
			i := count
			changes.Go(func() { _ = k.change(changing, i) }) // faults cause failures, which appear as pauses
		}
	})
	return func() error {
		stopChanging()
		changes.Wait()
		for i := range soakDeployments { // without faults, every change must succeed
			if err := k.change(ctx, count+i); err != nil {
				k.record(err)
			}
		}
		err := k.awaitControllers(ctx)
		k.restartExited()
		return errors.Join(errors.Join(k.findings...), err, k.kill())
	}, nil
}

// setUp starts the processes and creates the Deployments.
func (k *kubernetes) setUp(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*timeout)
	defer cancel()
	dir := k.store.Dir
	if err := k.store.AddUser(ctx, "kubernetes", ""); err != nil { // compaction requires the root role
		return err
	}
	k.server, k.api, err = newAPIServer(dir, k.store.Namespace, k.store.URLs,
		"--etcd-cafile="+filepath.Join(dir, "ca.crt"),
		"--etcd-certfile="+filepath.Join(dir, "kubernetes.crt"),
		"--etcd-keyfile="+filepath.Join(dir, "kubernetes.key"),
		"--etcd-compaction-interval="+k.compactionInterval.String(),
		"--event-ttl=3m") // with the default of an hour, the store would grow during the whole run
	if err != nil {
		return err
	}
	k.manager, err = newControllerManager(dir, k.store.Namespace, k.api, controllers,
		"--leader-elect-renew-deadline=20s", "--leader-elect-lease-duration=30s")
	if err != nil {
		return err
	}
	k.impatient, err = newControllerManager(dir, k.store.Namespace, k.api,
		"--leader-elect-resource-name=impatient", "--controllers=serviceaccount")
	if err != nil {
		return err
	}
	k.impatient.Name = "the controller manager with default timeouts"
	k.impatient.LogFile = filepath.Join(dir, "impatient.log")
	if err := cmp.Or(k.server.Start(), k.api.awaitReady(ctx)); err != nil {
		return err
	}
	for i := range soakDeployments {
		text := fmt.Sprintf(soakDeployment, fmt.Sprint("web", i))
		if err := k.api.request(ctx, http.MethodPost, deploymentsPath, json.RawMessage(text), nil); err != nil {
			return err
		}
	}
	return cmp.Or(k.manager.Start(), k.impatient.Start(), k.awaitControllers(ctx))
}

// restartExited records the exit of a process and restarts it, as a kubelet would.
func (k *kubernetes) restartExited() {
	for _, p := range []*process.Node{k.server, k.manager, k.impatient} {
		if p.Unexpected() == nil {
			continue
		}
		tail := strings.TrimSpace(p.LogTail())
		exit := fmt.Errorf("%s exited: %s", p.Name, tail[strings.LastIndexByte(tail, '\n')+1:])
		if p == k.impatient && strings.Contains(tail, "leaderelection lost") {
			fmt.Fprintln(k.log, exit)
		} else {
			k.record(exit)
		}
		if err := p.Start(); err != nil {
			k.record(err)
		}
	}
}

func (k *kubernetes) record(finding error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	fmt.Fprintln(k.log, finding)
	k.findings = append(k.findings, finding)
}

// change makes the i-th change, and returns the error of its request. It records a finding if a generation is
// acknowledged twice, which means that a change was lost.
func (k *kubernetes) change(ctx context.Context, i int) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	patch := fmt.Sprintf(`{"spec": {"progressDeadlineSeconds": %d}}`, 100_000+i)
	if i%rolloutEvery == 0 {
		patch = fmt.Sprintf(`{"spec": {"template": {"metadata": {"annotations": {"change": "%d"}}}}}`, i)
	}
	n := i % soakDeployments
	var changed deploymentState
	err := k.api.request(ctx, http.MethodPatch, fmt.Sprint(deploymentsPath, "/web", n), json.RawMessage(patch), &changed)
	if err != nil {
		return err
	}
	k.store.Acknowledged()
	k.mu.Lock()
	before := k.generations[n]
	k.generations[n] = changed.Metadata.Generation
	k.mu.Unlock()
	if changed.Metadata.Generation <= before {
		k.record(fmt.Errorf("web%d has generation %d after generation %d", n, changed.Metadata.Generation, before))
	}
	return nil
}

// awaitControllers waits until the deployment controller has observed the last acknowledged change of each Deployment.
func (k *kubernetes) awaitControllers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for n, generation := range k.generations {
		err := process.Retry(ctx, func() error {
			var d deploymentState
			if err := k.api.request(ctx, http.MethodGet, fmt.Sprint(deploymentsPath, "/web", n), nil, &d); err != nil {
				return err
			}
			if observed := d.Status.ObservedGeneration; observed < max(1, generation) {
				return fmt.Errorf("the controller has observed generation %d of web%d, but not %d", observed, n, generation)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (k *kubernetes) kill() (err error) {
	for _, p := range []*process.Node{k.impatient, k.manager, k.server} {
		if p != nil {
			err = errors.Join(err, cmp.Or(p.Unexpected(), ignoreNotRunning(p.Kill())))
		}
	}
	return err
}
