package ctl

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/migrate"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/client"
	"holdfast/kernel"
	"holdfast/transport/certs"

	"github.com/urfave/cli/v3"
)

const (
	// sourceTimeout is the default timeout of a request to etcd, which may list the whole v2 tree.
	sourceTimeout = time.Minute
	// followInterval is how often an import catches up with its source.
	followInterval = time.Second
)

// sourceFlags returns the flags that apply only with --from.
func sourceFlags() []cli.Flag {
	file := func(name, usage string) cli.Flag {
		return &cli.StringFlag{Name: name, Usage: usage, TakesFile: true, Local: true}
	}
	return []cli.Flag{
		&cli.BoolFlag{
			Name:  "now",
			Usage: "cut over as soon as the source is copied, without waiting for Enter",
			Local: true,
		},
		&cmdline.ListFlag{
			Name:   "hidden",
			Config: cmdline.ParseList,
			Usage:  "comma-separated `PATHS` of hidden v2 keys and directories, which etcd does not list",
			Local:  true,
		},
		&cli.StringFlag{
			Name:  "from-username",
			Usage: "authenticate to the source as `USER`, with the password from --from-password-file or a prompt",
			Local: true,
		},
		file("from-password-file", "read the source's password from the first line of `FILE`"),
		file("from-ca-file", "PEM `FILE` of the source's CAs (default: the system's CAs)"),
		file("from-cert-file", "PEM client certificate `FILE` for the source"),
		file("from-key-file", "PEM private key `FILE` for --from-cert-file"),
	}
}

func keySpaceFlags(verb string) []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "v2", Usage: verb + " only v2 keys", Local: true},
		&cli.BoolFlag{Name: "v3", Usage: verb + " only v3 keys", Local: true},
	}
}

// keySpaces reports which key spaces --v2 and --v3 select. The default is both.
func keySpaces(cmd *cli.Command) (v2, v3 bool) {
	return cmd.Bool("v2") || !cmd.Bool("v3"), cmd.Bool("v3") || !cmd.Bool("v2")
}

func importCommand() *cli.Command {
	return &cli.Command{
		Name: "import", Category: cmdline.CategoryBackup, ArgsUsage: "[FILE]",
		Usage: "migrate from a running etcd, or import an exported subtree",
		Description: "With --from, the command copies etcd's keys, leases, users and roles, and follows its changes.\n" +
			"Stop etcd's clients, and press Enter to cut over: the copy atomically replaces all keys of the\n" +
			"cluster at --endpoints, and both stores are compared. Until then the cluster is unchanged, so\n" +
			"an interrupted import can simply be run again. etcd is never modified.\n\n" +
			"With FILE, or - for standard input, the command writes the keys from \"holdfast export\".\n" +
			"Other keys are kept.\n\n" +
			"If the target is not empty, the command prompts for confirmation. See docs/migration.md.",
		Flags: slices.Concat([]cli.Flag{
			&cli.StringFlag{Name: "from", Usage: "client `URL` of an etcd member", Local: true},
			&cli.BoolFlag{Name: "yes", Usage: "overwrite existing keys without confirmation", Local: true},
		}, keySpaceFlags("import"), sourceFlags()),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			args, err := program.Arguments(cmd, 0, 1)
			if err != nil {
				return err
			}
			hasFile := len(args) == 1
			if hasFile == cmd.IsSet("from") { // both or neither
				return program.Usage(cmd, "specify either --from URL or FILE")
			}
			if cmd.IsSet("from") {
				return withClient(importEtcd)(ctx, cmd)
			}
			return withClient(importFile)(ctx, cmd)
		},
	}
}

func exportCommand() *cli.Command {
	return &cli.Command{
		Name: "export", Category: cmdline.CategoryBackup, ArgsUsage: "[PREFIX]",
		Usage: "print a subtree as JSON",
		Description: "The output contains the v2 key or directory PREFIX, including hidden keys and TTLs, and the v3\n" +
			"keys that start with PREFIX, including their leases. Without PREFIX, it contains all keys.\n" +
			"The command downloads a snapshot, so it requires the root role.",
		Flags: keySpaceFlags("export"),
		Action: withClient(func(ctx context.Context, cmd *cli.Command, c *client.Client) error {
			if _, err := program.Arguments(cmd, 0, 1); err != nil {
				return err
			}
			state, err := migrate.Download(ctx, c)
			if err != nil {
				return requestError("export", c, err)
			}
			file := migrate.Export(state.View(), cmd.Args().First())
			file.Select(keySpaces(cmd))
			if len(file.V2)+len(file.V3) == 0 && file.Prefix != "" {
				return commandError("export", cmd.Args().First(),
					codedError{error: errors.New("no keys found"), code: exitNotFound},
					`list the keys with "holdfast ls" and "holdfast ls --v3"`)
			}
			text, err := json.MarshalIndent(file, "", "  ")
			if err != nil {
				return err
			}
			return printRaw(cmd.Root().Writer, text)
		}),
	}
}

// confirmImport asks whether to overwrite existing data, unless --yes is set.
func confirmImport(ctx context.Context, cmd *cli.Command, effect string) error {
	if cmd.Bool("yes") {
		return nil
	}
	if err := confirm(ctx, cmd, "This will "+effect+". Continue?", "holdfast import --yes ..."); err != nil {
		return codedError{error: fmt.Errorf("import: this would %s; %w", effect, err), code: exitCondition}
	}
	return nil
}

// importFile implements "import FILE", which writes the output of "holdfast export" to the cluster.
func importFile(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	for _, f := range sourceFlags() {
		if name := f.Names()[0]; cmd.IsSet(name) {
			return program.Usage(cmd, "--%s is only used with --from", name)
		}
	}
	name := cmd.Args().First()
	input := cmd.Root().Reader
	if name != stdioName {
		opened, err := os.Open(name)
		if err != nil {
			return commandError("import", name, stripPath(err), "specify a readable file")
		}
		defer opened.Close()
		input = opened
	}
	file, err := migrate.ReadFile(input)
	if err != nil {
		return commandError("import", name, err, `nothing was changed; specify the output of "holdfast export"`)
	}
	file.Select(keySpaces(cmd))
	if !cmd.Bool("yes") {
		if err := confirmOverwrite(ctx, cmd, c, file); err != nil {
			return err
		}
	}
	dir, err := file.ExpiringDirectory(ctx, c)
	if err != nil {
		return requestError("import", c, err)
	}
	if dir != "" {
		err := fmt.Errorf("the imported keys would expire with the existing directory %.200q", dir)
		return commandError("import", name, codedError{error: err, code: exitCondition},
			`nothing was changed; remove its TTL with "holdfast updatedir --ttl 0", or remove the directory`)
	}
	if err := file.Write(ctx, c); err != nil {
		return commandError("import", name, err,
			"the preceding keys were written; fix the cause, and run the command again with --yes")
	}
	return write(cmd.Root().Writer, fmt.Appendf(nil, "Imported %v.\n", file))
}

// confirmOverwrite asks for confirmation if the cluster has keys under the file's prefix, in a key space that the file
// writes to.
func confirmOverwrite(ctx context.Context, cmd *cli.Command, c *client.Client, file *migrate.File) error {
	state, err := migrate.Download(ctx, c)
	if err != nil {
		return requestError("import", c, err)
	}
	existing := migrate.Export(state.View(), string(file.Prefix))
	existing.Select(len(file.V2) > 0, len(file.V3) > 0)
	if len(existing.V2)+len(existing.V3) == 0 {
		return nil
	}
	effect := fmt.Sprintf("write to the prefix %q, which already has %v", file.Prefix, existing)
	return confirmImport(ctx, cmd, effect)
}

// sourceConfig builds the configuration of the source cluster from the flags.
func sourceConfig(cmd *cli.Command) (cfg migrate.Config, err error) {
	cfg = migrate.Config{Hidden: cmd.StringSlice("hidden"), Timeout: timeoutOr(cmd, sourceTimeout)}
	cfg.V2, cfg.V3 = keySpaces(cmd)
	cfg.Logf = func(format string, args ...any) { fmt.Fprintf(cmd.Root().ErrWriter, format+"\n", args...) }

	// Parse --from like an entry of --endpoints.
	parsed, err := client.New([]string{cmd.String("from")}, cfg.Timeout)
	if err == nil {
		cfg.URL, err = client.ParseURL(parsed.Endpoints()[0])
	}
	if err != nil {
		return cfg, program.Usage(cmd, "--from must be the URL of one member, such as http://10.0.0.1:2379")
	}
	files := certs.Options{
		CAFile:   cmd.String("from-ca-file"),
		CertFile: cmd.String("from-cert-file"),
		KeyFile:  cmd.String("from-key-file"),
	}
	switch {
	case (files.CertFile == "") != (files.KeyFile == ""):
		return cfg, program.Usage(cmd, "--from-cert-file and --from-key-file must be specified together")
	case (files.CAFile != "" || files.CertFile != "") && cfg.URL.Scheme != "https":
		return cfg, program.Usage(cmd, "certificates are specified for the source, but --from does not use https://")
	case cmd.IsSet("from-password-file") && cmd.String("from-username") == "":
		return cfg, program.Usage(cmd, "--from-password-file is only used with --from-username")
	case len(cfg.Hidden) > 0 && !cfg.V2:
		return cfg, program.Usage(cmd, "--hidden applies only to v2 keys")
	}
	store, err := certs.Open(files)
	if err != nil {
		return cfg, program.Usage(cmd, "certificates for the source: %v", err)
	}
	var hasPassword bool
	cfg.TLS = store.Client()
	cfg.User, cfg.Password, hasPassword = strings.Cut(cmd.String("from-username"), ":")
	if cfg.User != "" && !hasPassword {
		cfg.Password, err = findPassword(cmd, cfg.User, "from-")
	}
	return cfg, err
}

// etcdImport is the state of "import --from".
type etcdImport struct {
	cmd       *cli.Command
	cfg       migrate.Config
	target    *client.Client
	source    *migrate.Source
	confirmed bool // overwriting the target's keys has been confirmed
}

// importEtcd implements "import --from". It copies a running etcd, follows its changes until the user confirms the
// cutover, loads the copy into target, and compares both stores.
func importEtcd(ctx context.Context, cmd *cli.Command, target *client.Client) (err error) {
	migration := &etcdImport{cmd: cmd, target: target}
	began := time.Now()
	if migration.cfg, err = sourceConfig(cmd); err != nil {
		return err
	}
	if _, err := migration.checkTarget(ctx); err != nil {
		return err
	}
	if migration.source, err = migrate.Open(ctx, migration.cfg); err != nil {
		return migration.sourceError(err)
	}
	defer migration.source.Close()
	// Without --now, this is a dry run that reveals problems while the source's clients are still running.
	copied, state, warnings, err := migration.prepare(ctx, nil)
	if err != nil {
		return err
	}
	migration.cfg.Logf("Read %v in %.1fs.", copied, time.Since(began).Seconds())
	if !cmd.Bool("now") {
		if err := migration.follow(ctx); err != nil {
			return err
		}
		began = time.Now()
		if copied, state, warnings, err = migration.prepare(ctx, warnings); err != nil {
			return err
		}
	}
	if err := migrate.Load(ctx, target, state); err != nil {
		return commandError("import", strings.Join(target.Endpoints(), ","), err,
			`check the cluster with "holdfast status", and run the import again`)
	}
	migration.cfg.Logf("Loaded the copy into the target; comparing both stores.")
	if err := migrate.Verify(ctx, migration.source, target, copied); err != nil {
		if errors.Is(err, migrate.ErrDiffers) {
			err = codedError{error: err, code: exitCondition}
		}
		return commandError("import", "verification", err,
			"stop all clients of both stores, and run the import again with --yes")
	}
	result := map[string]any{
		"v2Nodes":  len(copied.Nodes),
		"v3Keys":   len(copied.Keys),
		"leases":   len(copied.Leases),
		"warnings": append([]string{}, warnings...),
	}
	return printTextOrJSON(cmd, result, fmt.Sprintf(
		"Imported %v. Both stores are equal.\nThe cutover took %.1fs. Start the clients with the endpoints %s.\n",
		copied, time.Since(began).Seconds(), strings.Join(target.Endpoints(), ",")))
}

// checkTarget returns the target's state. The first time that it finds data there, it asks for confirmation to
// overwrite it.
func (m *etcdImport) checkTarget(ctx context.Context) (*kernel.State, error) {
	state, err := migrate.Download(ctx, m.target)
	if err != nil {
		return nil, requestError("import", m.target, err)
	}
	view := state.View()
	keys := view.Len() + view.V3.Keys.Len()
	leases := view.V3.Leases.Len()
	if keys+leases > 0 && !m.confirmed {
		m.confirmed = true
		err = confirmImport(ctx, m.cmd, fmt.Sprintf("replace the %d keys and directories and the %d leases at %s",
			keys, leases, strings.Join(m.target.Endpoints(), ",")))
	}
	return state, err
}

// prepare reads the source and builds the target's new state. It prints any warnings that are not in shown.
func (m *etcdImport) prepare(
	ctx context.Context, shown []string,
) (copied *migrate.Copy, state *kernel.State, warnings []string, err error) {
	if copied, err = m.source.Read(ctx); err != nil {
		return nil, nil, nil, m.sourceError(err)
	}
	if state, err = m.checkTarget(ctx); err != nil {
		return nil, nil, nil, err
	}
	if state, warnings, err = copied.Prepare(state); err != nil {
		return nil, nil, nil, commandError("import", m.cfg.URL.String(), err,
			`nothing was changed; reduce the data in the source, or raise an exceeded quota with "holdfast quota set"`)
	}
	for _, w := range warnings {
		if !slices.Contains(shown, w) {
			cmdline.Warn(m.cmd, "warning: %s", w)
		}
	}
	return copied, state, warnings, nil
}

// follow replicates changes from the source until the user presses Enter.
func (m *etcdImport) follow(ctx context.Context) error {
	m.cfg.Logf("Following the source. Stop its clients, then press Enter to cut over.")
	entered := make(chan error, 1)
	go func() { // may block until the process exits
		_, err := bufio.NewReader(m.cmd.Root().Reader).ReadString('\n')
		entered <- err
	}()

	wasFailing := false // log only the start and the end of an outage
	for {
		select {
		case err := <-entered:
			if err != nil {
				return commandError("import", "standard input", fmt.Errorf("no confirmation of the cutover: %w", err),
					"nothing was changed; if the clients are already stopped, use --now")
			}
			return nil
		case <-time.After(followInterval):
		}
		err := m.source.Follow(ctx)
		if err != nil && !wasFailing {
			m.cfg.Logf("Cannot read the source: %v; retrying.", err)
		} else if err == nil && wasFailing {
			m.cfg.Logf("The source is available again.")
		}
		wasFailing = err != nil
	}
}

func (m *etcdImport) sourceError(err error) error {
	return commandError("import", m.cfg.URL.String(), err,
		"nothing was changed; check --from and the --from-* flags, or select one API with --v2 or --v3")
}
