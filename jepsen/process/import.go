package process

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"
)

// Import is a running "holdfast import --from".
type Import struct {
	cmd    *exec.Cmd
	stdin  io.Writer
	stderr *bufio.Scanner
	stdout bytes.Buffer
	log    strings.Builder
}

// StartImport runs the Holdfast executable at path to import the etcd at the URL from into the cluster at the URLs to.
// The process is killed when ctx is done. The caller must call CutOver or Kill.
func StartImport(ctx context.Context, path, from string, to ...string) (*Import, error) {
	i := &Import{cmd: exec.CommandContext(ctx, path, "import", "--from", from, "--endpoints", strings.Join(to, ","))}
	i.cmd.Stdout = &i.stdout
	stderr, err := i.cmd.StderrPipe()
	if err != nil {
		return nil, err
	}
	if i.stdin, err = i.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	i.stderr = bufio.NewScanner(stderr)
	return i, i.cmd.Start()
}

// Await waits until the import prints a message that contains text. It fails if the process exits first.
func (i *Import) Await(text string) error {
	for i.stderr.Scan() {
		i.log.WriteString(i.stderr.Text() + "\n")
		if strings.Contains(i.stderr.Text(), text) {
			return nil
		}
	}
	return fmt.Errorf("the import exited without printing %q:\n%s", text, &i.log)
}

// Enter requests the cutover without waiting for it.
func (i *Import) Enter() error {
	_, err := io.WriteString(i.stdin, "\n")
	return err
}

// CutOver requests the cutover, waits for the process to exit, and returns all of its output.
func (i *Import) CutOver() (output string, err error) {
	_ = i.Enter() // if the process has exited, Wait reports why
	for i.Await("") == nil {
	}
	err = i.cmd.Wait()
	return i.log.String() + i.stdout.String(), err
}

// Kill sends SIGKILL and waits for the process to exit.
func (i *Import) Kill() error {
	err := i.cmd.Process.Kill()
	_ = i.cmd.Wait() // reports the signal
	return err
}
