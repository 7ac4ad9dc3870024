//go:build linux

package apiserver

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/process"
)

// configDir is where kubeadm keeps the files of a node. It is a link to the directory of the current node.
const configDir = "/etc/kubernetes"

// TestKubeadmCanJoinAndResetNodes joins a second control plane node, which kubeadm adds as a learner and then promotes.
// It then resets the first node, whose member kubeadm finds by its peer URL.
func TestKubeadmCanJoinAndResetNodes(t *testing.T) {
	if !inSandbox(t, userNamespace()) {
		return
	}
	nodes := startControlPlane(t, 2, filepath.Join(etcd37.BinDir(t, ""), "etcd"))
	first, second := nodes[0], nodes[1]
	assert.ElementsMatch(t, []string{first.asVoter(), second.asVoter()}, second.members())

	first.makeCurrent()
	t.Log(run(t, exec.Command("kubeadm", "reset", "--force", "--cri-socket="+criSocket)))
	_ = first.pods["etcd"].Kill() // a removed member may have exited
	assert.Equal(t, []string{second.asVoter()}, second.members())
	run(t, second.etcdctl("put", "key", "the remaining member has a quorum"))
}

// startControlPlane lets kubeadm create a control plane with stacked etcd members, which run the command etcd. Only the
// first node runs a kube-apiserver.
func startControlPlane(t *testing.T, size int, etcd ...string) []*node {
	first := newNode(t, 1)
	first.makeCurrent()
	first.initPhase("certs", "all")
	first.initPhase("kubeconfig", "all")
	first.initPhase("etcd", "local")
	first.initPhase("control-plane", "apiserver")
	first.startPod("etcd", etcd...)
	first.startPod("kube-apiserver", "kube-apiserver")
	api := first.apiClient()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.NoError(c, api.call(t.Context(), http.MethodGet, "/readyz", nil, nil))
	}, timeout, poll)
	first.register()
	first.initPhase("upload-config", "all")
	first.initPhase("bootstrap-token")

	nodes := []*node{first}
	for len(nodes) < size {
		n := newNode(t, len(nodes)+1)
		n.join(first, etcd)
		nodes = append(nodes, n)
	}
	return nodes
}

// criSocket does not exist. kubeadm only warns that it cannot remove the containers.
const criSocket = "unix:///run/containerd/containerd.sock"

// node is a control plane node. The test plays the part of its kubelet.
type node struct {
	t        *testing.T
	name     string
	ip       string
	loopback string                   // replaces 127.0.0.1, because the nodes share a network
	dir      string                   // replaces configDir
	config   string                   // path of kubeadm's configuration
	pods     map[string]*process.Node // the last process of each static pod
}

func newNode(t *testing.T, number int) *node {
	n := &node{
		t:        t,
		name:     fmt.Sprint("node", number),
		ip:       fmt.Sprint("10.0.0.", number),
		loopback: fmt.Sprint("127.0.0.", number),
		dir:      t.TempDir(),
		config:   filepath.Join(t.TempDir(), "kubeadm.yaml"),
		pods:     map[string]*process.Node{},
	}
	run(t, exec.Command("ip", "address", "add", n.ip, "dev", "lo"))
	version := strings.TrimSpace(run(t, exec.Command("kubeadm", "version", "--output=short")))
	config := fmt.Sprintf(`
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: %[1]s}
nodeRegistration: {name: %[2]s, criSocket: "%[3]s"}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %[4]s
controlPlaneEndpoint: 10.0.0.1:6443
etcd: {local: {peerCertSANs: [10.0.0.1, 10.0.0.2, 10.0.0.3]}} # etcd checks source addresses, which the nodes share
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
controlPlane: {localAPIEndpoint: {advertiseAddress: %[1]s}}
nodeRegistration: {name: %[2]s, criSocket: "%[3]s"}
discovery: {file: {kubeConfigPath: %[5]s/admin.conf}}
`, n.ip, n.name, criSocket, version, configDir)
	require.NoError(t, os.WriteFile(n.config, []byte(config), 0o600))
	return n
}

// makeCurrent makes the following kubeadm commands run on n.
func (n *node) makeCurrent() {
	for link, target := range map[string]string{configDir: n.dir, "/var/lib/etcd": n.dataDir()} {
		require.NoError(n.t, os.MkdirAll(target, 0o700))
		require.NoError(n.t, os.RemoveAll(link))
		require.NoError(n.t, os.Symlink(target, link))
	}
}

func (n *node) dataDir() string { return filepath.Join(n.dir, "data") }

func (n *node) initPhase(phase ...string) {
	run(n.t, exec.Command("kubeadm", slices.Concat([]string{"init", "phase"}, phase, []string{"--config=" + n.config})...))
}

// join adds n's etcd member to the cluster of first.
func (n *node) join(first *node, etcd []string) {
	run(n.t, exec.Command("cp", "-r", first.dir+"/pki", first.dir+"/admin.conf", n.dir))
	for _, name := range []string{"server", "peer"} {
		run(n.t, exec.Command("rm", n.dir+"/pki/etcd/"+name+".crt", n.dir+"/pki/etcd/"+name+".key"))
	}
	n.makeCurrent()
	n.initPhase("certs", "etcd-server")
	n.initPhase("certs", "etcd-peer")

	ctx, cancel := context.WithTimeout(n.t.Context(), timeout)
	defer cancel()
	var joining sync.WaitGroup
	defer joining.Wait()
	joining.Go(func() {
		output, err := exec.CommandContext(ctx, "kubeadm", "join", "phase", "etcd-join", "--config="+n.config).CombinedOutput()
		assert.NoError(n.t, err, "%s", output)
	})
	n.startPod("etcd", etcd...)
}

// startPod waits until kubeadm has written the manifest of a static pod, and runs command with the pod's flags.
func (n *node) startPod(name string, command ...string) *process.Node {
	var pod struct {
		Spec struct{ Containers []struct{ Command []string } }
	}
	require.EventuallyWithT(n.t, func(c *assert.CollectT) {
		manifest, err := os.ReadFile(filepath.Join(n.dir, "manifests", name+".yaml"))
		require.NoError(c, err)
		require.NoError(c, yaml.Unmarshal(manifest, &pod))
		require.NotEmpty(c, pod.Spec.Containers)
	}, timeout, poll)
	local := strings.NewReplacer(configDir, n.dir, "/var/lib/etcd", n.dataDir(), "127.0.0.1", n.loopback)
	for _, flag := range pod.Spec.Containers[0].Command[1:] {
		command = append(command, local.Replace(flag))
	}
	server := process.Other(n.t.TempDir(), name, command[0], command[1:]...)
	require.NoError(n.t, server.Start())
	n.pods[name] = server
	n.t.Cleanup(func() {
		_ = server.Kill() // it may have exited
		if n.t.Failed() {
			n.t.Logf("last output of %s on %s:\n%s", name, n.name, server.LogTail())
		}
	})
	return server
}

// register creates the objects from which kubeadm reads the node's addresses.
func (n *node) register() {
	run(n.t, n.kubectl("create", "serviceaccount", "default", "--namespace=kube-system"))
	create := n.kubectl("create", "--filename=-")
	create.Stdin = strings.NewReader("apiVersion: v1\nkind: Node\nmetadata: {name: " + n.name + "}")
	run(n.t, create)
	run(n.t, n.kubectl("annotate", "node", n.name, "kubeadm.alpha.kubernetes.io/cri-socket="+criSocket))
	for _, pod := range []string{"etcd", "kube-apiserver"} {
		manifest, err := os.ReadFile(filepath.Join(n.dir, "manifests", pod+".yaml"))
		require.NoError(n.t, err)
		create := n.kubectl("create", "--filename=-")
		create.Stdin = strings.NewReader(strings.Replace(string(manifest), "\nspec:\n",
			"\nspec:\n  nodeName: "+n.name+"\n", 1))
		run(n.t, create)
	}
}

// apiClient returns a client of n's kube-apiserver with all permissions.
func (n *node) apiClient() *client {
	var config struct {
		Users []struct {
			User struct {
				Certificate []byte `json:"client-certificate-data"`
				Key         []byte `json:"client-key-data"`
			}
		}
	}
	text, err := os.ReadFile(n.dir + "/super-admin.conf")
	require.NoError(n.t, err)
	require.NoError(n.t, yaml.Unmarshal(text, &config))
	certificate, err := tls.X509KeyPair(config.Users[0].User.Certificate, config.Users[0].User.Key)
	require.NoError(n.t, err)
	return &client{
		url: "https://" + n.ip + ":6443",
		http: http.Client{Transport: &http.Transport{
			TLSClientConfig:   &tls.Config{Certificates: []tls.Certificate{certificate}, InsecureSkipVerify: true},
			ForceAttemptHTTP2: true,
		}},
	}
}

func (n *node) kubectl(args ...string) *exec.Cmd {
	return exec.Command("kubectl", append(args, "--kubeconfig="+n.dir+"/super-admin.conf")...)
}

func (n *node) etcdctl(args ...string) *exec.Cmd {
	pki := n.dir + "/pki/etcd/"
	return exec.Command(etcd37.Path("etcdctl37"), append(args, "--endpoints=https://"+n.ip+":2379", "--command-timeout=30s",
		"--cacert="+pki+"ca.crt", "--cert="+pki+"healthcheck-client.crt", "--key="+pki+"healthcheck-client.key")...)
}

// members returns the lines of "etcdctl member list", without the IDs.
func (n *node) members() (list []string) {
	command := n.etcdctl("member", "list")
	command.Stderr = n.t.Output() // warnings about retries
	output, err := command.Output()
	require.NoError(n.t, err)
	for line := range strings.Lines(string(output)) {
		_, member, _ := strings.Cut(strings.TrimSpace(line), ", ")
		list = append(list, member)
	}
	return list
}

// asVoter returns the line that members must contain if n is a voter.
func (n *node) asVoter() string {
	return fmt.Sprintf("started, %s, https://%s:2380, https://%[2]s:2379, false", n.name, n.ip)
}

// run runs a command that must succeed, and returns its output.
func run(t *testing.T, command *exec.Cmd) string {
	t.Helper()
	output, err := command.CombinedOutput()
	require.NoError(t, err, "%v: %s", command, output)
	return string(output)
}
