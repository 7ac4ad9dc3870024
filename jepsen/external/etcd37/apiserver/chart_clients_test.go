//go:build linux && chart

package apiserver

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"holdfast/jepsen/process"
)

// This file has the clients that use a release while the tests change it.

// connect returns a client of the application's user, which connects through the Service.
func (r *release) connect() *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{r.url()}, TLS: r.tlsConfig(), Username: "app", Password: appPassword,
		DialTimeout: stepTimeout, Logger: zap.NewNop(),
	})
	require.NoError(r.t, err)
	r.t.Cleanup(func() { assert.NoError(r.t, client.Close()) })
	return client
}

// putAs returns a shell command that writes a key through the Service, with a new login.
func (r *release) putAs(user, password, key string) string {
	line := fmt.Sprintf("holdfast --endpoints %s --username '%s:%s'", r.url(), user, password)
	if !r.plaintext {
		line += " --ca-file " + r.dir + "/ca.crt"
	}
	return line + " put " + key + " " + key
}

// awaitPut waits until a user can write a key under /app/, which must not be lost afterward.
func (r *release) awaitPut(user, password, key string) {
	r.t.Helper()
	awaitOutput(r.t, "", "sh", "-c", r.putAs(user, password, key))
	r.ledger.Add(key, key)
}

// awaitRejection waits until a user's write fails with a message.
func (r *release) awaitRejection(user, password, key, message string) {
	r.t.Helper()
	awaitOutput(r.t, message, "sh", "-c", "! "+r.putAs(user, password, key))
}

// read returns the application's keys.
func (r *release) read() map[string]string {
	response, err := r.connect().Get(r.t.Context(), "/app/", clientv3.WithPrefix())
	require.NoError(r.t, err)
	found := map[string]string{}
	for _, kv := range response.Kvs {
		found[string(kv.Key)] = string(kv.Value)
	}
	return found
}

func (r *release) requireWrites() {
	require.NoError(r.t, r.ledger.Check("the cluster", "/app/", r.read()))
}

// whileWriting runs a step while a client writes, until a write after the step has succeeded. No write so far may be lost,
// and the client must never be locked out.
func (r *release) whileWriting(name string, step func()) {
	client := r.connect()
	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()
	var acknowledged, failed int
	write := func(ctx context.Context) error {
		key := fmt.Sprint("/app/", name, "/", acknowledged+failed)
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		if _, err := client.Put(ctx, key, key); err != nil {
			failed++
			assert.NotContains(r.t, []error{rpctypes.ErrAuthFailed, rpctypes.ErrPermissionDenied, rpctypes.ErrUserEmpty}, err)
			return err
		}
		acknowledged++
		r.ledger.Add(key, key)
		return nil
	}
	var writer sync.WaitGroup
	writer.Go(func() {
		for process.Sleep(ctx, 20*time.Millisecond) {
			_ = write(r.t.Context()) // the outcome of a failed write is unknown, so it is only counted
		}
	})
	began := time.Now()
	step()
	cancel()
	writer.Wait()
	require.NoError(r.t, write(r.t.Context()))
	r.requireWrites()
	assert.Greater(r.t, acknowledged, failed, "the cluster did not keep serving")
	r.t.Logf("%s: %v, %d writes acknowledged and none lost, %d failed", name, time.Since(began).Round(time.Second), acknowledged, failed)
}

func (r *release) rootPassword() string {
	return strings.TrimSpace(r.shell("kubectl get secret holdfast -o jsonpath={.data.root-password} | base64 -d"))
}

// guestRequests would read or write a key: as "METHOD PATH BODY". The key is "/", in base64, and the range has all later keys.
var guestRequests = []string{
	`POST /v3/kv/put {"key":"Lw=="}`,
	`POST /v3/kv/range {"key":"Lw==","range_end":"AA==","serializable":true}`,
	`PUT /v2/keys/guest?value=1 `,
	`GET /v2/keys/ `,
	`GET /v1/snapshot?stale `,
}

// startGuest keeps sending requests without credentials to every pod, whether or not it is ready. None may succeed. stop checks
// that the same requests succeed for root.
func (r *release) startGuest() (stop func()) {
	config, service := r.tlsConfig(), "holdfast."+r.namespace+".svc"
	if config != nil {
		config.ServerName = service
	}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: config}}
	// send returns the status, or 0 if there is no response. host may begin with credentials.
	send := func(host, line string, timeout time.Duration) int {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		fields := strings.SplitN(line, " ", 3)
		request, err := http.NewRequestWithContext(ctx, fields[0], r.scheme()+"://"+host+":2379"+fields[1], strings.NewReader(fields[2]))
		assert.NoError(r.t, err)
		response, err := client.Do(request)
		if err != nil {
			return 0
		}
		defer response.Body.Close()
		_, _ = io.Copy(io.Discard, response.Body) // only to reuse the connection
		return response.StatusCode
	}

	ctx, cancel := context.WithCancel(r.t.Context())
	var rejected atomic.Int64
	var guest sync.WaitGroup
	guest.Go(func() {
		for process.Sleep(ctx, 100*time.Millisecond) {
			ips, _ := net.DefaultResolver.LookupHost(ctx, r.membersName()) // fails while there are no pods
			var requests sync.WaitGroup
			for _, ip := range ips {
				for _, line := range guestRequests {
					requests.Go(func() {
						status := send(ip, line, time.Second)
						if status != 0 && assert.GreaterOrEqual(r.t, status, http.StatusBadRequest, "%s served %s", ip, line) {
							rejected.Add(1)
						}
					})
				}
			}
			requests.Wait()
		}
	})
	r.t.Cleanup(guest.Wait)
	return func() {
		cancel()
		guest.Wait()
		root := url.UserPassword("root", r.rootPassword())
		for _, line := range guestRequests {
			assert.Contains(r.t, []int{http.StatusOK, http.StatusCreated}, send(root.String()+"@"+service, line, stepTimeout), line)
		}
		assert.NotZero(r.t, rejected.Load())
		r.t.Logf("%d anonymous requests were rejected", rejected.Load())
	}
}
