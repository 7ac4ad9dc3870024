//go:build unix && gate

package acceptance_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"holdfast/jepsen/process"
)

// fakeMachines replaces ssh, sudo and systemd. Machine N keeps its files under mN/ and reads its certificates from
// the working directory. The shared directory backups/ stands in for the bucket. Every node gets a long election timeout,
// so that a busy host does not cause elections.
//
// "systemctl start" blocks unless it has --no-block, as it does with the real unit. It waits until the node has joined,
// which is longer than systemd waits, because "status --wait" cannot wait for a node that has not contacted the cluster.
const fakeMachines = `
localize() {
	sed "s|/etc/holdfast/holdfast.yaml|m$machine/holdfast.yaml|g; s|/etc/holdfast/||g; s|/var/backups/holdfast|backups|g; s|/var/|m$machine/var/|g"
}
ssh() {
	machine=${1##*.}
	shift
	if [ ! -d m$machine ]; then
		mkdir -p m$machine/var/lib/holdfast backups
		localize <n$machine.yaml >m$machine/holdfast.yaml
	fi
	$(echo "$*" | localize)
}
sudo() {
	if [ "$1" = -u ]; then shift 2; fi
	case $1 in
	systemctl) "$@" ;;
	systemd-run) # the recovery from quorum loss, after which machine 3 is a new one
		rm -r m3/var/lib/holdfast
		while [ "$1" != holdfast ]; do shift; done
		env -i PATH="$PATH" "$@" ;;
	install) eval mkdir -p "\${$#}" ;;
	*) env -i PATH="$PATH" "$@" ;;
	esac
}
systemctl() {
	case $1 in
	start)
		env -i PATH="$PATH" holdfast agent --config m$machine/holdfast.yaml --election-timeout 2000 >&2 &
		echo $! >m$machine/pid
		until [ "$2" = --no-block ] || curl -fs -o /dev/null http://10.0.0.$machine:4200/readyz; do
			kill -0 $! # fails if the node has exited
			sleep 0.05
		done ;;
	stop | disable)
		kill $(cat m$machine/pid) || true # a removed member exits by itself
		wait $(cat m$machine/pid) || true ;;
	restart) systemctl stop; systemctl start ;;
	reload) kill -HUP $(cat m$machine/pid) ;;
	*) return 1 ;;
	esac
}
`

func readPage(t *testing.T, path string) string {
	content, err := os.ReadFile(filepath.Join("../../..", path))
	require.NoError(t, err)
	return string(content)
}

// TestOperationsGuideExamplesRun sets up the cluster of the production guide, and then runs the other guides against
// it. Line numbers in a failure count from the start of the first page.
func TestOperationsGuideExamplesRun(t *testing.T) {
	t.Parallel()
	names := []string{"production.md", "monitoring.md", "members.md", "upgrades.md", "backup.md", "disaster.md"}
	var markdown string
	for _, name := range names {
		markdown += readPage(t, "docs/guides/"+name)
	}
	replace := []string{"10.0.0.", "{net}.", "s3://bucket/prod", "backups"}
	page := docPage{path: strings.Join(names, "+"), setup: fakeMachines, replace: replace}
	assert.NoError(t, page.run(t, filepath.Dir(process.TestProgram(t).Path), markdown))
}

// The sample configuration must match the one that TestOperationsGuideExamplesRun runs.
func TestSampleConfigMatchesProductionGuide(t *testing.T) {
	_, block, _ := strings.Cut(readPage(t, "docs/guides/production.md"), "```yaml\n")
	block, _, _ = strings.Cut(block, "```")
	var guide, sample map[string]any
	require.NoError(t, yaml.Unmarshal([]byte(block), &guide))
	require.NoError(t, yaml.Unmarshal([]byte(readPage(t, "deploy/holdfast.yaml")), &sample))
	require.NotEmpty(t, guide)
	assert.Equal(t, guide, sample)
}
