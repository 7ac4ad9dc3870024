//go:build gate

package main

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/daemoncmd"
	"holdfast/cmd/internal/program"
	"holdfast/node"
	"holdfast/node/backup/replay"
	"holdfast/node/gossip"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
)

// The tests in this file render the Helm chart. "make chart" runs it on a kubelet.

const (
	chartDir       = "../../deploy/chart"
	requiredValues = "image.repository=holdfast,backup.location=s3://bucket/prod"
	// optionsFile enables every object that is absent by default, except for the Jobs.
	optionsFile    = "--values=testdata/chart/options.yaml"
	usersFile      = "--values=testdata/chart/users.yaml"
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

// object is a rendered object, or a part of one.
type object map[string]any

// at returns the value at a path such as "spec/ports/0", or nil. In a list, a step is an index, or the name of an item.
func (o object) at(path string) any {
	var value any = o
	for step := range strings.SplitSeq(path, "/") {
		list, isList := value.([]any)
		if !isList {
			fields, _ := value.(object)
			value = fields[step]
			continue
		}
		value = nil
		for i, item := range list {
			if fields, _ := item.(object); strconv.Itoa(i) == step || fields["name"] == step {
				value = item
				break
			}
		}
	}
	return value
}

// list returns the items of the list at a path.
func list[T any](o object, path string) (items []T) {
	values, _ := o.at(path).([]any)
	for _, value := range values {
		items = append(items, value.(T))
	}
	return items
}

const (
	podSpec   = "spec/template/spec/"
	container = podSpec + "containers/holdfast/"
)

// assertFields checks the rendered objects. Each key of want is a kind followed by a path, and each value is YAML.
func assertFields(t *testing.T, objects map[string][]object, want map[string]string) {
	t.Helper()
	for key, text := range want {
		var expected object
		require.NoError(t, yaml.Unmarshal([]byte("value: "+text), &expected))
		kind, path, _ := strings.Cut(key, "/")
		if assert.NotEmpty(t, objects[kind], key) {
			assert.Equal(t, expected["value"], objects[kind][0].at(path), key)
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
		kind := o["kind"].(string)
		objects[kind] = append(objects[kind], o)
	}
}

func TestChartPassesLintAndRendersTheSameTwice(t *testing.T) {
	for _, flags := range [][]string{
		{},
		{optionsFile, usersFile},
		{optionsFile, "--set=restore.lineage=0badcafe"},
		{"--set=fullnameOverride=store-holdfast," + recoveryValues},
		{"--set=replicaCount=1,auth.enabled=false,tls.enabled=false,backup.location=none"},
	} {
		first, err := helm("template", "", flags...)
		require.NoError(t, err, first)
		second, _ := helm("template", "", flags...)
		assert.Equal(t, first, second)
		assert.NotContains(t, first, "kind: Secret")
		assert.NotContains(t, first, "subPath")

		output, err := helm("lint", "", append(flags, "--strict")...)
		assert.NoError(t, err, output)
	}
	for _, field := range []string{"version", "appVersion"} {
		assert.Equal(t, program.Version, matchIn(t, "deploy/chart/Chart.yaml", `^`+field+`: (.*)`))
	}
}

// memberArgs does a kubelet's work for the first member. It sets the variables, writes the ConfigMap's and the Secrets' files
// below a temporary directory, and returns the command line with those paths. Each file of a Secret holds SECRET/KEY.
func memberArgs(t *testing.T, objects map[string][]object) []string {
	root, set, config := t.TempDir(), objects["StatefulSet"][0], objects["ConfigMap"][0]
	var mounts []string
	for _, mount := range list[object](set, container+"volumeMounts") {
		mounts = append(mounts, mount["mountPath"].(string))
	}
	mounted := regexp.MustCompile(`(^|=|password-file: "?)((?:` + strings.Join(mounts, "|") + `)/)`)
	relocate := func(text string) string { return mounted.ReplaceAllString(text, "${1}"+root+"${2}") }
	write := func(path, content string) {
		require.NoError(t, os.MkdirAll(filepath.Dir(root+path), 0o700))
		require.NoError(t, os.WriteFile(root+path, []byte(content), 0o600))
	}

	for _, key := range []string{"root-password", "admin-password"} {
		write("/keys/"+key, "store-holdfast/"+key)
	}
	for _, source := range list[object](set, podSpec+"volumes/users/projected/sources") {
		dir := set.at(container+"volumeMounts/users/mountPath").(string) + "/"
		for _, item := range list[object](source, "configMap/items") {
			write(dir+item["path"].(string), relocate(config.at("data/"+item["key"].(string)).(string)))
		}
		for _, item := range list[object](source, "secret/items") {
			write(dir+item["path"].(string), source.at("secret/name").(string)+"/"+item["key"].(string))
		}
	}

	t.Setenv("HOLDFAST_ENCRYPT", base64.StdEncoding.EncodeToString(slices.Repeat([]byte{1}, gossip.KeyBytes)))
	variables := []string{"$$", "$", "$(POD_NAME)", "store-holdfast-0"}
	for _, variable := range list[object](set, container+"env") {
		if key, ok := variable.at("valueFrom/configMapKeyRef/key").(string); ok {
			variables = append(variables, fmt.Sprintf("$(%s)", variable["name"]), config.at("data/"+key).(string))
		}
	}
	args := list[string](set, container+"args")
	for i, arg := range args {
		args[i] = relocate(strings.NewReplacer(variables...).Replace(arg))
	}
	return args
}

func TestChartHasValidFlags(t *testing.T) {
	args := memberArgs(t, render(t, "replicaCount=5,tls.clientCertAuth=true", "--set-json", `settings={"quota-backend-bytes": 300000000}`))
	options := parseAgent(t, args)
	assert.Equal(t, []string{"http://store-holdfast-0.store-holdfast-peers.shop.svc:2380"}, options.AdvertisePeerURLs)
	assert.Equal(t, []string{"store-holdfast-peers.shop.svc:2380"}, options.RetryJoin)
	assert.Equal(t, 5, options.BootstrapExpect)
	assert.EqualValues(t, 300000000, options.QuotaBytes)
	assert.NotContains(t, options.Browsers.Hosts, "*")

	single := parseAgent(t, memberArgs(t, render(t, "replicaCount=1")))
	assert.Equal(t, []string{"store-holdfast-0.store-holdfast-peers.shop.svc:2380"}, single.RetryJoin)
	assert.Equal(t, 1, single.BootstrapExpect)

	// A Secret with an empty key must not leave the peer port open.
	t.Setenv("HOLDFAST_ENCRYPT", "")
	_, err := daemoncmd.ParseOptions(append([]string{"holdfast"}, args...))
	assert.Error(t, err)
}

func TestChartDeclaresUsers(t *testing.T) {
	objects := render(t, "", usersFile)
	path := parseAgent(t, memberArgs(t, objects)).UsersFile
	assert.Zero(t, node.CheckUsersFile(path))

	// The file must equal the values, with the flag's names for the fields, and with the right Secret behind each path.
	var got, values object
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, yaml.Unmarshal(text, &got))
	for _, user := range list[object](got, "users") {
		if file, ok := user["password-file"].(string); ok {
			secret, err := os.ReadFile(file)
			require.NoError(t, err)
			user["existingSecret"], user["existingSecretPasswordKey"], _ = strings.Cut(string(secret), "/")
			delete(user, "password-file")
		}
	}
	fields := strings.NewReplacer("noPassword", "no-password", "rangeEnd", "range-end", "v2Path", "v2-path",
		"existingSecret: app-store", "existingSecret: app-store, existingSecretPasswordKey: password",
		"users:\n", "users:\n    - {name: root, existingSecret: store-holdfast, existingSecretPasswordKey: root-password}\n")
	require.NoError(t, yaml.Unmarshal([]byte(fields.Replace(matchIn(t, "cmd/holdfast/testdata/chart/users.yaml", `(?s)(.*)`))), &values))
	assert.Equal(t, values["auth"], got)

	sources := list[object](objects["StatefulSet"][0], podSpec+"volumes/users/projected/sources")
	require.Len(t, sources, 3, "the ConfigMap, and each application's Secret once")
	for _, source := range sources[1:] {
		assert.Equal(t, true, source.at("secret/optional"))
	}
}

func TestChartRunsWithoutAuthenticationOnRequest(t *testing.T) {
	objects := render(t, "auth.enabled=false")
	assert.Empty(t, parseAgent(t, memberArgs(t, objects)).UsersFile)
	assertFields(t, objects, map[string]string{"StatefulSet/" + container + "env/HOLDFAST_USERNAME": "null"})
}

func TestChartStartsFromExistingData(t *testing.T) {
	source := func(objects map[string][]object) daemoncmd.InitialData {
		return parseAgent(t, memberArgs(t, objects)).InitialData
	}
	assert.Zero(t, source(render(t, "")))
	assert.Equal(t, daemoncmd.InitialData{Snapshot: "s3://old/$(POD_NAME).db"}, source(render(t, "startFromSnapshot.location=s3://old/$(POD_NAME).db")))

	objects := render(t, "startFromSnapshot.existingClaim=old,startFromSnapshot.snapshotFilename=daily/etcd.db,startFromSnapshot.existingSecret=key")
	assert.Regexp(t, "/source/daily/etcd.db$", source(objects).Snapshot)
	assertFields(t, objects, map[string]string{
		"StatefulSet/" + podSpec + "volumes/source/persistentVolumeClaim": "{claimName: old, readOnly: true}",
		"StatefulSet/" + container + "volumeMounts/source":                "{name: source, mountPath: /source, readOnly: true}",
		"StatefulSet/" + podSpec + "volumes/source-key/secret/secretName": "key",
	})

	objects = render(t, "startFromBackup.location=s3://bucket/pro,startFromBackup.existingSecret=old", "--set-string=startFromBackup.lineage=12345678,startFromBackup.at=90210")
	backup := source(objects)
	assert.Equal(t, daemoncmd.InitialData{Backup: "s3://bucket/pro", Lineage: "12345678", At: replay.Target{Revision: 90210}, KeyFile: backup.KeyFile}, backup)
	assert.Regexp(t, "/source-key/backup-key$", backup.KeyFile)
	assertFields(t, objects, map[string]string{
		"StatefulSet/" + podSpec + "volumes/source-key/secret":           "{secretName: old, items: [{key: backup-key, path: backup-key}], optional: true, defaultMode: 0440}",
		"StatefulSet/" + container + "volumeMounts/source-key/mountPath": "/source-key",
	})
}

func TestChartRejectsWrongValues(t *testing.T) {
	for values, want := range map[string]string{
		"image.repository=":                                        "image.repository is required",
		"backup.location=":                                         "backup.location is required",
		"backup.location=/backup":                                  "location",
		"replicaCount=4":                                           "replicaCount",
		"replicas=5":                                               "replicas",
		"resources.limits.gpu=1":                                   "gpu",
		"persistence.size=8GB":                                     "such as 512Mi or 8Gi",
		"tls.enabled=false,tls.clientCertAuth=true":                "require tls.enabled",
		"tls.issuerRef.kind=Issuer":                                "tls.issuerRef.name is required",
		"settings.force-new-cluster=true":                          "settings.force-new-cluster is not allowed",
		"settings.bootstrap-expect=1":                              "settings.bootstrap-expect is not allowed",
		"recoverFrom=store-holdfast-0":                             "requires recoverLineage",
		"recoverFrom=store-holdfast-0,recoverLineage=0bad":         "8 or 32 hexadecimal digits",
		"recoverLineage=0badcafe":                                  "requires recoverFrom or restore.lineage",
		"recoverIgnoreBackup=true":                                 "requires recoverFrom",
		"recoverFrom=store-holdfast-3,recoverLineage=0badcafe":     "from store-holdfast-0 to store-holdfast-2",
		"recoverFrom=store-holdfast-0,restore.lineage=0badcafe":    "cannot be combined",
		"restore.lineage=0badcafe,backup.location=none":            "requires a backup.location",
		"restore.lineage=0badcafe,restore.at=10m":                  "the same moment",
		"restore.at=2027-01-05T09:30:00Z":                          "restore.at requires restore.lineage",
		"replicaCount=null":                                        "replicaCount",
		"fullnameOverride=on":                                      "as a string",
		"startFromSnapshot.location=s3://bucket/prod/etcd.db":      "would write to its source",
		"replicaCount=2":                                           "replicaCount",
		"fullnameOverride=Store":                                   "begins with a letter",
		"settings.users-file=/keys/users":                          "settings.users-file is not allowed",
		"settings.initial-snapshot=/tmp/etcd.db":                   "settings.initial-snapshot is not allowed",
		"tls.extraDnsNames={example.com}":                          "require tls.issuerRef",
		"serviceAccount.annotations.role=store":                    "requires serviceAccount.create",
		"service.type=ExternalName":                                "service",
		`commonLabels.app\.kubernetes\.io/name=store`:              "commonLabels cannot set app.kubernetes.io/name",
		"extraEnvVars[0].name=REPLICA_COUNT":                       "extraEnvVars cannot set REPLICA_COUNT",
		"extraEnvVars[0].name=ETCD_FORCE_NEW_CLUSTER":              "extraEnvVars cannot set ETCD_FORCE_NEW_CLUSTER",
		"extraEnvVars[0].name=AWS_REGION,backup.region=a":          "cannot be combined with backup.region",
		"extraVolumes[0].name=data":                                "belongs to a volume of the chart",
		"startFromSnapshot.location=/etcd.db":                      "location",
		"startFromSnapshot.existingClaim=old":                      "require each other",
		"startFromSnapshot.snapshotFilename=etcd.db":               "require each other",
		"startFromSnapshot.existingSecret=old":                     "requires startFromSnapshot.location",
		"startFromBackup.lineage=0badcafe":                         "require startFromBackup.location",
		"startFromBackup.location=s3://bucket/prod/":               "would write to its source",
		"startFromBackup.location=s3://old,startFromBackup.at=10m": "with a time zone",
		"startFromBackup.location=s3://bucket":                     "would write to its source",
	} {
		assertRejected(t, want, "--set="+values)
	}
	for values, want := range map[string]string{
		`tls={"issuerRef": {"name": "ca"}, "commonName": "` + strings.Repeat("é", 33) + `"}`: "exceeds 64 bytes",
		`networkPolicy={"enabled": false, "clients": []}`:                                    "require networkPolicy.enabled",
		`extraVolumeMounts=[{"name": "other", "mountPath": "/keys/"}]`:                       "belongs to a volume of the chart",
		`startFromSnapshot={"existingClaim": "old", "snapshotFilename": "../data/db"}`:       "within the claim",
		`startFromSnapshot={"existingClaim": "old", "location": "s3://bucket/db"}`:           "starts from one source",
	} {
		assertRejected(t, want, "--set-json="+values)
	}
	assertRejected(t, "begins with a letter", "--name-template=1st")
}

func assertRejected(t *testing.T, message, flag string) {
	t.Helper()
	output, err := helm("template", "", flag)
	assert.Error(t, err, flag)
	assert.Contains(t, output, message, flag)
}

func TestChartRejectsInvalidUsers(t *testing.T) {
	permission := func(fields string) string {
		return `"roles": [{"name": "a", "permissions": [{"access": "read"` + fields + `}]}]`
	}
	for fields, want := range map[string]string{
		`"enabled": false, "roles": [{"name": "a"}]`:                                                             "require auth.enabled",
		`"users": [{"name": "root", "noPassword": true}]`:                                                        `auth.users cannot declare "root"`,
		`"roles": [{"name": "root"}]`:                                                                            `auth.roles cannot declare "root"`,
		`"roles": [{"name": "a"}, {"name": "a"}]`:                                                                `declares "a" twice`,
		`"roles": [{"name": ""}]`:                                                                                "invalid name",
		`"roles": [{"name": ".."}]`:                                                                              "invalid name",
		`"users": [{"name": "a/b", "absent": true}]`:                                                             "invalid name",
		`"roles": [{"name": "` + strings.Repeat("é", 129) + `"}]`:                                                "invalid name",
		`"users": [{"name": "a"}]`:                                                                               "exactly one of existingSecret",
		`"users": [{"name": "a", "password": "secret"}]`:                                                         "password",
		`"users": [{"name": "a", "noPassword": true, "existingSecret": "a"}]`:                                    "exactly one of existingSecret",
		`"users": [{"name": "a", "noPassword": true, "existingSecretPasswordKey": "a"}]`:                         "requires existingSecret",
		`"users": [{"name": "a", "existingSecret": "a", "existingSecretPasswordKey": "../a"}]`:                   "existingSecretPasswordKey",
		`"users": [{"name": "a", "absent": true, "roles": ["root"]}]`:                                            "can have only a name",
		`"users": [{"name": "a", "noPassword": true, "roles": ["b"]}]`:                                           "does not declare",
		`"users": [{"name": "a", "noPassword": true, "roles": ["b"]}], "roles": [{"name": "b", "absent": true}]`: "declares as absent",
		`"users": [{"name": "a", "noPassword": true}]`:                                                           "requires tls.clientCertAuth",
		permission(`, "prefix": "<no value>"`):                                                                   "for a missing value",
		permission(``):                                                                                           "exactly one of key",
		permission(`, "key": "a", "prefix": ""`):                                                                 "exactly one of key",
		permission(`, "prefix": "a", "rangeEnd": "b"`):                                                           "requires a key",
		permission(`, "v2Path": "app"`):                                                                          "v2Path",
		permission(`, "key": "b", "rangeEnd": "a"`):                                                              "must sort after key",
	} {
		assertRejected(t, want, "--set-json=auth={"+fields+"}")
	}
}

// In Kubernetes, a rule without sources allows every source.
func TestChartAllowsNoClientIfListIsEmpty(t *testing.T) {
	rules := list[object](render(t, "", "--set-json", "networkPolicy.clients=[]")["NetworkPolicy"][0], "spec/ingress")
	require.Len(t, rules, 2, "the members, and the monitoring")
	for _, rule := range rules {
		assert.NotEmpty(t, rule["from"])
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
		assert.Equal(t, 0, objects["StatefulSet"][0].at("spec/replicas"))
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
	for _, c := range slices.Concat(list[object](job, podSpec+"initContainers"), list[object](job, podSpec+"containers")) {
		commands = append(commands, strings.Join(list[string](c, "args"), " "))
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
	var names []any
	for _, values := range []string{"", "recoverFrom=store-holdfast-0", "recoverLineage=0ddba11a", "recoverIgnoreBackup=true"} {
		for _, job := range render(t, recoveryValues+","+values)["Job"] {
			assert.NotContains(t, names, job.at("metadata/name"))
			names = append(names, job.at("metadata/name"))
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

// memberSelector is immutable in a StatefulSet.
const memberSelector = "{app.kubernetes.io/name: holdfast, app.kubernetes.io/instance: store, app.kubernetes.io/component: member}"

func TestChartOptionsTakeEffect(t *testing.T) {
	objects := render(t, "podSecurityContext.runAsUser=null,podSecurityContext.fsGroup=1000000000", optionsFile)
	objects["Job"] = render(t, "restore.lineage=0badcafe", optionsFile)["Job"]
	const member = "StatefulSet/" + podSpec
	const required = member + "affinity/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution"
	assertFields(t, objects, map[string]string{
		"StatefulSet/metadata/name":                                       "kv",
		"StatefulSet/spec/selector/matchLabels":                           memberSelector,
		"StatefulSet/spec/volumeClaimTemplates":                           "[{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Gi}}}}]",
		member + "securityContext/runAsUser":                              "null",
		member + "securityContext/fsGroup":                                "1000000000",
		member + "containers/1":                                           "{name: proxy, image: envoy}",
		required:                                                          "[{topologyKey: rack}, {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: " + memberSelector + "}}]",
		member + "topologySpreadConstraints/0":                            "{topologyKey: rack, maxSkew: 2, labelSelector: {matchLabels: " + memberSelector + "}}",
		member + "topologySpreadConstraints/1":                            "{topologyKey: row, labelSelector: {matchLabels: {team: shop}}}",
		"Job/" + podSpec + "containers/1":                                 "null",
		"Job/" + podSpec + "initContainers/1/env/AWS_CA_BUNDLE/value":     "/ca/ca.crt",
		"Job/" + podSpec + "volumes/data/persistentVolumeClaim/claimName": "data-kv-0",
		"Service/spec/type":                                               "LoadBalancer",
		"Service/spec/selector":                                           memberSelector,
		"Service/metadata/annotations":                                    `{example.com/internal: "true"}`,
		"ServiceAccount/metadata/name":                                    "kv",
		"ServiceAccount/metadata/annotations":                             "{example.com/role: store}",
		"Certificate/spec/commonName":                                     "kv.shop.svc",
		"Certificate/spec/ipAddresses":                                    "[192.0.2.1]",
		"PodMonitor/metadata/name":                                        "kv-holdfast", // the alerting rules select this word
		"PodMonitor/metadata/labels/release":                              "prometheus",
		"FromMap/metadata/name":                                           "store",
		"FromString/metadata/name":                                        "kv",
	})
	for _, kind := range []string{"StatefulSet/", "Job/"} {
		assertFields(t, objects, map[string]string{
			kind + "spec/template/metadata/labels/team":    "shop",
			kind + "spec/template/metadata/labels/tier":    "data",
			kind + "spec/template/metadata/annotations":    `{example.com/pod: "1"}`,
			kind + podSpec + "imagePullSecrets":            "[{name: shared}, {name: both}, {name: own}]",
			kind + podSpec + "serviceAccountName":          "kv",
			kind + podSpec + "affinity/nodeAffinity":       "{preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {}}]}",
			kind + podSpec + "nodeSelector":                "{disk: ssd}",
			kind + podSpec + "tolerations":                 "[{operator: Exists}]",
			kind + podSpec + "priorityClassName":           "high",
			kind + podSpec + "volumes/ca/configMap":        "{name: ca, defaultMode: 288}",
			kind + podSpec + "initContainers/0":            "{name: prepare, image: busybox}",
			kind + container + "resources/limits":          "{cpu: 2, memory: 2Gi, ephemeral-storage: 2Gi}",
			kind + container + "resources/requests":        "{cpu: 250m, memory: 2Gi, ephemeral-storage: 1Gi}",
			kind + container + "envFrom":                   "[{secretRef: {name: s3}}]",
			kind + container + "env/AWS_REGION/value":      "eu-west-1",
			kind + container + "env/AWS_CA_BUNDLE/value":   "/ca/ca.crt",
			kind + container + "volumeMounts/ca/mountPath": "/ca",
		})
	}
	for kind, ofKind := range objects {
		for _, o := range ofKind {
			assert.True(t, o.at("metadata/labels/team") == "shop" || strings.HasPrefix(kind, "From"), "a %s lacks commonLabels", kind)
		}
	}
	require.Len(t, objects["Certificate"], 2)
	assert.Subset(t, objects["Certificate"][0].at("spec/dnsNames"), []string{"kv.shop.svc", "*.example.com"})
	assert.Equal(t, "None", objects["Service"][1].at("spec/clusterIP"))

	var rules object
	require.NoError(t, yaml.Unmarshal([]byte(matchIn(t, "deploy/monitoring/alerts.yaml", `(?s)(.*)`)), &rules))
	assert.Equal(t, rules, objects["PrometheusRule"][0]["spec"])
}

func TestChartSwitchesOmitObjects(t *testing.T) {
	kinds := func(values string) []string { return slices.Sorted(maps.Keys(render(t, values))) }
	assert.Equal(t, []string{"ConfigMap", "NetworkPolicy", "PodDisruptionBudget", "Service", "StatefulSet"}, kinds(""))
	assert.Equal(t, []string{"ConfigMap", "NetworkPolicy", "Service", "StatefulSet"}, kinds("pdb.create=false,serviceAccount.name=existing"))
	assert.Equal(t, []string{"ConfigMap", "PodDisruptionBudget", "Service", "StatefulSet"}, kinds("networkPolicy.enabled=false"))
}

func TestChartPrecedenceOfValues(t *testing.T) {
	const (
		image      = "StatefulSet/" + container + "image"
		class      = "StatefulSet/spec/volumeClaimTemplates/0/spec/storageClassName"
		commonName = "Certificate/spec/commonName"
		account    = "StatefulSet/" + podSpec + "serviceAccountName"
	)
	for values, want := range map[string]map[string]string{
		"image.tag=v1,image.registry=a.example,image.repository=team/holdfast,global.defaultStorageClass=c,serviceAccount.name=own": {
			image: "a.example/team/holdfast:v1", class: "c", account: "own",
		},
		"image.tag=v1,image.registry=a.example,global.imageRegistry=b.example/mirror,global.defaultStorageClass=c,global.storageClass=b": {
			image: "b.example/mirror/holdfast:v1", class: "b", account: "null",
		},
		"image.tag=v1,image.repository=old:5000/team/holdfast,global.imageRegistry=b.example,global.storageClass=b,persistence.storageClass=a": {
			image: "b.example/team/holdfast:v1", class: "a",
		},
		"tls.issuerRef.name=ca,tls.commonName=store.example,serviceAccount.create=true,serviceAccount.name=own": {
			commonName: "store.example", account: "own", "ServiceAccount/metadata/name": "own",
		},
		"podSecurityContext.runAsUser=0": {"StatefulSet/" + podSpec + "securityContext/runAsUser": "null"},
		"global.storageClass=-":          {class: `""`},
		"onePerNode=false,affinity=null,commonLabels=null,podLabels=null,global=null": {
			"StatefulSet/" + podSpec + "affinity":                                "null",
			"StatefulSet/" + podSpec + "topologySpreadConstraints/0/topologyKey": "topology.kubernetes.io/zone",
		},
	} {
		assertFields(t, render(t, values), want)
	}

	// The Service's full name has 65 bytes.
	assertFields(t, render(t, "tls.issuerRef.name=ca", "--namespace="+strings.Repeat("n", 46)), map[string]string{commonName: "store-holdfast"})
}

func TestChartAliasesSelectOnlyTheirOwnPods(t *testing.T) {
	umbrella := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(umbrella, "charts/holdfast"), os.DirFS(chartDir)))
	dependency := "{name: holdfast, version: '*', alias: %s}"
	chart := fmt.Sprintf("apiVersion: v2\nname: shop\nversion: 1.0.0\ndependencies: ["+dependency+", "+dependency+"]", "first", "second")
	require.NoError(t, os.WriteFile(filepath.Join(umbrella, "Chart.yaml"), []byte(chart), 0o600))
	values := `{"image": {"repository": "holdfast"}, "backup": {"location": "none"}, "fullnameOverride": %q}`
	output, err := exec.Command("helm", "template", "shop", umbrella,
		"--set-json=first="+fmt.Sprintf(values, ""), "--set-json=second="+fmt.Sprintf(values, "other")).CombinedOutput()
	require.NoError(t, err, "%s", output)

	// The first is as the previous release has installed it.
	for _, name := range []string{"holdfast", "second"} {
		assert.Equal(t, 2, strings.Count(string(output),
			`  selector: {"app.kubernetes.io/component":"member","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"`+name+`"}`), "the Services")
	}
}

func TestChartRestartsNoMemberForScalingOrPermissions(t *testing.T) {
	template := func(values, auth string) any {
		return render(t, values+",tls.clientCertAuth=true", "--set-json=auth="+auth)["StatefulSet"][0].at("spec/template")
	}
	assert.Equal(t,
		template("replicaCount=1", `{"users": [{"name": "a", "existingSecret": "a"}, {"name": "b", "existingSecret": "b"}]}`),
		template("replicaCount=3", `{"roles": [{"name": "r", "permissions": [{"access": "read", "key": "k"}]}], "users": [
			{"name": "b", "existingSecret": "b", "roles": ["r"]}, {"name": "a", "existingSecret": "a"},
			{"name": "c", "existingSecret": "store-holdfast"}, {"name": "d", "noPassword": true}]}`))
}
