//go:build lint

package lint

import (
	"go/scanner"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	// quotedMessage matches a message fragment in docs/guides/troubleshooting.md, which is formatted as bold code.
	quotedMessage = regexp.MustCompile("\\*\\*`([^`]+)`\\*\\*")
	// productSource excludes the test tools, whose string literals repeat the messages that they expect.
	productSource = regexp.MustCompile(`^(cmd/holdfast|httpd|internal|kernel|node|transport|wal)/.*\.go$`)
)

// Every message that the troubleshooting guide quotes must occur in a string literal of the product.
func TestTroubleshootingQuotesRealMessages(t *testing.T) {
	files := readTree(t)
	var literals []string
	for name, content := range files {
		if productSource.MatchString(name) && !strings.HasSuffix(name, "_test.go") {
			literals = append(literals, stringLiterals(t, content)...)
		}
	}
	all := strings.Join(literals, "\n")
	fragments := quotedMessage.FindAllStringSubmatch(files["docs/guides/troubleshooting.md"], -1)
	require.NotEmpty(t, fragments)
	for _, fragment := range fragments {
		assert.True(t, strings.Contains(all, fragment[1]),
			"docs/guides/troubleshooting.md quotes %q, which is not in the source", fragment[1])
	}
}

func stringLiterals(t *testing.T, source string) (literals []string) {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), []byte(source), nil, 0)
	for {
		switch _, kind, text := s.Scan(); kind {
		case token.EOF:
			return literals
		case token.STRING:
			literal, err := strconv.Unquote(text)
			require.NoError(t, err)
			literals = append(literals, literal)
		}
	}
}
