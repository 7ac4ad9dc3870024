// Package libraries runs thin programs on real libraries under faults. It is a module of its own, so that Holdfast does not
// require them. "make nightly" runs it.
package libraries

import (
	"cmp"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"holdfast/sim/simtest"
	"libraries/kv"
)

const (
	seeds  = 10
	client = "holdfast/docs/examples/register/client"
)

func register(state, input string) (next, output string) {
	next = cmp.Or(strings.TrimPrefix(strings.TrimPrefix(input, "get"), "put "), state)
	return next, next
}

func TestStores(t *testing.T) {
	for _, store := range []string{"bbolt", "leveldb", "pebble"} {
		t.Run(store, func(t *testing.T) {
			simtest.Run(t, simtest.System{Server: "./" + store, Client: client, Servers: 1, Model: register, Ext4: true, Seeds: seeds})
		})
	}
}

func TestRaftBolt(t *testing.T) {
	simtest.Run(t, simtest.System{Server: "./raftbolt", Client: client, Model: register, Ext4: true, Seeds: seeds})
}

func TestGRPC(t *testing.T) {
	// A replay needs the same files, so the key is fixed. Its signatures use no randomness.
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"s1"}, NotAfter: time.Date(2040, 1, 1, 0, 0, 0, 0, time.UTC)}
	file := func(kind string, der []byte) *fstest.MapFile {
		return &fstest.MapFile{Data: pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})}
	}
	simtest.Run(t, simtest.System{
		Server: "./grpc", Client: "./grpc", Servers: 1, Model: register, Env: []string{"BUG=" + os.Getenv("BUG")}, Seeds: seeds,
		Files: fstest.MapFS{
			"tls/cert.pem": file("CERTIFICATE", kv.Must(x509.CreateCertificate(nil, template, template, key.Public(), key))),
			"tls/key.pem":  file("PRIVATE KEY", kv.Must(x509.MarshalPKCS8PrivateKey(key))),
		},
	})
}

func TestMemberlist(t *testing.T) {
	const all = "s1=10.0.0.1 s2=10.0.0.2 s3=10.0.0.3"
	simtest.Run(t, simtest.System{
		Server: "./memberlist", Client: "./memberlist", Clients: 1, Seeds: seeds,
		Progress: func(l simtest.Line) bool { return l.Text == "members ["+all+"]" },
		Invariant: func(log []simtest.Line) error {
			for _, l := range log {
				if members, ok := strings.CutPrefix(l.Text, "members "); ok && !strings.Contains(members, l.Host+"=10.0.0."+l.Host[1:]) {
					return fmt.Errorf("%s is not among its own members %s", l.Host, members)
				}
			}
			return nil
		},
	})
}

// TestNATS runs the unmodified server in the version $NATS.
func TestNATS(t *testing.T) {
	const config = `
server_name: $NAME
jetstream { store_dir: /data, sync_interval: always }
cluster { name: c, port: 6222, routes: ["nats://s1:6222", "nats://s2:6222", "nats://s3:6222"] }
`
	acknowledges := func(l simtest.Line) bool { return strings.HasPrefix(l.Text, "acknowledged ") }
	simtest.Run(t, simtest.System{
		Server:   "github.com/nats-io/nats-server/v2@" + cmp.Or(os.Getenv("NATS"), "v2.15.4"),
		HostArgs: func(string) []string { return []string{"--config", "/nats.conf"} },
		Env:      []string{"NAME={host}"},
		Files:    fstest.MapFS{"nats.conf": {Data: []byte(config)}},
		Ext4:     true,
		Client:   "./nats",
		Seeds:    seeds,
		Progress: acknowledges,
		Invariant: func(log []simtest.Line) error {
			first := map[string]time.Duration{}
			for _, l := range log {
				if at, seen := first[l.Text]; seen {
					return fmt.Errorf("%q at %v and at %v, so the first message was lost", l.Text, at, l.At)
				}
				if acknowledges(l) {
					first[l.Text] = l.At
				}
			}
			return nil
		},
	})
}
