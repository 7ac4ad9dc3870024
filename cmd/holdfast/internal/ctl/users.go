package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"

	"github.com/urfave/cli/v3"
)

// userCommand returns "holdfast user", which is compatible with etcdctl's v2 command.
func userCommand() *cli.Command {
	roles := func() []cli.Flag {
		return []cli.Flag{
			&cmdline.ListFlag{Name: "roles", Config: cmdline.ParseList, Usage: "comma-separated `ROLES`, or the exact name of one role", Local: true},
		}
	}
	return &cli.Command{
		Name: "user", Category: cmdline.CategoryAccess,
		Usage: "manage users",
		Commands: []*cli.Command{
			{
				Name: "add", Usage: "add a user", ArgsUsage: "USER", Action: userAdd,
				Flags: []cli.Flag{impliedFlag("interactive")},
				Description: "The command prompts for the password, or reads the first line of standard input if it is not\n" +
					"a terminal. USER:PASSWORD is accepted as in etcdctl, but exposes the password to other users.",
			},
			{Name: "get", Usage: "show a user's roles", ArgsUsage: "USER", Action: userGet},
			{Name: "list", Usage: "list users", Action: userList},
			{Name: "remove", Aliases: []string{"delete"}, Usage: "remove a user", ArgsUsage: "USER", Action: userRemove},
			{
				Name: "grant", Aliases: []string{"grant-role"}, Usage: "grant roles to a user",
				ArgsUsage: "USER [ROLE]", Flags: roles(), Action: userRoles("grant"),
			},
			{
				Name: "revoke", Aliases: []string{"revoke-role"}, Usage: "revoke roles from a user",
				ArgsUsage: "USER [ROLE]", Flags: roles(), Action: userRoles("revoke"),
			},
			{
				Name: "passwd", Usage: "change a user's password", ArgsUsage: "USER", Action: userPassword,
				Flags: []cli.Flag{&cli.StringFlag{
					Name: "data-dir", Local: true, TakesFile: true,
					Usage: "data `DIRECTORY` of a running member, used to reset a lost password (requires write access)",
				}, impliedFlag("interactive")},
			},
		},
	}
}

// accessRequest sends a request to a path under /v2/auth.
func accessRequest(ctx context.Context, cmd *cli.Command, method, path string, request, result any) ([]byte, error) {
	c, err := newClient(cmd)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	raw, err := c.Access(ctx, method, path, request, result)
	if err != nil {
		return nil, requestError(program.CommandName(cmd), c, err)
	}
	return raw, nil
}

// changeAccess sends an access control request and prints the message done on success.
func changeAccess(ctx context.Context, cmd *cli.Command, method, path string, request any, done string) error {
	if _, err := accessRequest(ctx, cmd, method, path, request, nil); err != nil {
		return err
	}
	return write(cmd.Root().Writer, []byte(done+"\n"))
}

// nameArgument returns a command's only argument. what describes the argument in errors.
func nameArgument(cmd *cli.Command, what string) (string, error) {
	args, err := program.Arguments(cmd, 1, 1, what)
	if err != nil {
		return "", err
	}
	return args[0], nil
}

// userArgument returns the name of an existing user.
func userArgument(ctx context.Context, cmd *cli.Command) (string, error) {
	name, err := nameArgument(cmd, "USER")
	if err != nil {
		return "", err
	}
	return name, checkUserName(ctx, cmd, name)
}

// checkUserName rejects USER:PASSWORD, without echoing it or sending it to the server. The v3 API allows colons in names, as in
// system:node, so such a name is looked up in the list of users.
func checkUserName(ctx context.Context, cmd *cli.Command, name string) error {
	if !strings.Contains(name, ":") {
		return nil
	}
	var list userListing
	if _, err := accessRequest(ctx, cmd, http.MethodGet, "users", nil, &list); err != nil {
		return err
	}
	return list.checkName(cmd, name)
}

// userListing is the response from /v2/auth/users.
type userListing struct{ Users []client.User }

// checkName is like checkUserName for a list that has been read.
func (l userListing) checkName(cmd *cli.Command, name string) error {
	if strings.Contains(name, ":") && !slices.ContainsFunc(l.Users, func(u client.User) bool { return u.Name == name }) {
		return program.Usage(cmd, "specify only the user name, without a colon or password")
	}
	return nil
}

// userAdd implements "user add".
func userAdd(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "USER")
	if err != nil {
		return err
	}
	name, password, hasPassword := strings.Cut(args[0], ":")
	if name == "" {
		return program.Usage(cmd, "USER is missing")
	}
	if err := mustNotExist(ctx, cmd, "users/"+name, "User "+printableKey(name)); err != nil {
		return err
	}
	if !hasPassword {
		if password, err = newPassword(cmd); err != nil {
			return err
		}
	}
	return changeAccess(ctx, cmd, http.MethodPut, "users/"+name, map[string]string{"user": name, "password": password},
		"User "+printableKey(name)+" created")
}

// mustNotExist returns an error if the user or role at path exists. Without this check, adding an existing user would
// change its password.
func mustNotExist(ctx context.Context, cmd *cli.Command, path, what string) error {
	_, err := accessRequest(ctx, cmd, http.MethodGet, path, nil, nil)
	var rejection *client.StoreError
	switch {
	case err == nil:
		return commandError(program.CommandName(cmd), "name",
			codedError{error: errors.New(what + " already exists"), code: exitCondition}, "choose another name")
	case errors.As(err, &rejection) && rejection.Status == http.StatusNotFound:
		return nil
	}
	return err
}

// userPassword implements "user passwd".
func userPassword(ctx context.Context, cmd *cli.Command) error {
	name, err := nameArgument(cmd, "USER")
	if err != nil {
		return err
	}
	if dir := cmd.String("data-dir"); dir != "" {
		return replaceLostPassword(ctx, cmd, name, dir)
	}
	if err := checkUserName(ctx, cmd, name); err != nil {
		return err
	}
	// Check that the user exists, because the PUT request would create it.
	if _, err := accessRequest(ctx, cmd, http.MethodGet, "users/"+name, nil, nil); err != nil {
		return err
	}
	password, err := newPassword(cmd)
	if err != nil {
		return err
	}
	return changeAccess(ctx, cmd, http.MethodPut, "users/"+name, map[string]string{"user": name, "password": password},
		"Password updated")
}

func userRemove(ctx context.Context, cmd *cli.Command) error {
	name, err := userArgument(ctx, cmd)
	if err != nil {
		return err
	}
	return changeAccess(ctx, cmd, http.MethodDelete, "users/"+name, nil, "User "+printableKey(name)+" removed")
}

// userRoles returns the action that changes a user's roles. change is "grant" or "revoke".
func userRoles(change string) cli.ActionFunc {
	return func(ctx context.Context, cmd *cli.Command) error {
		args, err := program.Arguments(cmd, 1, 2, "USER")
		if err != nil {
			return err
		}
		name := args[0]
		if err := checkUserName(ctx, cmd, name); err != nil {
			return err
		}
		roles, err := rolesFlag(ctx, cmd)
		if err != nil {
			return err
		}
		roles = append(roles, args[1:]...)
		if len(roles) == 0 {
			return program.Usage(cmd, "No roles specified; please use `--roles`")
		}
		return changeAccess(ctx, cmd, http.MethodPut, "users/"+name, map[string]any{"user": name, change: roles},
			"User "+printableKey(name)+" updated")
	}
}

// rolesFlag returns the roles in --roles. Each value is a comma-separated list, unless it is the exact name of a role.
func rolesFlag(ctx context.Context, cmd *cli.Command) ([]string, error) {
	values := cmdline.FlagValues(cmd, "roles")
	if slices.Equal(values, cmd.StringSlice("roles")) { // nothing was split or trimmed
		return values, nil
	}
	var list struct{ Roles []client.Role }
	if _, err := accessRequest(ctx, cmd, http.MethodGet, "roles", nil, &list); err != nil {
		return nil, err
	}
	var roles []string
	for _, value := range values {
		names := cmdline.SplitList(value)
		if slices.ContainsFunc(list.Roles, func(r client.Role) bool { return r.Name == value }) {
			names = []string{value}
		}
		for _, name := range names {
			if !slices.Contains(roles, name) {
				roles = append(roles, name)
			}
		}
	}
	return roles, nil
}

func userGet(ctx context.Context, cmd *cli.Command) error {
	name, err := userArgument(ctx, cmd)
	if err != nil {
		return err
	}
	var user client.User
	raw, err := accessRequest(ctx, cmd, http.MethodGet, "users/"+name, nil, &user)
	if err != nil {
		return err
	}
	names := make([]string, len(user.Roles))
	for i, r := range user.Roles {
		names[i] = printableKey(r.Name)
	}
	// etcdctl prints an extra space for each role.
	padding := strings.Repeat(" ", len(names))
	return printResponse(cmd, raw, fmt.Sprintf("User: %s\nRoles: %s%s\n", printableKey(user.Name), padding, strings.Join(names, " ")))
}

func userList(ctx context.Context, cmd *cli.Command) error {
	var list userListing
	raw, err := accessRequest(ctx, cmd, http.MethodGet, "users", nil, &list)
	if err != nil {
		return err
	}
	text := ""
	for _, u := range list.Users {
		text += printableKey(u.Name) + "\n"
	}
	return printResponse(cmd, raw, text)
}
