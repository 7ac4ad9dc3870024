package main

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/program"
	"holdfast/jepsen/load"
)

const (
	maxPIDs        = 64 // of one target
	maxExpect      = 1000
	standardOutput = "-"
	modePoll       = "poll"
	modeStream     = "stream"
)

// options are the checked flags of bench.
type options struct {
	load.Options
	floor              load.Floor
	jsonFile, htmlFile string // empty: none
}

func loadFlags() []cli.Flag {
	o := load.Defaults()
	list := func(name, usage string) cli.Flag {
		return &cli.StringSliceFlag{Name: name, Usage: usage, Local: true}
	}
	return []cli.Flag{
		program.Text("target", "http://127.0.0.1:2379", "`[NAME=]URL[,URL...]` of the store to measure"),
		list("against", "`[NAME=]URL[,URL...]` of a store to compare with; may be repeated"),
		list("pid", "local processes of a store, as `NAME=PID[,PID...]`; may be repeated"),
		program.Text("workload", string(o.Workloads[0]), "comma-separated `WORKLOADS`, measured in order"),
		program.Text("connections", strconv.Itoa(o.Connections[0]), "comma-separated `COUNTS` of client connections, measured in order"),
		program.Int("slices", o.Slices, 1, load.MaxSlices, "`COUNT` of time slices per store"),
		program.Duration("slice", o.Slice, load.MinSlice, load.MaxSlice, "`DURATION` of each time slice"),
		program.Duration("warmup", o.Warmup, 0, load.MaxSlice, "`DURATION` of the warm-up before the first slice"),
		program.Int("rate", 0, 0, load.MaxRate, "total `NUMBER` of requests per second across all clients; 0 means unlimited"),
		program.Duration("timeout", o.Timeout, time.Millisecond, load.MaxSlice, "`DURATION` to wait for a response"),
		program.Int("value-bytes", o.ValueBytes, 0, load.MaxValueBytes, "size of each value in `BYTES`"),
		program.Int("keys", o.Keys, 1, load.MaxKeys, "`COUNT` of keys"),
		program.Text("keep", "", "keep the keys in directory `NAME`, and reuse keys from an earlier run"),
		program.Int("read-percent", o.ReadPercent, 0, 100, "`PERCENT` of operations that are reads in the mixed workload"),
		program.Int("hot-keys", o.HotKeys, 1, load.MaxKeys, "`COUNT` of contended keys in the cas workload"),
		program.Int("watchers", o.Watchers, 1, load.MaxWatchers, "`COUNT` of watchers in the watch workload"),
		program.Text("watch-mode", modePoll, "watch `MODE`: poll or stream"),
		program.Int("ttl-seconds", o.TTLSeconds, 1, load.MaxTTLSeconds, "TTL of the keys in the ttl workload, in `SECONDS`"),
		ratioFlag("expect", "fail if the median ratio to an --against store is below `RATIO`"),
		ratioFlag("expect-cpu", "fail if the median ratio of operations per second of server CPU time is below `RATIO`"),
		program.Text("json", "", "write all results as JSON to `FILE`, or - for standard output"),
		program.Text("html", "", "write an HTML page with the latency curves to `FILE`"),
		program.Text("cert-file", "", "PEM `FILE` with the client certificate, for servers that require one"),
		program.Text("key-file", "", "PEM `FILE` with the client's private key"),
		program.Text("ca-file", "", "PEM `FILE` with the CA certificates used to verify servers (default: the system's CAs)"),
	}
}

func ratioFlag(name, usage string) cli.Flag {
	return &cli.FloatFlag{
		Name: name, Usage: usage, Local: true, HideDefault: true,
		Validator: func(r float64) error {
			if !(r > 0) {
				return errors.New("must be greater than 0")
			}
			return program.InBounds(r, 0, maxExpect)
		},
	}
}

// parseOptions returns the options. It makes the checks that involve more than one flag.
func parseOptions(cmd *cli.Command) (options, error) {
	o := options{
		Options: load.Options{
			Rate: cmd.Int("rate"), Slices: cmd.Int("slices"), Slice: cmd.Duration("slice"), Warmup: cmd.Duration("warmup"), Timeout: cmd.Duration("timeout"),
			ValueBytes: cmd.Int("value-bytes"), Keys: cmd.Int("keys"), HotKeys: cmd.Int("hot-keys"),
			Watchers: cmd.Int("watchers"), TTLSeconds: cmd.Int("ttl-seconds"), ReadPercent: cmd.Int("read-percent"),
		},
		floor:    load.Floor{PerSecond: cmd.Float("expect"), PerCPU: cmd.Float("expect-cpu")},
		jsonFile: cmd.String("json"), htmlFile: cmd.String("html"),
	}
	for _, parse := range []func(cmd *cli.Command, o *options) error{
		parseTargets, parsePIDs, parseWorkloads, parseConnections, parseWatchMode, parseKeep, checkHotKeys, checkExpect, checkUsed,
	} {
		if err := parse(cmd, &o); err != nil {
			return o, program.Usage(cmd, "%v", err)
		}
	}
	return o, nil
}

func parseTargets(cmd *cli.Command, o *options) error {
	given := append([]string{cmd.String("target")}, cmd.StringSlice("against")...)
	if len(given) > load.MaxTargets {
		return fmt.Errorf("--against: too many stores (%d); the maximum is %d", len(given), load.MaxTargets)
	}
	for i, text := range given {
		flag := "--against"
		if i == 0 {
			flag = "--target"
		}
		target, err := parseTarget(cmd, text)
		if err != nil {
			return fmt.Errorf("%s: %w", flag, err)
		}
		if slices.ContainsFunc(o.Targets, func(t load.Target) bool { return t.Name == target.Name }) {
			return fmt.Errorf("%s: two stores are named %q; give each a unique name with NAME=URL", flag, target.Name)
		}
		o.Targets = append(o.Targets, target)
	}
	return nil
}

// parseTarget parses [NAME=]URL[,URL...]. The default name is the first address. The first URL may have the name and
// the password of a user.
func parseTarget(cmd *cli.Command, text string) (load.Target, error) {
	name, urls, named := strings.Cut(text, "=")
	if !named {
		urls = text
	}
	urls, authorization := cutUser(urls)
	addresses, secured, err := parseAddresses(urls)
	if err != nil {
		return load.Target{}, err
	}
	target := load.Target{Addresses: addresses, Authorization: authorization}
	if secured {
		if target.TLS, err = program.ClientTLS(cmd); err != nil {
			return load.Target{}, err
		}
	}
	if !named {
		name = addresses[0]
	}
	if !plainName(name) {
		return load.Target{}, fmt.Errorf("%q is not a valid name: use up to %d letters, digits, \".\", \":\", \"-\", \"_\"", name, maxNameBytes)
	}
	target.Name = name
	return target, nil
}

const maxNameBytes = 64

func plainName(name string) bool {
	return name != "" && len(name) <= maxNameBytes && !strings.ContainsFunc(name, func(r rune) bool {
		return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune(".:-_[]", r))
	})
}

// cutUser removes the name and the password of a user, and returns the header that proves them.
func cutUser(urls string) (rest, authorization string) {
	scheme, after, _ := strings.Cut(urls, "://")
	user, host, ok := strings.Cut(after, "@")
	if !ok {
		return urls, ""
	}
	return scheme + "://" + host, "Basic " + base64.StdEncoding.EncodeToString([]byte(user))
}

// parseAddresses parses comma-separated URLs, and returns them as host:port. secured reports that they begin with
// https://.
func parseAddresses(urls string) (addresses []string, secured bool, err error) {
	for i, text := range strings.Split(urls, ",") {
		if !strings.Contains(text, "://") {
			text = "http://" + text
		}
		u, err := url.Parse(text)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Port() == "" || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
			return nil, false, fmt.Errorf("%q is not a valid store address; use the form http://HOST:PORT", text)
		}
		if i > 0 && secured != (u.Scheme == "https") {
			return nil, false, fmt.Errorf("%s: the scheme differs from the store's other addresses; use the same scheme for all of them", text)
		}
		secured = u.Scheme == "https"
		addresses = append(addresses, u.Host)
	}
	return addresses, secured, nil
}

func parsePIDs(cmd *cli.Command, o *options) error {
	for _, text := range cmd.StringSlice("pid") {
		name, list, ok := strings.Cut(text, "=")
		at := slices.IndexFunc(o.Targets, func(t load.Target) bool { return t.Name == name })
		if !ok || at < 0 {
			return fmt.Errorf("--pid: %q does not start with a store name followed by \"=\"; set the name with --target NAME=URL", text)
		}
		for _, number := range strings.Split(list, ",") {
			pid, err := strconv.Atoi(number)
			if err != nil || pid <= 0 {
				return fmt.Errorf("--pid: %q is not a process ID", number)
			}
			o.Targets[at].PIDs = append(o.Targets[at].PIDs, pid)
		}
		if len(o.Targets[at].PIDs) > maxPIDs {
			return fmt.Errorf("--pid: more than %d processes for %q", maxPIDs, name)
		}
	}
	return nil
}

func parseWorkloads(cmd *cli.Command, o *options) error {
	for _, name := range strings.Split(cmd.String("workload"), ",") {
		w, err := load.ParseWorkload(name)
		if err != nil {
			return fmt.Errorf("--workload: %w", err)
		}
		if slices.Contains(o.Workloads, w) {
			return fmt.Errorf("--workload: %q is listed twice", name)
		}
		o.Workloads = append(o.Workloads, w)
	}
	return nil
}

func parseConnections(cmd *cli.Command, o *options) error {
	for _, text := range strings.Split(cmd.String("connections"), ",") {
		n, err := strconv.Atoi(text)
		if err != nil {
			return fmt.Errorf("--connections: %q is not an integer", text)
		}
		if err := program.InBounds(n, 1, load.MaxConnections); err != nil {
			return fmt.Errorf("--connections: %d %w", n, err)
		}
		if slices.Contains(o.Connections, n) {
			return fmt.Errorf("--connections: %d is listed twice", n)
		}
		o.Connections = append(o.Connections, n)
	}
	return nil
}

func parseWatchMode(cmd *cli.Command, o *options) error {
	switch mode := cmd.String("watch-mode"); mode {
	case modePoll, modeStream:
		o.Stream = mode == modeStream
		return nil
	default:
		return fmt.Errorf("--watch-mode: unknown mode %q: use %s or %s", mode, modePoll, modeStream)
	}
}

func parseKeep(cmd *cli.Command, o *options) error {
	o.Keep = cmd.String("keep")
	// The name goes into requests as it is.
	if cmd.IsSet("keep") && (!plainName(o.Keep) || strings.Trim(o.Keep, ".") == "" || strings.ContainsAny(o.Keep, "[]")) {
		return fmt.Errorf("--keep: %q is not a valid name: use up to %d letters, digits, \".\", \":\", \"-\", \"_\"", o.Keep, maxNameBytes)
	}
	return nil
}

func checkHotKeys(_ *cli.Command, o *options) error {
	if o.HotKeys > o.Keys {
		return fmt.Errorf("--hot-keys: %d exceeds --keys (%d)", o.HotKeys, o.Keys)
	}
	return nil
}

// checkUsed returns an error for flags of workloads that do not run.
func checkUsed(cmd *cli.Command, o *options) error {
	if at := slices.IndexFunc(o.Workloads, func(w load.Workload) bool { return !w.Paced() }); o.Rate > 0 && at >= 0 {
		return fmt.Errorf("--rate: the %s workload does not support a fixed rate; omit the flag or the workload", o.Workloads[at])
	}
	if o.Rate > 0 && float64(o.Rate)*o.Slice.Seconds() < 1 {
		return fmt.Errorf("--rate: at %d requests per second, a slice of %v contains no requests; use longer slices", o.Rate, o.Slice)
	}
	for _, of := range []struct {
		flag     string
		workload load.Workload
	}{
		{"read-percent", load.Mixed}, {"hot-keys", load.CAS}, {"watchers", load.Watch}, {"watch-mode", load.Watch}, {"ttl-seconds", load.TTL},
	} {
		if cmd.IsSet(of.flag) && !slices.Contains(o.Workloads, of.workload) {
			return fmt.Errorf("--%s requires --workload %s; add the workload or omit the flag", of.flag, of.workload)
		}
	}
	return nil
}

// checkExpect returns an error if --expect or --expect-cpu has nothing to compare.
func checkExpect(_ *cli.Command, o *options) error {
	if o.floor != (load.Floor{}) && len(o.Targets) < 2 {
		return errors.New("--expect: there is no store to compare with; specify one with --against")
	}
	for _, t := range o.Targets {
		if o.floor.PerCPU > 0 && len(t.PIDs) == 0 {
			return fmt.Errorf("--expect-cpu: no process was given for %q; specify one with --pid %s=PID", t.Name, t.Name)
		}
	}
	return nil
}
