//go:build linux

package apiserver

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/process"
)

const (
	// reactionTime is how long a restored namespace is observed. The namespace controller acts after five seconds.
	reactionTime = 8 * time.Second
	// deployments is large enough for the controllers to see some objects before their owners. Each has a ReplicaSet and
	// two pods. The other objects are the namespace, a widget, a Secret, a Service and a ServiceAccount.
	deployments  = 5
	shopObjects  = 4*deployments + 5
	shopPatterns = `--match /registry/namespaces/shop --match '/registry/**/shop/*'`

	// controllers selects those that work without nodes.
	controllers = "--controllers=namespace,garbagecollector,deployment,replicaset,serviceaccount"

	widgetDefinition = `{"metadata": {"name": "widgets.example.com"}, "spec": {"group": "example.com", "scope": "Namespaced",
		"names": {"plural": "widgets", "kind": "Widget"},
		"versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}}]}}`
	widget     = `{"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": %q}}`
	deployment = `{"metadata": {"name": %[1]q}, "spec": {"replicas": 2, "selector": {"matchLabels": {"app": %[1]q}},
		"template": {"metadata": {"labels": {"app": %[1]q}}, "spec": {"containers": [{"name": "web", "image": "web"}]}}}}`
	service = `{"metadata": {"name": %q}, "spec": {"type": "NodePort", "ports": [{"port": 80}]}}`
	orphan  = `{"metadata": {"name": "orphan", "ownerReferences": [{"apiVersion": "v1", "kind": "Secret", "name": "x", "uid": "x"}]}}`
	named   = `{"metadata": {"name": %q}}`
)

// shopKey matches the keys of the namespace "shop".
var shopKey = regexp.MustCompile(`^/registry/(namespaces/shop|.*/shop/[^/]*)$`)

// TestDeletedNamespaceIsRestored follows the recipes in docs/guides/diagnosis.md while the controllers run. Every object must
// return with its UID and stay, and no other key may change.
func TestDeletedNamespaceIsRestored(t *testing.T) {
	snapshot := filepath.Join(t.TempDir(), "store.snap")
	c := newControlPlane(t)
	manager := c.createShop(t)
	want := c.awaitShop(t)

	t.Log("the command that the history suggests")
	c.shell(t, "holdfast snapshot save "+snapshot)
	c.deleteShop(t)
	require.NoError(t, manager.Kill())
	require.NoError(t, manager.Start())
	c.awaitGarbageCollector(t)
	c.create(t, "/api/v1/namespaces/default/configmaps", fmt.Sprintf(named, "shop"))
	c.create(t, "/api/v1/namespaces/shop2/secrets", fmt.Sprintf(named, "key"))
	c.create(t, "/apis/example.com/v1/namespaces/shop2/widgets", fmt.Sprintf(widget, "shop"))
	c.create(t, "/api/v1/namespaces", fmt.Sprintf(named, "myshop"))
	hint := c.shell(t, "holdfast history --action delete --keys-only --limit 0 | grep -o 'holdfast history .*'")
	hint = c.shell(t, strings.TrimSpace(hint)+" | grep -o 'holdfast revert .*'")
	require.Equal(t, hint, c.shell(t, "holdfast history /registry/namespaces/shop | grep -o 'holdfast revert .*'"))
	require.Contains(t, hint, shopPatterns+" --revision ")
	c.restore(t, strings.TrimSpace(hint))
	time.Sleep(reactionTime)
	require.Equal(t, want, c.awaitShop(t))
	c.requireAddress(t)

	t.Log("an import, after the history is compacted")
	c.deleteShop(t)
	require.NoError(t, manager.Kill())
	c.compact(t, c.lastRevision(t, "/registry/namespaces/shop")-1)
	require.Contains(t, c.shell(t, "holdfast history --keys-only /registry/namespaces/shop"), "To restore the namespace from the backup")
	c.restore(t, "holdfast import "+snapshot+" "+shopPatterns)
	require.NoError(t, manager.Start())
	c.awaitGarbageCollector(t)
	time.Sleep(reactionTime)
	require.Equal(t, want, c.awaitShop(t))
	c.requireAddress(t)

	// The garbage collector remembers the UIDs of deleted owners, so without a restart it can delete their dependents.
	t.Log("a revert without a restart of the controller manager")
	before := c.lastRevision(t, "")
	c.deleteShop(t)
	c.restore(t, fmt.Sprintf("holdfast revert %s --to %d", shopPatterns, before))
	time.Sleep(reactionTime)
	got := c.awaitShop(t)
	for uid, path := range want {
		if !strings.Contains(path, "/pods/") && !strings.Contains(path, "/replicasets/") {
			assert.Equal(t, path, got[uid])
		}
	}
}

// TestNamespaceIsRestoredFromBackup restores a namespace that is in no snapshot and no longer in the history, because it was
// created, deleted and compacted between two snapshots.
func TestNamespaceIsRestoredFromBackup(t *testing.T) {
	location := t.TempDir()
	c := newControlPlane(t, "--snapshot-location", location)
	c.shell(t, "holdfast snapshot take")
	manager := c.createShop(t)
	want := c.awaitShop(t)
	c.deleteShop(t)
	deletion := c.lastRevision(t, "/registry/namespaces/shop")
	c.create(t, "/api/v1/namespaces/default/configmaps", fmt.Sprintf(named, "shop"))
	c.compact(t, c.lastRevision(t, ""))
	c.shell(t, "holdfast snapshot take")
	require.NotContains(t, c.shell(t, "holdfast history --keys-only /registry/namespaces/shop"), "delete /registry")

	var history string
	require.Eventually(t, func() bool {
		history = c.shell(t, "holdfast history --from "+location+" --keys-only /registry/namespaces/shop")
		return strings.Contains(history, "delete /registry/namespaces/shop\n")
	}, timeout, 5*poll)
	require.Contains(t, history, fmt.Sprintf("Revision %d ", deletion))
	save := regexp.MustCompile(`holdfast snapshot save --from .*`).FindString(history)
	restore := regexp.MustCompile(`holdfast import .*`).FindString(history)
	require.Contains(t, restore, shopPatterns)

	require.NoError(t, manager.Kill())
	c.restore(t, "cd "+t.TempDir()+" && "+save+" && "+restore)
	require.NoError(t, manager.Start())
	c.awaitGarbageCollector(t)
	time.Sleep(reactionTime)
	require.Equal(t, want, c.awaitShop(t))
	c.requireAddress(t)
}

// controlPlane is a kube-apiserver and its store.
type controlPlane struct {
	cluster *process.Cluster
	api     *client
}

// newControlPlane starts three members with additional flags, and a kube-apiserver.
func newControlPlane(t *testing.T, flags ...string) *controlPlane {
	cluster := etcd37.Start(t, 3, flags...)
	_, api := startAPIServer(t, cluster)
	return &controlPlane{cluster: cluster, api: api}
}

// createShop creates the namespace and its objects, and starts and returns the controller manager.
func (c *controlPlane) createShop(t *testing.T) *process.Node {
	c.create(t, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", widgetDefinition)
	c.create(t, "/api/v1/namespaces", fmt.Sprintf(named, "shop"))
	c.create(t, "/api/v1/namespaces", fmt.Sprintf(named, "shop2"))
	c.create(t, "/apis/example.com/v1/namespaces/shop/widgets", fmt.Sprintf(widget, "w"))
	c.create(t, "/api/v1/namespaces/shop/secrets", fmt.Sprintf(named, "key"))
	c.create(t, "/api/v1/namespaces/shop/services", fmt.Sprintf(service, "web"))
	for i := range deployments {
		c.create(t, "/apis/apps/v1/namespaces/shop/deployments", fmt.Sprintf(deployment, fmt.Sprint("web", i)))
	}
	manager, err := newControllerManager(t.TempDir(), nil, c.api, "--leader-elect=false", controllers)
	require.NoError(t, err)
	startProcess(t, manager)
	return manager
}

// compact discards the history before a revision.
func (c *controlPlane) compact(t *testing.T, revision int64) {
	store, err := clientv3.New(clientv3.Config{Endpoints: c.cluster.URLs(), Logger: zap.NewNop()})
	require.NoError(t, err)
	defer store.Close()
	_, err = store.Compact(t.Context(), revision)
	require.NoError(t, err)
}

// send sends a request without the short timeout of [client.call], and returns the response.
func (c *controlPlane) send(t *testing.T, method, path string, body any) ([]byte, error) {
	response, err := c.api.open(t.Context(), method, path, body)
	if err != nil {
		return nil, err
	}
	defer response.Close()
	return io.ReadAll(response)
}

// create creates an object. It retries, because a new custom resource is not served immediately.
func (c *controlPlane) create(t *testing.T, path, text string) {
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		_, err := c.send(t, http.MethodPost, path, json.RawMessage(text))
		require.NoError(collect, err)
	}, timeout, poll)
}

// shop returns the paths of the namespace and its objects, by UID. It omits those that are being deleted.
func (c *controlPlane) shop(t *testing.T, collect *assert.CollectT) map[string]string {
	paths := map[string]string{}
	for _, collection := range []string{
		"/api/v1/namespaces?fieldSelector=metadata.name=shop",
		"/api/v1/namespaces/shop/pods",
		"/api/v1/namespaces/shop/secrets",
		"/api/v1/namespaces/shop/serviceaccounts",
		"/api/v1/namespaces/shop/services",
		"/apis/apps/v1/namespaces/shop/deployments",
		"/apis/apps/v1/namespaces/shop/replicasets",
		"/apis/example.com/v1/namespaces/shop/widgets",
	} {
		response, err := c.send(t, http.MethodGet, collection, nil)
		require.NoError(collect, err)
		var list struct {
			Items []struct {
				Metadata struct{ Name, UID, DeletionTimestamp string }
			}
		}
		require.NoError(collect, json.Unmarshal(response, &list))
		for _, item := range list.Items {
			if item.Metadata.DeletionTimestamp == "" {
				paths[item.Metadata.UID] = collection + "/" + item.Metadata.Name
			}
		}
	}
	return paths
}

// awaitShop waits until the controllers have completed the namespace, and returns the result of [controlPlane.shop].
func (c *controlPlane) awaitShop(t *testing.T) (paths map[string]string) {
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		paths = c.shop(t, collect)
		require.Len(collect, paths, shopObjects)
	}, timeout, 5*poll)
	return paths
}

// deleteShop deletes the namespace, and waits until it is gone.
func (c *controlPlane) deleteShop(t *testing.T) {
	_, err := c.send(t, http.MethodDelete, "/api/v1/namespaces/shop", nil)
	require.NoError(t, err)
	c.awaitDeletion(t, "/api/v1/namespaces/shop")
}

// awaitGarbageCollector waits until the garbage collector is running.
func (c *controlPlane) awaitGarbageCollector(t *testing.T) {
	c.create(t, "/api/v1/namespaces/default/configmaps", orphan)
	c.awaitDeletion(t, "/api/v1/namespaces/default/configmaps/orphan")
}

func (c *controlPlane) awaitDeletion(t *testing.T, path string) {
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		_, err := c.send(t, http.MethodGet, path, nil)
		require.ErrorContains(collect, err, "404 Not Found")
	}, timeout, poll)
}

// requireAddress checks that kube-apiserver has reserved the cluster IP of the restored Service again.
func (c *controlPlane) requireAddress(t *testing.T) {
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		response, err := c.send(t, http.MethodGet, "/apis/networking.k8s.io/v1/ipaddresses", nil)
		require.NoError(collect, err)
		require.Regexp(collect, `"namespace": ?"shop"`, string(response))
	}, timeout, poll)
}

// restore runs a revert or an import, and checks that its revision changed only the keys of the namespace.
func (c *controlPlane) restore(t *testing.T, line string) {
	output := c.shell(t, line+" --keys-only --yes")
	require.Contains(t, output, fmt.Sprintf("Total: create %d", shopObjects))
	undo := regexp.MustCompile(`To undo .* --revision (\d+)\n`).FindStringSubmatch(output)
	require.NotNil(t, undo)
	revision, err := strconv.ParseInt(undo[1], 10, 64)
	require.NoError(t, err)
	others := c.otherKeys(t, revision-1)
	require.Contains(t, others, "/registry/configmaps/default/shop")
	require.Equal(t, others, c.otherKeys(t, revision))
	t.Logf("%d other keys are unchanged", len(others))
}

// lastRevision returns the revision of the last change of a key, or of any key for "".
func (c *controlPlane) lastRevision(t *testing.T, key string) (revision int64) {
	_, err := fmt.Sscanf(c.shell(t, "holdfast history --keys-only --limit 1 "+key), "Revision %d", &revision)
	require.NoError(t, err)
	return revision
}

// otherKeys returns the revisions of the last changes of the keys outside the namespace, as of a revision.
func (c *controlPlane) otherKeys(t *testing.T, revision int64) objects {
	response, err := get(t, c.cluster.Members[0], "", revision)
	require.NoError(t, err)
	all := objects{}
	for _, kv := range response.Kvs {
		if !shopKey.Match(kv.Key) {
			all[string(kv.Key)] = kv.ModRevision
		}
	}
	return all
}

// shell runs a command line with bin/holdfast in its PATH, and returns the output.
func (c *controlPlane) shell(t *testing.T, line string) string {
	bin, err := filepath.Abs(etcd37.Path(""))
	require.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", line)
	cmd.Env = append(cmd.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "HOLDFAST_ENDPOINTS="+strings.Join(c.cluster.URLs(), ","))
	output, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s: %s", line, output)
	t.Logf("$ %s\n%s", line, output)
	return string(output)
}

// newControllerManager returns a kube-controller-manager that is not started yet.
func newControllerManager(dir string, ns *process.Namespace, api *client, flags ...string) (*process.Node, error) {
	const format = `{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
		"clusters": [{"name": "test", "cluster": {"server": %q, "insecure-skip-tls-verify": true}}],
		"users": [{"name": "test", "user": {"token": %q}}]}`
	kubeconfig := filepath.Join(dir, "kubeconfig")
	if err := os.WriteFile(kubeconfig, fmt.Appendf(nil, format, api.url, api.token), 0o600); err != nil {
		return nil, err
	}
	return newProcess(dir, ns, "kube-controller-manager", append(flags, "--kubeconfig="+kubeconfig, "--secure-port=0")...)
}
