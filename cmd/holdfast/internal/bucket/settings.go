package bucket

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"

	"holdfast/transport/certs"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/logging"
	"github.com/aws/smithy-go/middleware"
)

// virtualHosted matches the explicit endpoints that need the bucket in the host name. All others get it in the path.
var virtualHosted = regexp.MustCompile(`^s3[.-](.*\.)?amazonaws\.com(\.cn)?$|\.aliyuncs\.com$`)

// loadConfig reads the AWS settings, and returns them with the profile's addressing_style.
func loadConfig(ctx context.Context, options ...func(*config.LoadOptions) error) (_ aws.Config, style string, err error) {
	configFile, err := openSharedFile("AWS_CONFIG_FILE", config.DefaultSharedConfigFilename())
	if err != nil {
		return aws.Config{}, "", err
	}
	defer func() { err = errors.Join(err, configFile.close()) }()
	credentialsFile, err := openSharedFile("AWS_SHARED_CREDENTIALS_FILE", config.DefaultSharedCredentialsFilename())
	if err != nil {
		return aws.Config{}, "", err
	}
	defer func() { err = errors.Join(err, credentialsFile.close()) }()

	profile := cmp.Or(os.Getenv("AWS_PROFILE"), os.Getenv("AWS_DEFAULT_PROFILE"))
	shared, _ := config.LoadSharedConfigProfile(ctx, cmp.Or(profile, "default"), func(o *config.LoadSharedConfigOptions) {
		o.ConfigFiles, o.CredentialsFiles = []string{configFile.path}, []string{credentialsFile.path}
	}) // LoadDefaultConfig reports the same errors
	if hasCredentials(shared) { // otherwise, a pod's web identity would hide them
		options = append(options, config.WithSharedConfigProfile(shared.Profile))
	}
	if path := cmp.Or(os.Getenv("AWS_CA_BUNDLE"), shared.CustomCABundle); path != "" {
		bundle, err := certs.ReadFile(path)
		if err != nil {
			return aws.Config{}, "", fmt.Errorf("the CA bundle in AWS_CA_BUNDLE or ca_bundle: %w", err)
		}
		options = append(options, config.WithCustomCABundle(bytes.NewReader(bundle)))
	}

	// This client only obtains credentials, and is never closed.
	client := awshttp.NewBuildableClient().WithTimeout(stallTimeout).
		WithTransportOptions(func(t *http.Transport) { t.DisableKeepAlives = true })
	cfg, err := config.LoadDefaultConfig(ctx, append(options,
		config.WithSharedConfigFiles([]string{configFile.path}),
		config.WithSharedCredentialsFiles([]string{credentialsFile.path}),
		config.WithDefaultRegion("us-east-1"),
		config.WithHTTPClient(client),
		config.WithLogger(logging.Nop{}))...)
	if err == nil && profile != "" && shared.Profile == "" { // the SDK checks only AWS_PROFILE
		err = config.SharedConfigProfileNotExistError{Profile: profile}
	}
	profile = cmp.Or(profile, "default")
	if err != nil {
		oneLine := &redactedError{text: strings.Join(strings.Fields(err.Error()), " "), cause: err}
		return cfg, "", fmt.Errorf("AWS profile %s: %w; check the AWS variables and configuration files", profile, oneLine)
	}
	if aws.IsCredentialsProvider(cfg.Credentials, new(processcreds.Provider)) && plainWords.MatchString(shared.CredentialProcess) {
		cfg.Credentials = runWithoutShell(shared.CredentialProcess)
	}
	return cfg, configFile.addressingStyle(profile), nil
}

// sharedConfig returns the selected profile, which is zero if it does not exist.
func sharedConfig(cfg aws.Config) config.SharedConfig {
	for _, source := range cfg.ConfigSources {
		if shared, ok := source.(config.SharedConfig); ok {
			return shared
		}
	}
	return config.SharedConfig{}
}

// explicitEndpoint returns the configured endpoint of S3, or nil for AWS's own. Unlike the SDK, it ignores empty variables.
func explicitEndpoint(ctx context.Context, cfg aws.Config) (*url.URL, error) {
	profile := sharedConfig(cfg)
	endpoint := cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"),
		profile.Services.ServiceValues["s3"]["endpoint_url"], profile.BaseEndpoint)
	if ignore, _, err := config.GetIgnoreConfiguredEndpoints(ctx, cfg.ConfigSources); ignore || endpoint == "" || err != nil {
		return nil, err
	}
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" {
		// Omit the URL from the error, because it could contain a password.
		return nil, errors.New("AWS_ENDPOINT_URL or endpoint_url must be a URL without a user or query, such as https://s3.example.com")
	}
	return u, nil
}

// newClient returns a client that sends its requests through transport.
func newClient(ctx context.Context, cfg aws.Config, style string, transport *http.Transport) (*s3.Client, error) {
	if style != "auto" && style != "path" && style != "virtual" {
		return nil, fmt.Errorf("unknown addressing_style %q in the AWS configuration file; use auto, path or virtual", style)
	}
	endpoint, err := explicitEndpoint(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if client, ok := cfg.HTTPClient.(*awshttp.BuildableClient); ok {
		transport.TLSClientConfig.RootCAs = client.GetTransport().TLSClientConfig.RootCAs // the CA bundle, if any
	}
	return s3.NewFromConfig(cfg, func(o *s3.Options) {
		o.BaseEndpoint = nil
		o.UsePathStyle = style == "path" || style == "auto" && endpoint != nil && !virtualHosted.MatchString(endpoint.Hostname())
		if endpoint != nil {
			o.BaseEndpoint = new(endpoint.String())
			// These options select among AWS's endpoints, and the SDK would reject the combination.
			o.EndpointOptions.UseFIPSEndpoint = aws.FIPSEndpointStateDisabled
			o.EndpointOptions.UseDualStackEndpoint = aws.DualStackEndpointStateDisabled
		}
		o.HTTPClient = &http.Client{
			Transport: checkedTransport{Transport: transport},
			// A redirect must not carry the session token or the data to another host; see send.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}
		o.Retryer = retry.NewStandard(configureRetries)
		o.RetryMaxAttempts = maxAttempts
		// Several services reject or corrupt the aws-chunked encoding and the checksum trailers.
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
		o.ContinueHeaderThresholdBytes = -1
		o.APIOptions = append(o.APIOptions, configureSigning)
	}), nil
}

func configureRetries(o *retry.StandardOptions) {
	const cloudflareError = 520
	o.BaseDelay = 200 * time.Millisecond
	o.MaxBackoff = time.Second
	o.RateLimiter = ratelimit.None
	o.Retryables = append(o.Retryables,
		retry.RetryableErrorCode{Codes: map[string]struct{}{"ConditionalRequestConflict": {}}},
		retry.RetryableHTTPStatusCode{Codes: map[int]struct{}{http.StatusRequestTimeout: {}, http.StatusTooManyRequests: {}, cloudflareError: {}}})
}

// configureSigning signs the body even over TLS, which a bucket policy can require. It omits the header Accept-Encoding, because
// proxies rewrite it, and so invalidate the signature.
func configureSigning(stack *middleware.Stack) error {
	hash := &v4.ComputePayloadSHA256{}
	_, swapErr := stack.Finalize.Swap(hash.ID(), hash)
	_, removeErr := stack.Finalize.Remove("DisableAcceptEncodingGzip")
	return errors.Join(swapErr, removeErr)
}
