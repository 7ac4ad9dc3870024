//go:build unix && gate

package acceptance_test

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// docPage is a page whose sh blocks run in order, as one "sh -e" script in an empty directory.
// A text block shows the standard output of the sh block before it, with "..." for any text.
//
// A comment on the line before a block changes how the block is treated:
//
//	<!-- test: background -->    the reader runs the block in another terminal
//	<!-- test: file PATH -->     the block is the content of a file
//	<!-- test: skip REASON -->   the block cannot be run or checked
type docPage struct {
	path string
	// setup is shell code that runs before the first block. It may define functions that replace commands.
	setup string
	// replace lists pairs of old and new text for setup and for all blocks. In the new text, {net}
	// is the first three bytes of an unused loopback network, and {dir} is the working directory.
	// 127.0.0.1 always becomes {net}.1.
	replace []string
}

// defaultAddresses spells out the default addresses, so that they are replaced too.
const defaultAddresses = `export HOLDFAST_ENDPOINTS=http://127.0.0.1:2379 HOLDFAST_LISTEN_CLIENT_URLS=http://127.0.0.1:2379 \
	HOLDFAST_LISTEN_PEER_URLS=http://127.0.0.1:2380 HOLDFAST_LISTEN_OPS_URLS=http://127.0.0.1:4200
`

// runningNode is the setup for a page that expects a node at the default addresses.
const runningNode = defaultAddresses + "holdfast agent >&2 &\nholdfast status --wait >&2\n"

var docPages = []docPage{
	{path: "README.md", setup: defaultAddresses, replace: []string{"make run", "holdfast agent", "bin/holdfast", "holdfast"}},
	{path: "docs/reference/etcd-v2.md", setup: defaultAddresses},
	{path: "docs/reference/http-api.md", setup: runningNode},
	{path: "docs/guides/kubernetes.md", setup: runningNode + "holdfast cert init >&2"},
	{path: "docs/getting-started/from-etcd.md", setup: defaultAddresses + "export ETCDCTL_ENDPOINTS=$HOLDFAST_ENDPOINTS"},
	{path: "docs/getting-started/quick-start.md"},
	{path: "docs/getting-started/tutorial.md", setup: defaultAddresses},
	{path: "docs/guides/security.md", setup: defaultAddresses + agentAndPasswords, replace: []string{"/var/lib/holdfast", "holdfast.data"}},
}

// agentAndPasswords starts a node, and enters the same password at every prompt.
const agentAndPasswords = `holdfast agent >&2 &
holdfast status --wait
export HOLDFAST_PASSWORD=secret
holdfast() { echo secret | command holdfast "$@"; }
`

// pageTimeout bounds the run time of one page's examples.
const pageTimeout = 3 * time.Minute

// TestDocExamplesRun runs the examples of the documentation against real processes.
func TestDocExamplesRun(t *testing.T) {
	binDir := filepath.Dir(process.TestProgram(t).Path)
	for _, page := range docPages {
		t.Run(filepath.Base(page.path), func(t *testing.T) {
			t.Parallel()
			markdown, err := os.ReadFile(filepath.Join("../../..", page.path))
			require.NoError(t, err)
			assert.NoError(t, page.run(t, binDir, string(markdown)))
		})
	}
}

func TestDocExampleRunnerDetectsBrokenExamples(t *testing.T) {
	run := func(markdown string) error {
		return docPage{path: "a.md"}.run(t, t.TempDir(), strings.ReplaceAll(markdown, "~~~", "```"))
	}
	assert.NoError(t, run("<!-- test: file d/f -->\n~~~yaml\na b c\n~~~\n~~~sh\ncat d/f\n~~~\n~~~text\na ... c\n~~~\n"))
	assert.ErrorContains(t, run("~~~sh\ntrue\n~~~\n~~~sh\nfalse\ntrue\n~~~\n"), "a.md:4")
	assert.ErrorContains(t, run("~~~sh\necho a; echo b\n~~~\n~~~text\na\n~~~\n"), "a.md:4: the output differs")
	assert.ErrorContains(t, run("~~~sh\nfalse &&\n  true\n~~~\n"), "exited early")
	assert.ErrorContains(t, run("~~~sh\nexit 0\n~~~\n"), "exited early")
	assert.ErrorContains(t, run("<!-- test: skip -->\n~~~sh\nfalse\n~~~\n"), "invalid marker")
	assert.ErrorContains(t, run("~~~bash\nfalse\n~~~\n"), "no sh blocks")
}

var codeBlock = regexp.MustCompile("(?ms)^(?: *<!-- test: (\\w+) ?([^\n]*?) -->\n)? *```(\\w*)\n(.*?)^ *```$")

// run executes the blocks of a page and compares their output.
func (p docPage) run(t *testing.T, binDir, markdown string) error {
	dir := t.TempDir()
	outDir := t.TempDir()
	network := unusedNetwork(t)
	placeholders := strings.NewReplacer("{net}", network, "{dir}", dir)
	var pairs []string
	for _, text := range p.replace {
		pairs = append(pairs, placeholders.Replace(text))
	}
	replacer := strings.NewReplacer(append(pairs, "127.0.0.1", network+".1")...)
	markdown = replacer.Replace(markdown)

	type output struct{ position, file, want string }
	var outputs []output
	var lastFile string
	script := replacer.Replace(p.setup) + "\n"
	for _, match := range codeBlock.FindAllStringSubmatchIndex(markdown, -1) {
		group := func(n int) string { return markdown[max(match[2*n], 0):max(match[2*n+1], 0)] }
		marker := group(1)
		argument := group(2)
		language := group(3)
		body := group(4)
		position := fmt.Sprintf("%s:%d", p.path, 1+strings.Count(markdown[:match[0]], "\n"))
		switch {
		case marker == "skip" && argument != "":
		case marker == "file" && argument != "":
			script += fmt.Sprintf("mkdir -p '%s'\ncat >'%s' <<'END_OF_BLOCK'\n%sEND_OF_BLOCK\n",
				filepath.Dir(argument), argument, body)
		case marker == "background":
			script += fmt.Sprintf("{\n%s} >&2 &\n", body)
		case marker != "":
			return fmt.Errorf("%s: invalid marker %q", position, marker)
		case language == "sh":
			lastFile = filepath.Join(outDir, strconv.Itoa(match[0]))
			// sh -e ignores a failure before "&&".
			script += fmt.Sprintf("echo '--- %s' >&2\n{\n%s} >'%s'\ntest $? = 0\n", position, body, lastFile)
		case language == "text":
			outputs = append(outputs, output{position: position, file: lastFile, want: body})
		}
	}
	if lastFile == "" {
		return fmt.Errorf("%s: no sh blocks", p.path)
	}

	const finished = "--- end of page"
	stderr, err := runShell(t, binDir, dir, script+"echo '"+finished+"' >&2\n")
	if err != nil || !strings.Contains(stderr, finished) {
		return fmt.Errorf("the script exited early (%v):\n%s", err, stderr)
	}
	for _, o := range outputs {
		got, err := os.ReadFile(o.file)
		if err != nil {
			return fmt.Errorf("%s: %w", o.position, err)
		}
		if !matchesOutput(o.want, string(got)) {
			return fmt.Errorf("%s: the output differs.\nwant:\n%sgot:\n%s\nstandard error:\n%s",
				o.position, o.want, got, stderr)
		}
	}
	return nil
}

// matchesOutput compares text, ignoring the amount of white space. In want, "..." matches anything.
func matchesOutput(want, got string) bool {
	normalize := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	pattern := strings.ReplaceAll(regexp.QuoteMeta(normalize(want)), `\.\.\.`, ".*")
	return regexp.MustCompile("^" + pattern + "$").MatchString(normalize(got))
}

// unusedNetwork returns a loopback network such as 127.78.32. It is derived from a reserved port, so
// concurrent tests get different networks and the pages can keep their port numbers.
func unusedNetwork(t *testing.T) string {
	free, err := process.FreeURL()
	require.NoError(t, err)
	u, err := url.Parse(free)
	require.NoError(t, err)
	port, err := strconv.Atoi(u.Port())
	require.NoError(t, err)
	return fmt.Sprintf("127.%d.%d", port>>8, port&0xff)
}

// runShell runs a script, kills the processes that it leaves behind, and returns its standard error.
func runShell(t *testing.T, binDir, dir, script string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), pageTimeout)
	defer cancel()
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	defer reader.Close()
	shell := exec.CommandContext(ctx, "sh", "-ec", script)
	shell.Dir = dir
	shell.Stderr = writer
	shell.Env = []string{"PATH=" + binDir + ":" + os.Getenv("PATH"), "HOME=" + dir, "TMPDIR=" + dir, "HOLDFAST_TIMEOUT=1m"}
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	require.NoError(t, shell.Start())
	require.NoError(t, writer.Close())
	stderr := make(chan []byte)
	go func() {
		all, _ := io.ReadAll(reader) // returns when all processes have exited
		stderr <- all
	}()
	err = shell.Wait()
	_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) // fails if no process is left
	return string(<-stderr), err
}
