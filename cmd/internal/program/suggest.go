package program

import "fmt"

// maxTypos is the largest edit distance at which a name is suggested.
const maxTypos = 3

// DidYouMean returns " (did you mean ...?)" with prefix and the most similar name, or "" if no name is similar.
func DidYouMean(prefix, misspelled string, names []string) string {
	if name := Nearest(misspelled, names); name != "" {
		return fmt.Sprintf(" (did you mean %s%s?)", prefix, name)
	}
	return ""
}

// Nearest returns the name most similar to misspelled, or "" if none is close enough.
func Nearest(misspelled string, names []string) string {
	best := ""
	bestDistance := maxTypos + 1
	for _, name := range names {
		distance := editDistance(misspelled, name, bestDistance)
		if distance == 0 {
			continue // the name itself is no suggestion
		}
		if distance < bestDistance && distance <= allowedTypos(name) {
			best = name
			bestDistance = distance
		}
	}
	return best
}

// allowedTypos returns the largest edit distance at which name is still recognizable: one for a name of three
// characters, and one more for every four further characters.
func allowedTypos(name string) int {
	const charactersPerTypo = 4
	return (len(name) + 1) / charactersPerTypo
}

// editDistance returns the number of insertions, deletions, substitutions and transpositions needed to turn a into b.
// It may return limit if the distance is larger.
func editDistance(a, b string, limit int) int {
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
			if endsTransposed(a[:i], b[:j]) {
				rows[i][j] = min(rows[i][j], 1+rows[i-2][j-2])
			}
		}
	}
	return rows[len(a)][len(b)]
}

// endsTransposed reports whether a and b end in the same two characters, in opposite order.
func endsTransposed(a, b string) bool {
	if len(a) < 2 || len(b) < 2 {
		return false
	}
	return a[len(a)-1] == b[len(b)-2] && a[len(a)-2] == b[len(b)-1]
}
