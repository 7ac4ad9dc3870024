package ctl

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/node/auth"

	"github.com/urfave/cli/v3"
)

func tokenCommand() *cli.Command {
	return &cli.Command{
		Name: "token", Category: cmdline.CategoryAccess,
		Usage: "manage API tokens",
		Commands: []*cli.Command{
			{
				Name: "create", Usage: "create a token (displayed only once)", Action: tokenCreate,
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "role", Usage: "`ROLE` to grant to the token", Required: true, Local: true},
					&cmdline.NumberFlag{
						Name:   "ttl",
						Config: cmdline.CountOf(time.Second),
						Usage:  "`DURATION` until the token expires (default: never)",
						Local:  true,
					},
				},
			},
			{Name: "list", Usage: "list tokens", Action: tokenList},
			{Name: "revoke", Usage: "revoke a token", ArgsUsage: "ID|TOKEN", Action: tokenRevoke},
		},
	}
}

func tokenCreate(ctx context.Context, cmd *cli.Command) error {
	ttl := cmd.Uint64("ttl")
	if cmd.IsSet("ttl") && ttl == 0 {
		return program.Usage(cmd, "--ttl must be at least 1s")
	}
	var created client.Token
	raw, err := accessRequest(ctx, cmd, http.MethodPost, "tokens",
		map[string]any{"role": cmd.String("role"), "ttl": ttl}, &created)
	if err != nil {
		return err
	}
	return printResponse(cmd, raw, created.Token+"\n")
}

func tokenList(ctx context.Context, cmd *cli.Command) error {
	var list struct{ Tokens []client.Token }
	raw, err := accessRequest(ctx, cmd, http.MethodGet, "tokens", nil, &list)
	if err != nil {
		return err
	}
	var text strings.Builder
	table := newTable(&text, columnGap)
	if len(list.Tokens) > 0 {
		fmt.Fprintln(table, "ID\tROLE\tEXPIRES")
	}
	for _, t := range list.Tokens {
		expires := "never"
		if t.Expires != nil {
			expires = formatTime(*t.Expires)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\n", t.ID, printableKey(t.Role), expires)
	}
	_ = table.Flush() // writes to a strings.Builder cannot fail
	return printResponse(cmd, raw, text.String())
}

func tokenRevoke(ctx context.Context, cmd *cli.Command) error {
	text, err := nameArgument(cmd, "the token ID")
	if err != nil {
		return err
	}
	id := auth.TokenID(text)
	return changeAccess(ctx, cmd, http.MethodDelete, "tokens/"+id, nil, "Token "+id+" revoked")
}
