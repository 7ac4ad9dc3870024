package job

import (
	"bufio"
	"io"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// startScript starts a shell script, and returns pipes to its input and from its output. The output ends once all processes of
// the job have exited.
func startScript(t *testing.T, script string) (j *Job, input io.WriteCloser, output *bufio.Reader) {
	stdin, input, err := os.Pipe()
	require.NoError(t, err)
	fromJob, stdout, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = input.Close() // the test may have closed it
		require.NoError(t, fromJob.Close())
	})
	j, err = Start(Command{Args: []string{"sh", "-c", script}, Stdin: stdin, Stdout: stdout, Stderr: stdout}, time.Now().Add(time.Hour))
	require.NoError(t, err)
	require.NoError(t, stdin.Close())
	require.NoError(t, stdout.Close())
	return j, input, bufio.NewReader(fromJob)
}

func TestDeadlineKillsAllProcesses(t *testing.T) {
	j, _, output := startScript(t, `sh -c 'trap "" TERM; echo started; cat'; echo finished`)
	line, err := output.ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "started\n", line)

	j.SetDeadline(time.Now())
	require.True(t, (<-j.Exited).Expired)
	j.Close()
	rest, err := io.ReadAll(output) // cat would keep the pipe open
	require.NoError(t, err)
	require.NotContains(t, string(rest), "finished")
}

func TestNormalExitLeavesDaemonRunning(t *testing.T) {
	j, input, output := startScript(t, `exec 3<&0; cat <&3 & exit 7`)
	exit := <-j.Exited
	require.False(t, exit.Expired)
	require.Equal(t, 7, exit.Status.ExitStatus())
	j.Close()

	_, err := io.WriteString(input, "alive")
	require.NoError(t, err)
	require.NoError(t, input.Close())
	echoed, err := io.ReadAll(output)
	require.NoError(t, err)
	require.Equal(t, "alive", string(echoed))
}
