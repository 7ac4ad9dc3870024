package conform

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// These patterns cannot match inside a JSON string, where every quote is escaped.
var (
	indexField = regexp.MustCompile(`"(?:modifiedIndex|createdIndex|index)":\d+`)
	causeField = regexp.MustCompile(`"cause":"(?:[^"\\]|\\.)*"`)
	timeField  = regexp.MustCompile(`"ttl":-?\d+|"expiration":"[^"]*Z"`)
)

var (
	inOrderKey = regexp.MustCompile(`\d{20}`)
	digits     = regexp.MustCompile(`\d+`)
)

// maxScriptChanges is how far a number in a string may exceed a script's first index and still be treated as an index.
const maxScriptChanges = 1000

// relativeIndex formats an index relative to first. Index 0 means "none" and is returned unchanged.
func relativeIndex(text string, first uint64) string {
	index, err := strconv.ParseUint(text, 10, 64)
	if err != nil || index == 0 {
		return text
	}
	return fmt.Sprintf("@%+d", int64(index-first))
}

// normalize removes server-specific details from a body. Indexes become relative to first, and listings are sorted
// unless their order matters. TTLs and expiration times are extracted into times, in seconds, to be compared with a
// tolerance.
func normalize(body []byte, first uint64, ordered bool) (text string, times []float64) {
	ifIndex := func(number string) string {
		if n, err := strconv.ParseUint(number, 10, 64); err != nil || n < first || n > first+maxScriptChanges {
			return number
		}
		return relativeIndex(number, first)
	}
	text = string(body)
	if strings.Contains(text, `"errorCode":101,`) { // the cause of a failed comparison
		text = causeField.ReplaceAllStringFunc(text, func(cause string) string {
			return digits.ReplaceAllStringFunc(cause, ifIndex)
		})
	}
	text = indexField.ReplaceAllStringFunc(text, func(field string) string {
		name, value, _ := strings.Cut(field, ":")
		return name + `:"` + relativeIndex(value, first) + `"`
	})
	text = inOrderKey.ReplaceAllStringFunc(text, func(key string) string { return "@20" + ifIndex(key) })
	if !ordered {
		text = sortListings(text)
	}
	text = timeField.ReplaceAllStringFunc(text, func(field string) string {
		name, value, _ := strings.Cut(field, ":")
		seconds, err := strconv.ParseFloat(value, 64)
		if err != nil {
			t, err := time.Parse(`"`+time.RFC3339Nano+`"`, value)
			if err != nil {
				return field
			}
			seconds = float64(t.UnixNano()) / 1e9
		}
		times = append(times, seconds)
		return name + ":TIME"
	})
	return text, times
}

// sortListings sorts each "nodes" array by key and leaves all other bytes unchanged.
func sortListings(text string) string {
	before, rest, found := strings.Cut(text, `"nodes":`)
	decoder := json.NewDecoder(strings.NewReader(rest))
	var nodes []json.RawMessage
	if !found || decoder.Decode(&nodes) != nil || len(nodes) == 0 {
		return text
	}
	sorted := make([]string, len(nodes))
	for i, node := range nodes {
		sorted[i] = sortListings(string(node))
	}
	slices.Sort(sorted)
	return before + `"nodes":[` + strings.Join(sorted, ",") + "]" + sortListings(rest[decoder.InputOffset():])
}
