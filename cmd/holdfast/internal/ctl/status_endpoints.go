package ctl

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/internal/client"

	"github.com/urfave/cli/v3"
)

// compareTimeout limits how long "status" waits for the endpoints that it compares.
const compareTimeout = 3 * time.Second

// endpointStatus describes the cluster to which an endpoint belongs. Error is set if that is unknown.
type endpointStatus struct {
	Endpoint  string   `json:"endpoint"`
	ClusterID string   `json:"cluster_id,omitempty"`
	Lineage   string   `json:"lineage_id,omitempty"`
	Health    string   `json:"health,omitempty"`
	Members   []string `json:"members,omitempty"`
	Error     string   `json:"error,omitempty"`

	// rejection is set if the endpoint has responded, but not with a status. It may then be serving another cluster.
	rejection error
}

// endpointStatuses holds the status of each endpoint, in the order of --endpoints.
type endpointStatuses []endpointStatus

// queryEndpoints queries all endpoints concurrently. It returns nil for a single endpoint, which needs no comparison.
func queryEndpoints(ctx context.Context, c *client.Client) endpointStatuses {
	if len(c.Endpoints()) == 1 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	list := make(endpointStatuses, len(c.Endpoints()))
	var wg sync.WaitGroup
	for i, endpoint := range c.Endpoints() {
		wg.Go(func() { list[i] = queryEndpoint(ctx, c, endpoint) })
	}
	wg.Wait()
	return list
}

func queryEndpoint(ctx context.Context, c *client.Client, endpoint string) endpointStatus {
	response, err := c.GetFrom(ctx, endpoint, statusPath)
	if client.StatusOf(err) != 0 {
		return endpointStatus{Endpoint: endpoint, Error: err.Error(), rejection: err}
	}
	if err != nil {
		return endpointStatus{Endpoint: endpoint, Error: err.Error()}
	}
	s, err := parseStatus(response.Body)
	if err != nil {
		return endpointStatus{Endpoint: endpoint, Error: err.Error(), rejection: err}
	}
	result := endpointStatus{Endpoint: endpoint, ClusterID: s.ClusterID, Lineage: s.Lineage, Health: s.Health}
	for _, m := range s.Members {
		result.Members = append(result.Members, cmp.Or(m.Name, m.Address))
	}
	if s.Lineage == "" {
		result.Error = "the node has not joined a cluster, or its cluster has not elected its first leader"
	}
	return result
}

// clusters returns the number of different clusters. Clusters that were created with the same flags, or restored from
// the same snapshot, differ only in their lineage.
func (list endpointStatuses) clusters() int {
	seen := map[[2]string]bool{}
	for _, e := range list {
		if e.Error == "" {
			seen[[2]string{e.ClusterID, e.Lineage}] = true
		}
	}
	return len(seen)
}

// warnOfUnknown prints a warning for each endpoint whose cluster is unknown. JSON output includes the errors instead.
func (list endpointStatuses) warnOfUnknown(cmd *cli.Command) {
	for _, e := range list {
		if e.Error != "" && outputFormat(cmd) != cmdline.FormatJSON {
			cmdline.Warn(cmd, "warning: cannot check which cluster %s belongs to: %s", e.Endpoint, e.Error)
		}
	}
}

// checkCompared returns an error if an endpoint is running, but has not reported its cluster.
func (list endpointStatuses) checkCompared() error {
	for _, e := range list {
		if e.rejection != nil {
			return commandError("status", e.Endpoint, e.rejection,
				"the endpoint may belong to another cluster, or still run etcd; check it, or remove it from --endpoints")
		}
	}
	return nil
}

// addTo adds the list to a status response, as the field "endpoints", unless it is empty.
func (list endpointStatuses) addTo(response []byte) ([]byte, error) {
	if len(list) == 0 {
		return response, nil
	}
	var fields map[string]json.RawMessage
	err := json.Unmarshal(response, &fields)
	if err == nil {
		fields["endpoints"], err = json.Marshal(list)
	}
	if err != nil {
		return nil, fmt.Errorf("status: %w", err)
	}
	return json.Marshal(fields)
}

// reportSplit prints the cluster of each endpoint in place of a status, and returns the command's error.
func (list endpointStatuses) reportSplit(cmd *cli.Command) error {
	cause := fmt.Sprintf("the endpoints belong to %d different clusters", list.clusters())
	var text bytes.Buffer
	fmt.Fprintf(&text, "error\n  %s\n\n", cause)
	table := newTable(&text, columnGap)
	fmt.Fprintln(table, "Endpoint\tCluster ID\tLineage ID\tHealth\tMembers")
	for _, e := range list {
		if e.Error == "" {
			fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", e.Endpoint, e.ClusterID, e.Lineage, e.Health, printableKey(strings.Join(e.Members, ",")))
		}
	}
	_ = table.Flush() // writes to a bytes.Buffer cannot fail

	document := map[string]any{"health": "error", "message": cause, "causes": []string{cause}, "endpoints": list}
	if err := printTextOrJSON(cmd, document, text.String()); err != nil {
		return err
	}
	return fmt.Errorf("status: %s, which do not share their data or locks; unless --endpoints is wrong or includes a copy, choose the cluster to keep, stop the other nodes, and add them to it with empty data directories; see docs/guides/troubleshooting.md",
		cause)
}
