//go:build linux && chart

package apiserver

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	appUser = "{name: app, existingSecret: app-store, roles: [app]}"
	// wrongLogin is in the message for a wrong password, and for a user that does not exist.
	wrongLogin = "the user name or the password is incorrect"
)

// declare sets auth.users and auth.roles, in addition to the application's user and role.
func (r *release) declare(users, roles string) {
	r.writeValues("auth: {users: [" + appUser + ", " + users + "], roles: [" + appRole + ", " + roles + "]}")
}

// The user "billing" is managed only through values and Secrets, while the user "app" writes.
func TestChartDeclaredUsers(t *testing.T) {
	withChart(t, func(chart string) {
		open := newRelease(t, chart, "open")
		lineage := open.backUpWithoutAuthentication()

		r := newRelease(t, chart, "prod")
		r.shell("cp " + open.dir + "/backup-key .")
		r.applyKeys()
		r.applySecret("app-store --from-literal password=" + appPassword)
		stopGuest := r.startGuest()
		r.declare("", "")
		r.upgrade()
		r.awaitHealthy(3)

		r.whileWriting("declaration", r.declareBilling)
		r.whileWriting("rotation", func() { r.withoutRestarts(r.rotatePasswords) })
		r.whileWriting("lost-volume", func() {
			r.loseVolumes(0)
			r.awaitHealthy(3)
		})
		r.whileWriting("removal", func() {
			r.declare("{name: billing, absent: true}", "{name: billing, absent: true}")
			r.rollOut()
			r.awaitRejection("billing", "second", "/app/billing/rejected", wrongLogin)
			assert.NotContains(t, r.shell("kubectl exec holdfast-0 -- holdfast user list; kubectl exec holdfast-0 -- holdfast role list"), "billing")
		})

		// Both kinds of restore replace all keys and users with those of the open cluster.
		requireRestored := func() {
			r.awaitPut("app", appPassword, "/app/restored")
			r.awaitHealthy(3)
			require.Equal(t, map[string]string{"/app/open": "yes", "/app/restored": "/app/restored"}, r.read())
		}
		r.shell("kubectl exec -i holdfast-0 -- holdfast snapshot restore --yes - <" + open.dir + "/open.snap")
		requireRestored()
		r.shell(r.putAs("app", appPassword, "/app/not-in-the-backup"))
		r.values = append(r.values, "backup.location="+open.location())
		r.restore(3, lineage)
		requireRestored()
		stopGuest()
	})
}

// Changing auth.enabled neither locks out the clients of an existing cluster, nor opens it.
func TestChartSwitchesAuthentication(t *testing.T) {
	withChart(t, func(chart string) {
		r := newRelease(t, chart, "switch")
		anonymous := "holdfast --endpoints " + r.url() + " --ca-file " + r.dir + "/ca.crt put /k v"
		setEnabled := func(value string) {
			r.upgrade("replicaCount=1,auth.enabled=" + value)
			r.shell("kubectl rollout status statefulset/holdfast")
		}
		setEnabled("false")
		awaitOutput(t, "", "sh", "-c", anonymous)

		assert.Contains(t, r.shell("! "+r.helmLine("replicaCount=3")), "do not join a single member without authentication")
		setEnabled("true")
		awaitOutput(t, "root", "kubectl", "exec", "holdfast-0", "--", "holdfast", "user", "list")
		awaitOutput(t, "", "sh", "-c", anonymous)
		r.shell("kubectl exec holdfast-0 -- holdfast auth enable")
		r.awaitHealthy(1)

		setEnabled("false")
		awaitOutput(t, "authentication is enabled", "sh", "-c", "! "+anonymous)
		r.shell("kubectl exec holdfast-0 -- holdfast --username root --password-file /keys/root-password auth disable")
		r.shell(anonymous)
	})
}

// backUpWithoutAuthentication runs a cluster that has one key and no users. It leaves its backup, and the file open.snap.
func (r *release) backUpWithoutAuthentication() (lineage string) {
	r.upgrade("auth.enabled=false,replicaCount=1")
	awaitOutput(r.t, "", "holdfast", "--endpoints", r.url(), "--ca-file", r.dir+"/ca.crt", "put", "/app/open", "yes")
	r.shell("kubectl exec holdfast-0 -- holdfast snapshot take; kubectl exec holdfast-0 -- holdfast snapshot save - >open.snap")
	lineage = r.lineage(0)
	r.uninstall()
	return lineage
}

// declareBilling declares a user before its Secret exists, and then changes its role.
func (r *release) declareBilling() {
	const user = "{name: billing, existingSecret: billing, existingSecretPasswordKey: store, roles: [billing]}"
	r.declare(user, "{name: billing, permissions: [{access: write, prefix: /app/billing/}]}")
	r.upgrade()
	r.shell("kubectl rollout status statefulset/holdfast")
	awaitOutput(r.t, `the password of user "billing"`, "kubectl", "exec", "holdfast-0", "--", "holdfast", "status")

	r.withoutRestarts(func() {
		r.applySecret("billing --from-literal store=first")
		r.awaitPut("billing", "first", "/app/billing/first")
		r.awaitRejection("billing", "first", "/app/invoices/first", "permission denied")
		r.declare(user, "{name: billing, permissions: [{access: write, prefix: /app/invoices/}]}")
		r.upgrade()
		r.awaitPut("billing", "first", "/app/invoices/first")
		r.awaitRejection("billing", "first", "/app/billing/rejected", "permission denied")
		r.awaitHealthy(3)
	})
}

// rotatePasswords changes only the Secrets of root and billing.
func (r *release) rotatePasswords() {
	old := r.rootPassword()
	rotated := strings.TrimSpace(r.shell("holdfast keygen | tee root-password"))
	r.applyKeys()
	r.applySecret("billing --from-literal store=second")
	r.awaitPut("billing", "second", "/app/invoices/second")
	r.awaitPut("root", rotated, "/app/root")
	r.awaitRejection("billing", "first", "/app/invoices/rejected", wrongLogin)
	r.awaitRejection("root", old, "/app/rejected", wrongLogin)
	r.awaitHealthy(3)
}
