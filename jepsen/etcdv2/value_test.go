package etcdv2

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/values"
	"holdfast/kernel/tree"
)

// A short form identifies exactly one value, so corruption of the value is detected.
func TestAbbreviatedValueIdentifiesExactlyOneValue(t *testing.T) {
	for _, length := range []int{20, 2000, tree.MaxValueBytes, values.MaxBytes} {
		short := values.Long("p3-17", length)
		value := values.Expand(short)
		assert.Len(t, value, length)
		assert.Equal(t, short, values.Shorten(value))
		for name, damaged := range map[string]string{
			"cut to its name": short,
			"one byte less":   value[:length-1],
			"one byte more":   value + "p",
			"a bit":           value[:length/2] + "#" + value[length/2+1:],
			"another's":       values.Expand(values.Long("p3-18", length))[:length-1] + value[length-1:],
		} {
			got := values.Shorten(damaged)
			assert.NotEqual(t, short, got, name)
			assert.Less(t, len(got), values.MaxForeignBytes+1, name)
		}
	}
	for _, plain := range []string{"", "p3-17", "a~b", "a~b~c", "~", "p1~4", strings.Repeat(".", 3000)} {
		assert.Equal(t, plain, values.Expand(plain))
		assert.Equal(t, plain, values.Shorten(plain))
	}
	assert.Equal(t, "p3-17", values.Long("p3-17", 7))
}

func TestOversizedValuesAreRecognized(t *testing.T) {
	for _, c := range []struct {
		o    jepsen.Operation
		want bool
	}{
		{jepsen.Operation{Arg: values.Long("a", tree.MaxValueBytes)}, false},
		{jepsen.Operation{Arg: values.Long("a", values.MaxBytes)}, true},
		{jepsen.Operation{Condition: jepsen.Condition{Prev: values.Long("a", values.MaxBytes)}}, true},
	} {
		assert.Equal(t, c.want, tooLong(&c.o))
	}
}
