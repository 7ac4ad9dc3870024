//go:build lint

package lint

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
)

var (
	fencedCode    = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	inlineCode    = regexp.MustCompile("`[^`\n]*`")
	linkTarget    = regexp.MustCompile(`(?m)\]\(([^)\s]+)[^)]*\)|^\[[^\]]+\]: +(\S+)`)
	heading       = regexp.MustCompile(`(?m)^#+ +(.*)$`)
	notInAnchor   = regexp.MustCompile(`\]\([^)]*\)|[^\pL\pN _-]`)
	pageReference = regexp.MustCompile(`\bdocs/[\w/-]+\.md(#[\w-]+)?`)
)

// checkLinks finds broken relative links in Markdown files, and references to missing pages in
// non-test Go files, the Makefile and deploy/.
func checkLinks(tree fs.FS, files map[string]string) (problems []string) {
	check := func(name, target, anchor string) {
		if _, err := fs.Stat(tree, target); err != nil {
			problems = append(problems, fmt.Sprintf("%s: %s does not exist", name, target))
		} else if anchor != "" && !slices.Contains(anchorsOf(files[target]), anchor) {
			problems = append(problems, fmt.Sprintf("%s: %s has no heading for #%s", name, target, anchor))
		}
	}
	for name, content := range files {
		if path.Ext(name) == ".md" {
			prose := inlineCode.ReplaceAllString(fencedCode.ReplaceAllString(content, ""), "")
			for _, match := range linkTarget.FindAllStringSubmatch(prose, -1) {
				switch target, anchor, _ := strings.Cut(match[1]+match[2], "#"); {
				case target == "":
					check(name, name, anchor)
				case !strings.Contains(target, ":"):
					check(name, path.Join(path.Dir(name), target), anchor)
				}
			}
		}
		if path.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go") || name == "Makefile" || path.Ext(name) == ".mk" ||
			strings.HasPrefix(name, "deploy/") {
			for _, reference := range pageReference.FindAllString(content, -1) {
				target, anchor, _ := strings.Cut(reference, "#")
				check(name, target, anchor)
			}
		}
	}
	slices.Sort(problems)
	return slices.Compact(problems)
}

// anchorsOf returns the anchors that GitHub generates for the headings of a page.
func anchorsOf(markdown string) (anchors []string) {
	seen := map[string]int{}
	for _, match := range heading.FindAllStringSubmatch(fencedCode.ReplaceAllString(markdown, ""), -1) {
		anchor := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-")
		seen[anchor]++
		if seen[anchor] > 1 {
			anchor = fmt.Sprintf("%s-%d", anchor, seen[anchor]-1)
		}
		anchors = append(anchors, anchor)
	}
	return anchors
}

func TestLintDetectsBrokenLinks(t *testing.T) {
	check := func(name, content string) []string {
		return checkLinks(fstest.MapFS{"docs/a.md": {}, name: {}}, map[string]string{
			"docs/a.md": "# Keys: `/v2/keys`\n## Limits\n## Limits\n```sh\n# comment\n```\n",
			name:        content,
		})
	}
	for _, c := range [][2]string{
		{"README.md", "[a](a.md)"},
		{"README.md", "![a](docs/a.png)"},
		{"README.md", "[a]: docs/b.md"},
		{"README.md", "[a](#limits)"},
		{"README.md", "[`a`](docs/a.md#comment)"},
		{"wal/a.go", "// See docs/b.md."},
		{"wal/a.go", "// See docs/a.md#other."},
		{"Makefile", "# docs/b.md"},
		{"deploy/a.yaml", "# docs/b.md"},
	} {
		assert.Len(t, check(c[0], c[1]), 1, c)
	}
	assert.Empty(t, check("docs/b.md",
		"# B\n[a](a.md#keys-v2keys) [a](../docs/a.md#limits-1) [b](#b) [c](https://example.com/c) `f[0](x)`"))
	assert.Empty(t, check("wal/a.go", "// See docs/a.md."))
}
