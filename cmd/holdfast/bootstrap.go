package main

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

	"github.com/urfave/cli/v3"

	"holdfast/cmd/holdfast/internal/client"
	"holdfast/cmd/internal/program"
)

const (
	flagClusterName = "cluster-name"
	flagNode        = "node"
	flagFile        = "file"
	flagUID         = "uid"
)

// bootstrapCommand does from the command line what scripts do with Redis Enterprise's API.
func bootstrapCommand() *cli.Command {
	text := func(name, usage string) cli.Flag { return &cli.StringFlag{Name: name, Usage: usage, Local: true} }
	name := text(flagClusterName, "`NAME` of the cluster, at most 64 characters")
	node := &listFlag{Name: flagNode, Config: parseList, Usage: "peer `ADDRESS` of a node of the cluster; may be repeated", Local: true}
	file := &cli.StringFlag{Name: flagFile, Usage: "archive `FILE` of \"holdfast snapshot save\", on the node's machine", TakesFile: true, Local: true}
	uid := &numberFlag{Name: flagUID, Config: parseNumber, Usage: "`NUMBER` of the lost node whose place this one takes", Local: true}
	common := []cli.Flag{
		text("rack-id", "`RACK` of the node, in a rack-aware cluster"),
		text("persistent-path", "`DIRECTORY` for the log and snapshots, on the node's machine; default: in its --data-dir"),
		text("ephemeral-path", "`DIRECTORY` for what may be deleted; the same"),
	}
	rackAware := &cli.BoolFlag{Name: "rack-aware", Usage: "every node has to name its rack", Local: true}
	override := &cli.BoolFlag{Name: "override-rack-id", Usage: "the node may be in another rack than the one that it replaces", Local: true}
	action := func(verb, usage, about string, flags ...cli.Flag) *cli.Command {
		return &cli.Command{Name: verb, Usage: usage, Description: about, Flags: slices.Concat(flags, common), Action: func(ctx context.Context, cmd *cli.Command) error {
			return bootstrapNode(ctx, cmd, verb)
		}}
	}
	return &cli.Command{
		Name: "bootstrap", Category: categoryCluster,
		Usage: "bring up a cluster over HTTP, as Redis Enterprise does it",
		Description: "Start each agent with --server. It waits to be told what to do. The node is the one\n" +
			"at --endpoints. --username is the administrator of the cluster.",
		Commands: []*cli.Command{
			{Name: "status", Usage: "show the state of a node", Action: bootstrapStatus},
			action("create", "make a new cluster of a node", "The --username becomes the first administrator. From then on every client needs credentials.", name, rackAware),
			action("join", "make a node a member of a cluster", "", name, node, uid, override),
			action("recover", "make a new cluster of a node, with all that an archive has", "The other nodes join it then with their old --uid.", name, file, uid),
			{
				Name: "validate", Usage: "check what an action would find, and change nothing", ArgsUsage: "create|join|recover",
				Flags:  slices.Concat([]cli.Flag{name, node, file, uid, rackAware, override}, common),
				Action: validateBootstrap,
			},
		},
	}
}

// startBootstrap sends an action for the flags to the node. verb is the action without "_cluster".
func startBootstrap(ctx context.Context, cmd *cli.Command, prefix, verb string) (*client.Client, error) {
	if verb == "create" && cmd.String("username") == "" {
		return nil, program.Usage(cmd, "nobody could use the cluster; name the first administrator with --username")
	}
	if err := requireOneEndpoint(cmd); err != nil {
		return nil, err
	}
	c, err := newClient(cmd)
	if err != nil {
		return nil, err
	}
	body, err := bootstrapBody(cmd)
	if err == nil {
		if err = c.StartBootstrap(ctx, prefix+verb+"_cluster", body); err != nil {
			err = failManage(cmd, c, err)
		}
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// bootstrapBody returns the body of an action. newClient has found the password of --username.
func bootstrapBody(cmd *cli.Command) (map[string]any, error) {
	body, identity, paths := map[string]any{}, map[string]any{}, map[string]any{}
	for flag, key := range map[string]string{"rack-id": "rack_id", "override-rack-id": "override_rack_id", flagUID: "uid"} {
		if cmd.IsSet(flag) {
			identity[key] = cmd.Value(flag)
		}
	}
	for _, path := range []struct {
		flag, key string
		in        map[string]any
	}{{"persistent-path", "persistent_path", paths}, {"ephemeral-path", "ephemeral_path", paths}, {flagFile, "recovery_filename", body}} {
		if cmd.String(path.flag) == "" {
			continue
		}
		absolute, err := filepath.Abs(cmd.String(path.flag))
		if err != nil {
			return nil, fail(program.CommandName(cmd), "--"+path.flag, err, "name an absolute path")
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
		nodes[i] = peerAddress(addr)
	}
	body["cluster"] = map[string]any{"name": cmd.String(flagClusterName), "nodes": nodes}
	body["node"] = map[string]any{"identity": identity, "paths": paths}
	return body, nil
}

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
	return write(cmd.Root().Writer, []byte("nothing is in the way\n"))
}

// bootstrapNode starts an action and waits for its end.
func bootstrapNode(ctx context.Context, cmd *cli.Command, verb string) error {
	if _, err := program.Arguments(cmd, 0, 0); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := limitLong(ctx, cmd)
	defer cancel()
	c, err := startBootstrap(ctx, cmd, "", verb)
	if err != nil {
		return err
	}
	defer c.Close()
	began := time.Now()
	ended := showProgress(ctx, cmd, func(ctx context.Context, c *client.Client) string {
		s, _, err := c.Bootstrap(ctx)
		if err != nil {
			return ""
		}
		return fmt.Sprintf("%s, %v", s.State, time.Since(began).Round(time.Second))
	})
	s, err := awaitBootstrap(ctx, c)
	ended()
	switch {
	case err != nil:
		return failManage(cmd, c, err)
	case s.Code != "":
		return fmt.Errorf("%s: %s: %s", program.CommandName(cmd), s.Code, s.Details.Message)
	}
	for _, w := range s.Warnings {
		fmt.Fprintln(cmd.Root().ErrWriter, w.Message)
	}
	return printEither(cmd, s, s.State+"\n")
}

func awaitBootstrap(ctx context.Context, c *client.Client) (client.BootstrapStatus, error) {
	for {
		s, _, err := c.Bootstrap(ctx)
		if err != nil || s.State == "completed" || s.State == "error" {
			return s, err
		}
		select {
		case <-time.After(progressInterval / 5):
		case <-ctx.Done():
			return s, &client.UnknownOutcomeError{Endpoint: c.Endpoints()[0], Err: errors.New("stopped waiting; the node continues: see holdfast bootstrap status")}
		}
	}
}

func bootstrapStatus(ctx context.Context, cmd *cli.Command) error {
	if _, err := program.Arguments(cmd, 0, 0); err != nil {
		return err
	}
	c, err := newClient(cmd)
	if err != nil {
		return err
	}
	defer c.Close()
	s, answer, err := c.Bootstrap(ctx)
	if err != nil {
		return failManage(cmd, c, err)
	}
	noteEndpoint(cmd, c)
	if outputFormat(cmd) == formatJSON {
		return printRaw(cmd.Root().Writer, answer)
	}
	text := s.State + "\n"
	if s.Code != "" {
		text += s.Code + ": " + s.Details.Message + "\n"
	}
	return write(cmd.Root().Writer, []byte(text))
}
