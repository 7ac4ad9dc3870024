//go:build gate

package main

import (
	"encoding/base64"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/daemoncmd"
	"holdfast/cmd/internal/program"
	"holdfast/node/gossip"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
)

// The tests in this file render the Helm chart. "make chart" runs it on a kubelet.

const (
	chartDir       = "../../deploy/chart"
	requiredValues = "image.repository=holdfast,backup.location=s3://bucket/prod"
	// optionalValues enables every object that is absent by default, except for the Jobs.
	optionalValues = "tls.issuerRef.name=ca,tls.clientCertAuth=true,prometheus.podMonitor=true,prometheus.rules=true,backup.envSecret=s3"
	recoveryValues = "recoverFrom=store-holdfast-1,recoverLineage=0badcafe"
)

// helm runs a command of Helm on the chart, in the namespace "shop". It renders the release "store".
func helm(command, values string, flags ...string) (string, error) {
	args := []string{command, chartDir, "--namespace=shop", "--set=" + requiredValues + "," + values}
	if command == "template" {
		args = append(args, "--name-template=store")
	}
	output, err := exec.Command("helm", append(args, flags...)...).CombinedOutput()
	return string(output), err
}

// object has the fields of all kinds of objects that the tests read.
type object struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		Replicas int
		Groups   []any
		Ingress  []struct{ From []any }
		Template struct {
			Spec struct {
				SecurityContext map[string]any `yaml:"securityContext"`
				Containers      []struct{ Args []string }
				InitContainers  []struct{ Args []string } `yaml:"initContainers"`
			}
		}
	}
}

// render returns the chart's objects by kind.
func render(t *testing.T, values string, flags ...string) map[string][]object {
	text, err := helm("template", values, flags...)
	require.NoError(t, err, text)
	objects := map[string][]object{}
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var o object
		err := decoder.Decode(&o)
		if errors.Is(err, io.EOF) {
			return objects
		}
		require.NoError(t, err)
		objects[o.Kind] = append(objects[o.Kind], o)
	}
}

func TestChartPassesLintAndRendersTheSameTwice(t *testing.T) {
	for _, values := range []string{"", optionalValues, "restore.lineage=0badcafe", recoveryValues, "tls.enabled=false,backup.location=none"} {
		first, err := helm("template", values)
		require.NoError(t, err, first)
		second, _ := helm("template", values)
		assert.Equal(t, first, second)
		assert.NotContains(t, first, "kind: Secret")

		output, err := helm("lint", values, "--strict")
		assert.NoError(t, err, output)
	}
	for _, field := range []string{"version", "appVersion"} {
		assert.Equal(t, program.Version, matchIn(t, "deploy/chart/Chart.yaml", `^`+field+`: (.*)`))
	}
}

func TestChartHasValidFlags(t *testing.T) {
	keys := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(keys, "root-password"), []byte("secret"), 0o600))
	t.Setenv("HOLDFAST_ENCRYPT", base64.StdEncoding.EncodeToString(slices.Repeat([]byte{1}, gossip.KeyBytes)))
	objects := render(t, "replicaCount=5,tls.clientCertAuth=true", "--set-json", `settings={"quota-backend-bytes": 300000000}`)
	args := objects["StatefulSet"][0].Spec.Template.Spec.Containers[0].Args
	expand := strings.NewReplacer("$(POD_NAME)", "store-holdfast-0", "$(REPLICA_COUNT)", objects["ConfigMap"][0].Data["replicaCount"], "/keys", keys)
	for i, arg := range args {
		args[i] = expand.Replace(arg)
	}

	options := parseAgent(t, args)
	assert.Equal(t, []string{"http://store-holdfast-0.store-holdfast-peers.shop.svc:2380"}, options.AdvertisePeerURLs)
	assert.Equal(t, []string{"store-holdfast-peers.shop.svc:2380"}, options.RetryJoin)
	assert.Equal(t, 5, options.BootstrapExpect)
	assert.Equal(t, "secret", options.InitialRootPassword)
	assert.EqualValues(t, 300000000, options.QuotaBytes)
	assert.NotContains(t, options.Browsers.Hosts, "*")

	// A Secret with an empty key must not leave the peer port open.
	t.Setenv("HOLDFAST_ENCRYPT", "")
	_, err := daemoncmd.ParseOptions(append([]string{"holdfast"}, args...))
	assert.Error(t, err)
}

func TestChartRejectsWrongValues(t *testing.T) {
	for values, want := range map[string]string{
		"image.repository=":                                     "image.repository is required",
		"backup.location=":                                      "backup.location is required",
		"backup.location=/backup":                               "location",
		"replicaCount=4":                                        "replicaCount",
		"replicas=5":                                            "replicas",
		"resources.limits.cpu=1":                                "cpu",
		"persistence.size=8GB":                                  "such as 512Mi or 8Gi",
		"tls.enabled=false,tls.clientCertAuth=true":             "require tls.enabled",
		"tls.issuerRef.kind=Issuer":                             "tls.issuerRef.name is required",
		"settings.force-new-cluster=true":                       "settings.force-new-cluster is not allowed",
		"settings.bootstrap-expect=1":                           "settings.bootstrap-expect is not allowed",
		"recoverFrom=store-holdfast-0":                          "requires recoverLineage",
		"recoverFrom=store-holdfast-0,recoverLineage=0bad":      "8 or 32 hexadecimal digits",
		"recoverLineage=0badcafe":                               "requires recoverFrom or restore.lineage",
		"recoverIgnoreBackup=true":                              "requires recoverFrom",
		"recoverFrom=store-holdfast-3,recoverLineage=0badcafe":  "from store-holdfast-0 to store-holdfast-2",
		"recoverFrom=store-holdfast-0,restore.lineage=0badcafe": "cannot be combined",
		"restore.lineage=0badcafe,backup.location=none":         "requires a backup.location",
		"restore.lineage=0badcafe,restore.at=10m":               "the same moment",
		"restore.at=2027-01-05T09:30:00Z":                       "restore.at requires restore.lineage",
	} {
		output, err := helm("template", values)
		assert.Error(t, err, values)
		assert.Contains(t, output, want, values)
	}
	output, err := helm("template", "", "--name-template=1st")
	assert.Error(t, err)
	assert.Contains(t, output, "begins with a letter")
}

// In Kubernetes, a rule without sources allows every source.
func TestChartAllowsNoClientIfListIsEmpty(t *testing.T) {
	rules := render(t, "", "--set-json", "networkPolicy.clients=[]")["NetworkPolicy"][0].Spec.Ingress
	require.Len(t, rules, 2, "the members, and the monitoring")
	for _, rule := range rules {
		assert.NotEmpty(t, rule.From)
	}
}

func TestChartRunsOneJobPerVolumeInsteadOfMembers(t *testing.T) {
	const (
		command  = "recover --data-dir=/data/holdfast --yes --if-lineage=0badcafe"
		setAside = command + " --set-aside"
		compared = command + " --snapshot-location=s3://bucket/prod"
	)
	for values, want := range map[string]string{"": compared, "recoverIgnoreBackup=true": compared + " --ignore-backup", "backup.location=none": command} {
		objects := render(t, recoveryValues+","+values)
		assert.Zero(t, objects["StatefulSet"][0].Spec.Replicas)
		var commands []string
		for _, job := range objects["Job"] {
			commands = append(commands, jobCommands(job)...)
		}
		assert.Equal(t, []string{setAside, want, setAside}, commands)
	}
	assert.Empty(t, render(t, "")["Job"])
}

// jobCommands returns the command lines of a Job, in the order in which they run.
func jobCommands(job object) (commands []string) {
	pod := job.Spec.Template.Spec
	for _, container := range slices.Concat(pod.InitContainers, pod.Containers) {
		commands = append(commands, strings.Join(container.Args, " "))
	}
	return commands
}

func TestChartBindsRestoreToLineage(t *testing.T) {
	commands := jobCommands(render(t, "restore.lineage=0badcafe")["Job"][0])
	require.Len(t, commands, 2)
	assert.Regexp(t, "^snapshot save .* --data-dir=/data/holdfast --if-lineage=0badcafe ", commands[0])
	assert.Regexp(t, "^snapshot restore .* --if-lineage=0badcafe /tmp/store.snap$", commands[1])

	// Data is set aside only on request, and only once the backup has been checked and rebuilt.
	commands = jobCommands(render(t, "restore.lineage=0badcafe,recoverLineage=0ddba11a")["Job"][0])
	require.Len(t, commands, 2)
	assert.Regexp(t, "^snapshot save .* --lineage=0badcafe --data-dir=/data/holdfast --if-lineage=0ddba11a ", commands[0])
	assert.Regexp(t, "^snapshot restore .* --if-lineage=0ddba11a --set-aside ", commands[1])
}

// Argo CD renders every commit as revision 1, and keeps old Jobs by default.
func TestChartNamesTheJobsOfEachRecoveryDifferently(t *testing.T) {
	var names []string
	for _, values := range []string{"", "recoverFrom=store-holdfast-0", "recoverLineage=0ddba11a", "recoverIgnoreBackup=true"} {
		for _, job := range render(t, recoveryValues+","+values)["Job"] {
			assert.NotContains(t, names, job.Metadata.Name)
			names = append(names, job.Metadata.Name)
		}
	}
	assert.Len(t, names, 12)
}

func TestChartNeverMisreadsLineageAsNumber(t *testing.T) {
	for _, lineage := range []string{"12345678", "00001234", "1234e567", "12345e01", strings.Repeat("12345678", 4)} {
		job := render(t, recoveryValues+",recoverLineage="+lineage)["Job"][0]
		assert.Contains(t, jobCommands(job)[0], "--if-lineage="+lineage+" ")
	}
	file := filepath.Join(t.TempDir(), "values.yaml")
	for _, lineage := range []string{"12345678", "00001234", "12345e03"} {
		require.NoError(t, os.WriteFile(file, []byte("recoverLineage: "+lineage), 0o600))
		output, err := helm("template", "recoverFrom=store-holdfast-1", "--values", file)
		assert.Error(t, err, lineage)
		assert.Contains(t, output, "quote it")
	}
}

func TestChartOptionsTakeEffect(t *testing.T) {
	var rules struct{ Groups []any }
	require.NoError(t, yaml.Unmarshal([]byte(matchIn(t, "deploy/monitoring/alerts.yaml", `(?s)(.*)`)), &rules))
	objects := render(t, optionalValues+",podSecurityContext.runAsUser=null,podSecurityContext.fsGroup=1000000000")
	assert.Equal(t, rules.Groups, objects["PrometheusRule"][0].Spec.Groups)
	assert.Len(t, objects["Certificate"], 2)
	security := objects["StatefulSet"][0].Spec.Template.Spec.SecurityContext
	assert.NotContains(t, security, "runAsUser")
	assert.Equal(t, 1000000000, security["fsGroup"])
}
