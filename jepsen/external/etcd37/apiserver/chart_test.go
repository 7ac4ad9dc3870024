//go:build linux && chart

package apiserver

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"holdfast/jepsen/process"
)

var helm = flag.String("helm", "helm", "the Helm `executable` for the tests of the chart")

const (
	location    = "s3://backup/prod"
	appPassword = "app-password"
	// The node has two CPUs for all pods.
	labValues = "image.repository=localhost/holdfast,onePerNode=false,resources.requests.cpu=10m,resources.requests.memory=64Mi"
)

// TestChart follows the procedures of docs/guides/helm.md on a real kubelet, under the "restricted" pod security policy.
func TestChart(t *testing.T) {
	repository, inside := onKubelet(t)
	if !inside {
		return
	}
	t.Log(run(t, exec.Command(*helm, "version", "--short")))
	chart := filepath.Join(repository, "deploy/chart")
	t.Run("LifeCycle", func(t *testing.T) { testLifeCycle(newRelease(t, chart, "prod")) })
	t.Run("ClientCertificates", func(t *testing.T) {
		r := newRelease(t, chart, "certificates")
		r.shell("holdfast cert issue root && kubectl create secret tls holdfast-client-tls --cert root.crt --key root.key")
		r.upgrade("backup.location=none,tls.clientCertAuth=true")
		r.awaitHealthy(3)
		r.shell("holdfast --endpoints " + r.url() + " --ca-file ca.crt --cert-file root.crt --key-file root.key put /k v")
		r.shell("! holdfast --endpoints " + r.url() + " --ca-file ca.crt --username root --password-file root-password get /k")
	})
	t.Run("WithoutTLS", func(t *testing.T) {
		r := newRelease(t, chart, "plaintext")
		r.upgrade("backup.location=none,tls.enabled=false,replicaCount=7")
		r.awaitHealthy(7)
		assert.Contains(t, r.shell("! "+r.helmLine("backup.location=none,tls.enabled=false,replicaCount=3")), "3 of 7 members are not a quorum")
	})
}

func testLifeCycle(r *release) {
	t := r.t
	stopGuest := r.startGuest()
	r.upgrade()
	r.awaitHealthy(3)
	r.shell(`kubectl exec holdfast-0 -- holdfast role add app
		kubectl exec holdfast-0 -- holdfast role grant app readwrite /app/ --prefix
		echo ` + appPassword + ` | kubectl exec -i holdfast-0 -- holdfast user add app
		kubectl exec holdfast-0 -- holdfast user grant app --roles app`)

	r.whileWriting("upgrade", func() {
		r.values = append(r.values, "image.tag=v2")
		r.upgrade()
		r.shell("kubectl rollout status statefulset/holdfast")
		r.awaitHealthy(3)
		require.Equal(t, 3, strings.Count(r.shell("kubectl get pods -o jsonpath={..spec..image}"), "holdfast:v2"))
	})
	r.whileWriting("renewal", func() { r.withoutRestarts(r.renewCertificate) })
	r.whileWriting("lost-volume", func() {
		r.loseVolumes(0)
		r.awaitHealthy(3)
	})
	r.whileWriting("scaling", func() {
		r.withoutRestarts(func() {
			r.upgrade("replicaCount=5")
			r.awaitHealthy(5)
			r.upgrade("replicaCount=3")
			r.shell(`kubectl wait --for=delete pod/holdfast-3 pod/holdfast-4 --timeout=2m
				kubectl exec holdfast-0 -- holdfast member remove holdfast-3
				kubectl exec holdfast-0 -- holdfast member remove holdfast-4
				kubectl delete pvc data-holdfast-3 data-holdfast-4`)
			r.awaitHealthy(3)
		})
	})

	// With five members, a member other than the survivor can have data too.
	r.upgrade("replicaCount=5")
	r.awaitHealthy(5)
	recovery := r.recoverQuorum()
	r.requireWrites()
	r.whileWriting("recovered", func() {})
	r.rollBack(recovery)
	r.restoreAfterRefusal()

	r.restoreAfterTotalLoss()
	stopGuest()
}

// release is an installation of the chart, with its own namespace and working directory.
type release struct {
	t                *testing.T
	chart, namespace string
	dir              string
	values           []string // for --set
	ledger           process.Ledger
}

// newRelease creates the namespace and the Secrets, and uninstalls the release when the test ends.
func newRelease(t *testing.T, chart, namespace string) *release {
	r := &release{t: t, chart: chart, namespace: namespace, dir: t.TempDir()}
	r.values = []string{labValues, "image.tag=v1", "backup.envSecret=s3", "backup.location=" + location}
	r.shell(`kubectl create namespace $NS
		kubectl label namespace $NS pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted
		kubectl config set-context --current --namespace $NS
		holdfast keygen >peer-key; holdfast keygen >root-password; holdfast keygen --snapshot >backup-key
		kubectl create secret generic holdfast --from-file peer-key --from-file root-password --from-file backup-key
		kubectl create secret generic s3 --from-literal AWS_ACCESS_KEY_ID=access-key --from-literal AWS_SECRET_ACCESS_KEY=secret-key \
			--from-literal AWS_REGION=us-east-1 --from-literal AWS_ENDPOINT_URL=http://` + nodeIP + `:9000
		holdfast cert init`)
	r.issueCertificate()
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(r.shell("kubectl get all,pvc,events; kubectl logs -l app.kubernetes.io/name=holdfast --all-containers --prefix --tail 30 || true"))
		}
		r.shell(*helm + " uninstall holdfast --ignore-not-found")
	})
	return r
}

// shell runs a script that must succeed, and returns its output.
func (r *release) shell(script string) string {
	r.t.Helper()
	command := exec.Command("sh", "-ec", script)
	command.Dir = r.dir
	command.Env = append(os.Environ(), "NS="+r.namespace)
	return run(r.t, command)
}

func (r *release) url() string { return "https://holdfast." + r.namespace + ".svc:2379" }

func (r *release) membersName() string { return "holdfast-peers." + r.namespace + ".svc" }

// helmLine returns the command that installs or upgrades the release, with further values.
func (r *release) helmLine(values ...string) string {
	return fmt.Sprintf("%s upgrade --install holdfast %s --set %s", *helm, r.chart, strings.Join(slices.Concat(r.values, values), ","))
}

// upgrade installs or upgrades the release, and waits for the members.
func (r *release) upgrade(values ...string) {
	r.t.Helper()
	require.NotContains(r.t, r.shell(r.helmLine(values...)+" --wait"), "PodSecurity")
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
	awaitOutput(r.t, fmt.Sprintf("healthy\n  all %d voters", voters), "kubectl", "exec", "holdfast-0", "--", "holdfast", "status")
}

// withoutRestarts runs a step during which the first three members must keep running.
func (r *release) withoutRestarts(step func()) {
	const containers = "kubectl get pods holdfast-0 holdfast-1 holdfast-2 -o jsonpath={..containerID}"
	before := r.shell(containers)
	step()
	require.Equal(r.t, before, r.shell(containers))
}

func (r *release) issueCertificate() {
	r.shell(`rm -f tls.crt tls.key
		holdfast cert issue tls holdfast.$NS.svc "*.holdfast-peers.$NS.svc"
		kubectl create secret generic holdfast-tls --from-file tls.crt --from-file tls.key --from-file ca.crt --dry-run=client -o yaml |
			kubectl apply -f -`)
}

// renewCertificate replaces the certificate in the Secret, and waits until every member presents it.
func (r *release) renewCertificate() {
	r.issueCertificate()
	renewed, _ := pem.Decode([]byte(r.shell("cat tls.crt")))
	config := r.tlsConfig()
	require.EventuallyWithT(r.t, func(t *assert.CollectT) {
		for i := range 3 {
			conn, err := tls.Dial("tcp", fmt.Sprintf("holdfast-%d.%s:2379", i, r.membersName()), config)
			require.NoError(t, err)
			assert.Equal(t, renewed.Bytes, conn.ConnectionState().PeerCertificates[0].Raw)
			assert.NoError(t, conn.Close())
		}
	}, stepTimeout, time.Second)
}

func (r *release) tlsConfig() *tls.Config {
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

// recoverQuorum loses three of five volumes, and recovers from the survivor with the most recent log. It returns the
// revision of the release that did so.
func (r *release) recoverQuorum() (revision string) {
	r.loseVolumes(0, 1, 2)
	lastEntry := func(member int) (termAndIndex []int) {
		text := r.shell(fmt.Sprintf("kubectl exec holdfast-%d -- holdfast snapshot save --stale - >stale.snap; holdfast snapshot inspect stale.snap", member))
		for _, field := range []string{"Term", "Index"} {
			n, err := strconv.Atoi(r.find(`(?m)^`+field+` +(\d+)$`, text))
			require.NoError(r.t, err)
			termAndIndex = append(termAndIndex, n)
		}
		return termAndIndex
	}
	survivor, other := 3, 4
	if slices.Compare(lastEntry(survivor), lastEntry(other)) < 0 {
		survivor, other = other, survivor
	}

	lineage := r.lineage(survivor)
	values := "replicaCount=5,recoverLineage=" + lineage + ",recoverFrom=holdfast-"

	// A wrong choice must leave the data recoverable. Helm no longer tracks the Jobs of an upgrade that has timed out.
	r.shell("! " + r.helmLine(values+"0") + " --wait --wait-for-jobs --timeout 5s")
	awaitOutput(r.t, "no cluster data found", logsOfJobs...)
	require.Eventually(r.t, func() bool { return len(r.volumeFiles(survivor, "left-*/member/id")) == 1 }, stepTimeout, time.Second)
	r.abandonJobs()

	r.runJobs(r.helmLine(fmt.Sprint(values, survivor)))
	revision = r.revision()
	require.Contains(r.t, r.shell(strings.Join(logsOfJobs, " ")+" --tail=-1"), "The backup has no writes that this member lacks")
	require.Contains(r.t, r.shell("! "+r.helmLine(fmt.Sprint(values, other))), "has already recovered this lineage")
	require.Contains(r.t, r.shell("! "+r.helmLine("replicaCount=5")+" --set-string restore.lineage="+lineage), "has already recovered this lineage")
	r.upgrade("replicaCount=5")
	r.awaitHealthy(5)
	require.NotEmpty(r.t, r.volumeFiles(other, "left-*/member/log/*"), "the other survivor's data was deleted")
	return revision
}

// lineage returns the lineage of a member, which needs no quorum.
func (r *release) lineage(member int) string {
	return r.find(`"lineage_id": *"(\w{8})`, r.shell(fmt.Sprintf("kubectl exec holdfast-%d -- holdfast status --json | grep lineage_id", member)))
}

func (r *release) revision() string {
	return r.find(`REVISION: (\d+)`, r.shell(*helm+" status holdfast"))
}

// rollBack returns to a revision that has Jobs, and starts the cluster again. No Job may change a volume.
func (r *release) rollBack(revision string) {
	before := r.lineage(0)
	r.runJobs(*helm + " rollback holdfast " + revision)
	logs := r.shell(strings.Join(logsOfJobs, " ") + " --prefix --tail=-1")
	for i := range 5 {
		require.Regexp(r.t, fmt.Sprintf(`holdfast-%d-\S+/holdfast. Nothing was changed, because .* another lineage`, i), logs)
	}
	r.upgrade("replicaCount=5")
	r.awaitHealthy(5)
	require.Equal(r.t, before, r.lineage(0))
	r.requireWrites()
}

// restoreAfterRefusal tries to recover a member that has missed a write in the backup, and then restores the backup instead.
func (r *release) restoreAfterRefusal() {
	lineage := r.lineage(0)
	r.shell("kubectl scale statefulset holdfast --replicas=4; kubectl wait --for=delete pod/holdfast-4 --timeout=2m")
	r.whileWriting("missed", func() {})
	r.shell("kubectl exec holdfast-0 -- holdfast snapshot take")
	r.stopMembers()

	values := "replicaCount=5,recoverLineage=" + lineage
	r.shell(r.helmLine(values + ",recoverFrom=holdfast-4"))
	r.shell("kubectl wait --for=condition=failed --timeout 5m $(kubectl get jobs -o name | grep holdfast-4-recover)")
	awaitOutput(r.t, "the backup has writes that this member lacks", logsOfJobs...)
	require.NotEmpty(r.t, r.volumeFiles(4, "member/log/*"))
	r.abandonJobs()

	r.runJobs(r.helmLine(values) + " --set-string restore.lineage=" + lineage)
	revision := r.revision()
	r.upgrade("replicaCount=5")
	r.awaitHealthy(5)
	require.NotEmpty(r.t, r.volumeFiles(4, "left-"+lineage+"/member/log/*"), "the survivor's data was deleted")
	r.whileWriting("restored-instead", func() {})
	r.rollBack(revision)
}

var logsOfJobs = []string{"kubectl", "logs", "--selector=app.kubernetes.io/component=recovery", "--all-containers"}

// restoreAfterTotalLoss loses all five volumes, and restores them to the moment before an unwanted deletion.
func (r *release) restoreAfterTotalLoss() {
	t := r.t
	moment := time.Now().Add(time.Second).Truncate(time.Second)
	time.Sleep(time.Until(moment) + time.Millisecond)
	app := r.connect()
	deleted, err := app.Delete(t.Context(), "/app/", clientv3.WithPrefix())
	require.NoError(t, err)
	_, err = app.Put(t.Context(), "/app/too-late", "")
	require.NoError(t, err)
	backedUp := fmt.Sprintf("to revision %d ", deleted.Header.Revision+1)
	list := []string{"kubectl", "exec", "holdfast-0", "--", "holdfast", "snapshot", "list", location}
	awaitOutput(t, backedUp, list...)
	lineage := r.find(`lineage (\w+),.* `+backedUp, r.shell(strings.Join(list, " ")))
	restore := fmt.Sprintf(" --set-string restore.lineage=%s,restore.at=%s", lineage, moment.UTC().Format(time.RFC3339))

	// A restore must not touch volumes with data, and can be abandoned after it has filled another volume.
	r.stopMembers()
	require.NoError(t, os.RemoveAll(r.volumeFiles(0, "")[0]))
	r.shell(r.helmLine("replicaCount=5") + restore)
	for i, want := range []string{"Restored", "already contains data", "already contains data", "already contains data", "already contains data"} {
		awaitOutput(t, want, "sh", "-c", fmt.Sprintf("%s --prefix | grep ^.pod/holdfast-%d-", strings.Join(logsOfJobs, " "), i))
	}
	r.abandonJobs()
	r.shell("kubectl delete pvc data-holdfast-0")
	r.upgrade("replicaCount=5")
	r.awaitHealthy(5)
	require.Len(t, r.read(), 1)

	r.loseVolumes(0, 1, 2, 3, 4)
	r.stopMembers() // a new pod that has met an old member would wait even without a backup
	r.shell("kubectl scale statefulset holdfast --replicas=5")
	for i := range 5 {
		awaitOutput(t, "holds the backup of an earlier cluster", "kubectl", "logs", fmt.Sprint("holdfast-", i))
		require.Empty(t, r.volumeFiles(i, "member/log"))
	}
	require.NotContains(t, r.shell("kubectl get pods"), "1/1")

	r.runJobs(r.helmLine("replicaCount=5") + restore)
	r.upgrade("replicaCount=5")
	r.awaitHealthy(5)
	r.requireWrites()
	require.Len(t, r.read(), int(deleted.Deleted), "the restore has other keys than its moment")
	r.whileWriting("restored", func() {})
	r.shell("kubectl exec holdfast-0 -- holdfast snapshot take")
}

// find returns the first group of a pattern, which must match.
func (r *release) find(pattern, text string) string {
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	require.NotNil(r.t, match, "no match for %s in:\n%s", pattern, text)
	return match[1]
}

// connect returns a client of the application's user, which connects through the Service.
func (r *release) connect() *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{r.url()}, TLS: r.tlsConfig(), Username: "app", Password: appPassword,
		DialTimeout: stepTimeout, Logger: zap.NewNop(),
	})
	require.NoError(r.t, err)
	r.t.Cleanup(func() { assert.NoError(r.t, client.Close()) })
	return client
}

// read returns the application's keys.
func (r *release) read() map[string]string {
	response, err := r.connect().Get(r.t.Context(), "/app/", clientv3.WithPrefix())
	require.NoError(r.t, err)
	found := map[string]string{}
	for _, kv := range response.Kvs {
		found[string(kv.Key)] = string(kv.Value)
	}
	return found
}

func (r *release) requireWrites() {
	require.NoError(r.t, r.ledger.Check("the cluster", "/app/", r.read()))
}

// whileWriting runs a step while a client writes, until a write after the step has succeeded. No write so far may be lost.
func (r *release) whileWriting(name string, step func()) {
	client := r.connect()
	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()
	var acknowledged, failed int
	write := func(ctx context.Context) error {
		key := fmt.Sprint("/app/", name, "/", acknowledged+failed)
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		if _, err := client.Put(ctx, key, key); err != nil {
			failed++
			return err
		}
		acknowledged++
		r.ledger.Add(key, key)
		return nil
	}
	var writer sync.WaitGroup
	writer.Go(func() {
		for process.Sleep(ctx, 20*time.Millisecond) {
			_ = write(r.t.Context()) // the outcome of a failed write is unknown, so it is only counted
		}
	})
	began := time.Now()
	step()
	cancel()
	writer.Wait()
	require.NoError(r.t, write(r.t.Context()))
	r.requireWrites()
	r.t.Logf("%s: %v, %d writes acknowledged and none lost, %d failed", name, time.Since(began).Round(time.Second), acknowledged, failed)
}

// guestRequests would read or write a key: as "METHOD PATH BODY". The key is "/", in base64, and the range has all later keys.
var guestRequests = []string{
	`POST /v3/kv/put {"key":"Lw=="}`,
	`POST /v3/kv/range {"key":"Lw==","range_end":"AA==","serializable":true}`,
	`PUT /v2/keys/guest?value=1 `,
	`GET /v2/keys/ `,
	`GET /v1/snapshot?stale `,
}

// startGuest keeps sending requests without credentials to every pod, whether or not it is ready. None may succeed. stop checks
// that the same requests succeed for root.
func (r *release) startGuest() (stop func()) {
	config := r.tlsConfig()
	config.ServerName = "holdfast." + r.namespace + ".svc"
	client := http.Client{Transport: &http.Transport{TLSClientConfig: config}}
	// send returns the status, or 0 if there is no response. host may begin with credentials.
	send := func(host, line string, timeout time.Duration) int {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		fields := strings.SplitN(line, " ", 3)
		request, err := http.NewRequestWithContext(ctx, fields[0], "https://"+host+":2379"+fields[1], strings.NewReader(fields[2]))
		assert.NoError(r.t, err)
		response, err := client.Do(request)
		if err != nil {
			return 0
		}
		defer response.Body.Close()
		_, _ = io.Copy(io.Discard, response.Body) // only to reuse the connection
		return response.StatusCode
	}

	ctx, cancel := context.WithCancel(r.t.Context())
	var rejected atomic.Int64
	var guest sync.WaitGroup
	guest.Go(func() {
		for process.Sleep(ctx, 100*time.Millisecond) {
			ips, _ := net.DefaultResolver.LookupHost(ctx, r.membersName()) // fails while there are no pods
			var requests sync.WaitGroup
			for _, ip := range ips {
				for _, line := range guestRequests {
					requests.Go(func() {
						status := send(ip, line, time.Second)
						if status != 0 && assert.GreaterOrEqual(r.t, status, http.StatusBadRequest, "%s served %s", ip, line) {
							rejected.Add(1)
						}
					})
				}
			}
			requests.Wait()
		}
	})
	r.t.Cleanup(guest.Wait)
	return func() {
		cancel()
		guest.Wait()
		root := url.UserPassword("root", strings.TrimSpace(r.shell("cat root-password")))
		for _, line := range guestRequests {
			assert.Contains(r.t, []int{http.StatusOK, http.StatusCreated}, send(root.String()+"@"+config.ServerName, line, stepTimeout), line)
		}
		assert.NotZero(r.t, rejected.Load())
		r.t.Logf("%d anonymous requests were rejected", rejected.Load())
	}
}
