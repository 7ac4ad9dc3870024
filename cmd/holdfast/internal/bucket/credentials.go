package bucket

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"time"

	"holdfast/node/keystore"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Secret returns the value of a secret, as [keystore.Keystore.Resolve] does.
type Secret func(name string) (string, error)

// Environment is a Secret for programs without a keystore: it reads only the environment.
func Environment(name string) (string, error) { return os.Getenv(keystore.EnvironmentName(name)), nil }

// roleTimeout bounds the instance role lookup. Outside AWS, the metadata service often does not respond.
const roleTimeout = 5 * time.Second

// Names of the secrets that hold bucket credentials. If they are not stored, the standard AWS environment variables are
// used.
const (
	accessKeyID     = "aws.access_key_id"
	secretAccessKey = "aws.secret_access_key"
	sessionToken    = "aws.session_token"
)

// credentials returns the bucket credentials from the secrets, the AWS credentials file or the instance role, in that
// order, along with the values to redact from errors. It fails if a stored secret cannot be read.
func (secret Secret) credentials(
	ctx context.Context, s settings,
) (_ *credentials.Credentials, values redactor, err error) {
	found := map[string]string{}
	for _, name := range []string{accessKeyID, secretAccessKey, sessionToken} {
		value, err := secret(name)
		var requestErr *keystore.RequestError
		notFound := errors.As(err, &requestErr) && requestErr.Cause == keystore.NotFound
		if err != nil && !notFound {
			return nil, nil, fmt.Errorf("credentials: %w", err)
		}
		found[name] = value
		values = append(values, value)
	}
	switch {
	case found[accessKeyID] != "" && found[secretAccessKey] != "":
		return credentials.NewStaticV4(found[accessKeyID], found[secretAccessKey], found[sessionToken]), values, nil
	case found[accessKeyID] != "":
		return nil, nil, errIncompleteCredentials(secretAccessKey, accessKeyID)
	case found[secretAccessKey] != "":
		return nil, nil, errIncompleteCredentials(accessKeyID, secretAccessKey)
	}
	if s.roleARN != "" {
		return nil, nil, fmt.Errorf("credentials: profile %s has a role_arn, which is not supported; use a profile with a credential_process that runs \"aws configure export-credentials\"",
			profileName())
	}
	ambient, err := ambientCredentials(ctx, s)
	if err != nil {
		return nil, nil, fmt.Errorf("credentials: %w", err)
	}
	keys, err := ambient.GetWithContext(nil) // returns the cached value
	return ambient, append(values, keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken), err
}

// ambientCredentials returns the credentials of the profile or, failing that, the instance role. Like the AWS tools, it
// never falls back to anonymous access, and fails if an explicitly selected profile is unusable.
func ambientCredentials(ctx context.Context, s settings) (*credentials.Credentials, error) {
	ctx, cancel := context.WithTimeout(ctx, roleTimeout)
	defer cancel()
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	roleEndpoint := ""
	// Without a web identity, the library would use the endpoint as that of the metadata service.
	if s.stsEndpoint != "" && os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "" {
		roleEndpoint = s.stsEndpoint
		transport.TLSClientConfig = &tls.Config{RootCAs: s.rootCAs}
	}
	lookup := &credentials.CredContext{
		Client:  &http.Client{Transport: transport},
		Context: ctx,
	}
	profile := credentials.NewFileAWSCredentials("", profileName())
	keys, profileErr := profile.GetWithContext(lookup)
	switch {
	case profileErr == nil && keys.AccessKeyID != "":
		return profile, nil
	case profileErr != nil && profileName() != "default":
		return nil, fmt.Errorf("profile %s: %w", profileName(), profileErr)
	}
	roleErr := errors.New("AWS_EC2_METADATA_DISABLED is set")
	if canLookUpRole() {
		role := credentials.NewIAM(roleEndpoint)
		if _, roleErr = role.GetWithContext(lookup); roleErr == nil {
			return role, nil
		}
	}
	if profileErr != nil && !errors.Is(profileErr, fs.ErrNotExist) {
		roleErr = fmt.Errorf("%w; default profile: %w", roleErr, profileErr)
	}
	return nil, fmt.Errorf(
		"not found (instance role: %w); set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE",
		roleErr)
}

// canLookUpRole reports whether the environment offers a role: through a web identity, a container's credential
// endpoint, or the EC2 metadata service.
func canLookUpRole() bool {
	return os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "" ||
		os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "" ||
		os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "" ||
		!strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true")
}

func errIncompleteCredentials(missing, present string) error {
	return fmt.Errorf("credentials: secret %s is set, but %s is missing; set %s in the environment",
		present, missing, keystore.EnvironmentName(missing))
}
