package ctl

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"unicode"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/internal/textfile"

	"github.com/urfave/cli/v3"
	"golang.org/x/term"
)

// passwordAdviceKey is the key in the root command's metadata of the advice about a password file, which is shown only if access
// is denied.
const passwordAdviceKey = "password advice"

// authenticate sets the client's credentials from the global flags. If both a user and a token are set, the command
// line takes precedence over the environment.
func authenticate(cmd *cli.Command, c *client.Client) error {
	username := cmd.String("username")
	token := strings.TrimSpace(cmd.String("token"))
	hasUserFlag := cmdline.HasFlag(cmd, "username")
	hasTokenFlag := cmdline.HasFlag(cmd, "token")
	skipUser := username == "" || hasTokenFlag
	bothSet := username != "" && token != ""
	switch {
	case hasTokenFlag && token == "":
		return program.Usage(cmd, "--token is empty; set a value or omit the flag")
	case bothSet && hasUserFlag == hasTokenFlag: // neither takes precedence
		return program.Usage(cmd,
			"both a user and a token are set; use only one of --username (HOLDFAST_USERNAME) and --token (HOLDFAST_TOKEN)")
	case cmdline.HasFlag(cmd, "password-file") && skipUser:
		return program.Usage(cmd, "--password-file is only used with --username")
	case token != "" && skipUser:
		if strings.ContainsFunc(token, unicode.IsControl) {
			return program.Usage(cmd, "the token contains a line break or another control character")
		}
		c.Authorize("Bearer " + token)
		return nil
	case username == "":
		return nil
	}
	name, password, hasPassword := strings.Cut(username, ":")
	if !hasPassword {
		var err error
		if password, err = findPassword(cmd, name, ""); err != nil {
			return err
		}
		// Save the password, so that a command that creates several clients prompts only once.
		if err := cmd.Root().Set("username", name+":"+password); err != nil {
			return fmt.Errorf("--username: %w", err)
		}
	}
	c.Authenticate(name, password)
	return nil
}

// findPassword returns the password of the named user. prefix is prepended to flag names. The environment is consulted
// only if prefix is empty, so that the cluster's password is not sent to another server.
func findPassword(cmd *cli.Command, name, prefix string) (string, error) {
	if flag := prefix + "password-file"; cmd.String(flag) != "" {
		file, err := cmdline.ReadPasswordFile(cmd.String(flag))
		if err != nil {
			return "", commandError("password", "--"+flag, err, "specify a readable file with the password on its first line")
		}
		advice := textfile.InvisibleCharacters(file.Line)
		switch {
		case file.Line == "":
			advice = "the first line of the file is empty"
		case file.IsMarked && advice == "":
			advice = cmdline.MarkAdvice
		}
		if advice != "" {
			cmd.Root().Metadata[passwordAdviceKey] = "--" + flag + ": " + advice
		}
		return file.Line, nil
	}

	forOtherServer := prefix != ""
	password, inEnvironment := os.LookupEnv(cmdline.EnvPrefix + cmdline.PasswordVariable)
	if inEnvironment && !forOtherServer {
		return password, nil
	}
	if in, ok := cmd.Root().Reader.(*os.File); ok && term.IsTerminal(int(in.Fd())) {
		if forOtherServer {
			name += " at " + sourceURL(cmd)
		}
		return promptPassword(cmd, in, "Password for "+name+": ")
	}
	if forOtherServer {
		return "", program.Usage(cmd, "no password provided for --%susername %s; use --%[1]spassword-file", prefix, name)
	}
	return "", program.Usage(cmd,
		"no password provided for --username %s; set HOLDFAST_PASSWORD or use --password-file", name)
}

func promptPassword(cmd *cli.Command, terminal *os.File, prompt string) (string, error) {
	fmt.Fprint(cmd.Root().ErrWriter, prompt)
	defer fmt.Fprintln(cmd.Root().ErrWriter)
	password, err := readHidden(context.Background(), int(terminal.Fd()))
	if err != nil {
		return "", commandError("password", "terminal", err, "try again")
	}
	return password, nil
}

// newPassword prompts for a new password on a terminal, or reads it from the first line of standard input.
func newPassword(cmd *cli.Command) (string, error) {
	in := cmd.Root().Reader
	if f, ok := in.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return promptPassword(cmd, f, "New password: ")
	}
	line, err := cmdline.ReadPassword(in)
	if err == nil && line == "" {
		err = errors.New("no input")
	}
	if err != nil {
		return "", commandError("new password", "standard input", err, "pipe the password to the command")
	}
	if invisible := textfile.InvisibleCharacters(line); invisible != "" {
		cmdline.Warn(cmd, "standard input: %s", invisible)
	}
	return line, nil
}
