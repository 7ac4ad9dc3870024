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

// account is the user that runs PostgreSQL, which refuses to run as root.
const account = "postgres"

// askTime limits one request to a Patroni, and answerBytes its answer.
const (
	askTime     = 2 * time.Second
	answerBytes = 1 << 20
)

// settings is the configuration of Patroni, with its default for all times. It demotes its primary
// when it could not renew the lock for retry_timeout. With half of these times even etcd loses a
// primary when it elects a leader on a busy machine.
const settings = `scope: holdfast
name: %[1]s
restapi: {listen: "%[2]s", connect_address: "%[2]s"}
etcd: {hosts: [%[3]s]%[8]s}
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

// node is a PostgreSQL and the Patroni that runs it.
type node struct {
	*process.Member
	dir string // of the settings and of PostgreSQL's data
	api string // URL of Patroni's own API
}

// programs has the paths of the programs that a node needs.
type programs struct{ patroni, setpriv, postgres string }

// find looks for the programs in Debian's directories.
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

// place creates the directory and the settings of a node without starting it.
func place(p programs, dir, name string, stores []string, keys *credentials) (*node, error) {
	n := &node{dir: filepath.Join(dir, name)}
	var addresses []string // of Patroni's API and of PostgreSQL
	for range 2 {
		url, err := process.FreeURL()
		if err != nil {
			return nil, fmt.Errorf("place %s: %w", name, err)
		}
		addresses = append(addresses, strings.TrimPrefix(url, "http://"))
	}
	n.api = "http://" + addresses[0]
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
	text := fmt.Sprintf(settings, name, addresses[0], strings.Join(hosts, ", "), addresses[1], n.dir, filepath.Dir(p.postgres), round/time.Second, proof)
	file := filepath.Join(n.dir, "patroni.yml")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		return nil, fmt.Errorf("place %s: %w", name, err)
	}
	// Patroni stops PostgreSQL when it is terminated. So it gets SIGTERM, not SIGKILL, when this
	// process ends.
	args := []string{"--pdeathsig", "TERM"}
	if os.Geteuid() == 0 {
		if err := give(n.dir); err != nil {
			return nil, fmt.Errorf("place %s: %w", name, err)
		}
		args = append(args, "--reuid", account, "--regid", account, "--init-groups")
	}
	n.Member = process.Other(dir, name, p.setpriv, append(args, p.patroni, file)...)
	return n, nil
}

// give changes the owner of a directory to the account.
func give(dir string) error {
	u, err := user.Lookup(account)
	if err != nil {
		return fmt.Errorf("%w; install PostgreSQL: apt-get install postgresql", err)
	}
	uid, err := strconv.Atoi(u.Uid)
	gid, gidErr := strconv.Atoi(u.Gid)
	return errors.Join(err, gidErr, os.Chown(dir, uid, gid))
}

// ask returns the state of a node.
func (n *node) ask(ctx context.Context) (o office, err error) {
	err = n.call(ctx, http.MethodGet, "/patroni", "", &o)
	return o, err
}

// wake makes a Patroni start its next round at once by writing its settings unchanged.
func (n *node) wake(ctx context.Context) error {
	var all struct{}
	return n.call(ctx, http.MethodPatch, "/config", `{"loop_wait": 10}`, &all)
}

// call sends a JSON request to a node's Patroni.
func (n *node) call(ctx context.Context, method, path, body string, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, n.api+path, strings.NewReader(body))
	if err != nil {
		return fmt.Errorf("query %s: %w", n.Name, err)
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return fmt.Errorf("query %s: %w", n.Name, err)
	}
	defer response.Body.Close()
	if err := json.NewDecoder(io.LimitReader(response.Body, answerBytes)).Decode(answer); err != nil {
		return fmt.Errorf("query %s: %s: status %d: %w", n.Name, path, response.StatusCode, err)
	}
	return nil
}

// end stops Patroni, which stops PostgreSQL. A PostgreSQL without its Patroni is stopped too. It
// has a session of its own, so nothing else would stop it.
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
	// Another process may have this number by now.
	if !process.RunsIn(pid, filepath.Join(n.dir, "data")) {
		return err
	}
	return errors.Join(err, syscall.Kill(pid, syscall.SIGQUIT))
}
