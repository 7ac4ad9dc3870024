//go:build linux

// Package kubeadm lets kubeadm add and remove the members of a control plane whose etcd is Holdfast.
package kubeadm

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/process"
)

const (
	timeout = 2 * time.Minute
	poll    = 200 * time.Millisecond
	// configDir is where kubeadm keeps the files of a node. It is a link to the directory of the current node.
	configDir = "/etc/kubernetes"
)

// TestKubeadmCanJoinAndResetNodes joins a second control plane node, which kubeadm adds as a learner and then promotes.
// It then resets the first node, whose member kubeadm finds by its peer URL.
func TestKubeadmCanJoinAndResetNodes(t *testing.T) {
	if !inSandbox(t) {
		return
	}
	etcd := filepath.Join(etcd37.BinDir(t, ""), "etcd")
	first := newNode(t, 1)
	second := newNode(t, 2)

	first.makeCurrent()
	first.initPhase("certs", "all")
	first.initPhase("kubeconfig", "all")
	first.initPhase("etcd", "local")
	first.initPhase("control-plane", "apiserver")
	firstMember := first.startPod("etcd", etcd)
	first.startPod("kube-apiserver", "kube-apiserver")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		output, err := first.kubectl("get", "--raw=/readyz").CombinedOutput()
		require.NoError(c, err, "%s", output)
	}, timeout, poll)
	first.register()
	first.initPhase("upload-config", "all")
	first.initPhase("bootstrap-token")

	run(t, exec.Command("cp", "-r", first.dir+"/pki", first.dir+"/admin.conf", second.dir))
	for _, name := range []string{"server", "peer"} {
		run(t, exec.Command("rm", second.dir+"/pki/etcd/"+name+".crt", second.dir+"/pki/etcd/"+name+".key"))
	}
	second.makeCurrent()
	second.initPhase("certs", "etcd-server")
	second.initPhase("certs", "etcd-peer")
	joined := make(chan struct{})
	go func() {
		defer close(joined)
		output, err := second.join().CombinedOutput()
		t.Log(string(output))
		assert.NoError(t, err)
	}()
	defer func() { <-joined }()
	second.startPod("etcd", etcd)
	<-joined
	assert.ElementsMatch(t, []string{first.asVoter(), second.asVoter()}, second.members())

	first.makeCurrent()
	t.Log(run(t, exec.Command("kubeadm", "reset", "--force", "--cri-socket="+criSocket)))
	_ = firstMember.Kill() // a removed member may have exited
	assert.Equal(t, []string{second.asVoter()}, second.members())
	run(t, second.etcdctl("put", "key", "the remaining member has a quorum"))
}

// criSocket does not exist. kubeadm only warns that it cannot remove the containers.
const criSocket = "unix:///run/containerd/containerd.sock"

// node is a control plane node. The test plays the part of its kubelet.
type node struct {
	t        *testing.T
	name     string
	ip       string
	loopback string // replaces 127.0.0.1, because the nodes share a network
	dir      string // replaces configDir
	config   string // path of kubeadm's configuration
}

func newNode(t *testing.T, number int) *node {
	n := &node{
		t:        t,
		name:     fmt.Sprint("node", number),
		ip:       fmt.Sprint("10.0.0.", number),
		loopback: fmt.Sprint("127.0.0.", number),
		dir:      t.TempDir(),
		config:   filepath.Join(t.TempDir(), "kubeadm.yaml"),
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
etcd: {local: {peerCertSANs: [10.0.0.1, 10.0.0.2]}} # etcd checks source addresses, which the nodes share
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

func (n *node) join() *exec.Cmd {
	ctx, cancel := context.WithTimeout(n.t.Context(), timeout)
	n.t.Cleanup(cancel)
	return exec.CommandContext(ctx, "kubeadm", "join", "phase", "etcd-join", "--config="+n.config)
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
	n.t.Cleanup(func() {
		_ = server.Kill() // the first member has already exited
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
