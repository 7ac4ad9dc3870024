package ctl

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/daemoncmd"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/internal/logs"
	"holdfast/node/backup/replay"
	"holdfast/node/gossip"

	"github.com/urfave/cli/v3"
)

// nodeCommands returns the Consul-compatible node commands, whose output matches Consul's.
func nodeCommands() []*cli.Command {
	return []*cli.Command{{
		Name: "join", Category: cmdline.CategoryCompatibility, ArgsUsage: "ADDRESS...", Action: join,
		Usage: `Consul-style join by peer address; prefer "agent --retry-join"`,
	}, {
		Name: "members", Category: cmdline.CategoryCompatibility, Action: listNodes,
		Usage: `Consul-style list of members and client agents; prefer "member list"`,
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name:  "status",
				Value: ".*",
				Usage: "show only nodes whose status (alive, leaving, left, failed) matches `REGEXP`",
				Local: true,
			},
			&cli.BoolFlag{Name: "detailed", Usage: "show all tags", Local: true},
		},
	}, {
		Name: "info", Category: cmdline.CategoryCompatibility, Action: info,
		Usage: `Consul-style node and Raft statistics; prefer "status"`,
	}, {
		Name: "leave", Category: cmdline.CategoryCompatibility, Action: leave,
		Usage: `Consul-style removal of this node; prefer "member remove"`,
		Flags: []cli.Flag{removalFlag()},
	}, {
		Name: "force-leave", Category: cmdline.CategoryCompatibility, ArgsUsage: "NODE", Action: forceLeave,
		Usage: `Consul-style removal of a failed node; prefer "member remove"`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "prune", Usage: `also remove the node from the "members" list`, Local: true},
			removalFlag(),
		},
	}, {
		Name: "keygen", Category: cmdline.CategoryLocal, Action: keygen,
		Usage: `generate a key for "agent --encrypt", or for the backup`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "snapshot", Usage: "generate a key for --snapshot-key-file, in the format of age", Local: true},
		},
	}}
}

// consulRequest sends a request to the Consul-compatible API. what is the prefix for error messages.
func consulRequest(ctx context.Context, cmd *cli.Command, what, method, path string, query url.Values) ([]byte, error) {
	c, err := newClient(cmd)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	body, err := c.Consul(ctx, method, path, query)
	if err != nil {
		text := what + ": " + logs.Escape(err.Error())
		switch {
		case errors.As(err, new(*client.UnreachableError)):
			text += "; check that the node is running and that --endpoints is its client URL"
		case client.IsTLSRequired(err):
			text += "; " + tlsAdvice
		case mayBeWrongCredentials(err):
			text += "; " + credentialsAdvice(c, err)
		}
		return nil, &program.PlainError{Text: text, Code: program.ExitFailed, Err: err}
	}
	if cmd.Name == "info" {
		noteEndpoint(cmd, c)
	}
	return body, nil
}

// consulUsage returns the error for missing arguments, in Consul's format.
func consulUsage(problem, usage string) error {
	err := logs.KeepLines(errors.New(problem + "\n\nUsage: " + usage))
	return &program.PlainError{Text: err.Error(), Code: program.ExitFailed, Err: err}
}

// noteEndpoint prints which endpoint responded if there are several. It is used for results that differ between nodes.
func noteEndpoint(cmd *cli.Command, c *client.Client) {
	if len(c.Endpoints()) > 1 {
		cmdline.Warn(cmd, "showing the response from %s", c.Endpoints()[0])
	}
}

// join implements "holdfast join". It succeeds if the node can join at least one of the addresses.
func join(ctx context.Context, cmd *cli.Command) error {
	addrs := cmd.Args().Slice()
	if len(addrs) == 0 {
		return consulUsage("At least one address to join must be specified.", "holdfast join ADDRESS...")
	}
	if err := requireOneEndpoint(cmd); err != nil {
		return err
	}
	var joined []string
	var lastCause error
	for _, addr := range addrs {
		_, err := consulRequest(ctx, cmd, "Error joining address '"+addr+"'", http.MethodPut,
			"/v1/agent/join/"+url.PathEscape(daemoncmd.PeerAddress(addr)), nil)
		var failure *program.PlainError
		switch {
		case errors.As(err, &failure):
			cmdline.Note(cmd, "%s", logs.ErrorText(failure))
			lastCause = failure.Err
		case err != nil:
			return err
		default:
			joined = append(joined, addr)
		}
	}
	if len(joined) == 0 {
		return &program.PlainError{Text: "Failed to join any nodes.", Code: program.ExitFailed, Err: lastCause}
	}
	return printTextOrJSON(cmd, map[string]any{"joined": joined},
		fmt.Sprintf("Successfully joined cluster by contacting %d nodes.\n", len(joined)))
}

// nodeInfo is an entry of /v1/agent/members.
type nodeInfo struct {
	Name        string
	Addr        string
	Port        int
	Tags        map[string]string
	Status      int
	ProtocolCur int
}

var nodeStatus = []string{"none", "alive", "leaving", "left", "failed"}

// listNodes implements "holdfast members".
func listNodes(ctx context.Context, cmd *cli.Command) error {
	pattern, err := regexp.Compile("^(?:" + cmd.String("status") + ")$")
	if err != nil {
		return &program.PlainError{Text: "Failed to compile status regexp: " + err.Error(), Code: program.ExitFailed}
	}
	body, err := consulRequest(ctx, cmd, "Error retrieving members", http.MethodGet, "/v1/agent/members", nil)
	if err != nil {
		return err
	}
	var allNodes, nodes []nodeInfo
	var allEntries, entries []json.RawMessage // raw entries, including fields that nodeInfo omits
	if err = json.Unmarshal(body, &allNodes); err == nil {
		err = json.Unmarshal(body, &allEntries)
	}
	if err != nil {
		return &program.PlainError{Text: "Error retrieving members: " + err.Error(), Code: program.ExitFailed}
	}
	for i, node := range allNodes {
		if pattern.MatchString(statusOf(&node)) {
			nodes = append(nodes, node)
			entries = append(entries, allEntries[i])
		}
	}
	if len(nodes) == 0 { // as in Consul, only the exit code reports that nothing matched
		return &program.PlainError{Text: "", Code: program.ExitUsage}
	}
	return printTextOrJSON(cmd, entries, describeNodes(cmd, nodes))
}

func statusOf(n *nodeInfo) string {
	if n.Status < 0 || n.Status >= len(nodeStatus) {
		return nodeStatus[0]
	}
	return nodeStatus[n.Status]
}

// describeNodes formats nodes as the table that "consul members" prints.
func describeNodes(cmd *cli.Command, nodes []nodeInfo) string {
	var text strings.Builder
	table := newTable(&text, columnGap)
	if cmd.Bool("detailed") {
		fmt.Fprintln(table, "Node\tAddress\tStatus\tTags")
	} else {
		fmt.Fprintln(table, "Node\tAddress\tStatus\tType\tBuild\tProtocol\tDC")
	}
	for _, n := range nodes {
		fmt.Fprintf(table, "%s\t%s\t%s\t", printableKey(n.Name), net.JoinHostPort(n.Addr, strconv.Itoa(n.Port)), statusOf(&n))
		if cmd.Bool("detailed") {
			var tags []string
			for _, name := range slices.Sorted(maps.Keys(n.Tags)) {
				tags = append(tags, printableKey(name+"="+n.Tags[name]))
			}
			fmt.Fprintln(table, strings.Join(tags, ","))
			continue
		}
		kind := "client"
		if n.Tags["role"] == "consul" {
			kind = "server"
		}
		build, _, _ := strings.Cut(n.Tags["build"], ":")
		fmt.Fprintf(table, "%s\t%s\t%d\t%s\n", kind, build, n.ProtocolCur, n.Tags["dc"])
	}
	_ = table.Flush() // writes to a strings.Builder cannot fail
	return text.String()
}

// info implements "holdfast info", which prints the node's statistics by section.
func info(ctx context.Context, cmd *cli.Command) error {
	body, err := consulRequest(ctx, cmd, "Error querying agent", http.MethodGet, "/v1/agent/self", nil)
	if err != nil {
		return err
	}
	var self struct {
		Stats map[string]map[string]string
	}
	if err := json.Unmarshal(body, &self); err != nil {
		return &program.PlainError{Text: "Error querying agent: " + err.Error(), Code: program.ExitFailed}
	}
	var text strings.Builder
	for _, section := range slices.Sorted(maps.Keys(self.Stats)) {
		fmt.Fprintln(&text, section+":")
		for _, name := range slices.Sorted(maps.Keys(self.Stats[section])) {
			fmt.Fprintf(&text, "\t%s = %s\n", name, logs.Escape(self.Stats[section][name]))
		}
	}
	return printTextOrJSON(cmd, self.Stats, text.String())
}

// leave implements "holdfast leave", which removes the node at --endpoints from its cluster.
func leave(ctx context.Context, cmd *cli.Command) error {
	if err := requireOneEndpoint(cmd); err != nil {
		return err
	}
	if err := confirmRemoval(ctx, cmd, "the node at "+strings.Join(cmd.StringSlice("endpoints"), ",")); err != nil {
		return err
	}
	if _, err := consulRequest(ctx, cmd, "Error leaving", http.MethodPut, "/v1/agent/leave", nil); err != nil {
		return err
	}
	return write(cmd.Root().Writer, []byte("Graceful leave complete\n"))
}

// forceLeave implements "holdfast force-leave", which removes another node from the cluster.
func forceLeave(ctx context.Context, cmd *cli.Command) error {
	args := cmd.Args().Slice()
	if len(args) != 1 {
		return consulUsage("A single node name must be specified to force leave.", "holdfast force-leave [--prune] NODE")
	}
	if err := confirmRemoval(ctx, cmd, args[0]); err != nil {
		return err
	}
	query := url.Values{}
	if cmd.Bool("prune") {
		query.Set("prune", "1")
	}
	name := daemoncmd.PeerAddress(args[0])
	if _, err := strconv.ParseUint(name, 10, 32); err == nil { // the server does not resolve uids
		c, err := newClient(cmd)
		if err != nil {
			return err
		}
		defer c.Close()
		if name, err = resolveMember(ctx, cmd, c, name); err != nil {
			return err
		}
	}
	_, err := consulRequest(ctx, cmd, "Error force leaving", http.MethodPut,
		"/v1/agent/force-leave/"+url.PathEscape(name), query)
	return err
}

func keygen(_ context.Context, cmd *cli.Command) error {
	generate := generatePeerKey
	if cmd.Bool("snapshot") {
		generate = replay.GenerateKey
	}
	key, err := generate()
	if err != nil {
		return err
	}
	return printTextOrJSON(cmd, map[string]string{"key": key}, key+"\n")
}

func generatePeerKey() (string, error) {
	key := make([]byte, gossip.KeyBytes)
	_, err := rand.Read(key)
	return base64.StdEncoding.EncodeToString(key), err
}
