package program

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v3"
)

// Int is a flag for a whole number from least to most.
func Int(name string, value, least, most int, usage string) cli.Flag {
	return &cli.IntFlag{
		Name: name, Value: value, Usage: usage, Local: true,
		Validator: func(n int) error { return InBounds(n, least, most) },
	}
}

// Duration is a flag for a time from least to most.
func Duration(name string, value, least, most time.Duration, usage string) cli.Flag {
	return &cli.DurationFlag{
		Name: name, Value: value, Usage: usage, Local: true,
		Validator: func(d time.Duration) error { return InBounds(d, least, most) },
	}
}

// Text is a flag for a text.
func Text(name, value, usage string) cli.Flag {
	return &cli.StringFlag{Name: name, Value: value, Usage: usage, Local: true}
}

// Names is a flag for some of the names, separated by commas. Without a value it stands for all of them.
func Names(name string, names []string, usage string) cli.Flag {
	return &cli.StringFlag{
		Name: name, Value: strings.Join(names, ","), Usage: usage, Local: true,
		Validator: func(text string) error {
			for _, given := range strings.Split(text, ",") {
				if !slices.Contains(names, given) {
					return fmt.Errorf("%q is not one of %s", given, strings.Join(names, ", "))
				}
			}
			return nil
		},
	}
}

// InBounds returns an error for a value that is not from least to most.
func InBounds[T int | float64 | time.Duration](n, least, most T) error {
	if !(n >= least && n <= most) {
		return fmt.Errorf("must be between %v and %v", least, most)
	}
	return nil
}
