package bucket

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/ssocreds"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// newServiceWithoutKeys is like newService, but leaves the credentials to the SDK's chain.
func newServiceWithoutKeys(t *testing.T) *service {
	s := newService(t)
	setVariables(t, "AWS_ACCESS_KEY_ID= AWS_SECRET_ACCESS_KEY= AWS_REGION=")
	return s
}

func (s *service) keys(t *testing.T) aws.Credentials {
	keys, err := s.mustOpen(t, "").(*storage).credentials.Retrieve(t.Context())
	require.NoError(t, err)
	return keys
}

func TestSecretInProfileKeepsItsCharacters(t *testing.T) {
	for _, secret := range []string{"a#b;c", "#first", ";first", `a=b:c/+%(d)s${e}$1\`, "`a`", `"a`, "a b", "[a]", "ä"} {
		for name, format := range map[string]string{
			"plain":        "[default]\naws_access_key_id = id\naws_secret_access_key = %s\n",
			"from Windows": "\uFEFF[default]\r\naws_access_key_id=id\r\nAWS_SECRET_ACCESS_KEY =\t%s\r\n",
			"with comment": "# note\n[default] ; note\naws_access_key_id = id\naws_secret_access_key = %s # note",
		} {
			for _, variable := range []string{"AWS_SHARED_CREDENTIALS_FILE", "AWS_CONFIG_FILE"} {
				t.Run(name, func(t *testing.T) {
					s := newServiceWithoutKeys(t)
					setFile(t, variable, fmt.Sprintf(format, secret))
					temporary := t.TempDir()
					t.Setenv("TMPDIR", temporary)
					assert.Equal(t, secret, s.keys(t).SecretAccessKey)
					copies, err := os.ReadDir(temporary)
					require.NoError(t, err)
					assert.Empty(t, copies)
				})
			}
		}
	}
}

// issueCredentials serves STS, SSO and a container's endpoint. The access key shows what the client has presented.
func issueCredentials(w http.ResponseWriter, r *http.Request) {
	const expiration = "2999-01-01T00:00:00Z"
	var body string
	switch action := r.FormValue("Action"); {
	case action != "":
		body = fmt.Sprintf(`<%[1]sResponse><%[1]sResult><Credentials><AccessKeyId>%s</AccessKeyId><SecretAccessKey>s</SecretAccessKey>
<SessionToken>t</SessionToken><Expiration>%s</Expiration></Credentials></%[1]sResult></%[1]sResponse>`,
			action, fmt.Sprintf("%s|%s|%.34s", r.FormValue("RoleArn"), r.FormValue("WebIdentityToken"), r.Header.Get("Authorization")), expiration)
	case r.URL.Path == "/federation/credentials":
		body = fmt.Sprintf(`{"roleCredentials":{"accessKeyId":%q,"secretAccessKey":"s","sessionToken":"t","expiration":32472144000000}}`,
			r.Header.Get("X-Amz-Sso_bearer_token"))
	default:
		body = fmt.Sprintf(`{"AccessKeyId":%q,"SecretAccessKey":"s","Token":"t","Expiration":%q}`, r.Header.Get("Authorization"), expiration)
	}
	_, _ = io.WriteString(w, body) // the client reports a broken connection
}

func TestSourcesOfCredentials(t *testing.T) {
	const config = `[profile source]
aws_access_key_id = source
aws_secret_access_key = #secret
[profile role]
role_arn = role
source_profile = source
[profile process]
credential_process = printf '{"Version": 1, "AccessKeyId": "from process", "SecretAccessKey": "s"}'
[profile region]
region = eu-west-1
[profile sso]
sso_session = company
sso_account_id = 1
sso_role_name = role
[sso-session company]
sso_region = eu-west-1
sso_start_url = https://company.test
`
	issuer := httptest.NewServer(http.HandlerFunc(issueCredentials))
	defer issuer.Close()
	token := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(token, []byte("token"), 0o600))
	for name, row := range map[string]struct{ variables, want string }{
		"role":                        {"AWS_PROFILE=role", "role||AWS4-HMAC-SHA256 Credential=source"},
		"process":                     {"AWS_PROFILE=process", "from process"},
		"SSO":                         {"AWS_PROFILE=sso", "login"},
		"web identity":                {"AWS_ROLE_ARN=role AWS_WEB_IDENTITY_TOKEN_FILE=" + token, "role|token|"},
		"web identity without role":   {"AWS_WEB_IDENTITY_TOKEN_FILE=" + token, "|token|"},
		"container":                   {"AWS_CONTAINER_CREDENTIALS_FULL_URI=" + issuer.URL + " AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=" + token, "token"},
		"profile before web identity": {"AWS_PROFILE=source AWS_ROLE_ARN=role AWS_WEB_IDENTITY_TOKEN_FILE=" + token, "source"},
		"profile without credentials": {"AWS_PROFILE=region AWS_ROLE_ARN=role AWS_WEB_IDENTITY_TOKEN_FILE=" + token, "role|token|"},
		"variables before profile":    {"AWS_PROFILE=role AWS_ACCESS_KEY_ID=variable AWS_SECRET_ACCESS_KEY=s", "variable"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newServiceWithoutKeys(t)
			setFile(t, "AWS_CONFIG_FILE", config)
			setVariables(t, "AWS_ENDPOINT_URL_STS="+issuer.URL+" AWS_ENDPOINT_URL_SSO="+issuer.URL+" "+row.variables)
			login, err := ssocreds.StandardCachedTokenFilepath("company")
			require.NoError(t, err)
			require.NoError(t, os.MkdirAll(filepath.Dir(login), 0o700))
			require.NoError(t, os.WriteFile(login, []byte(`{"accessToken":"login","expiresAt":"2999-01-01T00:00:00Z"}`), 0o600))
			assert.Equal(t, row.want, s.keys(t).AccessKeyID)
		})
	}
}

func TestCredentialProcessNeedsNoShell(t *testing.T) {
	cat, err := exec.LookPath("cat")
	require.NoError(t, err)
	s := newServiceWithoutKeys(t)
	setFile(t, "OUTPUT", `{"Version": 1, "AccessKeyId": "from process", "SecretAccessKey": "s"}`)
	setFile(t, "AWS_CONFIG_FILE", "[default]\ncredential_process = "+cat+" "+os.Getenv("OUTPUT"))
	t.Setenv("PATH", "")
	assert.Equal(t, "from process", s.keys(t).AccessKeyID)
}

func TestUnusableCredentialsFailWithoutShowingSecrets(t *testing.T) {
	for config, want := range map[string]string{
		"": "credentials: not found: the AWS profile default has no keys in ",
		"[default]\naws_secret_access_key = topsecret":                          "partial credentials",
		"[default]\nrole_arn = role\nsource_profile = typo":                     "typo",
		`[default]` + "\n" + `credential_process = echo '{"Secret": topsecret'`: "not the expected JSON",
	} {
		s := newServiceWithoutKeys(t)
		setFile(t, "AWS_CONFIG_FILE", config)
		_, err := s.Open(t.Context(), testBucket, "")
		require.ErrorContains(t, err, want)
		assert.NotContains(t, err.Error(), "topsecret")
	}
}
