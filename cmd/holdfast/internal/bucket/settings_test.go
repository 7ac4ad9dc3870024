package bucket

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"

	"holdfast/node/backup"
	"holdfast/node/backup/tables"

	"github.com/stretchr/testify/require"
)

// Settings come from the environment first, and then from the profile.
func TestEnvironmentOverridesAWSProfile(t *testing.T) {
	const config = `[default]
region = eu-west-1
endpoint_url = http://default:9000
[profile other]
services = local
s3 =
  addressing_style = virtual
[services local]
s3 =
  endpoint_url = https://service
`
	file := filepath.Join(t.TempDir(), "config")
	require.NoError(t, os.WriteFile(file, []byte(config), 0o600))
	for _, row := range []struct{ name, value, want string }{
		{"AWS_PROFILE", "", "http://default:9000 eu-west-1 0"},
		{"AWS_PROFILE", "other", "https://service us-east-1 1"},
		{"AWS_DEFAULT_REGION", "auto", "http://default:9000 auto 0"},
		{"AWS_ENDPOINT_URL", "http://variable/", "http://variable/ eu-west-1 0"},
		{"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true", amazon + " eu-west-1 0"},
		{"AWS_ENDPOINT_URL_S3", "http://host/path", "only a scheme, host and port"},
		{"AWS_CA_BUNDLE", file, "no certificates found"},
	} {
		t.Run(row.name, func(t *testing.T) {
			for _, name := range []string{
				"AWS_PROFILE", "AWS_REGION", "AWS_DEFAULT_REGION", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3",
				"AWS_CA_BUNDLE",
			} {
				t.Setenv(name, "")
			}
			t.Setenv("AWS_CONFIG_FILE", file)
			t.Setenv(row.name, row.value)
			s, err := readSettings()
			require.Contains(t, fmt.Sprintf("%v %s %d %v", s.endpoint, s.region, s.lookup, err), row.want)
		})
	}
}

// A service with a private CA is reachable with AWS_CA_BUNDLE.
func TestAWSCABundleTrustsPrivateCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		server := s.newServer(t)
		server.StartTLS()
		bundle := filepath.Join(t.TempDir(), "ca.pem")
		require.NoError(t, os.WriteFile(bundle,
			pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
		t.Setenv("AWS_ENDPOINT_URL", server.URL)
		t.Setenv("AWS_CA_BUNDLE", bundle)
		require.NoError(t, s.mustOpen(t, "").Create(t.Context(), "f", writing([]byte("x"))))
	})
}

// A listing reads manifests concurrently: this service responds only when eight reads are waiting.
func TestListReadsConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		st := s.mustOpen(t, "")
		const count = 8
		for i := range count {
			require.NoError(t, st.Create(t.Context(), fmt.Sprint(i, "-cluster-metadata.json"), writing([]byte("{"))))
		}
		var waiting sync.WaitGroup
		waiting.Add(count)
		s.setFault(func(_ http.ResponseWriter, r *http.Request, number int) bool {
			if number == 1 && !r.URL.Query().Has("list-type") {
				waiting.Done()
				waiting.Wait()
			}
			return false
		})
		b := tables.Creator{Locations: backup.Locations{S3: s}}
		listing, err := b.List(t.Context(), "s3://"+testBucket)
		require.NoError(t, err)
		require.Len(t, listing.Warnings, count)
	})
}
