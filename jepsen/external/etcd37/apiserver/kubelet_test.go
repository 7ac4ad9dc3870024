//go:build linux && chart

package apiserver

import (
	"archive/tar"
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/process"
)

// This file starts a Kubernetes cluster with one node inside the sandbox. It has no cgroups, so it enforces no memory limits, and
// its network plugin does not enforce network policies.

const (
	nodeIP = "10.200.0.1"
	// nodeDir holds the files of the node's programs, and is the working directory of the test.
	nodeDir = "/run/node"
	// bucketDir holds the objects of s3://backup.
	bucketDir = nodeDir + "/s3/backup"
	// volumes is the number of persistent volumes. A volume is not reused after its claim was deleted.
	volumes = 40
	// stepTimeout bounds each wait, with a wide margin for a busy machine.
	stepTimeout = 4 * time.Minute
)

// nodeFiles are the configuration files in nodeDir. $CNI_PATH is expanded.
var nodeFiles = map[string]string{
	// Without this flag, runc fails if it cannot create a cgroup.
	"runc-rootless": "#!/bin/sh\nexec runc --rootless=true \"$@\"\n",
	"pods.conflist": `{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "ptp",
		"ipam": {"type": "host-local", "subnet": "10.244.0.0/22", "routes": [{"dst": "0.0.0.0/0"}]}}]}`,
	"containerd.toml": `
		version = 2
		disabled_plugins = ["io.containerd.internal.v1.opt"]
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "localhost/pause:1"
		disable_cgroup = true
		disable_apparmor = true
		restrict_oom_score_adj = true
		cni = {bin_dir = "$CNI_PATH", conf_dir = "` + nodeDir + `"}
		[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
		runtime_type = "io.containerd.runc.v2"
		options = {BinaryName = "` + nodeDir + `/runc-rootless"}`,
	"kubelet.yaml": `{"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
		"containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock", "volumePluginDir": "` + nodeDir + `/plugins",
		"protectKernelDefaults": true, "oomScoreAdj": 0, "cgroupsPerQOS": false, "enforceNodeAllocatable": [], "failSwapOn": false,
		"evictionHard": {"memory.available": "1Mi"}, "imageGCHighThresholdPercent": 100, "makeIPTablesUtilChains": false,
		"authentication": {"anonymous": {"enabled": true}, "webhook": {"enabled": false}}, "authorization": {"mode": "AlwaysAllow"},
		"clusterDNS": ["` + nodeIP + `"], "clusterDomain": "cluster.local", "resolvConf": "", "syncFrequency": "10s"}`,
	"kubeconfig": `{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
		"clusters": [{"name": "test", "cluster": {"server": "https://` + nodeIP + `:6443", "insecure-skip-tls-verify": true}}],
		"users": [{"name": "admin", "user": {"token": "admin"}}]}`,
	"tokens.csv": "admin,admin,admin,system:masters\n",
	"Corefile":   ".:53 {\n bind " + nodeIP + "\n kubernetes cluster.local {\n kubeconfig kubeconfig test\n }\n}\n",
}

// kubeletSysctls are the machine-wide settings that the kubelet requires. It reads them from files that cover the real ones.
var kubeletSysctls = map[string]string{"vm/overcommit_memory": "1", "kernel/panic": "10", "kernel/panic_on_oops": "1"}

// onKubelet is like inSandbox, and also starts Kubernetes with the images localhost/holdfast:v1 and :v2, and an S3 server. It
// changes the working directory, so it returns the absolute path of the repository.
func onKubelet(t *testing.T) (repository string, inside bool) {
	if !inSandbox(t, &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC}) {
		return "", false
	}
	bin, err := filepath.Abs(etcd37.Path(""))
	require.NoError(t, err)
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	t.Setenv("KUBECONFIG", nodeDir+"/kubeconfig")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("CNI_PATH", cmp.Or(os.Getenv("CNI_PATH"), "/usr/lib/cni"))
	require.NoError(t, os.MkdirAll(bucketDir, 0o755))
	t.Chdir(nodeDir)
	for name, content := range nodeFiles {
		require.NoError(t, os.WriteFile(name, []byte(strings.ReplaceAll(content, "$CNI_PATH", os.Getenv("CNI_PATH"))), 0o700))
	}
	require.NoError(t, writeKey("accounts.key"))
	prepareNode(t)

	start := func(words ...string) { startProcess(t, process.Other(nodeDir, words[0], words[0], words[1:]...)) }
	start("containerd", "--config=containerd.toml")
	start("rclone", "serve", "s3", "--addr="+nodeIP+":9000", "--auth-key=access-key,secret-key", "--dir-cache-time=0", "s3")
	start("holdfast", "agent", "--data-dir=store")
	start("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--cert-dir=certs", "--advertise-address="+nodeIP,
		"--token-auth-file=tokens.csv", "--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key",
		"--service-account-issuer=test", "--service-cluster-ip-range=10.96.0.0/16", "--kubelet-preferred-address-types=InternalIP")
	awaitOutput(t, "ok", "kubectl", "get", "--raw=/readyz")
	awaitOutput(t, "Server:", "ctr", "version")
	importImage(t, "busybox", `["busybox", "sleep", "infinity"]`, `["localhost/pause:1"]`)
	importImage(t, "holdfast", `["holdfast"]`, `["localhost/holdfast:v1", "localhost/holdfast:v2"]`)

	const kubeconfig = "--kubeconfig=kubeconfig"
	start("coredns", "-conf=Corefile")
	start("kube-controller-manager", kubeconfig, "--leader-elect=false", "--secure-port=0", "--service-account-private-key-file=accounts.key")
	start("kube-scheduler", kubeconfig, "--leader-elect=false", "--secure-port=0")
	start("kubelet", kubeconfig, "--config=kubelet.yaml", "--node-ip="+nodeIP)
	start("kube-proxy", kubeconfig, "--proxy-mode=nftables", "--oom-score-adj=0", "--conntrack-max-per-core=0",
		"--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0")
	createVolumes(t)
	awaitOutput(t, " Ready ", "kubectl", "get", "nodes")
	return filepath.Dir(bin), true
}

// prepareNode sets up the mounts and the network. Only the sysctls of the sandbox's own network remain writable.
func prepareNode(t *testing.T) {
	require.NoError(t, unix.Sethostname([]byte("node")))
	require.NoError(t, unix.Mount("tmpfs", "/var/log", "tmpfs", 0, ""))
	require.NoError(t, unix.Mount("proc", "/proc", "proc", 0, ""))
	for name, value := range kubeletSysctls {
		require.NoError(t, os.WriteFile(filepath.Base(name), []byte(value), 0o644))
		run(t, exec.Command("mount", "--bind", filepath.Base(name), "/proc/sys/"+name))
	}
	sysctls, err := filepath.Glob("/proc/sys/*")
	require.NoError(t, err)
	for _, dir := range sysctls {
		if dir != "/proc/sys/net" {
			require.NoError(t, unix.Mount(dir, dir, "", unix.MS_BIND|unix.MS_REC, ""))
			require.NoError(t, unix.MountSetattr(unix.AT_FDCWD, dir, 0, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}))
		}
	}
	require.NoError(t, unix.Mount("", "/", "", unix.MS_SHARED|unix.MS_REC, "")) // inSandbox has detached them from the host's

	for name, content := range map[string]string{
		"/etc/resolv.conf":              "nameserver " + nodeIP + "\nsearch cluster.local\noptions ndots:5\n",
		"/etc/hosts":                    "127.0.0.1 localhost\n",
		"/etc/passwd":                   "root:x:0:0::/run:/bin/sh\n",
		"/proc/sys/net/ipv4/ip_forward": "1",
	} {
		require.NoError(t, os.WriteFile(name, []byte(content), 0o644))
	}
	for _, line := range []string{
		"link add node0 type bridge", "addr add " + nodeIP + "/24 dev node0", "link set node0 up", "route replace default dev node0",
	} {
		run(t, exec.Command("ip", strings.Fields(line)...))
	}
}

// importImage adds an image that holds only a static program, like the one from the Dockerfile. entrypoint and tags are JSON.
func importImage(t *testing.T, program, entrypoint, tags string) {
	path, err := exec.LookPath(program)
	require.NoError(t, err)
	executable, err := os.ReadFile(path)
	require.NoError(t, err)
	layer := tarOf(t, map[string][]byte{"usr/bin/" + filepath.Base(program): executable})
	load := exec.Command("ctr", "--namespace=k8s.io", "images", "import", "-")
	load.Stdin = bytes.NewReader(tarOf(t, map[string][]byte{
		"layer.tar":     layer,
		"manifest.json": fmt.Appendf(nil, `[{"Config": "config.json", "RepoTags": %s, "Layers": ["layer.tar"]}]`, tags),
		"config.json": fmt.Appendf(nil, `{"os": "linux", "architecture": %q, "rootfs": {"type": "layers", "diff_ids": ["sha256:%x"]},
			"config": {"User": "65532:65532", "Env": ["PATH=/usr/bin"], "WorkingDir": "/data", "Entrypoint": %s}}`,
			runtime.GOARCH, sha256.Sum256(layer), entrypoint),
	}))
	run(t, load)
}

func tarOf(t *testing.T, files map[string][]byte) []byte {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for name, content := range files {
		require.NoError(t, w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(content))}))
		_, err := w.Write(content)
		require.NoError(t, err)
	}
	require.NoError(t, w.Close())
	return archive.Bytes()
}

// createVolumes creates local volumes, each in the directory with its name. Unlike hostPath volumes, they support fsGroup.
func createVolumes(t *testing.T) {
	var list strings.Builder
	for i := range volumes {
		name := fmt.Sprint("volume-", i)
		require.NoError(t, os.Mkdir(name, 0o755))
		fmt.Fprintf(&list, `{"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": %q}, "spec": {
			"capacity": {"storage": "16Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": %q}, "nodeAffinity": {"required": {
			"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}]}}}}`,
			name, filepath.Join(nodeDir, name))
	}
	create := exec.Command("kubectl", "create", "--filename=-")
	create.Stdin = strings.NewReader(list.String())
	run(t, create)
}

// awaitOutput runs a command until it succeeds and prints text.
func awaitOutput(t *testing.T, text string, command ...string) {
	t.Helper()
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		output, err := exec.Command(command[0], command[1:]...).CombinedOutput()
		assert.NoError(t, err)
		assert.Contains(t, string(output), text)
	}, stepTimeout, time.Second, "%v", command)
}
