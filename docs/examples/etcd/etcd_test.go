package etcd

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"

	"holdfast/sim/simtest"
)

func TestEtcd(t *testing.T) {
	simtest.Run(t, simtest.System{
		Server: "go.etcd.io/etcd/server/v3@" + cmp.Or(os.Getenv("ETCD"), "v3.5.2"),
		Args: strings.Fields(`--initial-cluster s1=http://s1:2380,s2=http://s2:2380,s3=http://s3:2380
			--listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://{host}:2380
			--listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://{host}:2379`),
		HostArgs:  func(host string) []string { return []string{"--name", host} },
		Env:       []string{"ETCD_UNSUPPORTED_ARCH=wasm"},
		Ext4:      true, // etcd does not sync all the directories that it creates
		Client:    "./client",
		Model:     func(old, put string) (next, output string) { return cmp.Or(put, old), cmp.Or(put, old) },
		Invariant: revisionsAgree,
	})
}

// revisionsAgree requires each value to have the same revision in all responses.
func revisionsAgree(log []simtest.Line) error {
	seen := map[string]string{}
	for _, line := range log {
		if w := strings.Fields(line.Text); len(w) == 7 && w[0] == "saw" { // saw VALUE at revision N on HOST
			if seen[w[1]] = cmp.Or(seen[w[1]], line.Text); strings.Fields(seen[w[1]])[4] != w[4] {
				return fmt.Errorf("the clients %s, but %s", seen[w[1]], line.Text)
			}
		}
	}
	return nil
}
