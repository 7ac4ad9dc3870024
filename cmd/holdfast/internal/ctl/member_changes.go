package ctl

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/agent"
	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/client"

	"github.com/urfave/cli/v3"
)

// memberChangeCommands returns the commands that change the cluster membership. They accept the same arguments as
// etcdctl with ETCDCTL_API=2, and --peer-urls as with ETCDCTL_API=3.
func memberChangeCommands() []*cli.Command {
	const aboutMember = "MEMBER is a name, uid or peer address from \"holdfast status\", or an ID from \"holdfast member list\"."
	peerURLs := &cmdline.ListFlag{
		Name:   "peer-urls",
		Config: cmdline.ParseList,
		Usage:  "peer `URLS` of the member (alternative to the URL argument)",
		Local:  true,
	}
	return []*cli.Command{{
		Name: "add", Usage: "add a member and print its startup settings",
		ArgsUsage: "NAME URL", Action: memberAdd,
		Flags: []cli.Flag{
			peerURLs,
			&cli.BoolFlag{Name: "learner", Usage: `keep the member a learner until "member promote"`, Local: true},
		},
		Description: "The new member joins as a learner, which does not count toward quorum. Without --learner, it becomes\n" +
			"a voter automatically once it has caught up.",
	}, {
		Name: "remove", Usage: "permanently remove a member and stop it",
		ArgsUsage: "MEMBER", Flags: []cli.Flag{removalFlag()}, Action: memberRemove, Description: aboutMember,
	}, {
		Name: "update", Usage: "change a member's peer URL",
		ArgsUsage: "MEMBER URL", Flags: []cli.Flag{peerURLs}, Action: memberUpdate, Description: aboutMember,
	}, {
		Name: "promote", Usage: "make a learner a voter",
		ArgsUsage: "MEMBER", Action: memberPromote, Description: aboutMember,
	}, {
		Name: "transfer-leader", Usage: "transfer leadership (default: to the most up-to-date voter)",
		ArgsUsage: "[MEMBER]", Action: transferLeader, Description: aboutMember,
	}}
}

// memberArguments returns the first argument and the peer URLs, which come from --peer-urls or the second argument.
func memberArguments(cmd *cli.Command, first string) (string, []string, error) {
	urls := cmd.StringSlice("peer-urls")
	count := 2
	if len(urls) > 0 {
		count = 1
	}
	args, err := program.Arguments(cmd, count, count, first, "the peer URL")
	if err != nil {
		return "", nil, err
	}
	urls = append(urls, cmdline.SplitList(strings.Join(args[1:], ""))...)
	for i, text := range urls {
		if u, err := agent.ParseAddress(text); err == nil { // the server rejects invalid URLs
			urls[i] = u
		}
	}
	return args[0], append([]string{}, urls...), nil
}

func memberAdd(ctx context.Context, cmd *cli.Command) error {
	name, urls, err := memberArguments(cmd, "the name of the new member")
	if err != nil {
		return err
	}
	c, err := newClient(cmd)
	if err != nil {
		return err
	}
	defer c.Close()
	added, raw, err := c.AddMember(ctx, urls, cmd.Bool("learner"))
	if rejection := (*client.StoreError)(nil); errors.As(err, &rejection) &&
		strings.Contains(rejection.Message, "peerURL exists") {
		return fail("member add", rejection.Endpoint, err,
			`a member already uses this address; if its data is lost, remove it first with "holdfast member remove"`)
	}
	if err != nil {
		return failChange(cmd, c, err)
	}
	if cmd.Bool("learner") && !added.IsLearner {
		return fail("member add", added.ID, errors.New("the server ignored --learner and added a voter"),
			`remove it with "holdfast member remove", and use etcdctl to add learners to etcd`)
	}
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printRaw(cmd.Root().Writer, raw)
	}
	members, _, err := c.Members(ctx)
	if err != nil {
		return failRequest("member add: "+added.ID+" was added, but the member list could not be retrieved", c, err)
	}
	var initial []string
	for _, m := range members {
		if m.ID == added.ID {
			m.Name = name
		}
		for _, u := range m.PeerURLs {
			if m.Name != "" { // skip other members that have not started yet
				initial = append(initial, m.Name+"="+u)
			}
		}
	}
	// The note goes to standard error, because scripts evaluate standard output.
	defer fmt.Fprintln(cmd.Root().ErrWriter,
		"If the new node runs with --server, ignore these settings and start it with its usual configuration.")
	return write(cmd.Root().Writer, fmt.Appendf(nil, `Added member named %s with ID %s to cluster

HOLDFAST_NAME="%s"
HOLDFAST_INITIAL_CLUSTER="%s"
HOLDFAST_INITIAL_ADVERTISE_PEER_URLS="%s"
HOLDFAST_INITIAL_CLUSTER_STATE="existing"
`, name, added.ID, name, strings.Join(initial, ","), strings.Join(added.PeerURLs, ",")))
}

func memberUpdate(ctx context.Context, cmd *cli.Command) error {
	id, urls, err := memberArguments(cmd, "MEMBER")
	if err != nil {
		return err
	}
	return sendChange(ctx, cmd, id, "Updated member with ID %s in cluster\n",
		func(c *client.Client, ctx context.Context, id string) error {
			return c.UpdateMember(ctx, id, urls)
		})
}

func memberRemove(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "MEMBER")
	if err != nil {
		return err
	}
	if err := confirmRemoval(ctx, cmd, "member "+args[0]); err != nil {
		return err
	}
	return sendChange(ctx, cmd, args[0], "Removed member %s from cluster\n", (*client.Client).RemoveMember)
}

func memberPromote(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "MEMBER")
	if err != nil {
		return err
	}
	return sendChange(ctx, cmd, args[0], "Member %s promoted in cluster\n", (*client.Client).PromoteMember)
}

// sendChange applies a membership change. On success, it prints the member's ID using the format string done.
func sendChange(
	ctx context.Context,
	cmd *cli.Command,
	member, done string,
	change func(*client.Client, context.Context, string) error,
) error {
	c, err := newClient(cmd)
	if err != nil {
		return err
	}
	defer c.Close()
	id, err := resolveMember(ctx, cmd, c, member)
	if err != nil {
		return err
	}
	if err := change(c, ctx, id); err != nil {
		return failChange(cmd, c, err)
	}
	return printEither(cmd, map[string]string{"id": id}, fmt.Sprintf(done, id))
}

// resolveMember returns the ID of the member identified by a name, uid, peer address or ID. An unknown ID is returned
// unchanged, because only the server can determine whether that member was removed.
func resolveMember(ctx context.Context, cmd *cli.Command, c *client.Client, text string) (string, error) {
	what := program.CommandName(cmd)
	if text == "" { // would match members that have not started, which have no name
		return "", program.Usage(cmd, "MEMBER is empty")
	}
	members, _, err := c.Members(ctx)
	if err != nil {
		return "", failRequest(what, c, err)
	}
	addresses := []string{agent.PeerAddress(text)}
	if uid, err := strconv.ParseUint(text, 10, 32); err == nil && uid > 0 {
		var s clusterStatus
		response, err := c.Get(ctx, statusPath, nil)
		if err == nil {
			err = json.Unmarshal(response.Body, &s)
		}
		if err != nil && client.StatusOf(err) != http.StatusNotFound { // etcd has no uids
			return "", failRequest(what, c, err)
		}
		for _, m := range s.Members {
			if m.UID == uid {
				addresses = append(addresses, m.Address)
			}
		}
	}
	id, notID := strconv.ParseUint(text, 16, 64)
	var found []string
	for _, m := range members {
		isAt := slices.ContainsFunc(m.PeerURLs, func(u string) bool {
			return slices.Contains(addresses, agent.HostPort(u))
		})
		if isAt || m.Name == text || notID == nil && m.ID == strconv.FormatUint(id, 16) {
			found = append(found, m.ID)
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return "", fail(what, text, fmt.Errorf("matches multiple members: %s", strings.Join(found, " and ")),
			"specify one of these IDs")
	case notID == nil:
		return text, nil
	}
	return "", fail(what, text,
		codedError{error: errors.New("no member has this name, uid, peer address or ID"), code: exitNotFound},
		`see "holdfast status"`)
}

// transferLeader transfers leadership and waits for the new leader to be elected. It succeeds if the target is already
// the leader.
func transferLeader(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 0, 1)
	if err != nil {
		return err
	}
	c, err := newClient(cmd)
	if err != nil {
		return err
	}
	defer c.Close()
	what := program.CommandName(cmd)
	target := ""
	query := url.Values{}
	if len(args) == 1 {
		if target, err = resolveMember(ctx, cmd, c, args[0]); err != nil {
			return err
		}
		query.Set("id", target)
	}
	before, err := c.Leader(ctx)
	if err != nil {
		return failRequest(what, c, err)
	}
	leader := before
	if before.ID != target {
		_, err := c.Consul(ctx, http.MethodPost, "/v1/operator/raft/transfer-leader", query)
		if _, ok := errors.AsType[*client.APIError](err); ok {
			return fail(what, c.Endpoints()[0], err, `the new leader must be a running voter; see "holdfast status"`)
		} else if err != nil {
			return failChange(cmd, c, err)
		}
		for deadline := time.Now().Add(c.SlowTimeout); err != nil || leader.ID == before.ID; leader, err = c.Leader(ctx) {
			if time.Now().After(deadline) {
				return fail(what, c.Endpoints()[0],
					codedError{error: errors.New("timed out waiting for a new leader"), code: exitUnknown},
					`see "holdfast status"`)
			}
			time.Sleep(leaderPollInterval)
		}
	}
	if target != "" && leader.ID != target {
		return fail(what, args[0], fmt.Errorf("%s was elected leader instead", leader.Name), "try again")
	}
	return printEither(cmd, leader, fmt.Sprintf("Member %s (%s) is the leader\n", leader.Name, leader.ID))
}

// leaderPollInterval is how often the current leader is queried during a leadership transfer.
const leaderPollInterval = 50 * time.Millisecond

// failChange is like failRequest, with advice specific to membership changes.
func failChange(cmd *cli.Command, c *client.Client, err error) error {
	var rejection *client.StoreError
	var unknown *client.UnknownOutcomeError
	const look = `check "holdfast member list" before retrying`
	switch {
	case errors.As(err, &unknown):
		return fail(program.CommandName(cmd), unknown.Endpoint, err, look)
	case errors.As(err, &rejection) && rejection.Status == http.StatusPreconditionFailed:
		return fail(program.CommandName(cmd), rejection.Endpoint, err, "try again in a moment")
	case errors.As(err, &rejection) && rejection.Status/100 == 4:
		return fail(program.CommandName(cmd), rejection.Endpoint, err, look)
	}
	return failRequest(program.CommandName(cmd), c, err)
}
