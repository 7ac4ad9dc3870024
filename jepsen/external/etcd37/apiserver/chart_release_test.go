//go:build linux && chart

package apiserver

import (
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// This file installs and operates a release of the chart.

var helm = flag.String("helm", "helm", "the Helm `executable` for the tests of the chart")

const (
	appPassword = "app-password"
	appRole     = "{name: app, permissions: [{access: readwrite, prefix: /app/}]}"
	// The node has two CPUs for all pods.
	labValues = "image.repository=localhost/holdfast,onePerNode=false,resources.requests.cpu=10m,resources.requests.memory=64Mi"
)

// withChart runs a test on a new Kubernetes cluster. chart is the chart's directory.
func withChart(t *testing.T, test func(chart string)) {
	if repository, inside := onKubelet(t); inside {
		t.Log(run(t, exec.Command(*helm, "version", "--short")))
		test(filepath.Join(repository, "deploy/chart"))
	}
}

// release is an installation of the chart, with its own namespace and working directory.
type release struct {
	t                *testing.T
	chart, namespace string
	dir              string
	values           []string // for --set, in addition to values.yaml in dir
	plaintext        bool     // whether clients connect without TLS
	ledger           *process.Ledger
}

// newNamespace creates an empty namespace, and makes it the current one. If the test fails, it logs the state of the release.
func newNamespace(t *testing.T, chart, namespace string) *release {
	r := &release{t: t, chart: chart, namespace: namespace, dir: t.TempDir(), ledger: &process.Ledger{}}
	r.shell(`kubectl create namespace $NS
		kubectl label namespace $NS pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted
		kubectl config set-context --current --namespace $NS`)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(r.shell("kubectl -n $NS get all,pvc,events; kubectl -n $NS logs -l app.kubernetes.io/name=holdfast --all-containers --prefix --tail 30 || true"))
		}
	})
	return r
}

// newRelease is like newNamespace, and also creates the Secrets and the values for production.
func newRelease(t *testing.T, chart, namespace string) *release {
	r := newNamespace(t, chart, namespace)
	r.values = []string{labValues, "image.tag=v1,backup.envSecret=s3,backup.region=us-east-1,backup.location=" + r.location()}
	r.writeValues("")
	r.shell(`holdfast keygen >peer-key; holdfast keygen >root-password; holdfast keygen --snapshot >backup-key
		kubectl create secret generic s3 --from-literal AWS_ACCESS_KEY_ID=access-key --from-literal AWS_SECRET_ACCESS_KEY=secret-key \
			--from-literal AWS_EC2_METADATA_DISABLED=true --from-literal AWS_ENDPOINT_URL=http://` + nodeIP + `:9000
		holdfast cert init`)
	r.applyKeys()
	r.issueCertificate()
	return r
}

func (r *release) writeValues(yaml string) {
	require.NoError(r.t, os.WriteFile(filepath.Join(r.dir, "values.yaml"), []byte(yaml), 0o600))
}

// applySecret creates or changes a Secret. Its arguments are for "kubectl create secret generic".
func (r *release) applySecret(arguments string) {
	r.shell("kubectl create secret generic " + arguments + " --dry-run=client -o yaml | kubectl apply -f -")
}

// applyKeys copies the files with the keys and root's password to the release's Secret.
func (r *release) applyKeys() {
	r.applySecret("holdfast --from-file peer-key --from-file root-password --from-file backup-key")
}

// addApp creates the application's user with commands, instead of declaring it.
func (r *release) addApp() {
	r.shell(`kubectl exec holdfast-0 -- holdfast role add app
		kubectl exec holdfast-0 -- holdfast role grant app readwrite /app/ --prefix
		echo ` + appPassword + ` | kubectl exec -i holdfast-0 -- holdfast user add app
		kubectl exec holdfast-0 -- holdfast user grant app --roles app`)
}

// uninstall removes the release, and waits until its pods have stopped.
func (r *release) uninstall() {
	r.shell(*helm + " uninstall holdfast; kubectl wait --for=delete pod -l app.kubernetes.io/name=holdfast --timeout=2m")
}

// shell runs a script that must succeed, and returns its output.
func (r *release) shell(script string) string {
	r.t.Helper()
	command := exec.Command("sh", "-ec", script)
	command.Dir = r.dir
	command.Env = append(os.Environ(), "NS="+r.namespace)
	return run(r.t, command)
}

func (r *release) scheme() string {
	if r.plaintext {
		return "http"
	}
	return "https"
}

func (r *release) url() string { return r.scheme() + "://holdfast." + r.namespace + ".svc:2379" }

// location returns the default backup.location.
func (r *release) location() string { return "s3://backup/" + r.namespace }

func (r *release) membersName() string { return "holdfast-peers." + r.namespace + ".svc" }

// helmLine returns the command that installs or upgrades the release, with further values.
func (r *release) helmLine(values ...string) string {
	return fmt.Sprintf("%s upgrade --install holdfast %s -f values.yaml --set %s", *helm, r.chart, strings.Join(slices.Concat(r.values, values), ","))
}

// upgrade installs or upgrades the release, and waits for the members.
func (r *release) upgrade(values ...string) {
	r.t.Helper()
	require.NotContains(r.t, r.shell(r.helmLine(values...)+" --wait"), "PodSecurity")
}

// rollOut upgrades a release of three members, and waits until all pods have been replaced and are healthy.
func (r *release) rollOut() {
	r.t.Helper()
	r.upgrade()
	r.shell("kubectl rollout status statefulset/holdfast")
	r.awaitHealthy(3)
}

// runJobs runs a command from helmLine that stops the members, and waits for the Jobs.
func (r *release) runJobs(line string) {
	r.t.Helper()
	require.NotContains(r.t, r.shell(line), "PodSecurity")
	r.shell("kubectl wait --for=condition=complete job -l app.kubernetes.io/instance=holdfast --timeout 5m")
}

// abandonJobs deletes Jobs that cannot complete. Until then, the members must not start.
func (r *release) abandonJobs() {
	require.Contains(r.t, r.shell("! "+r.helmLine("replicaCount=5")), "has not completed")
	r.shell("kubectl delete jobs -l app.kubernetes.io/instance=holdfast --cascade=foreground")
}

func (r *release) awaitHealthy(voters int) {
	r.t.Helper()
	summary := fmt.Sprintf("all %d voters", voters)
	if voters == 1 {
		summary = "the only voter"
	}
	awaitOutput(r.t, "healthy\n  "+summary, "kubectl", "exec", "holdfast-0", "--", "holdfast", "status")
}

// withoutRestarts runs a step during which the existing members must keep running.
func (r *release) withoutRestarts(step func()) {
	const containers = "kubectl get pods -l app.kubernetes.io/component=member -o jsonpath={..containerID}"
	before := strings.Fields(r.shell(containers))
	require.NotEmpty(r.t, before)
	step()
	require.Subset(r.t, strings.Fields(r.shell(containers)), before, "a member was restarted")
}

func (r *release) issueCertificate() {
	r.shell(`rm -f tls.crt tls.key; holdfast cert issue tls holdfast.$NS.svc "*.holdfast-peers.$NS.svc"`)
	r.applySecret("holdfast-tls --from-file tls.crt --from-file tls.key --from-file ca.crt")
}

// tlsConfig returns the clients' configuration, or nil without TLS.
func (r *release) tlsConfig() *tls.Config {
	if r.plaintext {
		return nil
	}
	roots := x509.NewCertPool()
	require.True(r.t, roots.AppendCertsFromPEM([]byte(r.shell("cat ca.crt"))))
	return &tls.Config{RootCAs: roots}
}

// loseVolumes deletes the volumes and pods with the given numbers, and waits until their replacements run.
func (r *release) loseVolumes(numbers ...int) {
	var objects string
	for _, i := range numbers {
		objects += fmt.Sprintf(" pvc/data-holdfast-%d pod/holdfast-%[1]d", i)
	}
	r.shell("kubectl delete" + objects)
	for _, i := range numbers {
		awaitOutput(r.t, "is waiting for a cluster", "kubectl", "logs", fmt.Sprint("holdfast-", i))
	}
}

func (r *release) stopMembers() {
	r.shell(`kubectl scale statefulset holdfast --replicas=0
		kubectl wait --for=delete pod -l app.kubernetes.io/component=member --timeout=2m`)
}

// volumeFiles returns the files that match a pattern in the data directory of a member.
func (r *release) volumeFiles(member int, pattern string) []string {
	volume := r.shell(fmt.Sprintf("kubectl get pvc data-holdfast-%d -o jsonpath={.spec.volumeName}", member))
	files, err := filepath.Glob(filepath.Join(nodeDir, volume, "holdfast", pattern))
	require.NoError(r.t, err)
	return files
}

// restore deletes the volumes of all members, and fills new volumes from the end of the backup in backup.location.
func (r *release) restore(members int, lineage string) {
	r.stopMembers()
	r.shell("kubectl delete pvc --all; " + r.helmLine() + fmt.Sprint("; kubectl scale statefulset holdfast --replicas=", members))
	for i := range members {
		awaitOutput(r.t, "holds the backup of an earlier cluster", "kubectl", "logs", fmt.Sprint("holdfast-", i))
	}
	r.runJobs(r.helmLine() + " --set-string restore.lineage=" + lineage)
	r.upgrade()
	r.awaitHealthy(members)
}

// find returns the first group of a pattern, which must match.
func (r *release) find(pattern, text string) string {
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	require.NotNil(r.t, match, "no match for %s in:\n%s", pattern, text)
	return match[1]
}
