package main

import (
	"fmt"

	"holdfast/sim"

	"github.com/urfave/cli/v3"
)

// beforeFlags returns the flags of commands that can play runs of mixed versions.
func beforeFlags() []cli.Flag {
	return []cli.Flag{&cli.StringFlag{Name: "before", Usage: "guest module `FILE` of an earlier version; members start on it and are upgraded during the run (default: no upgrades)"}}
}

// readBefore reads the module of an earlier version; nil if there is no name.
func readBefore(name string) ([]byte, error) {
	if name == "" {
		return nil, nil
	}
	module, err := readModule(name)
	if err != nil {
		return nil, fmt.Errorf("before: %w", err)
	}
	return module, nil
}

// hashes returns the module hashes of a scenario as the last lines of runs have them.
func (s scenario) hashes() (string, error) {
	module, err := readModule(s.module)
	if err != nil {
		return "", err
	}
	before, err := readBefore(s.before)
	if err != nil {
		return "", err
	}
	if before == nil {
		return sim.ModuleHash(module), nil
	}
	return sim.ModuleHash(module) + " before=" + sim.ModuleHash(before), nil
}

// sameBefore returns an error if a log of mixed versions is played without the module of the
// earlier version, or with another one although that was not requested.
func sameBefore(c *cli.Command, d *sim.Decisions, before []byte) error {
	switch {
	case !d.Mixed():
		return nil
	case before == nil:
		return usagef("before: the log includes members of an earlier version (module %s); specify that module with --before", orUnknown(d.Before))
	}
	if hash := sim.ModuleHash(before); hash != d.Before && !c.Bool("other-module") {
		return usagef("before: %s has hash %s, but the log was recorded with %s; specify the matching module, or use --other-module to replay anyway",
			c.String("before"), hash, orUnknown(d.Before))
	}
	return nil
}
