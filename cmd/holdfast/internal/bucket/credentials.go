package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"

	"holdfast/node/keystore"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
)

// Secret returns the value of a secret, as [keystore.Keystore.Resolve] does.
type Secret func(name string) (string, error)

// Environment is a Secret for programs without a keystore: it reads only the environment.
func Environment(name string) (string, error) { return os.Getenv(keystore.EnvironmentName(name)), nil }

// minRedactedBytes is the minimum length of a redacted value. No service accepts shorter secrets, and shorter strings
// could match unrelated text.
const minRedactedBytes = 8

// Names of the secrets that hold bucket credentials. If they are not stored, the standard AWS environment variables are
// used.
const (
	accessKeyID     = "aws.access_key_id"
	secretAccessKey = "aws.secret_access_key"
	sessionToken    = "aws.session_token"
)

// credentials returns an option that selects the credentials in the secrets, or else the SDK's chain of profiles and roles.
// It fails if a stored secret cannot be read.
func (secret Secret) credentials() (config.LoadOptionsFunc, error) {
	found := map[string]string{}
	for _, name := range []string{accessKeyID, secretAccessKey, sessionToken} {
		value, err := secret(name)
		var requestErr *keystore.RequestError
		notFound := errors.As(err, &requestErr) && requestErr.Cause == keystore.NotFound
		if err != nil && !notFound {
			return nil, fmt.Errorf("credentials: %w", err)
		}
		found[name] = value
	}
	switch {
	case found[accessKeyID] != "" && found[secretAccessKey] != "":
		return config.WithCredentialsProvider(
			credentials.NewStaticCredentialsProvider(found[accessKeyID], found[secretAccessKey], found[sessionToken])), nil
	case found[accessKeyID] != "":
		return nil, errIncompleteCredentials(secretAccessKey, accessKeyID)
	case found[secretAccessKey] != "":
		return nil, errIncompleteCredentials(accessKeyID, secretAccessKey)
	}
	// Other services than AWS derive the role from a web identity. The SDK checks for one before it sets the client.
	return config.WithWebIdentityRoleCredentialOptions(func(o *stscreds.WebIdentityRoleOptions) {
		if o.Client == nil {
			o.RoleARN = cmp.Or(o.RoleARN, "optional")
		}
	}), nil
}

// hasCredentials reports whether a profile has keys, or specifies where to obtain them.
func hasCredentials(p config.SharedConfig) bool {
	return p.Credentials.HasKeys() ||
		cmp.Or(p.CredentialProcess, p.SourceProfileName, p.CredentialSource, p.WebIdentityTokenFile, p.SSOAccountID, p.LoginSession) != ""
}

// plainWords matches a command that a shell would only split at its spaces.
var plainWords = regexp.MustCompile(`^[\w./][\w./-]*( +[\w./:@%+,=-]+)*$`)

// runWithoutShell returns the provider for a credential_process of plainWords. The SDK would run it with sh, which the
// container image lacks.
func runWithoutShell(command string) aws.CredentialsProvider {
	words := strings.Fields(command)
	return processcreds.NewProviderCommand(processcreds.NewCommandBuilderFunc(func(ctx context.Context) (*exec.Cmd, error) {
		process := exec.CommandContext(ctx, words[0], words[1:]...)
		process.Stdin, process.Stderr = os.Stdin, os.Stderr // it may prompt, as with the SDK
		return process, nil
	}))
}

// errNoCredentials explains why the SDK has not obtained credentials. If the profile has none, cause concerns only the role that
// the SDK has tried next.
func errNoCredentials(p config.SharedConfig, cause error) error {
	if hasCredentials(p) {
		return fmt.Errorf("credentials: AWS profile %s: %w", p.Profile, cause)
	}
	return fmt.Errorf("credentials: not found: the AWS profile %s has no keys in %s, and there is no role (%w); "+
		"set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE", cmp.Or(p.Profile, "default"),
		cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), config.DefaultSharedCredentialsFilename()), cause)
}

func errIncompleteCredentials(missing, present string) error {
	return fmt.Errorf("credentials: secret %s is set, but %s is missing; set %s in the environment",
		present, missing, keystore.EnvironmentName(missing))
}

// recordingProvider records the credentials that it provides, so that they can be redacted from errors.
type recordingProvider struct {
	*aws.CredentialsCache // embedded, so that the SDK can invalidate expired credentials

	mu     sync.Mutex
	values []string
}

// Retrieve implements aws.CredentialsProvider.
func (p *recordingProvider) Retrieve(ctx context.Context) (aws.Credentials, error) {
	keys, err := p.CredentialsCache.Retrieve(ctx)
	if err != nil && strings.Contains(err.Error(), "parse failed of process output") { // the SDK quotes that output
		return keys, &redactedError{text: "the output of credential_process is not the expected JSON", cause: err}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, value := range []string{keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken} {
		if len(value) >= minRedactedBytes && !slices.Contains(p.values, value) {
			p.values = append(p.values, value)
		}
	}
	return keys, err
}

func (p *recordingProvider) redact(text string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, value := range p.values {
		text = strings.ReplaceAll(text, value, "(hidden)")
	}
	return text
}
