package limits

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Limits named in the environment variable are overridden; all others keep their constants.
func TestEnvironmentOverridesLimits(t *testing.T) {
	before := values
	defer func() { values = before }()
	one := ByName("node/internal/replica.maxInflight")
	other := ByName("httpd.maxPipelined")
	require.NotEqual(t, -1, one)
	require.NotEqual(t, -1, other)
	text := Encode([]Value{{Limit: "node/internal/replica.maxInflight", Value: 1}, {Limit: "httpd.maxPipelined", Value: 99}})
	assert.Equal(t, "node/internal/replica.maxInflight=1,httpd.maxPipelined=99", text)
	values = decode(text + ",httpd.none=3,httpd.MaxPooled=x")
	assert.Equal(t, 1, Of(one, 2))
	assert.Equal(t, int64(99), Of(other, int64(5)))
	assert.Equal(t, 7, Of(ByName("httpd.MaxPooled"), 7))
	values = decode("")
	assert.Equal(t, 2, Of(one, 2))
}

// Meeting or exceeding a limit is reported, and does not change the result of the comparison.
func TestReachedLimitIsReported(t *testing.T) {
	before := reached
	defer func() { reached = before }()
	for _, row := range []struct {
		name    string
		call    func() any
		result  any
		reaches bool
	}{
		{name: "over", call: func() any { return Over(0, true) }, result: true, reaches: true},
		{name: "not over", call: func() any { return Over(0, false) }, result: false},
		{name: "within", call: func() any { return Under(0, true) }, result: true},
		{name: "not within", call: func() any { return Under(0, false) }, result: false, reaches: true},
		{name: "cut", call: func() any { return Cut(0, min(5, 3), 3) }, result: 3, reaches: true},
		{name: "not cut", call: func() any { return Cut(0, min(2, 3), 3) }, result: 2},
	} {
		t.Run(row.name, func(t *testing.T) {
			reached = make([]bool, len(all))
			assert.Equal(t, row.result, row.call())
			assert.Equal(t, row.reaches, reached[0])
		})
	}
}

func TestLimitsHaveValidRangesAndNames(t *testing.T) {
	for _, l := range All() {
		assert.LessOrEqual(t, l.Low, l.High, l.Name())
		assert.Positive(t, l.Low, l.Name())
		assert.False(t, strings.ContainsAny(l.Name(), ",="), l.Name())
	}
}
