package ctl

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/node"
	"holdfast/node/auth"

	"github.com/urfave/cli/v3"
)

// replaceLostPassword sets a user's password without root credentials. It authenticates by proving write access to the
// member's data directory, dir.
func replaceLostPassword(ctx context.Context, cmd *cli.Command, name, dir string) (err error) {
	if err := cmdline.RejectFlags(cmd, "username", "token"); err != nil {
		return err
	}
	// Clear credentials set in the environment.
	if err := errors.Join(cmd.Root().Set("username", ""), cmd.Root().Set("token", "")); err != nil {
		return err
	}
	c, err := newClient(cmd)
	if err != nil {
		return err
	}
	defer c.Close()
	authorization, removeProof, err := auth.ProveOwner(node.OwnerFile(dir))
	if err != nil {
		return commandError(program.CommandName(cmd), dir, err,
			"set --data-dir to the data directory of a running member, and run as a user with write access to it")
	}
	defer func() { err = errors.Join(err, removeProof()) }()
	c.Authorize(authorization)
	users, err := findMember(ctx, cmd, c, dir)
	if err != nil {
		return err
	}
	if err := users.checkName(cmd, name); err != nil {
		return err
	}
	// Check that the user exists, because the PUT request would create it.
	if _, err := c.Access(ctx, http.MethodGet, "users/"+name, nil, nil); err != nil {
		return requestError(program.CommandName(cmd), c, err)
	}
	password, err := newPassword(cmd)
	if err != nil {
		return err
	}
	request := map[string]string{"user": name, "password": password}
	if _, err := c.Access(ctx, http.MethodPut, "users/"+name, request, nil); err != nil {
		return requestError(program.CommandName(cmd), c, err)
	}
	return write(cmd.Root().Writer, []byte("Password updated\n"))
}

// findMember advances c to the endpoint of the member that uses dir. It checks each endpoint by listing the users.
func findMember(ctx context.Context, cmd *cli.Command, c *client.Client, dir string) (users userListing, _ error) {
	for range c.Endpoints() {
		_, err := c.Access(ctx, http.MethodGet, "users", nil, &users)
		if err == nil {
			return users, nil
		}
		var rejection *client.StoreError
		if !errors.As(err, &rejection) || rejection.Status != http.StatusUnauthorized {
			return users, requestError(program.CommandName(cmd), c, err)
		}
		c.Next()
	}
	return users, commandError(program.CommandName(cmd), strings.Join(c.Endpoints(), ","),
		errors.New("none of the specified endpoints uses the data directory "+dir),
		"set --endpoints to the client URL of the member that uses this directory")
}
