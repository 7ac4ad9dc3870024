package cmdline

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/urfave/cli/v3"
)

func TestOnlyOtherAddressesRuleOutDefaultEndpoint(t *testing.T) {
	for _, variable := range etcdctlClusterVariables {
		t.Setenv(variable, "")
	}
	cmd := &cli.Command{Name: "holdfast"}
	for _, variable := range etcdctlClusterVariables {
		for _, value := range []string{
			"10.0.0.1:2379", "127.0.0.2:2379", "localhost:12379", "localhost", "[::1]:2379", "unix://localhost:2379",
			"http://localhost:2379@etcd.example", "127.0.0.1:2379,10.0.0.2:2379", "example.com", "%",
		} {
			t.Setenv(variable, value)
			assert.ErrorContains(t, CheckDefaultEndpoint(cmd), variable+" specifies", value)
		}
		for _, value := range []string{
			DefaultEndpoint, "127.0.0.1:2379", "LocalHost:2379", "http://localhost:2379/", "https://127.0.0.1:2379",
			"0.0.0.0:2379", ":2379", " localhost:2379, 127.0.0.1:2379,", "",
		} {
			t.Setenv(variable, value)
			assert.NoError(t, CheckDefaultEndpoint(cmd), value)
		}
	}
}
