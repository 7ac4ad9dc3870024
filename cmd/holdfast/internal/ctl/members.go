package ctl

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/daemoncmd"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/internal/logs"
	"holdfast/internal/render"
	"holdfast/node"

	"github.com/urfave/cli/v3"
)

func memberCommand() *cli.Command {
	return &cli.Command{
		Name: "member", Category: cmdline.CategoryCluster,
		Usage: "manage cluster members",
		Commands: append([]*cli.Command{{
			Name: "list", Aliases: []string{"ls"}, Usage: "list the members",
			Action: withClient(memberList),
		}}, memberChangeCommands()...),
	}
}

// memberList implements "member list", in the format of etcdctl.
func memberList(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	members, raw, err := c.Members(ctx)
	if err != nil {
		return requestError("member list", c, err)
	}
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printRaw(cmd.Root().Writer, raw)
	}
	leader, err := c.Leader(ctx)
	if err != nil {
		return requestError("member list", c, fmt.Errorf("get the leader: %w", err))
	}
	var text bytes.Buffer
	for _, m := range members {
		peers := strings.Join(m.PeerURLs, ",")
		learner := ""
		if m.IsLearner {
			learner = " isLearner=true"
		}
		if m.Name == "" {
			fmt.Fprintf(&text, "%s[unstarted]: peerURLs=%s%s\n", m.ID, printableKey(peers), learner)
			continue
		}
		fmt.Fprintf(&text, "%s: name=%s peerURLs=%s clientURLs=%s isLeader=%v%s\n",
			m.ID, printableKey(m.Name), printableKey(peers), printableKey(strings.Join(m.ClientURLs, ",")),
			m.ID == leader.ID, learner)
	}
	return write(cmd.Root().Writer, text.Bytes())
}

// healthInterval is the interval between checks with cluster-health --forever.
const healthInterval = 10 * time.Second

// errUnhealthy is returned by cluster-health if no member is healthy.
var errUnhealthy = errors.New("no member is healthy")

func clusterHealthCommand() *cli.Command {
	return &cli.Command{
		Name: "cluster-health", Category: cmdline.CategoryCompatibility,
		Usage: `etcdctl-style health check; prefer "status"`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "forever", Aliases: []string{"f"}, Usage: "repeat every 10 seconds", Local: true},
		},
		Action: withClient(clusterHealth),
	}
}

// clusterHealth implements "cluster-health". With --forever, it repeats the check until it is interrupted.
func clusterHealth(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
	defer stop()
	for {
		healthy, err := checkHealth(ctx, cmd, c)
		if err != nil {
			return err
		}
		if !cmd.Bool("forever") {
			if healthy {
				return nil
			}
			return commandError("cluster-health", strings.Join(c.Endpoints(), ","), errUnhealthy, "check the members' logs")
		}
		if outputFormat(cmd) != cmdline.FormatJSON {
			fmt.Fprintf(cmd.Root().Writer, "\nnext check after 10 second...\n\n")
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(healthInterval):
		}
	}
}

// memberHealth is the result of one member's health check.
type memberHealth struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	URL     string `json:"url,omitempty"` // the URL that responded
	Healthy bool   `json:"healthy"`
	Error   string `json:"error,omitempty"` // set if no URL responded
}

// checkHealth queries every member and prints the results. As in etcdctl, the cluster is healthy if any member is,
// because a member reports being healthy only while it has a leader.
func checkHealth(ctx context.Context, cmd *cli.Command, c *client.Client) (healthy bool, err error) {
	members, _, err := c.Members(ctx)
	if err != nil {
		if outputFormat(cmd) != cmdline.FormatJSON {
			fmt.Fprintln(cmd.Root().Writer, "cluster may be unhealthy: failed to list members")
		}
		return false, requestError("cluster-health", c, err)
	}
	var text bytes.Buffer
	report := struct {
		Healthy bool           `json:"healthy"`
		Members []memberHealth `json:"members"`
	}{Members: []memberHealth{}}
	for _, m := range members {
		health := checkMember(ctx, c, m, &text)
		report.Healthy = report.Healthy || health.Healthy
		report.Members = append(report.Members, health)
	}
	fmt.Fprintf(&text, "cluster is %s\n", healthWord(report.Healthy))
	return report.Healthy, printTextOrJSON(cmd, report, text.String())
}

func healthWord(healthy bool) string {
	if healthy {
		return "healthy"
	}
	return "unhealthy"
}

// checkMember tries a member's client URLs in turn until one responds, and appends a line about each attempt to text.
func checkMember(ctx context.Context, c *client.Client, m client.Member, text *bytes.Buffer) memberHealth {
	health := memberHealth{ID: m.ID, Name: m.Name}
	if len(m.ClientURLs) == 0 {
		health.Error = "no available published client urls"
		fmt.Fprintf(text, "member %s is unreachable: %s\n", m.ID, logs.Escape(health.Error))
		return health
	}
	for _, url := range m.ClientURLs {
		healthy, err := c.Health(ctx, url)
		if err != nil {
			health.Error = err.Error()
			fmt.Fprintf(text, "failed to check the health of member %s on %s: %v\n", m.ID, printableKey(url), logs.EscapeError(err))
			continue
		}
		health.Healthy = healthy
		health.URL = url
		health.Error = ""
		word := healthWord(healthy)
		fmt.Fprintf(text, "member %s is %s: got %s result from %s\n", m.ID, word, word, printableKey(url))
		return health
	}
	fmt.Fprintf(text, "member %s is unreachable: %v are all unreachable\n", m.ID, logs.Escape(fmt.Sprint(m.ClientURLs)))
	return health
}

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
		Name: "add", Usage: "add a member and show how to start it",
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
// firstName describes the first argument in errors.
func memberArguments(cmd *cli.Command, firstName string) (string, []string, error) {
	urls := cmd.StringSlice("peer-urls")
	count := 2
	if len(urls) > 0 {
		count = 1
	}
	args, err := program.Arguments(cmd, count, count, firstName, "the peer URL")
	if err != nil {
		return "", nil, err
	}
	urls = append(urls, cmdline.SplitList(strings.Join(args[1:], ""))...)
	for i, text := range urls {
		if u, err := daemoncmd.ParseAddress(text); err == nil { // the server rejects invalid URLs
			urls[i] = u
		}
	}
	return args[0], append([]string{}, urls...), nil
}

// memberAdd implements "member add". It prints how the new member must be started.
func memberAdd(ctx context.Context, cmd *cli.Command) error {
	name, urls, err := memberArguments(cmd, "the name of the new member")
	if err != nil {
		return err
	}
	if err := node.CheckName(name); err != nil {
		return program.Usage(cmd, "NAME %q: %v", name, err)
	}
	c, err := newClient(cmd)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := checkNameUnused(ctx, c, name, urls); err != nil {
		return err
	}
	added, raw, err := c.AddMember(ctx, urls, cmd.Bool("learner"))
	var rejection *client.StoreError
	if errors.As(err, &rejection) && strings.Contains(rejection.Message, "peerURL exists") {
		return commandError("member add", rejection.Endpoint, err,
			`a member already uses this address; if its data is lost, remove it first with "holdfast member remove"`)
	}
	if err != nil {
		return memberChangeError(cmd, c, err)
	}
	if cmd.Bool("learner") && !added.IsLearner {
		return commandError("member add", added.ID, errors.New("the server ignored --learner and added a voter"),
			`remove it with "holdfast member remove", and use etcdctl to add learners to etcd`)
	}
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printRaw(cmd.Root().Writer, raw)
	}
	confirmation := fmt.Sprintf("Added member named %s with ID %s to cluster", render.ShellWord(name), added.ID)
	if usesDiscovery(ctx, c) {
		return write(cmd.Root().Writer, fmt.Appendf(nil,
			"%s\nStart it with --server, --retry-join and an empty data directory, then run \"holdfast status --wait\".\n",
			confirmation))
	}
	members, _, err := c.Members(ctx)
	if err != nil {
		return requestError("member add: "+added.ID+" was added, but the member list could not be retrieved", c, err)
	}
	// The note goes to standard error, because scripts evaluate standard output.
	defer fmt.Fprintln(cmd.Root().ErrWriter,
		"Start the new member with these settings or, if the other members use --server, with --server and --retry-join.")
	return write(cmd.Root().Writer, fmt.Appendf(nil, `%s

HOLDFAST_NAME=%s
HOLDFAST_INITIAL_CLUSTER=%s
HOLDFAST_INITIAL_ADVERTISE_PEER_URLS=%s
HOLDFAST_INITIAL_CLUSTER_STATE="existing"
`, confirmation, settingValue(name), settingValue(initialCluster(members, added.ID, name)), settingValue(strings.Join(added.PeerURLs, ","))))
}

// checkNameUnused returns an error if a member at other URLs has the name. The server cannot check this, because the
// request contains only the URLs.
func checkNameUnused(ctx context.Context, c *client.Client, name string, urls []string) error {
	members, _, err := c.Members(ctx)
	if err != nil {
		return requestError("member add", c, err)
	}
	for _, m := range members {
		sharesURL := slices.ContainsFunc(m.PeerURLs, func(u string) bool { return slices.Contains(urls, u) })
		if m.Name == name && !sharesURL { // the server rejects a shared URL
			return commandError("member add", name,
				codedError{error: fmt.Errorf("member %s already has this name", m.ID), code: exitCondition},
				`choose another name or, to replace that member, remove it first with "holdfast member remove"`)
		}
	}
	return nil
}

// settingValue quotes the value of an environment variable. Like etcdctl, it uses double quotes, unless a shell would
// interpret the text inside them.
func settingValue(text string) string {
	if strings.ContainsAny(text, "\\\"$`!") || !render.IsPrintable(text) {
		return render.ShellWord(text)
	}
	return `"` + text + `"`
}

// usesDiscovery reports whether a server of the cluster runs with --bootstrap-expect or --bootstrap, so that new members
// find the cluster without --initial-cluster. It returns false if the nodes cannot be listed, as with etcd.
func usesDiscovery(ctx context.Context, c *client.Client) bool {
	body, err := c.Consul(ctx, http.MethodGet, "/v1/agent/members", nil)
	var nodes []nodeInfo
	if err != nil || json.Unmarshal(body, &nodes) != nil {
		return false
	}
	return slices.ContainsFunc(nodes, func(n nodeInfo) bool { return n.Tags["expect"] != "" || n.Tags["bootstrap"] != "" })
}

// initialCluster returns the value of --initial-cluster for a new member, whose name the cluster does not know yet.
func initialCluster(members []client.Member, newID, newName string) string {
	var entries []string
	for _, m := range members {
		name := m.Name
		if m.ID == newID {
			name = newName
		}
		if name == "" {
			continue // another member that has not started yet
		}
		for _, peerURL := range m.PeerURLs {
			entries = append(entries, name+"="+peerURL)
		}
	}
	return strings.Join(entries, ",")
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

// sendChange resolves member to an ID and calls change with it. On success, it prints the ID using successFormat.
func sendChange(
	ctx context.Context,
	cmd *cli.Command,
	member, successFormat string,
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
		return memberChangeError(cmd, c, err)
	}
	return printTextOrJSON(cmd, map[string]string{"id": id}, fmt.Sprintf(successFormat, id))
}

// resolveMember returns the ID of the member identified by a name, uid, peer address or ID. An unknown ID is returned
// unchanged, because only the server can determine whether that member was removed.
func resolveMember(ctx context.Context, cmd *cli.Command, c *client.Client, text string) (string, error) {
	what := program.CommandName(cmd)
	members, _, err := c.Members(ctx)
	if err != nil {
		return "", requestError(what, c, err)
	}
	addresses := []string{daemoncmd.PeerAddress(text)}
	if uid, err := strconv.ParseUint(text, 10, 32); err == nil && uid > 0 {
		uidAddresses, err := addressesOfUID(ctx, c, uid)
		if err != nil {
			return "", requestError(what, c, err)
		}
		addresses = append(addresses, uidAddresses...)
	}

	id, err := strconv.ParseUint(text, 16, 64)
	isID := err == nil
	var matches []string
	for _, m := range members {
		hasAddress := slices.ContainsFunc(m.PeerURLs, func(u string) bool {
			return slices.Contains(addresses, daemoncmd.HostPort(u))
		})
		hasID := isID && m.ID == strconv.FormatUint(id, 16)
		if hasAddress || m.Name == text || hasID {
			matches = append(matches, m.ID)
		}
	}
	switch {
	case len(matches) == 1:
		return matches[0], nil
	case len(matches) > 1:
		return "", commandError(what, text, fmt.Errorf("matches multiple members: %s", strings.Join(matches, " and ")),
			"specify one of these IDs")
	case isID:
		return text, nil
	}
	return "", commandError(what, text,
		codedError{error: errors.New("no member has this name, uid, peer address or ID"), code: exitNotFound},
		`see "holdfast status"`)
}

// addressesOfUID returns the peer addresses that the cluster status lists for a uid.
func addressesOfUID(ctx context.Context, c *client.Client, uid uint64) ([]string, error) {
	var status clusterStatus
	response, err := c.Get(ctx, statusPath, nil)
	if err == nil {
		err = json.Unmarshal(response.Body, &status)
	}
	if err != nil && client.StatusOf(err) != http.StatusNotFound { // etcd has no uids
		return nil, err
	}

	var addresses []string
	for _, m := range status.Members {
		if m.UID == uid {
			addresses = append(addresses, m.Address)
		}
	}
	return addresses, nil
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
	targetID := ""
	query := url.Values{}
	if len(args) == 1 {
		if targetID, err = resolveMember(ctx, cmd, c, args[0]); err != nil {
			return err
		}
		query.Set("id", targetID)
	}
	oldLeader, err := c.Leader(ctx)
	if err != nil {
		return requestError(what, c, err)
	}
	leader := oldLeader
	if oldLeader.ID != targetID {
		_, err := c.Consul(ctx, http.MethodPost, "/v1/operator/raft/transfer-leader", query)
		if _, ok := errors.AsType[*client.APIError](err); ok && !mayBeWrongCredentials(err) {
			return commandError(what, c.Endpoints()[0], err,
				`the new leader must be a running voter; see "holdfast status"`)
		}
		if err != nil {
			return memberChangeError(cmd, c, err)
		}
		leader, err = awaitNewLeader(ctx, c, oldLeader.ID)
		if err != nil {
			return commandError(what, c.Endpoints()[0], err, `see "holdfast status"`)
		}
	}
	if targetID != "" && leader.ID != targetID {
		return commandError(what, args[0], fmt.Errorf("%s was elected leader instead", leader.Name), "try again")
	}
	return printTextOrJSON(cmd, leader, fmt.Sprintf("Member %s (%s) is the leader\n", printableKey(leader.Name), leader.ID))
}

// awaitNewLeader polls the cluster until its leader is no longer oldID, for at most c.SlowTimeout.
func awaitNewLeader(ctx context.Context, c *client.Client, oldID string) (client.Member, error) {
	deadline := time.Now().Add(c.SlowTimeout)
	for !time.Now().After(deadline) {
		time.Sleep(leaderPollInterval)
		// Errors are expected, because requests fail during the election.
		leader, err := c.Leader(ctx)
		if err == nil && leader.ID != oldID {
			return leader, nil
		}
	}
	return client.Member{}, codedError{error: errors.New("timed out waiting for a new leader"), code: exitUnknown}
}

// leaderPollInterval is how often the current leader is queried during a leadership transfer.
const leaderPollInterval = 50 * time.Millisecond

// memberChangeError is like requestError, with advice specific to membership changes.
func memberChangeError(cmd *cli.Command, c *client.Client, err error) error {
	var rejection *client.StoreError
	var unknown *client.UnknownOutcomeError
	const checkFirst = `check "holdfast member list" before retrying`
	switch {
	case errors.As(err, &unknown):
		return commandError(program.CommandName(cmd), unknown.Endpoint, err, checkFirst)
	case errors.As(err, &rejection) && rejection.Status == http.StatusPreconditionFailed:
		return commandError(program.CommandName(cmd), rejection.Endpoint, err, "try again in a moment")
	case errors.As(err, &rejection) && rejection.Status/100 == 4 && !mayBeWrongCredentials(err):
		return commandError(program.CommandName(cmd), rejection.Endpoint, err, checkFirst)
	}
	return requestError(program.CommandName(cmd), c, err)
}
