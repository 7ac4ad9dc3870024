package daemoncmd

import (
	"bytes"
	"io"
	stdlog "log"
	"os"
	"os/signal"
	"syscall"

	"holdfast/internal/logs"

	"github.com/hashicorp/go-hclog"
	"github.com/urfave/cli/v3"
	"google.golang.org/grpc/grpclog"
)

// queueStderr makes the process independent of whatever reads its output. It returns a queue for standard error,
// through which it also sends the messages of the command line and of libraries. Only a node calls it: other commands
// exit when their pipe closes, like any Unix program.
func queueStderr(root *cli.Command, o *Options) *logs.Queue {
	// Never undone, so that a closed pipe or terminal cannot interrupt the startup or the shutdown either.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE, syscall.SIGHUP)
	allowBackgroundOutput()

	stderr := logs.NewQueue(root.ErrWriter, func(dropped int) []byte {
		var line bytes.Buffer
		newLog(o, &line).Errorf("dropped %d log lines, because standard error was blocked or failing", dropped)
		return line.Bytes()
	})
	root.ErrWriter = flushingWriter{queue: stderr}
	libraries := newLog(o, stderr).Module("library").Raw().StandardWriter(&hclog.StandardLoggerOptions{ForceLevel: hclog.Error})
	stdlog.SetFlags(0)
	stdlog.SetOutput(libraries)
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, libraries)) // only errors, as by default
	return stderr
}

// flushingWriter flushes its queue after each write, because the process may be about to exit.
type flushingWriter struct{ queue *logs.Queue }

// Write implements io.Writer.
func (w flushingWriter) Write(line []byte) (int, error) {
	defer w.queue.Flush()
	return w.queue.Write(line)
}
