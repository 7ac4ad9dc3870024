package changes_test

import (
	"regexp"
	"strings"
	"testing"

	"holdfast/node/changes"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestPatternsMatchLikeRegularExpressions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const segment = `[ab]?(\*[ab])?\*?`
		text := rapid.StringMatching(`(`+segment+`/){0,2}(\*\*(/`+segment+`){0,2}|a`+segment+`)`).Draw(t, "pattern")
		patterns, err := changes.ParsePatterns([]string{text})
		require.NoError(t, err)
		model := regexp.MustCompile("^" + strings.NewReplacer("**/", "(.*/)?", "**", ".*", "*", "[^/]*").Replace(text) + "$")
		for _, key := range rapid.SliceOfN(rapid.StringMatching(`[ab/]{1,7}`), 50, 50).Draw(t, "keys") {
			require.Equal(t, model.MatchString(key), patterns.Match(key), key)
			require.True(t, !patterns.Match(key) || strings.HasPrefix(key, patterns.Prefix()), key)
		}
	})
}

func TestUnclearPatternsAreRejected(t *testing.T) {
	for _, text := range []string{"", "/a/**/b/**", "/a**", strings.Repeat("a", 2000)} {
		_, err := changes.ParsePatterns([]string{"/ok", text})
		assert.Error(t, err, text)
	}
}
