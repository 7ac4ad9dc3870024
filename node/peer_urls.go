package node

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
)

// ErrUnixPeerURL is returned by [CheckPeerURLs] for a URL that is valid only in etcd.
var ErrUnixPeerURL = errors.New("peers cannot use Unix domain sockets; use an http or https URL")

// CheckPeerURLs validates peer URLs as etcd does, with its error messages. Unlike etcd, it rejects Unix domain
// sockets, on which a member cannot listen for peers.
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
		if u.Scheme == "unix" || u.Scheme == "unixs" {
			return nil, fmt.Errorf("%w: %s", ErrUnixPeerURL, text)
		}
		if u.Scheme != "http" && u.Scheme != "https" {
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
