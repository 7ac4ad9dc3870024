package cmdline

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v3"
)

// These flag types accept the formats that scripts and templates produce. Config must be set to a parser. The library's
// own types parse 010 as octal, reject a trailing comma, and print raw strconv errors.
type (
	NumberFlag   = ParsedFlag[uint64]
	durationFlag = ParsedFlag[time.Duration]
	ListFlag     = ParsedFlag[[]string] // may be repeated

	ParsedFlag[T any] = cli.FlagBase[T, parser[T], *parsedValue[T]]
)

// parser parses one occurrence of a flag, given the flag's previous value.
type parser[T any] func(text string, before T) (T, error)

// parsedValue implements cli.Value and cli.ValueCreator for a parser.
type parsedValue[T any] struct {
	value *T
	parse parser[T]
}

// Create implements cli.ValueCreator.
func (*parsedValue[T]) Create(initial T, to *T, parse parser[T]) cli.Value {
	*to = initial
	return &parsedValue[T]{value: to, parse: parse}
}

// ToString implements cli.ValueCreator.
func (*parsedValue[T]) ToString(value T) string { return FormatValue(value) }

// Set implements cli.Value.
func (v *parsedValue[T]) Set(text string) (err error) {
	*v.value, err = v.parse(strings.TrimSpace(text), *v.value)
	if errors.Is(err, ErrAmbiguous) {
		return fmt.Errorf("%w; %s", err, AmbiguousAdvice)
	}
	return err
}

// Get implements cli.Value.
func (v *parsedValue[T]) Get() any { return *v.value }

// String implements cli.Value.
func (v *parsedValue[T]) String() string { return FormatValue(*v.value) }

// IsBoolFlag reports whether the flag can be used without a value.
func (v *parsedValue[T]) IsBoolFlag() bool {
	_, ok := v.Get().(bool)
	return ok
}

// FormatValue formats a flag value as it would appear on the command line.
func FormatValue(value any) string {
	if list, ok := value.([]string); ok {
		return strings.Join(list, ",")
	}
	return fmt.Sprint(value)
}

// ParseBool parses a boolean. It also accepts YAML 1.1 values such as "yes" and "off".
func ParseBool(text string, _ bool) (bool, error) {
	switch strings.ToLower(text) {
	case "true", "t", "1", "yes", "y", "on":
		return true, nil
	case "false", "f", "0", "no", "n", "off":
		return false, nil
	}
	return false, errors.New("not a boolean: use true or false")
}

// ErrAmbiguous indicates a number whose value depends on the writer's language. The error that wraps it names the cause.
var ErrAmbiguous = errors.New("the number is ambiguous")

// AmbiguousAdvice is the suggestion to append to [ErrAmbiguous].
const AmbiguousAdvice = "write fractions with a period, as in 1.5, and large numbers without separators, as in 1500"

var (
	numberWithComma = regexp.MustCompile(`^([-+.\d][\w.]*)?,`)
	// periodGroups matches 1.500 and 1.000.000, with or without a unit, but neither 0.500 nor 1.048e+06.
	periodGroups = regexp.MustCompile(`^\+?[1-9]\d{0,2}(\.\d{3})+\s*[A-Za-z]*$`)
)

// CheckSeparators returns an error that wraps [ErrAmbiguous] if text is a number, with or without a unit, that has a comma, or
// a period that could separate thousands.
func CheckSeparators(text string) error {
	const format = "%w, because %s can be a decimal mark or a thousands separator"
	switch {
	case numberWithComma.MatchString(text):
		return fmt.Errorf(format, ErrAmbiguous, "a comma")
	case periodGroups.MatchString(text):
		return fmt.Errorf(format, ErrAmbiguous, "a period before three digits")
	}
	return nil
}

// ParseNumber parses a decimal number. It also accepts 1e+06, which is how Helm prints large numbers.
func ParseNumber(text string, _ uint64) (uint64, error) {
	if n, err := strconv.ParseUint(text, 10, 64); err == nil {
		return n, nil
	}
	if err := CheckSeparators(text); err != nil {
		return 0, err
	}

	const maxExactInteger = 1 << 53 // a float64 rounds larger integers
	f, err := strconv.ParseFloat(text, 64)
	switch {
	case err != nil || f != math.Trunc(f):
		return 0, errors.New("not a whole number")
	case f < 0:
		return 0, errors.New("must not be negative")
	case f > maxExactInteger:
		return 0, errors.New("too large")
	}
	return uint64(f), nil
}

// ParseSize parses a size such as 1048576, 512MiB or 1.5GB.
func ParseSize(text string) (uint64, error) {
	text = strings.TrimSpace(text)
	if err := CheckSeparators(text); err != nil { // humanize.ParseBytes drops commas
		return 0, err
	}
	if _, err := strconv.ParseFloat(text, 64); err == nil { // it also rounds a number of bytes down
		return ParseNumber(text, 0)
	}
	return humanize.ParseBytes(text)
}

var leadingDays = regexp.MustCompile(`^([\d.]+)d(\d.*)?$`)

// ParseDuration parses a duration such as 90s, 1h30m or 7d. A bare number is a multiple of unit, or an error if unit is
// 0.
func ParseDuration(text string, unit time.Duration) (time.Duration, error) {
	text = strings.TrimSpace(text)
	if strings.HasPrefix(text, "-") {
		return 0, errors.New("must not be negative")
	}
	if d, err := time.ParseDuration(text); err == nil { // programs print 1.234s, and etcd accepts it
		return d, nil
	}
	if err := CheckSeparators(text); err != nil {
		return 0, err
	}

	// time.ParseDuration supports neither days nor bare numbers, so split the text into a count of units and a rest.
	number, rest := text, ""
	if match := leadingDays.FindStringSubmatch(text); match != nil {
		number = match[1]
		rest = match[2]
		unit = 24 * time.Hour
	}
	count, err := strconv.ParseFloat(number, 64)
	if err != nil || unit == 0 { // fall back to time.ParseDuration
		count, rest = 0, text
	}
	var restDuration time.Duration
	if rest != "" || text == "" {
		restDuration, err = time.ParseDuration(rest)
	}

	whole, fraction := math.Modf(count)
	switch {
	case err != nil || math.IsNaN(count):
		return 0, errors.New("must be a duration such as 500ms, 10s, 1h30m or 7d")
	case count*float64(unit)+float64(restDuration) >= math.MaxInt64:
		return 0, errors.New("too large")
	default:
		return time.Duration(whole)*unit + time.Duration(math.Round(fraction*float64(unit))) + restDuration, nil
	}
}

// durationIn returns a parser for a durationFlag. See [ParseDuration].
func durationIn(unit time.Duration) parser[time.Duration] {
	return func(text string, _ time.Duration) (time.Duration, error) { return ParseDuration(text, unit) }
}

// CountOf returns a parser for a [NumberFlag] whose value is a multiple of unit. The parser also accepts a duration.
func CountOf(unit time.Duration) parser[uint64] {
	return func(text string, _ uint64) (uint64, error) {
		d, err := ParseDuration(text, unit)
		if err == nil && d%unit != 0 {
			err = fmt.Errorf("must be a multiple of %v", unit)
		}
		return uint64(d / unit), err
	}
}

// ParseList is the parser for a [ListFlag]. It appends to the previous value.
func ParseList(text string, before []string) ([]string, error) {
	if len(SplitList(text)) == 0 {
		return nil, errors.New("the list is empty")
	}
	return SplitList(FormatValue(before) + "," + text), nil
}

// SplitList splits a comma-separated list. It drops the spaces around entries, empty entries, and duplicates.
func SplitList(text string) (list []string) {
	for entry := range strings.SplitSeq(text, ",") {
		entry = strings.TrimSpace(entry)
		if entry != "" && !slices.Contains(list, entry) {
			list = append(list, entry)
		}
	}
	return list
}
