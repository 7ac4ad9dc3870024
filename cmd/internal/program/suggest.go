package program

import "fmt"

// DidYouMean returns " (did you mean ...?)" with prefix and the most similar name, or "" if no name is similar.
func DidYouMean(prefix, misspelled string, names []string) string {
	if name := Nearest(misspelled, names); name != "" {
		return fmt.Sprintf(" (did you mean %s%s?)", prefix, name)
	}
	return ""
}

// Nearest returns the name most similar to misspelled, or "" if none is close enough.
func Nearest(misspelled string, names []string) string {
	const limit = 4 // names at this edit distance or more are never suggested
	best, minimum := "", limit
	for _, name := range names {
		if d := distance(misspelled, name, minimum); d > 0 && d < minimum && d <= (len(name)+1)/4 {
			best, minimum = name, d
		}
	}
	return best
}

// distance returns the number of insertions, deletions, substitutions and transpositions needed to turn a into b. It
// may return limit if the distance is larger.
func distance(a, b string, limit int) int {
	if max(len(a)-len(b), len(b)-len(a)) >= limit {
		return limit
	}
	rows := make([][]int, len(a)+1) // rows[i][j] is the distance from a[:i] to b[:j]
	for i := range rows {
		rows[i] = make([]int, len(b)+1)
		for j := range rows[i] {
			switch {
			case i == 0 || j == 0:
				rows[i][j] = i + j
				continue
			case a[i-1] == b[j-1]:
				rows[i][j] = rows[i-1][j-1]
				continue
			}
			rows[i][j] = 1 + min(rows[i-1][j-1], rows[i-1][j], rows[i][j-1])
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				rows[i][j] = min(rows[i][j], 1+rows[i-2][j-2])
			}
		}
	}
	return rows[len(a)][len(b)]
}
