package bucket

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7"
	"gopkg.in/ini.v1"
)

const amazon = "https://s3.amazonaws.com"

// settings holds the AWS settings, other than credentials, from the environment and the configuration file.
type settings struct {
	endpoint    *url.URL
	stsEndpoint string // exchanges a web identity for credentials; "" means AWS
	region      string
	lookup      minio.BucketLookupType
	rootCAs     *x509.CertPool // nil means the system's CAs
	roleARN     string         // the profile's role_arn
}

// readSettings reads the AWS settings. Environment variables take precedence over the profile.
func readSettings() (s settings, err error) {
	file, fileName, err := loadConfigFile()
	if err != nil {
		return s, err
	}
	profile := file.Section("profile " + profileName())
	if profileName() == "default" && len(profile.Keys()) == 0 {
		profile = file.Section("default")
	}
	fromProfile := func(key string) string { return profile.Key(key).String() }
	s.region = cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), fromProfile("region"))
	s.roleARN = fromProfile("role_arn")
	endpoint := cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"),
		s3Setting(file.Section("services "+fromProfile("services")), "endpoint_url"), fromProfile("endpoint_url"), amazon)
	ignoreEndpoint := cmp.Or(os.Getenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"),
		fromProfile("ignore_configured_endpoint_urls"))
	if strings.EqualFold(ignoreEndpoint, "true") {
		endpoint = amazon
	} else {
		s.stsEndpoint = os.Getenv("AWS_ENDPOINT_URL_STS")
	}
	u, err := url.Parse(endpoint)
	if err != nil || !isEndpoint(u) {
		// Omit the URL from the error, because it could contain a password.
		return s, errors.New("AWS_ENDPOINT_URL or endpoint_url must contain only a scheme, host and port, such as https://s3.example.com")
	}
	s.endpoint = u
	if endpoint != amazon {
		s.region = cmp.Or(s.region, "us-east-1") // services other than AWS often cannot report a bucket's region
	}
	switch style := s3Setting(profile, "addressing_style"); style {
	case "", "auto":
		s.lookup = minio.BucketLookupAuto
	case "path":
		s.lookup = minio.BucketLookupPath
	case "virtual":
		s.lookup = minio.BucketLookupDNS
	default:
		return s, fmt.Errorf("%s: unknown addressing_style %q; use auto, path or virtual", fileName, style)
	}
	if bundle := cmp.Or(os.Getenv("AWS_CA_BUNDLE"), fromProfile("ca_bundle")); bundle != "" {
		s.rootCAs, err = readCABundle(bundle)
		if err != nil {
			return s, err
		}
	}
	return s, nil
}

// loadConfigFile returns the AWS configuration file and its name. A missing file counts as empty.
func loadConfigFile() (*ini.File, string, error) {
	home, _ := os.UserHomeDir() // without a home directory, there is no default file
	explicitName := os.Getenv("AWS_CONFIG_FILE")
	name := cmp.Or(explicitName, filepath.Join(cmp.Or(home, "/"), ".aws", "config"))

	options := ini.LoadOptions{Loose: true, AllowNestedValues: true, SpaceBeforeInlineComment: true}
	file, err := ini.LoadSources(options, name)
	if errors.Is(err, os.ErrPermission) && explicitName == "" {
		// The default file may be inaccessible, for example with systemd's ProtectHome.
		return ini.Empty(), name, nil
	}
	if err != nil {
		// Omit the cause, which may quote a secret.
		return nil, name, fmt.Errorf("%s: cannot read the AWS configuration file; check its permissions and syntax", name)
	}
	return file, name, nil
}

// readCABundle returns the certificates in a PEM file, which must contain at least one.
func readCABundle(path string) (*x509.CertPool, error) {
	content, err := os.ReadFile(path)
	pool := x509.NewCertPool()
	if err != nil || !pool.AppendCertsFromPEM(content) {
		cause := cmp.Or(err, errors.New("no certificates found"))
		return nil, fmt.Errorf("AWS_CA_BUNDLE or ca_bundle %s: %w; specify a PEM file", path, cause)
	}
	return pool, nil
}

// isEndpoint reports whether u is an HTTP or HTTPS URL with a host, and without a user, path or query.
func isEndpoint(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	onlyHost := u.User == nil && strings.Trim(u.Path, "/") == "" && u.RawQuery == ""
	return isHTTP && u.Host != "" && onlyHost
}

func profileName() string {
	return cmp.Or(os.Getenv("AWS_PROFILE"), os.Getenv("AWS_DEFAULT_PROFILE"), "default")
}

// s3Setting returns a setting from the indented lines below "s3 =" in a section.
func s3Setting(section *ini.Section, name string) string {
	for _, line := range section.Key("s3").NestedValues() {
		if key, value, _ := strings.Cut(line, "="); strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}
