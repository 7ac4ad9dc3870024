package limits

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// Limit describes a constant of the store that runs vary.
type Limit struct {
	// Package is the package's directory, relative to the module root. Const is the constant as written in that
	// package, such as "maxInflight" or "tree.MaxValueBytes".
	Package, Const string
	// Compared lists other expressions that hold the constant's value, in the form "function: expression".
	// ComparedIn is their package; the default is Package.
	Compared   []string
	ComparedIn string
	// Type is the type of the compared values; the default is int. OtherTypes lists exceptions, in the form "function:
	// type".
	Type       string
	OtherTypes []string
	// Low and High bound the value that a run may choose. Low is at least 1.
	Low, High int64
	// Large restricts the limit to runs with maximum-size values. In such runs, only Large limits are randomized.
	Large bool
	// Unreached explains why a sweep is not expected to reach the limit. If it is empty, the limit is listed in
	// sim.LimitProbes.
	Unreached string
}

// Name returns the qualified name of the limit, such as "node/internal/replica.maxInflight".
func (l *Limit) Name() string { return l.Package + "." + l.Const }

// Probe returns the name of the probe that fires when a member reaches the limit.
func (l *Limit) Probe() string { return "limit " + l.Name() }

// Value is the value that a run has chosen for a limit.
type Value struct {
	Limit string `json:"limit"` // see Limit.Name
	Value int64  `json:"value"`
}

// Variable is the environment variable that holds a process's limits; see [Encode].
const Variable = "HOLDFAST_LIMITS"

// Encode formats values for [Variable], as in "node/internal/replica.maxInflight=1,...".
func Encode(values []Value) string {
	parts := make([]string, len(values))
	for i, v := range values {
		parts[i] = fmt.Sprintf("%s=%d", v.Limit, v.Value)
	}
	return strings.Join(parts, ",")
}

// ByName returns the index in All of the named limit, or -1.
func ByName(name string) int {
	return slices.IndexFunc(all, func(l Limit) bool { return l.Name() == name })
}

// values holds this process's overrides, indexed like All. Zero means no override.
var values = decode(os.Getenv(Variable))

func decode(text string) []int64 {
	list := make([]int64, len(all))
	for one := range strings.SplitSeq(text, ",") {
		name, number, _ := strings.Cut(one, "=")
		if i := ByName(name); i >= 0 {
			list[i], _ = strconv.ParseInt(number, 10, 64) // an invalid number yields 0, which means no override
		}
	}
	return list
}

// reached records which limits have been reported.
var reached = make([]bool, len(all))

func reach(limit int) {
	if !reached[limit] {
		reached[limit] = true
		report(all[limit].Probe())
	}
}

// Number is the set of types that a limit can have.
type Number interface {
	~int | ~int64 | ~uint64 | ~uint32
}

// Of returns the override for the limit at the given index in All, or constant if there is none.
func Of[T Number](limit int, constant T) T {
	if v := values[limit]; v != 0 {
		return T(v)
	}
	return constant
}

// Over wraps a comparison that is true at the limit. It returns exceeded, and reports the limit's probe if exceeded is
// true.
func Over(limit int, exceeded bool) bool {
	if exceeded {
		reach(limit)
	}
	return exceeded
}

// Under wraps a comparison that is false at the limit. It returns within, and reports the limit's probe if within is
// false.
func Under(limit int, within bool) bool {
	if !within {
		reach(limit)
	}
	return within
}

// Cut returns v, the result of a min or max call. If v equals value, Cut records that the limit was reached.
func Cut[T Number](limit int, v, value T) T {
	if v == value {
		reach(limit)
	}
	return v
}
