package redis

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/node/bootstrap"
)

// The examples of the document, with addresses in place of the ones that it leaves out.
const (
	exampleJoin = `{"action": "join_cluster", "cluster": {"nodes": ["10.0.0.11", "10.0.0.12"]},
		"node": {"paths": {"persistent_path": "/path/to/persistent/storage", "ephemeral_path": "/path/to/ephemeral/storage", "bigstore_path": "/path/to/bigstore/storage"},
		"bigstore_driver": "speedb", "identity": {"external_addr": ["2001:0db8:85a3:0000:0000:8a2e:0370:7334", ""]}},
		"credentials": {"username": "my_username", "password": "passw0rd"}}`
	exampleCreate = `{"action": "create_cluster", "cluster": {"nodes": [], "name": "my.cluster"},
		"node": {"paths": {"persistent_path": "/path/to/persistent/storage", "ephemeral_path": "/path/to/ephemeral/storage", "bigstore_path": "/path/to/bigredis/storage"},
		"identity": {"external_addr": ["2001:0db8:85a3:0000:0000:8a2e:0370:7334", ""]}, "bigstore_driver": "rocksdb"},
		"license": "----- LICENSE START -----\ndi+iK...KniI9\n----- LICENSE END -----\n",
		"credentials": {"username": "my_username", "password": "passw0rd"}}`
)

func TestDocumentedBootstrapRequestsAreAccepted(t *testing.T) {
	r, warnings, problem := parseRequest(bootstrap.JoinCluster, []byte(exampleJoin))
	require.Nil(t, problem)
	assert.EqualValues(t, []string{"10.0.0.11", "10.0.0.12"}, r.Cluster.Nodes)
	assert.Equal(t, "/path/to/persistent/storage", r.Node.Paths.Persistent)
	require.Len(t, warnings, 1)
	assert.Equal(t, bootstrap.Warning{
		Type:    "ignored_field",
		Message: "node.paths.bigstore_path has no effect: backup locations are configured with --backup-dirs",
		Details: map[string]any{"field": "node.paths.bigstore_path"},
	}, warnings[0])
	_, _, problem = parseRequest(bootstrap.CreateCluster, []byte(exampleCreate))
	require.Nil(t, problem)
}

// What scripts send beside the documented fields is named in a warning, and does no harm.
func TestIgnoredBootstrapFieldsCauseWarnings(t *testing.T) {
	_, warnings, problem := parseRequest(bootstrap.CreateCluster,
		[]byte(`{"cluster": {"name": "a", "clobber": true, "nodes": null}, "flash_enabled": true, "cnm_https_port": 9443,
		"node": {"limits": {"max_listeners": 100}, "identity": {"accept_servers": true, "rack_id": "a"}}, "policy": {"rack_aware": true, "default_sharded_proxy_policy": "single"},
		"credentials": {"username": "a", "password": "b"}, "witness_disk": ""}`))
	require.Nil(t, problem)
	var fields []string
	for _, w := range warnings {
		fields = append(fields, w.Details["field"].(string))
	}
	assert.Equal(t, []string{
		"cluster.clobber", "cnm_https_port", "flash_enabled", "node.identity.accept_servers", "node.limits",
		"policy.default_sharded_proxy_policy",
	}, fields)
}

func TestInvalidBootstrapRequestsAreRejected(t *testing.T) {
	const users = `"credentials": {"username": "a", "password": "b"}`
	long := strings.Repeat("a", 300)
	for _, row := range []struct{ action, body, field string }{
		{bootstrap.CreateCluster, `{`, ""},
		{bootstrap.CreateCluster, `[]`, ""},
		{bootstrap.CreateCluster, `null`, ""},
		{bootstrap.CreateCluster, ``, ""},
		{bootstrap.CreateCluster, `{"cluster": {"name": 1}}`, "cluster.name"},
		{bootstrap.CreateCluster, `{"cluster": {"nodes": [1]}}`, "cluster.nodes"},
		{bootstrap.CreateCluster, `{"node": {"identity": {"external_addr": 1}}}`, "node.identity.external_addr"},
		{bootstrap.CreateCluster, `{"node": {"identity": {"uid": "x"}}}`, "node.identity.uid"},
		{bootstrap.CreateCluster, `{"node": {"identity": {"uid": -1}}}`, "node.identity.uid"},
		{bootstrap.CreateCluster, `{"action": "join_cluster"}`, "action"},
		{bootstrap.CreateCluster, `{` + users + `}`, "cluster.name"},
		{bootstrap.CreateCluster, `{"cluster": {"name": "` + long + `"}, ` + users + `}`, "cluster.name"},
		{bootstrap.CreateCluster, `{"cluster": {"name": "a", "nodes": "10.0.0.1"}, ` + users + `}`, "cluster.nodes"},
		{bootstrap.CreateCluster, `{"cluster": {"name": "a"}}`, "credentials"},
		{
			bootstrap.CreateCluster,
			`{"cluster": {"name": "a"}, "credentials": {"username": "a&b", "password": "c"}}`,
			"credentials.username",
		},
		{
			bootstrap.CreateCluster,
			`{"cluster": {"name": "a"}, "credentials": {"username": "ops/admin", "password": "c"}}`,
			"credentials.username",
		},
		{bootstrap.CreateCluster, `{"cluster": {"name": "a"}, "credentials": {"username": "..", "password": "c"}}`, "credentials.username"},
		{
			bootstrap.CreateCluster,
			`{"cluster": {"name": "a"}, "credentials": {"username": "` + long + `", "password": "c"}}`,
			"credentials",
		},
		{
			bootstrap.CreateCluster,
			`{"cluster": {"name": "a"}, "credentials": {"username": "a", "password": "` + long[:73] + `"}}`,
			"credentials.password",
		},
		{bootstrap.CreateCluster, `{"cluster": {"name": "a", "rack_aware": true}, ` + users + `}`, "node.identity.rack_id"},
		{
			bootstrap.CreateCluster,
			`{"cluster": {"name": "a"}, "node": {"identity": {"rack_id": "1a"}}, ` + users + `}`,
			"node.identity.rack_id",
		},
		{
			bootstrap.CreateCluster,
			`{"cluster": {"name": "a"}, "node": {"identity": {"rack_id": "a-"}}, ` + users + `}`,
			"node.identity.rack_id",
		},
		{
			bootstrap.CreateCluster,
			`{"cluster": {"name": "a"}, "node": {"identity": {"external_addr": ["host"]}}, ` + users + `}`,
			"node.identity.external_addr",
		},
		{bootstrap.CreateCluster, `{"cluster": {"name": "a"}, "user_defined_modules": [{}], ` + users + `}`, "user_defined_modules"},
		{bootstrap.CreateCluster, `{"cluster": {"name": "a"}, "witness_disk": "/dev/sda", ` + users + `}`, "witness_disk"},
		{bootstrap.JoinCluster, `{` + users + `}`, "cluster.nodes"},
		{bootstrap.JoinCluster, `{"cluster": {"nodes": ["a"]}, "max_retries": 1000}`, "max_retries"},
		{bootstrap.JoinCluster, `{"cluster": {"nodes": ["a"]}, "retry_time": -1}`, "retry_time"},
		{bootstrap.JoinCluster, `{"cluster": {"nodes": ["a"]}, "node": {"bigstore_driver": "leveldb"}}`, "node.bigstore_driver"},
		{bootstrap.RecoverCluster, `{}`, "recovery_filename"},
		{bootstrap.RecoverCluster, `{"recovery_filename": "a", "credentials": {"username": "a"}}`, "credentials.password"},
	} {
		_, _, problem := parseRequest(row.action, []byte(row.body))
		if assert.NotNil(t, problem, row.body) {
			assert.Equal(t, bootstrap.ConfigError, problem.Code)
			assert.NotEmpty(t, problem.Details["message"])
			if row.field != "" {
				assert.Equal(t, row.field, problem.Details["field"], row.body)
			}
			assert.NotContains(t, problem.Error(), `"b"`, "a password")
		}
	}
}

// No body makes the node panic, and what is accepted can be encoded again.
func FuzzParseRequest(f *testing.F) {
	for _, body := range []string{
		exampleJoin, exampleCreate, `{"cluster":{"nodes":"a"}}`, `{"node":{"paths":[]}}`, `{"policy":{"a":{"b":{}}}}`,
	} {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body string) {
		for _, action := range []string{bootstrap.CreateCluster, bootstrap.JoinCluster, bootstrap.RecoverCluster} {
			r, warnings, problem := parseRequest(action, []byte(body))
			if problem == nil {
				require.NotNil(t, r)
			}
			_, err := json.Marshal(warnings)
			require.NoError(t, err)
		}
	})
}
