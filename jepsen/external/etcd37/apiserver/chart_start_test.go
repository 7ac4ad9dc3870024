//go:build linux && chart

package apiserver

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// This file tests the installation of a release, also from existing data, and the upgrade from the previous version.

// inRepository returns a path that is relative to the root of the chart's repository.
func inRepository(chart, path string) string { return filepath.Join(chart, "../..", path) }

// guide is the text of docs/guides/helm.md.
type guide struct {
	text string
	// prefix prepares a shell for the guide's commands, in the root of the repository.
	prefix string
}

// openGuide reads the guide, and imports the image that it builds.
func (r *release) openGuide() guide {
	text, err := os.ReadFile(inRepository(r.chart, "docs/guides/helm.md"))
	require.NoError(r.t, err)
	importImage(r.t, "holdfast", `["holdfast"]`, fmt.Sprintf("[%q]", r.find(`docker build .*-t (\S+)`, string(text))))
	const prefix = `cd %s; helm() { command %s "$@"; }; etcdctl() { etcdctl37 "$@"; }; `
	return guide{text: string(text), prefix: fmt.Sprintf(prefix, inRepository(r.chart, ""), *helm)}
}

// blocks returns the code blocks of a section, without their indentation.
func (g guide) blocks(heading string) (blocks []string) {
	_, section, _ := strings.Cut(g.text, "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, match := range regexp.MustCompile("(?s)( *)```\\w+(\n.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, strings.ReplaceAll(match[2], "\n"+match[1], "\n"))
	}
	return blocks
}

// TestChartTrial runs the guide's commands as they are written.
func TestChartTrial(t *testing.T) {
	withChart(t, func(chart string) {
		r := newNamespace(t, chart, "trial")
		r.plaintext = true
		g := r.openGuide()
		blocks := g.blocks("Trying the chart")
		require.Len(t, blocks, 2, "the installation, and the growth")

		stopGuest := r.startGuest()
		r.shell(g.prefix + blocks[0])
		r.addApp()
		r.shell("kubectl delete pod holdfast-0")
		r.awaitPut("app", appPassword, "/app/restarted")
		r.whileWriting("growth", func() {
			r.withoutRestarts(func() {
				r.shell(g.prefix + blocks[1])
				r.awaitHealthy(3)
			})
		})
		assert.Contains(t, r.shell(g.prefix+"! helm upgrade holdfast deploy/chart --reuse-values --set replicaCount=1"), "cannot shrink to one member")

		// The first member is no longer special.
		r.whileWriting("lost-volume", func() {
			r.loseVolumes(0)
			r.awaitHealthy(3)
		})
		assert.Contains(t, r.shell("kubectl exec holdfast-0 -- holdfast get /greeting"), "hello")
		stopGuest()
	})
}

// TestChartProduction runs the guide's commands up to an application's first write. It only fills in the bucket, and allows one node.
func TestChartProduction(t *testing.T) {
	withChart(t, func(chart string) {
		r := newNamespace(t, chart, "workstation")
		r.namespace = "holdfast"
		g := r.openGuide()
		blocks := g.blocks("Installing for production")
		require.Len(t, blocks, 5, "the keys, the Secrets, the certificate, the values, and the installation")
		blocks[3] = "cat >values.yaml <<END" + blocks[3] + "onePerNode: false\nEND"
		bucket := strings.NewReplacer("s3://bucket", "s3://backup", "KEY_ID=...", "KEY_ID=access-key", "ACCESS_KEY=...",
			"ACCESS_KEY=secret-key --from-literal AWS_EC2_METADATA_DISABLED=true --from-literal AWS_ENDPOINT_URL_S3=http://"+nodeIP+":9000")
		r.shell(g.prefix + bucket.Replace(strings.Join(blocks, "")))

		forward := strings.Fields(r.find("`kubectl (port-forward service/.*?)`", g.text))
		startProcess(t, process.Other(r.dir, "port-forward", "kubectl", forward...))
		awaitOutput(t, "Forwarding from", "cat", filepath.Join(r.dir, "port-forward.log"))
		assert.Contains(t, r.shell(g.prefix+"cd ~/holdfast-keys"+g.blocks("Connecting an application")[0]), "OK")
		r.awaitHealthy(3)
		r.shell("kubectl exec holdfast-0 -- holdfast snapshot take")
	})
}

// describeFiles returns the names, owners, modes, modification times and checksums of everything in a directory.
func (r *release) describeFiles(dir string) string {
	return r.shell("cd " + dir + `; find . -printf '%p %U:%G %m %T@\n' -type f -exec sha256sum {} \; | sort`)
}

func TestChartMigratesEtcd(t *testing.T) {
	withChart(t, func(chart string) {
		snapshot := saveEtcdSnapshot(newNamespace(t, chart, "etcd"))
		migrate := func(r *release, sourceDir, values string) {
			r.shell(fmt.Sprintf("install -D -m 644 %s %s/etcd.db", snapshot, sourceDir))
			before := r.describeFiles(sourceDir)
			stopGuest := r.startGuest()
			r.values = append(r.values, values)
			r.upgrade()
			r.awaitHealthy(3)
			r.awaitPut("root", r.rootPassword(), "/app/root")
			require.Equal(t, map[string]string{"/app/etcd": "old", "/app/root": "/app/root"}, r.read())
			r.awaitRejection("root", "etcd-password", "/app/rejected", wrongLogin)
			r.awaitRejection("app", appPassword, "/rejected", "permission denied")
			require.Equal(t, before, r.describeFiles(sourceDir))

			// The values remain, and neither a restart nor a new volume may load the snapshot again, or need it.
			r.restartMembers()
			r.shell("rm " + sourceDir + "/etcd.db")
			r.whileWriting("lost-volume", func() {
				r.loseVolumes(0)
				r.awaitHealthy(3)
			})
			stopGuest()
			r.uninstall()
		}

		migrate(newRelease(t, chart, "bucket"), bucketDir+"/snapshots", "startFromSnapshot.location=s3://backup/snapshots/etcd.db")

		r := newRelease(t, chart, "claim")
		r.shell(`echo '{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "snapshots"},
				"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}' | kubectl create -f -
			kubectl wait --for=jsonpath={.status.phase}=Bound pvc/snapshots --timeout=2m`)
		volume := r.shell("kubectl get pvc snapshots -o jsonpath={.spec.volumeName}")
		migrate(r, filepath.Join(nodeDir, volume), "startFromSnapshot.existingClaim=snapshots,startFromSnapshot.snapshotFilename=etcd.db")
	})
}

// saveEtcdSnapshot runs an etcd with authentication and the application's user, and returns the path of its snapshot.
func saveEtcdSnapshot(r *release) string {
	const endpoint = "http://127.0.0.1:12379"
	etcd := process.Other(r.dir, "etcd", "etcd37", "--data-dir="+r.dir+"/etcd", "--listen-client-urls="+endpoint,
		"--advertise-client-urls="+endpoint, "--listen-peer-urls=http://127.0.0.1:12380")
	startProcess(r.t, etcd)
	awaitOutput(r.t, "OK", "etcdctl37", "--endpoints="+endpoint, "put", "/app/etcd", "old")
	r.shell(`export ETCDCTL_ENDPOINTS=` + endpoint + `
		etcdctl37 role add app
		etcdctl37 role grant-permission app readwrite /app/ --prefix
		etcdctl37 user add app:` + appPassword + `
		etcdctl37 user grant-role app app
		etcdctl37 user add root:etcd-password
		etcdctl37 auth enable
		etcdctl37 --user root:etcd-password snapshot save etcd.db`)
	return filepath.Join(r.dir, "etcd.db")
}

// restartMembers stops all members at the same time, and starts them again.
func (r *release) restartMembers() {
	r.stopMembers()
	r.shell("kubectl scale statefulset holdfast --replicas=3; kubectl rollout status statefulset/holdfast")
	r.awaitHealthy(3)
	r.awaitPut("app", appPassword, "/app/restarted")
	r.requireWrites()
}

// The source is a single member, which also restores its own backup.
func TestChartStartsFromBackup(t *testing.T) {
	withChart(t, func(chart string) {
		prod := newRelease(t, chart, "prod")
		prod.values = append(prod.values, "replicaCount=1")
		prod.upgrade()
		prod.addApp()
		prod.awaitPut("app", appPassword, "/app/first")
		prod.shell("kubectl exec holdfast-0 -- holdfast snapshot take")
		prod.restore(1, prod.lineage(0))
		prod.awaitPut("app", appPassword, "/app/second")
		prod.requireWrites()

		// The last write is only in the backup's log, and not in a snapshot.
		prod.shell("kubectl exec holdfast-0 -- holdfast snapshot take")
		last, err := prod.connect().Put(t.Context(), "/app/last", "in the log")
		require.NoError(t, err)
		awaitOutput(t, fmt.Sprintf("to revision %d ", last.Header.Revision), "kubectl", "exec", "holdfast-0", "--", "holdfast", "snapshot", "list", prod.location())
		want, prodPassword, lineage := prod.read(), prod.rootPassword(), prod.lineage(0)
		prod.uninstall()
		before := prod.describeFiles(bucketDir + "/prod")

		r := newRelease(t, chart, "staging")
		stopGuest := r.startGuest()
		r.applySecret("prod-backup --from-file " + prod.dir + "/backup-key")
		r.writeValues(fmt.Sprintf("startFromBackup: {location: %q, lineage: %q, existingSecret: prod-backup}", prod.location(), lineage))
		r.upgrade()
		r.awaitHealthy(3)
		r.awaitRejection("root", prodPassword, "/app/rejected", wrongLogin)
		require.Equal(t, want, r.read())
		r.whileWriting("staging", func() { r.shell("kubectl exec holdfast-0 -- holdfast snapshot take") })

		r.shell("kubectl delete secret prod-backup")
		r.restartMembers()
		r.shell("kubectl exec holdfast-0 -- holdfast snapshot inspect --from " + r.location())
		require.Equal(t, before, prod.describeFiles(bucketDir+"/prod"))
		stopGuest()
	})
}

// previousValues are the values in the guide of version 0.1.0, with its addition for a single node.
const previousValues = `
image:
  repository: localhost/holdfast
  tag: previous
backup:
  location: s3://backup/prod
  envSecret: s3
onePerNode: false
`

func TestChartUpgradesPreviousRelease(t *testing.T) {
	withChart(t, func(chart string) {
		importImage(t, inRepository(chart, "bin/previous/holdfast"), `["holdfast"]`, `["localhost/holdfast:previous"]`)
		r := newRelease(t, inRepository(chart, "bin/previous/chart"), "prod")
		r.shell(`kubectl patch secret s3 -p '{"stringData": {"AWS_REGION": "us-east-1"}}'`)
		r.writeValues(previousValues)
		r.values = []string{"image.tag=previous"}
		stopGuest := r.startGuest()
		r.upgrade()
		r.awaitHealthy(3)
		r.addApp()
		lineage := r.lineage(0)

		r.chart, r.values = chart, []string{"image.tag=v1"}
		r.whileWriting("upgrade", func() {
			r.rollOut()
			require.Equal(t, 3, strings.Count(r.shell("kubectl get pods -o jsonpath={..spec..image}"), "holdfast:v1"))
		})
		r.awaitPut("app", appPassword, "/app/new-login")
		require.Equal(t, lineage, r.lineage(0))

		// The upgraded cluster follows its Secret, and admits a new member.
		r.whileWriting("rotation", func() {
			r.shell("holdfast keygen >root-password")
			r.applyKeys()
			r.awaitPut("root", r.rootPassword(), "/app/root")
			r.loseVolumes(0)
			r.awaitHealthy(3)
		})
		r.shell("kubectl exec holdfast-0 -- holdfast snapshot take")
		stopGuest()
	})
}
