package limits

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// Limit is a constant with which a package of the store compares something.
type Limit struct {
	// Package is the folder of the package, without the name of the module. Const is the constant
	// as it is written there: "maxInflight", or "kernel.MaxValueBytes".
	Package, Const string
	// Compared lists expressions "function: expression" that have its value in comparisons.
	Compared []string
	// Type is the type of the values that are compared with it; empty: int. OtherTypes lists functions
	// in which it has another one: "function: type".
	Type       string
	OtherTypes []string
	// Low and High are the least and the greatest value that a run draws; both 0: it keeps its value.
	Low, High int64
	// Large says that only runs with the longest values draw it, which draw no other.
	Large bool
	// Unreached says why no run has to reach it; empty: sweeps must.
	Unreached string
}

// Name identifies a limit: "node/replica.maxInflight".
func (l *Limit) Name() string { return l.Package + "." + l.Const }

// Probe is the name of the probe that says that a member has reached it.
func (l *Limit) Probe() string { return "limit " + l.Name() }

// Drawn reports whether runs draw a value for it.
func (l *Limit) Drawn() bool { return l.High != 0 }

// Value is a limit with the value that a run has drawn.
type Value struct {
	Limit string `json:"limit"` // see Limit.Name
	Value int64  `json:"value"`
}

// Variable is the environment variable with the values of a process, see Encode.
const Variable = "HOLDFAST_LIMITS"

// Encode writes values for Variable: "node/replica.maxInflight=1,...".
func Encode(values []Value) string {
	parts := make([]string, len(values))
	for i, v := range values {
		parts[i] = fmt.Sprintf("%s=%d", v.Limit, v.Value)
	}
	return strings.Join(parts, ",")
}

// ByName returns the position in All of the limit with a name, or -1.
func ByName(name string) int {
	return slices.IndexFunc(all, func(l Limit) bool { return l.Name() == name })
}

// values has what this process uses instead of the constants, by position in All; 0: the constant.
var values = decode(os.Getenv(Variable))

func decode(text string) []int64 {
	list := make([]int64, len(all))
	for one := range strings.SplitSeq(text, ",") {
		name, number, _ := strings.Cut(one, "=")
		if i := ByName(name); i >= 0 {
			list[i], _ = strconv.ParseInt(number, 10, 64) // 0, the constant, if it is not a number
		}
	}
	return list
}

// reached has the limits that were reported already.
var reached = make([]bool, len(all))

func reach(limit int) {
	if !reached[limit] {
		reached[limit] = true
		report(all[limit].Probe())
	}
}

// Number is a type of a limit.
type Number interface {
	~int | ~int64 | ~uint64 | ~uint32
}

// Of returns the drawn value of a limit by its position in All, or the constant.
func Of[T Number](limit int, constant T) T {
	if v := values[limit]; v != 0 {
		return T(v)
	}
	return constant
}

// Over returns exceeded, which is true if something is over a limit, or at it.
func Over(limit int, exceeded bool) bool {
	if exceeded {
		reach(limit)
	}
	return exceeded
}

// Under returns within, which is false if something is over a limit, or at it.
func Under(limit int, within bool) bool {
	if !within {
		reach(limit)
	}
	return within
}

// Cut returns v, the result of min or max, which has reached the limit if they are equal.
func Cut[T Number](limit int, v, value T) T {
	if v == value {
		reach(limit)
	}
	return v
}
