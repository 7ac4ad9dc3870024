package ctl

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/daemoncmd"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/internal/logs"

	"github.com/urfave/cli/v3"
)

const (
	flagClusterName = "cluster-name"
	flagNode        = "node"
	flagFile        = "file"
	flagUID         = "uid"
)

// bootstrapCommand returns the command-line interface to the Redis Enterprise bootstrap API.
func bootstrapCommand() *cli.Command {
	stringFlag := func(name, usage string) cli.Flag { return &cli.StringFlag{Name: name, Usage: usage, Local: true} }
	name := stringFlag(flagClusterName, "cluster `NAME`, at most 64 characters")
	node := &cmdline.ListFlag{
		Name:   flagNode,
		Config: cmdline.ParseList,
		Usage:  "peer `ADDRESS` of an existing member; may be repeated",
		Local:  true,
	}
	file := &cli.StringFlag{Name: flagFile, Usage: "snapshot `FILE` on the node", TakesFile: true, Local: true}
	uid := &cmdline.NumberFlag{
		Name:   flagUID,
		Config: cmdline.ParseNumber,
		Usage:  "`UID` of the lost node to replace",
		Local:  true,
	}
	common := []cli.Flag{
		stringFlag("rack-id", "`RACK` of the node"),
		stringFlag("persistent-path", "`DIRECTORY` on the node for the log and snapshots (default: in --data-dir)"),
		stringFlag("ephemeral-path", "`DIRECTORY` on the node for temporary files (default: in --data-dir)"),
	}
	rackAware := &cli.BoolFlag{Name: "rack-aware", Usage: "require a rack ID on every node", Local: true}
	override := &cli.BoolFlag{
		Name:  "override-rack-id",
		Usage: "allow the replacement node to be in a different rack",
		Local: true,
	}
	actionCommand := func(verb, usage, description string, flags ...cli.Flag) *cli.Command {
		return &cli.Command{
			Name:        verb,
			Usage:       usage,
			Description: description,
			Flags:       slices.Concat(flags, common),
			Action: func(ctx context.Context, cmd *cli.Command) error {
				return bootstrapNode(ctx, cmd, verb)
			},
		}
	}
	return &cli.Command{
		Name: "bootstrap", Category: cmdline.CategoryCompatibility,
		Usage: "form a cluster with the Redis Enterprise API; prefer \"agent --retry-join\"",
		Description: "Start each agent with --server, then run these commands with --endpoints set to that node\n" +
			"and --username set to the cluster administrator. See docs/reference/redis-enterprise.md.",
		Commands: []*cli.Command{
			{Name: "status", Usage: "show a node's bootstrap state", Action: withClient(bootstrapStatus)},
			actionCommand("create", "create a cluster on a node",
				"The user given by --username becomes the first administrator, and authentication is enabled.", name,
				rackAware),
			actionCommand("join", "add a node to a cluster", "", name, node, uid, override),
			actionCommand("recover", "create a cluster from a snapshot",
				"The other nodes then join with their previous --uid.", name, file, uid),
			{
				Name: "validate", Usage: "validate an action without applying it", ArgsUsage: "create|join|recover",
				Flags:  slices.Concat([]cli.Flag{name, node, file, uid, rackAware, override}, common),
				Action: validateBootstrap,
			},
		},
	}
}

// startBootstrap sends a bootstrap action to the node and returns the client, which the caller must close. prefix is
// "validate/" or empty, and verb is the action name without "_cluster".
func startBootstrap(ctx context.Context, cmd *cli.Command, prefix, verb string) (*client.Client, error) {
	if verb == "create" && cmd.String("username") == "" {
		return nil, program.Usage(cmd, "an administrator account is required; specify one with --username")
	}
	if err := requireOneEndpoint(cmd); err != nil {
		return nil, err
	}
	c, err := newClient(cmd)
	if err != nil {
		return nil, err
	}
	body, err := bootstrapBody(cmd)
	if err != nil {
		c.Close()
		return nil, err
	}
	if err := c.StartBootstrap(ctx, prefix+verb+"_cluster", body); err != nil {
		defer c.Close()
		return nil, managementError(cmd, c, err)
	}
	return c, nil
}

// bootstrapBody returns the request body for an action. newClient must have added the password to --username.
func bootstrapBody(cmd *cli.Command) (map[string]any, error) {
	body := map[string]any{}
	identity := map[string]any{}
	paths := map[string]any{}
	identityKeys := map[string]string{"rack-id": "rack_id", "override-rack-id": "override_rack_id", flagUID: "uid"}
	for flag, key := range identityKeys {
		if cmd.IsSet(flag) {
			identity[key] = cmd.Value(flag)
		}
	}

	pathFlags := []struct {
		flag, key string
		in        map[string]any
	}{
		{flag: "persistent-path", key: "persistent_path", in: paths},
		{flag: "ephemeral-path", key: "ephemeral_path", in: paths},
		{flag: flagFile, key: "recovery_filename", in: body},
	}
	for _, path := range pathFlags {
		if cmd.String(path.flag) == "" {
			continue
		}
		absolute, err := filepath.Abs(cmd.String(path.flag))
		if err != nil {
			return nil, commandError(program.CommandName(cmd), "--"+path.flag, err, "specify an absolute path")
		}
		path.in[path.key] = absolute
	}
	if name, password, given := strings.Cut(cmd.String("username"), ":"); given {
		body["credentials"] = map[string]string{"username": name, "password": password}
	}
	if cmd.Bool("rack-aware") {
		body["policy"] = map[string]bool{"rack_aware": true}
	}
	nodes := cmd.StringSlice(flagNode)
	for i, addr := range nodes {
		nodes[i] = daemoncmd.PeerAddress(addr)
	}
	body["cluster"] = map[string]any{"name": cmd.String(flagClusterName), "nodes": nodes}
	body["node"] = map[string]any{"identity": identity, "paths": paths}
	return body, nil
}

// validateBootstrap implements "bootstrap validate".
func validateBootstrap(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "the action")
	if err != nil {
		return err
	}
	if !slices.Contains([]string{"create", "join", "recover"}, args[0]) {
		return program.Usage(cmd, "unknown action %q; use create, join or recover", args[0])
	}
	c, err := startBootstrap(ctx, cmd, "validate/", args[0])
	if err != nil {
		return err
	}
	defer c.Close()
	return write(cmd.Root().Writer, []byte("validation passed\n"))
}

// bootstrapNode starts a bootstrap action and waits for it to finish.
func bootstrapNode(ctx context.Context, cmd *cli.Command, verb string) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := withExplicitTimeout(ctx, cmd)
	defer cancel()
	c, err := startBootstrap(ctx, cmd, "", verb)
	if err != nil {
		return err
	}
	defer c.Close()
	began := time.Now()
	stopProgress := showProgress(ctx, cmd, func(ctx context.Context, c *client.Client) string {
		status, _, err := c.Bootstrap(ctx)
		if err != nil {
			return ""
		}
		return fmt.Sprintf("%s, %v", status.State, time.Since(began).Round(time.Second))
	})
	status, err := awaitBootstrap(ctx, c)
	stopProgress()
	switch {
	case err != nil:
		return managementError(cmd, c, err)
	case status.Code != "":
		return fmt.Errorf("%s: %s: %s", program.CommandName(cmd), status.Code, status.Details.Message)
	}
	for _, warning := range status.Warnings {
		cmdline.Note(cmd, "%s", logs.Escape(warning.Message))
	}
	return printTextOrJSON(cmd, status, status.State+"\n")
}

// awaitBootstrap polls the node's bootstrap status until the action has completed or failed, or ctx is done.
func awaitBootstrap(ctx context.Context, c *client.Client) (client.BootstrapStatus, error) {
	const pollInterval = progressInterval / 5
	for {
		status, _, err := c.Bootstrap(ctx)
		if err != nil || status.State == "completed" || status.State == "error" {
			return status, err
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return status, &client.UnknownOutcomeError{
				Endpoint: c.Endpoints()[0],
				Err:      errors.New(`stopped waiting, but the action is still running (see "holdfast bootstrap status")`),
			}
		}
	}
}

func bootstrapStatus(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	status, response, err := c.Bootstrap(ctx)
	if err != nil {
		return managementError(cmd, c, err)
	}
	noteEndpoint(cmd, c)
	text := status.State + "\n"
	if status.Code != "" {
		text += status.Code + ": " + logs.Escape(status.Details.Message) + "\n"
	}
	return printResponse(cmd, response, text)
}
