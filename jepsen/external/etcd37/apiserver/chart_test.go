//go:build linux && chart

package apiserver

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// The tests in the files chart_*_test.go follow the procedures of docs/guides/helm.md on a real kubelet, under the "restricted"
// pod security policy. Each starts its own Kubernetes cluster.

func TestChartLifeCycle(t *testing.T) {
	withChart(t, func(chart string) { testLifeCycle(newRelease(t, chart, "prod")) })
}

func TestChartClientCertificates(t *testing.T) {
	withChart(t, func(chart string) {
		r := newRelease(t, chart, "certificates")
		r.shell(`holdfast cert issue root && kubectl create secret tls holdfast-client-tls --cert root.crt --key root.key
			holdfast cert issue app
			echo 'auth: {users: [{name: app, noPassword: true, roles: [app]}], roles: [` + appRole + `]}' >values.yaml`)
		r.upgrade("backup.location=none,tls.clientCertAuth=true")
		r.awaitHealthy(3)
		client := "holdfast --endpoints " + r.url() + " --ca-file ca.crt "
		r.shell(client + "--cert-file root.crt --key-file root.key put /k v")
		r.shell(client + "--cert-file app.crt --key-file app.key put /app/k v")
		assert.Contains(t, r.shell("! "+client+"--cert-file app.crt --key-file app.key put /k v"), "permission denied")
		r.shell("! " + client + "--username root --password-file root-password get /k")
	})
}

func TestChartSevenMembersWithoutTLS(t *testing.T) {
	withChart(t, func(chart string) {
		r := newRelease(t, chart, "plaintext")
		r.values = append(r.values, "backup.location=none,tls.enabled=false")
		r.upgrade("replicaCount=7")
		r.awaitHealthy(7)
		assert.Contains(t, r.shell("! "+r.helmLine("replicaCount=3")), "3 of 7 members are not a quorum")
	})
}

// optionalValues needs no operator, and no more than this node provides.
const optionalValues = `
fullnameOverride: store
global: {imageRegistry: localhost, imagePullSecrets: [registry]}
commonLabels: {team: shop}
resources: {limits: {cpu: 1}}
serviceAccount: {create: true, annotations: {example.com/role: store}}
service: {type: NodePort, annotations: {example.com/internal: "true"}}
networkPolicy: {enabled: false}
pdb: {create: false}
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: In, values: [linux]}]}]
topologySpreadConstraints: [{topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}]
extraEnvVars: [{name: HOLDFAST_QUOTA_BACKEND_BYTES, value: 123MiB}]
extraVolumes: [{name: shared, emptyDir: {}}]
extraVolumeMounts: [{name: shared, mountPath: /shared}]
initContainers:
  - name: copy
    image: localhost/pause:1
    command: [busybox, cp, /keys/root-password, /shared/password]
    volumeMounts: [{name: keys, mountPath: /keys}, {name: shared, mountPath: /shared}]
    securityContext: &restricted {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
sidecars: [{name: sidecar, image: "localhost/pause:1", securityContext: *restricted}]
extraDeploy: [{apiVersion: v1, kind: ConfigMap, metadata: {name: "{{ .Release.Name }}-extra"}}]
`

func TestChartOptionalValues(t *testing.T) {
	withChart(t, func(chart string) {
		r := newRelease(t, chart, "options")
		r.writeValues(optionalValues)
		r.values = append(r.values, "replicaCount=1,existingSecret=holdfast,tls.enabled=false,image.repository=unreachable.invalid/holdfast")
		r.upgrade()
		assert.Contains(t, r.shell("kubectl exec store-0 -- holdfast --password-file /shared/password quota get"), "123")
		assert.Equal(t, "store holdfast sidecar", r.shell("kubectl get pod -l team=shop -o jsonpath='{..serviceAccountName} {..spec.containers[*].name}'"))
		assert.Equal(t, "NodePort", r.shell("kubectl get service store -o jsonpath={.spec.type}"))
		assert.Empty(t, r.shell("kubectl get networkpolicy,pdb -o name"))
		r.shell("kubectl get configmap holdfast-extra")

		assert.Contains(t, r.shell("! "+r.helmLine("fullnameOverride=other")), "cannot be renamed from store to other")
		assert.Contains(t, r.shell("! "+r.helmLine("persistence.size=16Gi")), "#enlarging-the-volumes")
		r.upgrade("persistence.size=8192Mi,global.storageClass=fast")
		assert.Empty(t, r.shell("kubectl get statefulset store -o jsonpath={..storageClassName}"))
	})
}

func testLifeCycle(r *release) {
	t := r.t
	stopGuest := r.startGuest()
	r.upgrade()
	r.awaitHealthy(3)
	r.addApp()

	r.whileWriting("upgrade", func() {
		r.values = append(r.values, "image.tag=v2")
		r.rollOut()
		require.Equal(t, 3, strings.Count(r.shell("kubectl get pods -o jsonpath={..spec..image}"), "holdfast:v2"))
	})
	r.whileWriting("renewal", func() { r.withoutRestarts(r.renewCertificate) })
	r.whileWriting("larger-volumes", func() {
		r.values = append(r.values, "persistence.size=16Gi")
		r.withoutRestarts(func() {
			r.shell("kubectl delete statefulset holdfast --cascade=orphan")
			r.upgrade()
		})
	})
	r.whileWriting("lost-volume", func() {
		r.loseVolumes(0)
		r.awaitHealthy(3)
		require.Equal(t, "16Gi", r.shell("kubectl get pvc data-holdfast-0 -o jsonpath={.spec.resources.requests.storage}"))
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
	list := []string{"kubectl", "exec", "holdfast-0", "--", "holdfast", "snapshot", "list", r.location()}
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
