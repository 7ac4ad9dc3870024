package ctl

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/internal/logs"
	"holdfast/internal/textfile"
	"holdfast/node/keystore"

	"github.com/urfave/cli/v3"
	"golang.org/x/term"
)

func secretsCommand() *cli.Command {
	return &cli.Command{
		Name: "secrets", Category: cmdline.CategoryAccess,
		Usage: "manage secrets referenced by the configuration",
		Commands: []*cli.Command{
			{Name: "list", Usage: "list secret names and sources", Action: listSecrets},
			{
				Name: "set", Usage: "create or replace a secret", ArgsUsage: "NAME", Action: setSecret,
				Description: "The value is read from standard input, and a trailing newline is removed. On a terminal,\n" +
					"the command prompts for the value without echoing it. The value cannot be passed as an\n" +
					"argument, because arguments are visible to other users.",
			},
			{Name: "delete", Usage: "delete a stored secret", ArgsUsage: "NAME", Action: deleteSecret},
			{Name: "rotate", Usage: "re-encrypt all stored secrets with a new key", Action: rotateSecrets},
		},
	}
}

// secretsRequest sends a secrets API request to the first endpoint that responds. what is the command name for error
// messages.
func secretsRequest(ctx context.Context, cmd *cli.Command, what, method, path string, body any) ([]byte, error) {
	c, err := newClient(cmd)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	response, err := c.Antfly(ctx, method, "/secrets"+path, body)
	var rejection *client.APIError
	if errors.As(err, &rejection) && !mayBeWrongCredentials(err) {
		return nil, fmt.Errorf("%s: %s: %w", what, c.Endpoints()[0], err)
	}
	if err != nil {
		return nil, managementError(cmd, c, err)
	}
	return response, nil
}

// secretSources maps the status of a secret in the API to the FROM column of "secrets list".
var secretSources = map[string]string{
	"configured_keystore": "store",
	"configured_env":      "environment",
	"configured_both":     "store, environment",
}

// listSecrets implements "secrets list". Secrets that cannot be used are explained below the table.
func listSecrets(ctx context.Context, cmd *cli.Command) error {
	response, err := secretsRequest(ctx, cmd, "secrets list", http.MethodGet, "", nil)
	if err != nil {
		return err
	}
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printRaw(cmd.Root().Writer, response)
	}
	var list struct {
		Secrets []struct {
			Key, Status, Error string
			EnvVar             string    `json:"env_var"`
			UpdatedAt          time.Time `json:"updated_at"`
		}
	}
	if err := json.Unmarshal(response, &list); err != nil {
		return commandError("secrets list", "invalid response", err, "check that --endpoints is the client URL of a member")
	}
	var text strings.Builder
	table := newTable(&text, columnGap)
	if len(list.Secrets) > 0 {
		fmt.Fprintln(table, "NAME\tFROM\tVARIABLE\tUPDATED")
	}
	problems := ""
	for _, secret := range list.Secrets {
		updated := "-"
		if !secret.UpdatedAt.IsZero() {
			updated = formatTime(secret.UpdatedAt)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", secret.Key, secretSources[secret.Status], secret.EnvVar, updated)
		if secret.Error != "" {
			problems += fmt.Sprintf("%s cannot be used: %s\n", secret.Key, logs.Escape(secret.Error))
		}
	}
	_ = table.Flush() // writes to a strings.Builder cannot fail
	return write(cmd.Root().Writer, []byte(text.String()+problems))
}

// setSecret implements "secrets set", which reads the value from standard input.
func setSecret(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, -1, "NAME")
	if err != nil {
		return err
	}
	if len(args) > 1 { // do not echo the secret in the error message
		return program.Usage(cmd, "the value cannot be passed as an argument; pass it on standard input")
	}
	what := "secrets set " + args[0]
	value, err := readSecret(ctx, cmd, args[0])
	if err != nil {
		return commandError(what, "standard input", err, "pipe the value to the command")
	}
	if !utf8.ValidString(value) {
		return commandError(what, "standard input", errors.New("the value is not valid UTF-8"),
			"encode it, for example with base64")
	}
	return changeSecret(ctx, cmd, what, http.MethodPut, args[0], map[string]string{"value": value})
}

func changeSecret(ctx context.Context, cmd *cli.Command, what, method, name string, body any) error {
	if name == "." || name == ".." { // these names cannot be used in a URL path
		return commandError(what, "name", errors.New("invalid secret name"), "use a different name")
	}
	_, err := secretsRequest(ctx, cmd, what, method, "/"+url.PathEscape(name), body)
	return err
}

// readSecret reads a value from standard input, or prompts for it on a terminal.
func readSecret(ctx context.Context, cmd *cli.Command, name string) (string, error) {
	in := cmd.Root().Reader
	if f, ok := in.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		fmt.Fprintf(cmd.Root().ErrWriter, "Value for %s: ", name)
		defer fmt.Fprintln(cmd.Root().ErrWriter)
		return readHidden(ctx, int(f.Fd()))
	}
	const readLimit = 4 * keystore.MaxValueBytes // leaves room for UTF-16; the server checks the length of the value
	value, err := io.ReadAll(textfile.NewReader(in, readLimit))
	return strings.TrimSuffix(strings.TrimSuffix(string(value), "\n"), "\r"), err
}

// readHidden reads a line from a terminal without echoing it. Echo is restored if the command is interrupted.
func readHidden(ctx context.Context, terminal int) (string, error) {
	savedState, err := term.GetState(terminal)
	if err != nil {
		return "", err
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	type line struct {
		text []byte
		err  error
	}
	typed := make(chan line, 1)
	go func() { // may block until the process exits
		text, err := term.ReadPassword(terminal)
		typed <- line{text: text, err: err}
	}()
	select {
	case l := <-typed:
		return string(l.text), l.err
	case <-ctx.Done():
		return "", errors.Join(errors.New("interrupted: nothing was changed"), term.Restore(terminal, savedState))
	}
}

func deleteSecret(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "NAME")
	if err != nil {
		return err
	}
	return changeSecret(ctx, cmd, "secrets delete "+args[0], http.MethodDelete, args[0], nil)
}

func rotateSecrets(ctx context.Context, cmd *cli.Command) error {
	response, err := secretsRequest(ctx, cmd, "secrets rotate", http.MethodPost, "/rotate", nil)
	if err != nil {
		return err
	}
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printRaw(cmd.Root().Writer, response)
	}
	var done struct{ Secrets int }
	if err := json.Unmarshal(response, &done); err != nil {
		return commandError("secrets rotate", "invalid response", err,
			"check that --endpoints is the client URL of a member")
	}
	return write(cmd.Root().Writer, fmt.Appendf(nil, "Re-encrypted %d secrets with a new key.\n", done.Secrets))
}
