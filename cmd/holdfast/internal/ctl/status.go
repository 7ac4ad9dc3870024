package ctl

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/internal/client"
	"holdfast/internal/logs"
	"holdfast/node/health"

	"github.com/urfave/cli/v3"
)

// errNotServing is returned by the status command if the cluster cannot serve requests.
var errNotServing = errors.New("the cluster cannot serve reads and writes")

func statusCommand() *cli.Command {
	return &cli.Command{
		Name: "status", Category: cmdline.CategoryCluster, Action: withClient(status),
		Usage: "show the cluster's health and members",
		Description: "The cluster's health is one of:\n" +
			"  healthy    there is a leader, and every voter has all committed entries\n" +
			"  degraded   reads and writes succeed, but a voter is unreachable or lagging, a restore is running,\n" +
			"             a disk, the network or a CPU is slow, a member is too small, the members' flags disagree,\n" +
			"             the store uses 80% of its quota, a certificate expires soon, the backup is behind, a\n" +
			"             member could not continue the backup as the leader, or authentication is disabled despite\n" +
			"             a root password file\n" +
			"  unhealthy  there is no leader\n" +
			"  error      member states have diverged\n" +
			"  unknown    the node is not part of a cluster\n\n" +
			"The exit code is 0 for healthy and degraded, 1 for the other states, and 5 if no node responds.\n\n" +
			"With a continuous backup, the status includes what can be recovered from the leader's location.\n" +
			"\"holdfast snapshot list\" checks the locations of all members.\n\n" +
			"With several --endpoints, the command queries all of them. It fails if they belong to different\n" +
			"clusters or if one responds with an error, and prints a warning for each endpoint that is down.\n\n" +
			"The result can be up to a second old. Use --wait before restarting or replacing the next member:\n" +
			"it succeeds only when every member has joined, has caught up, and has responded since the command started,\n" +
			"and no other server is waiting to join.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "wait", Usage: "wait until every member has joined, is reachable and has caught up"},
		},
	}
}

const (
	// defaultWaitTimeout is the default timeout of "status --wait".
	defaultWaitTimeout = time.Minute
	// waitInterval is how often "status --wait" polls the status.
	waitInterval = 100 * time.Millisecond
	// compareInterval is how often "status --wait" compares the endpoints and reports progress while it waits.
	compareInterval = 3 * time.Second
)

// clusterStatus is the response from /api/v1/status.
type clusterStatus struct {
	Health        string         `json:"health"`
	Causes        []string       `json:"causes"`
	ClusterID     string         `json:"cluster_id"`
	Lineage       string         `json:"lineage_id"`
	RecentOutages []string       `json:"recent_outages"`
	Confirmed     bool           `json:"confirmed"`
	GuestAccess   guestAccess    `json:"guest_access"`
	Backup        *health.Backup `json:"backup"`
	Members       []struct {
		Name           string `json:"name"`
		UID            uint64 `json:"uid"`
		Address        string `json:"address"`
		State          string `json:"state"`
		Leader         bool   `json:"leader"`
		Voter          bool   `json:"voter"`
		Learner        bool   `json:"learner"`
		DiskNearlyFull bool   `json:"disk_nearly_full"`
	} `json:"members"`
}

// status implements "holdfast status". It fails if the endpoints belong to different clusters, if the cluster cannot
// serve requests or, with --wait, if a member is not ready in time.
func status(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	warnIfExpiring(cmd)
	var response client.Response
	var err error
	timeout := timeoutOr(cmd, defaultWaitTimeout)
	if cmd.Bool("wait") {
		response, err = awaitConfirmed(ctx, cmd, c, timeout)
	} else {
		response, err = c.Get(ctx, statusPath, nil)
	}
	if _, unreachable := errors.AsType[*client.UnreachableError](err); unreachable {
		return requestError("status", c, err)
	}
	endpoints := queryEndpoints(ctx, c)
	endpoints.warnOfUnknown(cmd)
	if endpoints.clusters() > 1 {
		return endpoints.reportSplit(cmd)
	}
	if err != nil {
		return requestError("status", c, err)
	}
	cluster, err := parseStatus(response.Body)
	if err != nil {
		return commandError("status", response.Endpoint, err,
			"check that --endpoints is the client URL of a node running this version")
	}
	document, err := endpoints.addTo(response.Body)
	if err != nil {
		return err
	}
	if err := printResponse(cmd, document, describeStatus(&cluster)); err != nil {
		return err
	}
	switch {
	case cmd.Bool("wait") && !cluster.allReady():
		return commandError("status", response.Endpoint, fmt.Errorf("not all members are ready after %v", timeout),
			"do not stop another member; see docs/guides/monitoring.md")
	case !cluster.serves():
		return commandError("status", response.Endpoint, errNotServing, "see docs/guides/monitoring.md")
	}
	return endpoints.checkCompared()
}

const statusPath = "/api/v1/status"

// parseStatus decodes a response from statusPath.
func parseStatus(body []byte) (clusterStatus, error) {
	var s clusterStatus
	if err := json.Unmarshal(body, &s); err != nil || s.Health == "" {
		return clusterStatus{}, errors.New("the response is not a cluster status")
	}
	return s, nil
}

func (s *clusterStatus) serves() bool { return s.Health == "healthy" || s.Health == "degraded" }

// allReady reports whether the cluster serves requests and every member has confirmed that it has caught up.
func (s *clusterStatus) allReady() bool { return s.Confirmed && s.serves() }

// awaitConfirmed polls the status until every member has joined, is reachable and has caught up. On timeout, or if the
// endpoints belong to different clusters, it returns the last result.
func awaitConfirmed(
	ctx context.Context, cmd *cli.Command, c *client.Client, timeout time.Duration,
) (last client.Response, lastErr error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	query := url.Values{"fresh": {"true"}}
	last, lastErr = c.Get(ctx, statusPath, query)
	compare := time.After(compareInterval)
	deadline, _ := ctx.Deadline()
	for !isFinalStatus(last, lastErr) {
		select {
		case <-time.After(waitInterval):
		case <-compare:
			if queryEndpoints(ctx, c).clusters() > 1 {
				return last, lastErr
			}
			if isTerminal(cmd.Root().ErrWriter) {
				cmdline.Note(cmd, "waiting for all members to be ready (%v left)", time.Until(deadline).Round(time.Second))
			}
			compare = time.After(compareInterval)
		case <-ctx.Done():
			return last, lastErr
		}
		response, err := c.Get(ctx, statusPath, query)
		if err != nil && ctx.Err() != nil {
			break // report the previous status, which is more useful than a timeout error
		}
		last, lastErr = response, err
	}
	return last, lastErr
}

// isFinalStatus reports whether the result of a status request shows that all members are ready, or is a failure that
// waiting cannot fix.
func isFinalStatus(response client.Response, err error) bool {
	if err == nil {
		s, err := parseStatus(response.Body)
		return err != nil || s.allReady()
	}
	if client.IsCertificateRejected(err) || client.IsUntrusted(err) {
		return true
	}
	var protocol *client.ProtocolError
	return errors.As(err, &protocol) && protocol.Status < http.StatusInternalServerError
}

func describeStatus(s *clusterStatus) string {
	var text bytes.Buffer
	fmt.Fprintln(&text, s.Health)
	for _, cause := range s.Causes {
		fmt.Fprintln(&text, "  "+logs.Escape(cause))
	}
	if len(s.Members) > 0 {
		table := newTable(&text, columnGap)
		fmt.Fprintln(table, "\nUID\tName\tAddress\tState\tRole")
		for _, m := range s.Members {
			role := "joining"
			switch {
			case m.Leader:
				role = "leader"
			case m.Voter:
				role = "voter"
			case m.Learner:
				role = "learner"
			}
			state := m.State
			if state == "failed" && m.Name == "" && !m.Voter {
				state = "unstarted" // a member publishes its name when it first starts
			}
			fmt.Fprintf(table, "%d\t%s\t%s\t%s\t%s\n", m.UID, printableKey(m.Name), printableKey(m.Address), state, role)
		}
		_ = table.Flush() // writes to a bytes.Buffer cannot fail
	}
	if s.Backup != nil {
		text.WriteString(describeRecoverable("Backup", *s.Backup))
	}
	if len(s.RecentOutages) > 0 {
		text.WriteString("\nOutages in the last hour (see \"holdfast events\"):\n")
		for _, outage := range s.RecentOutages {
			fmt.Fprintln(&text, "  "+logs.Escape(outage))
		}
	}
	if notice := s.GuestAccess.notice(); notice != "" {
		text.WriteString("\n" + notice)
	}
	return text.String()
}
