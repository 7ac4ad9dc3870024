package ctl

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/daemoncmd"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"

	"github.com/urfave/cli/v3"
)

func readyCommand() *cli.Command {
	return &cli.Command{
		Name: "ready", Category: cmdline.CategoryCluster, Action: ready,
		Usage: "check that one node can serve reads and writes", ArgsUsage: "[URL]",
		Description: "Requests /readyz from the node's operations port at URL (default: " + daemoncmd.DefaultOpsURL +
			"),\n" +
			"which requires no credentials. Use it as the health check of a container.\n\n" +
			"The exit code is 0 if the node is ready, and 1 if it is not ready or does not respond.",
	}
}

// ready implements "holdfast ready", which queries the readiness endpoint of one node.
func ready(ctx context.Context, cmd *cli.Command) error {
	if _, err := program.Arguments(cmd, 0, 1); err != nil {
		return err
	}
	if cmdline.HasFlag(cmd, "endpoints") { // the result would describe a different node
		return program.Usage(cmd, "--endpoints does not apply to this command; specify the URL of the node's operations port as the argument")
	}
	url, err := daemoncmd.ParseAddress(cmp.Or(cmd.Args().First(), daemoncmd.DefaultOpsURL))
	if err != nil {
		return program.Usage(cmd, "%v", err)
	}
	c, err := newClientFor(cmd, []string{url})
	if err != nil {
		return err
	}
	defer c.Close()
	c.Authorize("") // the operations port needs no credentials, and may lack TLS
	response, err := c.GetFrom(ctx, url, "/readyz")
	if err == nil {
		return write(cmd.Root().Writer, response.Body)
	}
	advice := "check that the node is running and that the URL is in its --listen-ops-urls"
	rejection, responded := errors.AsType[*client.ProtocolError](err)
	if responded && rejection.Status == http.StatusServiceUnavailable {
		err = errors.New(rejection.Body)
		advice = "see docs/guides/monitoring.md"
	}
	// Docker defines only the codes 0 and 1.
	return codedError{error: commandError("ready", url, err, advice), code: program.ExitFailed}
}
