package daemoncmd

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strconv"
	"time"

	"holdfast/cmd/holdfast/internal/bucket"
	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/backup/replay"
	"holdfast/node/backup/schedule"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v3"
)

// ParseQuota parses a size such as 1048576, 512MiB or 4GB, and checks that it is a valid quota or 0.
func ParseQuota(text string) (int64, error) {
	bytes, err := cmdline.ParseSize(text)
	if errors.Is(err, cmdline.ErrAmbiguous) {
		return 0, err
	}
	if err != nil || bytes > 0 && bytes < kernel.MinQuotaBytes || bytes > kernel.MaxQuotaBytes {
		return 0, fmt.Errorf("must be a size between %s and %s, or 0 for the default",
			humanize.IBytes(kernel.MinQuotaBytes), humanize.IBytes(kernel.MaxQuotaBytes))
	}
	return int64(bytes), nil
}

// QuotaAdvice is the suggestion to append to an error from [ParseQuota].
const QuotaAdvice = "use a value such as 2GiB or 1.5GiB, or a number of bytes"

// quota returns the value of --quota-backend-bytes. As in etcd, 0 selects the default, and a negative number the
// maximum.
func (p *optionParser) quota() int64 {
	text := p.optional(kernel.SettingQuota)
	if text == "" {
		return 0
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n < 0 {
		return kernel.MaxQuotaBytes
	}
	if bytes, err := cmdline.ParseSize(text); err == nil && bytes > kernel.MaxQuotaBytes {
		p.warnLowered(kernel.SettingQuota, humanize.IBytes(kernel.MaxQuotaBytes))
		return kernel.MaxQuotaBytes
	}
	bytes, err := ParseQuota(text)
	if err != nil {
		p.fail(kernel.SettingQuota, err.Error(), QuotaAdvice)
	}
	return bytes
}

// backupDirs returns the directories that are allowed as backup locations.
func (p *optionParser) backupDirs() (dirs []string) {
	const flag = "backup-dirs"
	for _, dir := range p.list(flag) {
		if !filepath.IsAbs(dir) {
			p.fail(flag, "not an absolute path", "use a path such as /srv/backup")
		}
		dirs = append(dirs, filepath.Clean(dir))
	}
	return dirs
}

// scheduleFlags returns the flags for scheduled snapshots.
func scheduleFlags(b flagBuilder) []cli.Flag {
	return []cli.Flag{
		b.text("snapshot-location", "",
			"`LOCATION` (directory or s3://bucket/path) where the leader saves scheduled snapshots and the log (default: disabled)"),
		b.text("snapshot-key-file", "",
			"`FILE` containing the keys that encrypt the backup in --snapshot-location; create one with \"holdfast keygen --snapshot\" (default: no encryption)"),
		b.text("snapshot-interval", "1h", "`INTERVAL` between scheduled snapshots"),
		b.text("snapshot-log-interval", "10s", "`INTERVAL` between uploads of the log to --snapshot-location; 0 saves only snapshots"),
		b.number("snapshot-retain", 24, "`NUMBER` of scheduled snapshots to keep, each for at least that many intervals; 0 keeps all"),
	}
}

// logInterval returns the value of --snapshot-log-interval.
func (p *optionParser) logInterval() time.Duration {
	const flag = "snapshot-log-interval"
	d, err := cmdline.ParseDuration(p.cmd.String(flag), 0)
	if err != nil || d != 0 && d < schedule.MinInterval {
		p.failNumber(flag, err, fmt.Sprintf("must be a duration of at least %v", schedule.MinInterval), "use a value such as 10s, or 0 to save only snapshots")
	}
	return d
}

// snapshotKeyFile returns the value of --snapshot-key-file, after checking the file.
func (p *optionParser) snapshotKeyFile() string {
	path := p.optional("snapshot-key-file")
	if path == "" {
		return ""
	}
	if _, err := replay.ReadKeys(path); err != nil && p.err == nil {
		// Omit the value, which may be a key.
		p.err = &program.UsageError{Text: fmt.Sprintf(
			`%s: --snapshot-key-file: %v; specify a readable copy of the backup's key file, or create the first one with "holdfast keygen --snapshot"`,
			program.CommandName(p.cmd), err)}
	}
	return path
}

// scheduleOptions parses the flags for scheduled snapshots. Location is empty if they are disabled.
func (p *optionParser) scheduleOptions(o *Options) schedule.Config {
	const flag = "snapshot-location"
	config := schedule.Config{
		Location:    p.optional(flag),
		Interval:    p.duration("snapshot-interval", schedule.MinInterval),
		LogInterval: p.logInterval(),
		Retain:      int(min(p.cmd.Uint64("snapshot-retain"), math.MaxInt32)),
	}
	o.SnapshotKeyFile = p.snapshotKeyFile()
	if config.Location == "" {
		for _, other := range []string{"snapshot-key-file", "snapshot-interval", "snapshot-log-interval", "snapshot-retain"} {
			turnsOff := other == "snapshot-log-interval" && config.LogInterval == 0
			if p.cmd.IsSet(other) && !turnsOff {
				p.fail(other, "--snapshot-location is missing", "specify a directory or s3://bucket/path")
			}
		}
		return config
	}
	location, err := bucket.ParseLocation(config.Location)
	if err == nil && location.Bucket == "" {
		config.Dir, err = filepath.Abs(location.Path)
	}
	if err != nil && p.err == nil {
		// Omit the value, which may contain credentials.
		p.err = &program.UsageError{Text: fmt.Sprintf("%s: --%s: %v", program.CommandName(p.cmd), flag, err)}
	}
	if o.Mode == node.ModeClient {
		p.fail(flag, "a client agent does not store data", "set this flag on the members")
	}
	return config
}
