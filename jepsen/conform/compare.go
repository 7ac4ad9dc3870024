package conform

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

var (
	// equalHeaders lists headers that must have the same value on both servers.
	equalHeaders = []string{
		"Content-Type", "Location", "Access-Control-Allow-Origin", "Access-Control-Allow-Methods",
		"Access-Control-Allow-Headers",
	}
	// presentHeaders lists headers that must exist on both servers or on neither.
	presentHeaders = []string{"X-Raft-Index", "X-Raft-Term", "X-Etcd-Cluster-Id"}
)

// difference describes how two responses to a call differ. It returns "" if they match.
func difference(c *Call, a, b *response, firstA, firstB uint64) string {
	switch {
	case a.err != nil || b.err != nil:
		return unequal("error", errorText(a), errorText(b))
	case c.Watch == HistoryWatch && hiddenReplay(c, a.body):
		return ""
	case a.status != b.status:
		return unequal("status", fmt.Sprintf("%d %.200s", a.status, a.body), fmt.Sprintf("%d %.200s", b.status, b.body))
	case c.Watch == HistoryWatch && a.ended != b.ended:
		return unequal("an event arrived in time", a.ended, b.ended)
	}
	if d := headerDifference(a, b, firstA, firstB); d != "" {
		return d
	}
	if a.status >= 300 && a.status < 400 {
		return "" // the body of a redirect is not part of the API
	}
	bodyA, bodyB := a.body, b.body
	if c.Watch == LiveWatch {
		bodyA = withoutRepeats(bodyA)
		bodyB = withoutRepeats(bodyB)
		if removedAboveOnly(bodyA, bodyB) {
			return ""
		}
	}
	textA, timesA := normalize(bodyA, firstA, ordered(c))
	textB, timesB := normalize(bodyB, firstB, ordered(c))
	if textA != textB {
		return unequal("body", string(a.body), string(b.body)) + "\n  normalized:" + unequal("", textA, textB)
	}
	if !slices.EqualFunc(timesA, timesB, func(a, b float64) bool { return math.Abs(a-b) <= defaultTolerance.Seconds() }) {
		return unequal("ttl or expiration", string(a.body), string(b.body))
	}
	return ""
}

// errorText returns the response's error message with numbers, such as ports, masked.
func errorText(r *response) string { return digits.ReplaceAllString(fmt.Sprint(r.err), "N") }

func headerDifference(a, b *response, firstA, firstB uint64) string {
	for _, h := range equalHeaders {
		if a.status >= 300 && a.status < 400 && h == "Content-Type" {
			continue
		}
		if d := unequal(h, a.header.Get(h), b.header.Get(h)); d != "" {
			return d
		}
	}
	for _, h := range presentHeaders {
		if d := unequal(h+" is present", a.header.Get(h) != "", b.header.Get(h) != ""); d != "" {
			return d
		}
	}
	return cmp.Or(
		unequal("Allow", sortedList(a.header.Get("Allow")), sortedList(b.header.Get("Allow"))),
		unequal("X-Etcd-Index", relativeIndex(a.header.Get("X-Etcd-Index"), firstA),
			relativeIndex(b.header.Get("X-Etcd-Index"), firstB)))
}

// ordered reports whether the call requests a sorted listing.
func ordered(c *Call) bool {
	for _, q := range c.Query {
		if v, ok := strings.CutPrefix(q, "sorted="); ok {
			on, err := strconv.ParseBool(v)
			return err == nil && on
		}
	}
	return false
}

// unequal describes the difference between two values. It returns "" if they are equal.
func unequal[T comparable](what string, a, b T) string {
	if a == b {
		return ""
	}
	return fmt.Sprintf("%s\n  a: %+v\n  b: %+v", what, a, b)
}
