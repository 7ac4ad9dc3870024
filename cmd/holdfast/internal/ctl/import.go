package ctl

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/migrate"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/internal/logs"
	"holdfast/internal/subtree"
	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/transport/certs"

	"github.com/urfave/cli/v3"
)

const (
	// sourceTimeout is the default timeout of a request to etcd, which may list the whole v2 tree.
	sourceTimeout = time.Minute
	// followInterval is how often an import catches up with its source.
	followInterval = time.Second
)

// sourceFlags returns the flags that apply only to a running etcd.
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
		Name: "import", Category: cmdline.CategoryBackup, ArgsUsage: "[SOURCE]",
		Usage: "copy keys from etcd, a snapshot or an export",
		Description: "SOURCE is the URL of a running etcd, an etcd data directory, a snapshot of etcd or Holdfast, or\n" +
			"the output of \"holdfast export\". A file may be s3://bucket/key, or - for standard input.\n\n" +
			"With --prefix or --match, and for an export, the command shows and then writes the keys that\n" +
			"differ, like any other client. Watchers see ordinary events, and all other keys are kept.\n" +
			leasedHelp + "\nAn empty cluster implies that flag.\n" + patternHelp + "\n\n" +
			"Otherwise it atomically replaces all keys of the cluster at --endpoints, keeps their revisions\n" +
			"and leases, and adds the source's users and roles. It first follows the changes of a running\n" +
			"etcd: stop etcd's clients, and press Enter to cut over. Until then the cluster is unchanged,\n" +
			"so an interrupted import can simply be run again. The source is never modified.\n" +
			"Like \"holdfast snapshot restore\", it saves the data that it replaces.\n\n" +
			"The command prompts for confirmation before it changes a cluster that is in use. See docs/guides/migration.md.",
		Flags: slices.Concat([]cli.Flag{
			&cli.StringFlag{Name: "prefix", Usage: "import only the keys that start with `PREFIX`", Local: true},
			matchFlag(),
			noSaveFlag(),
			skipDiskCheckFlag(),
			keyFileFlag(),
			&cli.StringFlag{Name: "from", Usage: "client `URL` of an etcd member, in place of SOURCE", Local: true},
		}, repairFlags(), keySpaceFlags("import"), sourceFlags()),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if err := checkImportArguments(cmd); err != nil {
				return err
			}
			if _, err := snapshotKeys(cmd); err != nil { // even a running etcd needs them, to check the undo file
				return fmt.Errorf("import: %w; nothing was changed; %s", err, keyAdvice(cmd, err, ""))
			}
			if sourceURL(cmd) != "" {
				return withClient(importEtcd)(ctx, cmd)
			}
			return withClient(importFile)(ctx, cmd)
		},
	}
}

func checkImportArguments(cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 0, 1)
	if err != nil {
		return err
	}
	hasSource := len(args) == 1
	if hasSource == (cmd.String("from") != "") { // both or neither
		return program.Usage(cmd, "specify either SOURCE or --from URL")
	}
	for _, f := range sourceFlags() {
		if name := f.Names()[0]; cmd.IsSet(name) && sourceURL(cmd) == "" {
			return program.Usage(cmd, "--%s applies only to a running etcd", name)
		}
	}
	return nil
}

// sourceURL returns the address of the running etcd to import from, or "" if the source is a file.
func sourceURL(cmd *cli.Command) string {
	if source := cmd.Args().First(); strings.HasPrefix(source, "http://") || strings.HasPrefix(source, "https://") {
		return source
	}
	return cmd.String("from")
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
			stopProgress := showActivity(ctx, cmd, "Downloading a snapshot")
			state, err := migrate.Download(ctx, c)
			stopProgress()
			if err != nil {
				return requestError("export", c, err)
			}
			file := subtree.Export(state.View(), cmd.Args().First())
			file.Select(keySpaces(cmd))
			if len(file.V2)+len(file.V3) == 0 && file.Prefix != "" {
				return commandError("export", cmd.Args().First(),
					codedError{error: errors.New("no keys found"), code: exitNotFound},
					`list the keys with "holdfast ls" and "holdfast --api 2 ls"`)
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
	if err := confirm(ctx, cmd, "This will "+effect+". Continue?", sameCommandConfirmed); err != nil {
		return codedError{error: fmt.Errorf("import: this would %s; %w", effect, err), code: exitCondition}
	}
	return nil
}

// sourceConfig builds the configuration of the source cluster from the flags.
func sourceConfig(cmd *cli.Command) (cfg migrate.Config, err error) {
	cfg = migrate.Config{Hidden: cmd.StringSlice("hidden"), Timeout: timeoutOr(cmd, sourceTimeout)}
	cfg.V2, cfg.V3 = keySpaces(cmd)
	cfg.Logf = func(format string, args ...any) { cmdline.Note(cmd, "%s", logs.Escape(fmt.Sprintf(format, args...))) }

	// Parse the URL like an entry of --endpoints.
	parsed, err := client.New([]string{sourceURL(cmd)}, cfg.Timeout)
	if err == nil {
		cfg.URL, err = client.ParseURL(parsed.Endpoints()[0])
	}
	if err != nil {
		return cfg, program.Usage(cmd, "the source must be the URL of one member, such as http://10.0.0.1:2379")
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
		return cfg, program.Usage(cmd, "certificates are specified for the source, but its URL does not use https://")
	case cmd.String("from-username") != "" && lacksScheme(sourceURL(cmd)) && (prefersTLS(cmd) || cmdline.EtcdctlTLSVariable() != ""):
		return cfg, program.Usage(cmd,
			"other settings use TLS, but the source's password would be sent in plaintext; start its URL with https:// or http://")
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

// importEtcd implements "import" for a running etcd.
func importEtcd(ctx context.Context, cmd *cli.Command, target *client.Client) error {
	cfg, err := sourceConfig(cmd)
	if err != nil {
		return err
	}
	migration := &etcdImport{wholeImport: wholeImport{cmd: cmd, target: target, source: cfg.URL.String()}, cfg: cfg}
	if !selectsKeys(cmd) { // ask before the source is read, which can take minutes
		if err := checkWholeImport(cmd); err != nil {
			return err
		}
		current, err := migration.readTarget(ctx)
		if err != nil {
			return err
		}
		if err := migration.confirm(ctx, current); err != nil {
			return err
		}
	}
	stopProgress := showActivity(ctx, cmd, "Connecting to the source")
	migration.etcd, err = migrate.Open(ctx, cfg)
	stopProgress()
	if err != nil {
		return migration.sourceError(err)
	}
	defer migration.etcd.Close()
	if selectsKeys(cmd) {
		return migration.copyPrefix(ctx, cmd.String("prefix"))
	}
	return migration.copyAll(ctx)
}

// etcdImport is an import from a running etcd.
type etcdImport struct {
	wholeImport
	cfg  migrate.Config
	etcd *migrate.Source
}

// readSource reads etcd, and shows the progress on a terminal.
func (m *etcdImport) readSource(ctx context.Context) (*migrate.Copy, error) {
	defer showActivity(ctx, m.cmd, "Reading the source")()
	return m.etcd.Read(ctx)
}

func (m *etcdImport) copyPrefix(ctx context.Context, prefix string) error {
	copied, err := m.readSource(ctx)
	if err != nil {
		return m.sourceError(err)
	}
	state, err := copied.Replace(kernel.New())
	if err != nil {
		return commandError("import", m.source, err, "nothing was changed; delete or shrink that data in the source")
	}
	m.warn(copied.Warnings)
	return importKeys(ctx, m.cmd, m.target, m.source, subtree.Export(state.View(), prefix))
}

// copyAll copies etcd, follows its changes until the user confirms the cutover, loads the copy into the target, and compares
// both stores.
func (m *etcdImport) copyAll(ctx context.Context) error {
	began := time.Now()
	// Without --now, this is a rehearsal that reveals problems while the source's clients are still running.
	copied, state, err := m.read(ctx)
	if err != nil {
		return err
	}
	m.cfg.Logf("Read %v in %.1fs.", copied, time.Since(began).Seconds())
	if m.cmd.Bool("dry-run") {
		return m.printDryRun(copied)
	}
	if !m.cmd.Bool("now") {
		if err := m.follow(ctx); err != nil {
			return err
		}
		began = time.Now()
		if copied, state, err = m.read(ctx); err != nil {
			return err
		}
	}
	if err := m.load(ctx, state); err != nil {
		return err
	}
	m.cfg.Logf("Loaded the copy into the target; comparing both stores.")
	stopProgress := showActivity(ctx, m.cmd, "Comparing")
	err = migrate.Verify(ctx, m.etcd, m.target, copied)
	stopProgress()
	if err != nil {
		if errors.Is(err, migrate.ErrDiffers) {
			err = codedError{error: err, code: exitCondition}
		}
		return commandError("import", "verification", err,
			"stop all clients of both stores, and run the import again with --yes")
	}
	return printTextOrJSON(m.cmd, m.result(copied), fmt.Sprintf(
		"Imported %v. Both stores are equal.\nThe cutover took %.1fs. Start the clients with the endpoints %s.\n%s",
		copied, time.Since(began).Seconds(), strings.Join(m.target.Endpoints(), ","), m.replacement.summary()))
}

// read reads etcd and builds the target's new state.
func (m *etcdImport) read(ctx context.Context) (*migrate.Copy, *kernel.State, error) {
	copied, err := m.readSource(ctx)
	if err != nil {
		return nil, nil, m.sourceError(err)
	}
	state, err := m.prepare(ctx, copied)
	return copied, state, err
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
		err := m.etcd.Follow(ctx)
		if err != nil && !wasFailing {
			m.cfg.Logf("Cannot read the source: %v; retrying.", err)
		} else if err == nil && wasFailing {
			m.cfg.Logf("The source is available again.")
		}
		wasFailing = err != nil
	}
}

func (m *etcdImport) sourceError(err error) error {
	return commandError("import", m.source, err,
		"nothing was changed; check the URL and the --from-* flags, or select one API with --v2 or --v3")
}

// wholeImport replaces all keys of a cluster.
type wholeImport struct {
	cmd         *cli.Command
	target      *client.Client
	source      string       // its name in errors
	confirmed   bool         // overwriting the target's keys has been confirmed
	warnings    []string     // those that were printed
	replacement *replacement // set by prepare
}

// readTarget returns the target's state.
func (m *wholeImport) readTarget(ctx context.Context) (*kernel.State, error) {
	stopProgress := showActivity(ctx, m.cmd, "Reading the current data")
	state, err := migrate.Download(ctx, m.target)
	stopProgress()
	if err != nil {
		return nil, requestError("import", m.target, err)
	}
	return state, nil
}

// countData counts what a whole import replaces.
func countData(state *kernel.State) (keys, leases int) {
	view := state.View()
	return view.Len() + view.V3.Keys.Len(), view.V3.Leases.Len()
}

// hasExpiringKeys reports whether a state has a lease or a v2 TTL.
func hasExpiringKeys(state *kernel.State) bool {
	view := state.View()
	found := view.V3.Leases.Len() > 0
	view.Descendants("/", func(n *tree.Node) bool {
		found = found || n.Deadline != 0
		return !found
	})
	return found
}

// confirm asks for confirmation once, at the latest when the target has data. A dry run only reports that data.
func (m *wholeImport) confirm(ctx context.Context, current *kernel.State) error {
	keys, leases := countData(current)
	v2, v3 := keySpaces(m.cmd)
	if view := current.View(); (!v2 && view.Len() > 0) || (!v3 && view.V3.Keys.Len() > 0) {
		err := codedError{error: errors.New("the import would also erase the keys of the other API"), code: exitCondition}
		return commandError("import", strings.Join(m.target.Endpoints(), ","), err,
			"nothing was changed; to keep them, select keys with --prefix or --match '**'")
	}
	// An empty cluster needs no confirmation in a script, and the cutover from a running etcd has its own.
	promptsIfEmpty := isInteractive(m.cmd) && sourceURL(m.cmd) == ""
	if (keys+leases == 0 && !promptsIfEmpty) || m.confirmed {
		return nil
	}
	m.confirmed = true
	if hasExpiringKeys(current) {
		m.warn([]string{leaseWarning})
	}
	effect := fmt.Sprintf("replace the %d keys and directories and the %d leases at %s",
		keys, leases, strings.Join(m.target.Endpoints(), ","))
	if m.cmd.Bool("dry-run") {
		cmdline.Note(m.cmd, "This would %s.", effect)
		return nil
	}
	return confirmImport(ctx, m.cmd, effect)
}

// prepare builds the target's new state, prints its effects, and asks for confirmation.
func (m *wholeImport) prepare(ctx context.Context, copied *migrate.Copy) (*kernel.State, error) {
	current, err := m.readTarget(ctx)
	if err != nil {
		return nil, err
	}
	state, warnings, err := copied.Prepare(current)
	if err != nil {
		return nil, commandError("import", m.source, err,
			`nothing was changed; reduce the data in the source, or raise an exceeded quota (see "holdfast quota get")`)
	}
	m.warn(warnings)
	if warnings, err = checkDiskSpace(ctx, m.cmd, m.target); err != nil {
		return nil, err
	}
	m.warn(warnings)

	keys, leases := countData(current)
	previous := m.replacement
	m.replacement = &replacement{
		cmd:      m.cmd,
		client:   m.target,
		current:  current.Credentials(),
		incoming: state.Credentials(),
		inUse:    keys+leases > 0,
	}
	if previous == nil || previous.summary() != m.replacement.summary() {
		m.replacement.announce()
	}
	if m.replacement.inUse && hasExpiringKeys(state) {
		m.warn([]string{leaseWarning})
	}
	return state, m.confirm(ctx, current)
}

// printDryRun prints the result of --dry-run.
func (m *wholeImport) printDryRun(copied *migrate.Copy) error {
	result := m.result(copied)
	result["dryRun"] = true
	return printTextOrJSON(m.cmd, result, fmt.Sprintf("Would import %v. Nothing was changed.\n", copied))
}

// warn prints the warnings that are new.
func (m *wholeImport) warn(warnings []string) {
	for _, w := range warnings {
		if !slices.Contains(m.warnings, w) {
			m.warnings = append(m.warnings, w)
			cmdline.Warn(m.cmd, "warning: %s", w)
		}
	}
}

// load saves the target's data, and replaces it with the result of prepare.
func (m *wholeImport) load(ctx context.Context, state *kernel.State) error {
	if err := m.replacement.saveCurrent(ctx); err != nil {
		return err
	}
	file, err := newOpener(ctx, m.cmd).TemporaryArchive(ctx, state, 0, time.Now())
	if err == nil {
		defer file.Close()
		err = m.replacement.upload(ctx, file)
	}
	if err != nil {
		return commandError("import", strings.Join(m.target.Endpoints(), ","), err,
			`check the cluster with "holdfast status", and run the import again`)
	}
	return nil
}

// result returns the JSON output.
func (m *wholeImport) result(copied *migrate.Copy) map[string]any {
	result := map[string]any{
		"v2Nodes":  len(copied.Nodes),
		"v3Keys":   len(copied.Keys),
		"leases":   len(copied.Leases),
		"warnings": append([]string{}, m.warnings...),
	}
	r := m.replacement
	if effects := r.effects(); len(effects) > 0 {
		result["effects"] = effects
	}
	if r.saved != "" {
		result["saved"] = r.saved
		result["undo"] = r.undo
	}
	return result
}
