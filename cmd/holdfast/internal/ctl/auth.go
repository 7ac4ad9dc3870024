package ctl

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"

	"github.com/urfave/cli/v3"
)

func authCommand() *cli.Command {
	return &cli.Command{
		Name: "auth", Category: cmdline.CategoryAccess,
		Usage: "manage authentication",
		Commands: []*cli.Command{
			{
				Name: "enable", Usage: "enable authentication for all APIs; the root user must exist", Action: withClient(enableAuth),
				Flags: []cli.Flag{&cli.BoolFlag{
					Name:  "keep-guest-access",
					Usage: "leave the v2 keys open to requests without credentials, as etcd's v2 API does",
				}},
			},
			{Name: "disable", Usage: "disable authentication", Action: withClient(disableAuth)},
			{Name: "status", Usage: "show the authentication status and guest access", Action: withClient(printAuthStatus)},
		},
	}
}

// enableAuth enables authentication, and warns about the access that guests still have.
func enableAuth(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	if err := c.EnableAuth(ctx, cmd.Bool("keep-guest-access")); err != nil {
		return requestError(program.CommandName(cmd), c, err)
	}
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printAuthStatus(ctx, cmd, c)
	}

	// Report the change first, because the next request may fail.
	const enabled = true
	out := cmd.Root().Writer
	if err := write(out, []byte(authLine(enabled))); err != nil {
		return err
	}
	status, _, err := getAuthStatus(ctx, c)
	if err != nil {
		return err
	}
	return write(out, []byte(status.GuestAccess.notice()))
}

func disableAuth(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	if _, err := c.Access(ctx, http.MethodDelete, "enable", nil, nil); err != nil {
		return requestError(program.CommandName(cmd), c, err)
	}
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printAuthStatus(ctx, cmd, c)
	}
	const enabled = false
	return write(cmd.Root().Writer, []byte(authLine(enabled)))
}

// authStatus is the response from /v2/auth/enable.
type authStatus struct {
	Enabled     bool        `json:"enabled"`
	GuestAccess guestAccess `json:"guest_access"`
}

// getAuthStatus returns the cluster's authentication status, both decoded and as JSON.
func getAuthStatus(ctx context.Context, c *client.Client) (authStatus, []byte, error) {
	var status authStatus
	response, err := c.Get(ctx, "/v2/auth/enable", url.Values{"guest": {"true"}})
	if err == nil {
		err = json.Unmarshal(response.Body, &status)
	}
	if err != nil {
		return authStatus{}, nil, requestError("auth status", c, err)
	}
	return status, response.Body, nil
}

// printAuthStatus prints whether authentication is enabled, and what guests may do.
func printAuthStatus(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	status, raw, err := getAuthStatus(ctx, c)
	if err != nil {
		return err
	}
	return printResponse(cmd, raw, authLine(status.Enabled)+status.GuestAccess.notice())
}

// authLine returns the authentication status line as etcdctl prints it.
func authLine(enabled bool) string {
	if enabled {
		return "Authentication Enabled\n"
	}
	return "Authentication Disabled\n"
}

// guestAccess is the server's summary of the guest role: "all", "some" or "none" of the v2 keys. Guests never have
// access to v3 keys.
type guestAccess struct{ Read, Write string }

// notice returns a warning that describes guest access and how to revoke it, or "" if guests have no access.
func (g guestAccess) notice() string {
	var abilities []string
	if g.Read == "all" || g.Read == "some" {
		abilities = append(abilities, "read "+g.Read+" v2 keys")
	}
	if g.Write == "all" || g.Write == "some" {
		abilities = append(abilities, "write "+g.Write+" v2 keys")
	}
	if len(abilities) == 0 {
		return ""
	}
	if g.Read == g.Write {
		abilities = []string{"read and write " + g.Read + " v2 keys"}
	}
	return fmt.Sprintf("Warning: guests (requests without credentials) can still %s.\n"+
		"To revoke this access, run the following with root credentials: holdfast role remove guest\n",
		strings.Join(abilities, " and "))
}
