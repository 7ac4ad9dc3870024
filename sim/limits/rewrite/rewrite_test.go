package rewrite

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"holdfast/sim/limits"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A limit that was renamed or deleted would otherwise be varied without any effect. One that is no longer compared
// would be reported only by a sweep, as a probe that is never reached.
func TestEveryListedLimitIsEnforcedInTheSource(t *testing.T) {
	rewritten := map[string]string{} // keyed by package
	for _, folder := range Folders() {
		paths, err := filepath.Glob(filepath.Join("../../..", folder, "*.go"))
		require.NoError(t, err)
		for _, path := range paths {
			if strings.HasSuffix(path, "_test.go") {
				continue
			}
			source, err := os.ReadFile(path)
			require.NoError(t, err)
			text, err := File(folder, string(source))
			require.NoError(t, err)
			// Keep only the instrumented lines, because they are searched once for each limit.
			for line := range strings.Lines(text) {
				if strings.Contains(line, "drawn.") {
					rewritten[folder] += line
				}
			}
		}
	}
	for i, l := range limits.All() {
		lookup := fmt.Sprintf("](%d, %s)", i, l.Const)
		assert.True(t, strings.Contains(rewritten[l.Package], lookup), "%s is not used; update sim/limits/table.go",
			l.Name())
		if l.Unreached == "" {
			source := rewritten[l.Package] + rewritten[l.ComparedIn]
			reports := regexp.MustCompile(fmt.Sprintf(`drawn\.(Over|Under|Cut)\(%d, `, i))
			assert.True(t, reports.MatchString(source), "%s is not compared; update sim/limits/table.go", l.Name())
		}
	}
}

// File replaces constants with overrides and instruments comparisons, preserving all other code and line numbers.
func TestRewriteMakesLimitsOverridable(t *testing.T) {
	i := limits.ByName("node/internal/replica.maxInflight")
	at := strconv.Itoa(i)
	for _, row := range []struct{ name, before, after string }{
		{
			"greater",
			"func f(n int) bool { return n > maxInflight }",
			"func f(n int) bool { return drawn.Over(#, n > drawn.Of[int](#, maxInflight)) }",
		},
		{
			"less, the other way round",
			"func f(n int) bool { return maxInflight+1 < n }",
			"func f(n int) bool { return drawn.Over(#, drawn.Of[int](#, maxInflight)+1 < n) }",
		},
		{
			"within",
			"func f(n int) bool { return n <= maxInflight }",
			"func f(n int) bool { return drawn.Under(#, n <= drawn.Of[int](#, maxInflight)) }",
		},
		{
			"cut",
			"func f(n int) int { return min(n, maxInflight) }",
			"func f(n int) int { return drawn.Cut(#, min(n, drawn.Of[int](#, maxInflight)), drawn.Of[int](#, maxInflight)) }",
		},
		{"used", "func f() { use(maxInflight) }", "func f() { use(drawn.Of[int](#, maxInflight)) }"},
		{
			"repeated",
			"func f() { for range maxInflight { g() } }",
			"func f() { for range drawn.Of[int](#, maxInflight) { g() }; drawn.Over(#, true) }",
		},
		{"a length", "func f() { var a [maxInflight]int }", ""},
		{"metrics", "func f() Stats { return Stats{maxInflight} }", ""},
		{"nothing", "func f(n int) bool { return n > maxOther }", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			got, err := File("node/internal/replica", "package replica\n\n"+row.before+"\n")
			require.NoError(t, err)
			want := "package replica\n\n" + row.before + "\n"
			if row.after != "" {
				want = "package replica; import drawn \"holdfast/sim/limits\"\n\n" +
					strings.ReplaceAll(row.after, "#", at) + "\n"
			}
			assert.Equal(t, want, got)
		})
	}
	_, err := File("node/internal/replica", "packag")
	assert.ErrorIs(t, err, ErrSource)
}
