package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/daemoncmd"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
)

// The tests in this file parse the command lines of the deployment files with the daemon's flags.

// matchIn returns the first group of a pattern in a file. The path is relative to the root of the repository.
func matchIn(t *testing.T, path, pattern string) string {
	content, err := os.ReadFile("../../" + path)
	require.NoError(t, err)
	match := regexp.MustCompile("(?m)" + pattern).FindSubmatch(content)
	require.NotNil(t, match, "%s: no match for %s", path, pattern)
	return string(match[1])
}

func parseAgent(t *testing.T, args []string) daemoncmd.Options {
	require.Equal(t, "agent", args[0])
	options, err := daemoncmd.ParseOptions(append([]string{"holdfast"}, args...))
	require.NoError(t, err)
	return options
}

func TestSystemdUnitHasValidFlags(t *testing.T) {
	line := matchIn(t, "deploy/holdfast.service", `^ExecStart=/usr/bin/holdfast (.*)`)
	options := parseAgent(t, strings.Fields(strings.ReplaceAll(line, "/etc/holdfast/", "../../.ci/package/")))
	assert.Equal(t, "/var/lib/"+matchIn(t, "deploy/holdfast.service", `^StateDirectory=(.*)`), options.DataDir)
}

// On Linux, package net lists the interfaces and their addresses through a netlink socket.
func TestSystemdUnitAllowsListingAddresses(t *testing.T) {
	assert.Contains(t, strings.Fields(matchIn(t, "deploy/holdfast.service", `^RestrictAddressFamilies=(.*)`)), "AF_NETLINK")
}

func TestDockerfileHasValidCommands(t *testing.T) {
	var args []string
	require.NoError(t, yaml.Unmarshal([]byte(matchIn(t, "Dockerfile", `^CMD (.*)\n\z`)), &args))
	assert.NotContains(t, parseAgent(t, args).Browsers.Hosts, "*")
	assert.NotNil(t, completeApp(t).Command(matchIn(t, "Dockerfile", `^HEALTHCHECK .* \["holdfast", "(.*)"\]`)))
	assert.Equal(t, matchIn(t, "go.mod", `^go (\d+\.\d+)`), matchIn(t, "Dockerfile", `^ARG GO_IMAGE=golang:(.*)`))
}

// kubeadm's static pod runs the command "etcd" as root.
func TestDockerfileHasTargetForKubeadm(t *testing.T) {
	stage := matchIn(t, "Dockerfile", `(?s)^FROM scratch AS etcd$(.*?)^FROM `)
	assert.NotRegexp(t, `(?m)^(USER|ENTRYPOINT) `, stage)
	assert.Contains(t, stage, "ENV PATH="+matchIn(t, "Dockerfile", `mv \S+/holdfast /image(\S+)/etcd `))
}

func TestComposeFileConfiguresThreeServers(t *testing.T) {
	var file struct {
		Services map[string]struct {
			Command     []string
			Ports       []string
			Environment map[string]string
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(matchIn(t, "deploy/compose.yaml", `(?s)(.*)`)), &file))
	require.Len(t, file.Services, 3)
	for name, service := range file.Services {
		for variable, value := range service.Environment {
			t.Setenv(variable, value)
		}
		options := parseAgent(t, service.Command)
		assert.Equal(t, []string{"http://" + name + ":2380"}, options.AdvertisePeerURLs)
		assert.Contains(t, options.RetryJoin, name+":2380")
		assert.Equal(t, len(file.Services), options.BootstrapExpect)
		assert.NotContains(t, options.Browsers.Hosts, "*")
		for _, port := range service.Ports {
			assert.Regexp(t, `^127\.0\.0\.1:\d+:2379$`, port)
		}
	}
}
