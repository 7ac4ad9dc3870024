package httpd

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
)

// CheckPeerURLs validates peer URLs as etcd does, with its error messages.
func CheckPeerURLs(list []string) ([]string, error) {
	if len(list) == 0 {
		return nil, errors.New("no valid URLs given")
	}
	urls := make([]string, len(list))
	for i, text := range list {
		text = strings.TrimSpace(text)
		u, err := url.Parse(text)
		if err != nil {
			return nil, err
		}
		switch u.Scheme {
		case "http", "https", "unix", "unixs":
		default:
			return nil, fmt.Errorf("URL scheme must be http, https, unix, or unixs: %s", text)
		}
		if _, _, err := net.SplitHostPort(u.Host); err != nil {
			return nil, fmt.Errorf(`URL address does not have the form "host:port": %s`, text)
		}
		if u.Path != "" {
			return nil, fmt.Errorf("URL must not contain a path: %s", text)
		}
		urls[i] = u.String()
	}
	return urls, nil
}
