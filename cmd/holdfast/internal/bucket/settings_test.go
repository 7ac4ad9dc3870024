package bucket

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"holdfast/node/backup"
	"holdfast/node/backup/tables"

	"github.com/stretchr/testify/require"
)

// useTLS makes the service use a private CA, which AWS_CA_BUNDLE specifies in a file with a byte order mark.
func (s *service) useTLS(t *testing.T) {
	server := s.newServer(t)
	server.StartTLS()
	s.addr = server.Listener.Addr().String()
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	setFile(t, "AWS_CA_BUNDLE", "\uFEFF"+string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
}

// setFile sets a variable to the path of a new file.
func setFile(t *testing.T, variable, content string) {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	t.Setenv(variable, path)
}

// setVariables sets the variables in a list such as "A=1 B=".
func setVariables(t *testing.T, list string) {
	for variable := range strings.FieldsSeq(list) {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
}

func signedRegion(r *http.Request) string {
	return strings.Split(r.Header.Get("Authorization"), "/")[2]
}

func TestEndpointAndRegion(t *testing.T) {
	const config = "\uFEFF" + `[default]
region = eu-west-1
[profile plain]
[profile private]
endpoint_url = https://private:9000
[profile 'with space']
services = local
s3 =
  addressing_style = virtual
[profile path]
use_fips_endpoint = false
s3 =
  addressing_style = path
[profile unknown]
s3 =
  addressing_style = dns
[services local]
s3 =
  endpoint_url = https://service
`
	const vpce = "bucket.vpce-1a-2b.s3.eu-west-1.vpce.amazonaws.com"
	for _, row := range []struct{ profile, variables, want string }{
		{"", "", "backups.s3.eu-west-1.amazonaws.com/f eu-west-1"},
		{"", "AWS_DEFAULT_REGION=cn-north-1", "backups.s3.cn-north-1.amazonaws.com.cn/f cn-north-1"},
		{"", "AWS_USE_DUALSTACK_ENDPOINT=true", "backups.s3.dualstack.eu-west-1.amazonaws.com/f eu-west-1"},
		{"", "AWS_USE_FIPS_ENDPOINT=true AWS_REGION=us-east-2", "backups.s3-fips.us-east-2.amazonaws.com/f us-east-2"},
		{"", "AWS_ENDPOINT_URL=https://s3.amazonaws.com", "backups.s3.amazonaws.com/f eu-west-1"},
		{"", "AWS_ENDPOINT_URL=https://oss-eu-west-1.aliyuncs.com", "backups.oss-eu-west-1.aliyuncs.com/f eu-west-1"},
		{"", "AWS_ENDPOINT_URL=https://" + vpce + " AWS_USE_DUALSTACK_ENDPOINT=true AWS_USE_FIPS_ENDPOINT=true", vpce + "/backups/f eu-west-1"},
		{"", "AWS_ENDPOINT_URL=https://other AWS_ENDPOINT_URL_S3=https://host/storage/", "host/storage/backups/f eu-west-1"},
		{"plain", "", "backups.s3.us-east-1.amazonaws.com/f us-east-1"},
		{"path", "", "s3.us-east-1.amazonaws.com/backups/f us-east-1"},
		{"private", "AWS_REGION=auto", "private:9000/backups/f auto"},
		{"private", "AWS_ENDPOINT_URL=https://variable/", "variable/backups/f us-east-1"},
		{"private", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true", "backups.s3.us-east-1.amazonaws.com/f us-east-1"},
		{"with space", "", "backups.service/f us-east-1"},
		{"unknown", "", `unknown addressing_style "dns"`},
		{"typo", "", "AWS profile typo: "},
		{"", "AWS_DEFAULT_PROFILE=typo", "AWS profile typo: "},
		{"", "AWS_ENDPOINT_URL=https://user:password@host", "must be a URL without a user"},
		{"", "AWS_ENDPOINT_URL=host:9000", "must be a URL without a user"},
		{"", "AWS_CA_BUNDLE=" + os.DevNull, "CA bundle"},
		{"", "AWS_CONFIG_FILE=.", "AWS_CONFIG_FILE: "},
	} {
		t.Run(row.profile+" "+row.variables, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newService(t)
				s.useTLS(t)
				setFile(t, "AWS_CONFIG_FILE", config)
				t.Setenv("AWS_PROFILE", row.profile)
				setVariables(t, "AWS_ENDPOINT_URL= AWS_REGION= "+row.variables)
				sent := make(chan string, 1)
				s.setFault(func(_ http.ResponseWriter, r *http.Request, _ int) bool {
					sent <- r.Host + r.URL.Path + " " + signedRegion(r)
					return true
				})
				st, err := s.Open(t.Context(), testBucket, "")
				if err != nil {
					require.ErrorContains(t, err, row.want)
					return
				}
				defer st.Close()
				require.NoError(t, st.Remove(t.Context(), "f"))
				require.Equal(t, row.want, <-sent)
			})
		})
	}
}

func TestPrivateCANeedsBundle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.useTLS(t)
		require.NoError(t, s.mustOpen(t, "").Remove(t.Context(), "f"))
		t.Setenv("AWS_CA_BUNDLE", "")
		require.ErrorContains(t, s.mustOpen(t, "").Remove(t.Context(), "f"), "certificate")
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
