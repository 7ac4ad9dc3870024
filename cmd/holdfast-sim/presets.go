package main

import (
	"fmt"
	"strings"

	"holdfast/sim/sweep"

	"github.com/urfave/cli/v3"
)

// preset is a predefined sweep. It provides values for flags that are not set on the command line.
type preset struct {
	name, usage string
	flags       map[string]string
}

var presets = []preset{
	{
		name:  "quick",
		usage: "36 seeds with the default duration",
		flags: map[string]string{"seeds": "36"},
	},
	{
		name:  "long",
		usage: "2,000 seeds with a duration of one minute, which must reach every probe",
		flags: map[string]string{
			"seeds": "2000", "duration": "1m", "every-probe": "true",
		},
	},
	{name: "day", usage: "two seeds of one virtual day each, with infrequent faults", flags: map[string]string{
		"from": "0xda9", "seeds": "2", "duration": "24h", "ops": "1", "pace": "6m", "wall": "4h",
	}},
	{
		name:  "mixed",
		usage: "20 seeds that upgrade members from an earlier version, built by .ci/guest-before",
		flags: map[string]string{
			"seeds": "20", "duration": "20s", "before": "bin/guest-before.wasm",
		},
	},
}

func presetFlag() cli.Flag {
	var names []string
	for _, p := range presets {
		names = append(names, p.name+": "+p.usage)
	}
	return &cli.StringFlag{
		Name:  "preset",
		Usage: "`NAME` of a predefined sweep, whose settings other flags can override; " + strings.Join(names, "; "),
	}
}

// applyPreset sets the flags of the preset selected by --preset, if any.
func applyPreset(c *cli.Command) error {
	name := c.String("preset")
	if name == "" {
		return nil
	}
	var known []string
	for _, p := range presets {
		known = append(known, p.name)
		if p.name != name {
			continue
		}
		for flag, value := range p.flags {
			if c.IsSet(flag) {
				continue
			}
			if err := c.Set(flag, value); err != nil {
				return fmt.Errorf("preset %s: %s: %w", name, flag, err)
			}
		}
		return nil
	}
	return sweep.Usagef("preset: unknown value %q; valid values: %s", name, strings.Join(known, " "))
}
