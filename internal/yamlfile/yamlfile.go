package yamlfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v4"
)

// Parse returns the root of the only non-empty YAML document in content, or nil if there is none.
func Parse(content []byte) (*yaml.Node, error) {
	var root *yaml.Node
	decoder := yaml.NewDecoder(bytes.NewReader(content))
	for {
		var next yaml.Node
		err := decoder.Decode(&next)
		if errors.Is(err, io.EOF) {
			return root, nil
		}
		if err != nil {
			return nil, explainWhiteSpace(content, err)
		}

		if next.Content[0].Kind == yaml.ScalarNode && next.Content[0].Tag == "!!null" {
			continue // an empty document
		}
		if root != nil {
			return nil, fmt.Errorf("unexpected second YAML document at line %d", next.Line)
		}
		root = next.Content[0]
	}
}

// explainWhiteSpace adds a likely cause that an editor does not show to a syntax error.
func explainWhiteSpace(content []byte, err error) error {
	for i, line := range strings.Split(string(content), "\n") {
		line, _, _ = strings.Cut(line, "#")
		switch {
		case strings.Contains(line, "\u00a0"):
			return fmt.Errorf("%w (line %d contains a no-break space)", err, i+1)
		case strings.HasPrefix(strings.TrimLeft(line, " "), "\t"):
			return fmt.Errorf("%w (line %d is indented with a tab instead of spaces)", err, i+1)
		}
	}
	return err
}
