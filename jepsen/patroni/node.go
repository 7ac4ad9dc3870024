//go:build linux

package patroni

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"holdfast/jepsen/process"
)

// account is the system user for PostgreSQL, which cannot run as root.
const account = "postgres"

// Limits on requests to Patroni's REST API.
const (
	requestTimeout   = 2 * time.Second
	maxResponseBytes = 1 << 20
)

// settings is the template for Patroni's configuration. Patroni demotes the primary if it cannot renew the lock within
// retry_timeout. The timeouts are the defaults, because shorter ones fail even with etcd on a busy machine.
const settings = `scope: holdfast
name: %[1]s
restapi: {listen: "%[2]s", connect_address: "%[2]s"}
%[9]s: {hosts: [%[3]s]%[8]s}
bootstrap:
  dcs: {ttl: 30, loop_wait: %[7]d, retry_timeout: 10, maximum_lag_on_failover: 1048576}
  initdb: [encoding: UTF8]
postgresql:
  listen: "%[4]s"
  connect_address: "%[4]s"
  data_dir: %[5]s/data
  bin_dir: %[6]s
  pgpass: %[5]s/pgpass
  pg_hba: ["local all all trust", "host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"]
  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
  parameters: {unix_socket_directories: %[5]s, shared_buffers: 16MB}
`

// A node is a PostgreSQL server and the Patroni instance that manages it.
type node struct {
	*process.Node
	dir      string // holds the configuration and PostgreSQL's data
	api      string // URL of Patroni's REST API
	database string // PostgreSQL's address
	client   *http.Transport
}

// programs holds the paths of the executables that a node needs.
type programs struct{ patroni, setpriv, postgres string }

// find locates the required executables, assuming Debian's layout.
func find() (p programs, err error) {
	var missing error
	p.patroni, missing = exec.LookPath("patroni")
	p.setpriv, err = exec.LookPath("setpriv")
	missing = errors.Join(missing, err)
	found, err := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	missing = errors.Join(missing, err)
	if len(found) == 0 {
		missing = errors.Join(missing, errors.New("no /usr/lib/postgresql/*/bin/postgres"))
	}
	if missing != nil {
		return p, fmt.Errorf("find programs: %w; install them: apt-get install patroni postgresql", missing)
	}
	p.postgres = slices.Max(found)
	return p, nil
}

// newNode creates a node's directory and configuration without starting the node.
func (r *run) newNode(p programs, name string, stores []string, keys *credentials) (*node, error) {
	n := &node{dir: filepath.Join(r.Dir, name), client: r.namespace.HTTPTransport()}
	section := "etcd"
	if r.V3 {
		section = "etcd3"
	}
	var addresses []string // listen addresses for Patroni's API and PostgreSQL
	for range 2 {
		url, err := process.FreeURL()
		if err != nil {
			return nil, fmt.Errorf("place %s: %w", name, err)
		}
		addresses = append(addresses, strings.TrimPrefix(url, "http://"))
	}
	n.api = "http://" + addresses[0]
	n.database = addresses[1]
	var hosts []string
	for _, url := range stores {
		_, address, _ := strings.Cut(url, "://")
		hosts = append(hosts, strconv.Quote(address))
	}
	if err := os.MkdirAll(n.dir, 0o700); err != nil {
		return nil, fmt.Errorf("place %s: %w", name, err)
	}
	proof, err := keys.save(n.dir)
	if err != nil {
		return nil, fmt.Errorf("place %s: %w", name, err)
	}
	text := fmt.Sprintf(settings, name, addresses[0], strings.Join(hosts, ", "), addresses[1], n.dir,
		filepath.Dir(p.postgres), loopWait/time.Second, proof, section)
	file := filepath.Join(n.dir, "patroni.yml")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		return nil, fmt.Errorf("place %s: %w", name, err)
	}
	// Send SIGTERM rather than SIGKILL when this process exits, so that Patroni stops PostgreSQL.
	args := []string{p.setpriv, "--pdeathsig", "TERM"}
	if os.Geteuid() == 0 {
		if err := chownToAccount(n.dir); err != nil {
			return nil, fmt.Errorf("place %s: %w", name, err)
		}
		args = append(args, "--reuid", account, "--regid", account, "--init-groups")
	}
	args = r.namespace.Command(append(args, p.patroni, file)...)
	n.Node = process.Other(r.Dir, name, args[0], args[1:]...)
	return n, nil
}

// chownToAccount makes the postgres user the owner of dir.
func chownToAccount(dir string) error {
	u, err := user.Lookup(account)
	if err != nil {
		return fmt.Errorf("%w; install PostgreSQL: apt-get install postgresql", err)
	}
	uid, err := strconv.Atoi(u.Uid)
	gid, gidErr := strconv.Atoi(u.Gid)
	return errors.Join(err, gidErr, os.Chown(dir, uid, gid))
}

// status queries Patroni for the node's status.
func (n *node) status(ctx context.Context) (o nodeStatus, err error) {
	err = n.call(ctx, http.MethodGet, "/patroni", "", &o)
	return o, err
}

// wake makes Patroni run its loop immediately by submitting an unchanged configuration.
func (n *node) wake(ctx context.Context) error {
	var all struct{}
	return n.call(ctx, http.MethodPatch, "/config", `{"loop_wait": 10}`, &all)
}

// call sends a request to Patroni's REST API and decodes the JSON response into result.
func (n *node) call(ctx context.Context, method, path, body string, result any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, n.api+path, strings.NewReader(body))
	if err != nil {
		return fmt.Errorf("query %s: %w", n.Name, err)
	}
	request.Close = true
	response, err := n.client.RoundTrip(request)
	if err != nil {
		return fmt.Errorf("query %s: %w", n.Name, err)
	}
	defer response.Body.Close()
	if err := json.NewDecoder(io.LimitReader(response.Body, maxResponseBytes)).Decode(result); err != nil {
		return fmt.Errorf("query %s: %s: status %d: %w", n.Name, path, response.StatusCode, err)
	}
	return nil
}

// end stops Patroni, which stops PostgreSQL. It also stops an orphaned PostgreSQL server, which runs in its own session
// and would otherwise keep running.
func (n *node) end() error {
	err := n.Stop()
	if errors.Is(err, process.ErrNotRunning) {
		err = nil
	}
	text, gone := os.ReadFile(filepath.Join(n.dir, "data", "postmaster.pid"))
	if gone != nil {
		return err
	}
	first, _, _ := strings.Cut(string(text), "\n")
	pid, bad := strconv.Atoi(first)
	if bad != nil {
		return errors.Join(err, fmt.Errorf("end the PostgreSQL of %s: %w", n.Name, bad))
	}
	// The PID may have been reused.
	if !process.RunsIn(pid, filepath.Join(n.dir, "data")) {
		return err
	}
	return errors.Join(err, syscall.Kill(pid, syscall.SIGQUIT))
}
