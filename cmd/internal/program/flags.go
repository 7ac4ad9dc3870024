package program

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v3"
)

// Int returns an integer flag whose value must be between minimum and maximum, inclusive.
func Int(name string, value, minimum, maximum int, usage string) cli.Flag {
	return &cli.IntFlag{
		Name: name, Value: value, Usage: usage, Local: true,
		Validator: func(n int) error { return InBounds(n, minimum, maximum) },
	}
}

// Duration returns a duration flag whose value must be between minimum and maximum, inclusive.
func Duration(name string, value, minimum, maximum time.Duration, usage string) cli.Flag {
	return &cli.DurationFlag{
		Name: name, Value: value, Usage: usage, Local: true,
		Validator: func(d time.Duration) error { return InBounds(d, minimum, maximum) },
	}
}

// Text returns a string flag that is not inherited by subcommands.
func Text(name, value, usage string) cli.Flag {
	return &cli.StringFlag{Name: name, Value: value, Usage: usage, Local: true}
}

// Names returns a flag that accepts a comma-separated subset of names. The default is all names.
func Names(name string, names []string, usage string) cli.Flag {
	return &cli.StringFlag{
		Name: name, Value: strings.Join(names, ","), Usage: usage, Local: true,
		Validator: func(text string) error {
			for given := range strings.SplitSeq(text, ",") {
				if !slices.Contains(names, given) {
					return fmt.Errorf("%q is not one of %s", given, strings.Join(names, ", "))
				}
			}
			return nil
		},
	}
}

// InBounds returns an error unless n is between minimum and maximum, inclusive.
func InBounds[T int | float64 | time.Duration](n, minimum, maximum T) error {
	if !(n >= minimum && n <= maximum) { // negated so that NaN is rejected
		return fmt.Errorf("must be between %v and %v", minimum, maximum)
	}
	return nil
}
