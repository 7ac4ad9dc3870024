package ctl

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/httpd/client"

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

func memberList(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	members, raw, err := c.Members(ctx)
	if err != nil {
		return failRequest("member list", c, err)
	}
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printRaw(cmd.Root().Writer, raw)
	}
	leader, err := c.Leader(ctx)
	if err != nil {
		return failRequest("member list", c, fmt.Errorf("get the leader: %w", err))
	}
	var text bytes.Buffer
	for _, m := range members {
		peers := strings.Join(m.PeerURLs, ",")
		learner := ""
		if m.IsLearner {
			learner = " isLearner=true"
		}
		if m.Name == "" {
			fmt.Fprintf(&text, "%s[unstarted]: peerURLs=%s%s\n", m.ID, peers, learner)
			continue
		}
		fmt.Fprintf(&text, "%s: name=%s peerURLs=%s clientURLs=%s isLeader=%v%s\n",
			m.ID, m.Name, peers, strings.Join(m.ClientURLs, ","), m.ID == leader.ID, learner)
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

func clusterHealth(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
	defer stop()
	for {
		healthy, err := checkHealth(ctx, cmd, c)
		if !cmd.Bool("forever") || err != nil {
			if err == nil && !healthy {
				err = fail("cluster-health", strings.Join(c.Endpoints(), ","), errUnhealthy, "check the members' logs")
			}
			return err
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
		return false, failRequest("cluster-health", c, err)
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
	word := map[bool]string{true: "healthy", false: "unhealthy"}[report.Healthy]
	fmt.Fprintf(&text, "cluster is %s\n", word)
	return report.Healthy, printEither(cmd, report, text.String())
}

// checkMember tries a member's client URLs in turn until one responds.
func checkMember(ctx context.Context, c *client.Client, m client.Member, text *bytes.Buffer) memberHealth {
	health := memberHealth{ID: m.ID, Name: m.Name}
	if len(m.ClientURLs) == 0 {
		health.Error = "no available published client urls"
		fmt.Fprintf(text, "member %s is unreachable: %s\n", m.ID, health.Error)
		return health
	}
	for _, url := range m.ClientURLs {
		healthy, err := c.Health(ctx, url)
		if err != nil {
			health.Error = err.Error()
			fmt.Fprintf(text, "failed to check the health of member %s on %s: %v\n", m.ID, url, err)
			continue
		}
		health.Healthy = healthy
		health.URL = url
		health.Error = ""
		word := map[bool]string{true: "healthy", false: "unhealthy"}[healthy]
		fmt.Fprintf(text, "member %s is %s: got %s result from %s\n", m.ID, word, word, url)
		return health
	}
	fmt.Fprintf(text, "member %s is unreachable: %v are all unreachable\n", m.ID, m.ClientURLs)
	return health
}
