package examples

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPageQuotesTestedCode(t *testing.T) {
	read := func(path string) string {
		content, err := os.ReadFile(path)
		require.NoError(t, err)
		return string(content)
	}
	for page, sources := range map[string]string{
		"engine.md": read("register/register_test.go") + read("etcd/etcd_test.go") + read("../../sim/simtest/testdata/scripts/divergence.txtar"),
		"go.md":     read("../../jepsen/external/embedding/embedding_test.go"),
	} {
		blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(read("../guides/"+page), -1)
		require.NotEmpty(t, blocks, page)
		for _, block := range blocks {
			assert.Contains(t, sources, block[1], page)
		}
	}
}
