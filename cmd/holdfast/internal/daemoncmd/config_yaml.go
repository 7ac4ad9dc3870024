package daemoncmd

import (
	"cmp"
	"errors"
	"slices"

	"holdfast/internal/textfile"
	"holdfast/internal/yamlfile"

	"go.yaml.in/yaml/v4"
)

const maxConfigBytes = 1 << 20

// mergeKey includes the keys of other mappings.
const mergeKey = "<<"

// yamlFile is a decoded configuration file.
type yamlFile struct {
	// values holds the top-level keys.
	values map[string]*yamlValue
	// etcdValues holds them as etcd decodes them. Its library lets a merge key override the keys above it, accepts several
	// merge keys in a mapping, and reads the first document even if it is empty.
	etcdValues map[string]*yamlValue
	// repeated lists the keys that are dropped because their mapping sets them again.
	repeated []*yaml.Node
	top      *yaml.Node
}

// yamlValue is a scalar, a list or a mapping. A nil pointer is YAML's null.
type yamlValue struct {
	text    string // a scalar as it is written, so that a name such as "no" or "1.10" is preserved
	decoded any    // the same scalar with its YAML type
	items   []*yamlValue
	keys    map[string]*yamlValue
}

// UnmarshalYAML implements the form of the library's hook that shares its checks for cyclic and excessive aliases.
func (v *yamlValue) UnmarshalYAML(unmarshal func(any) error) error {
	var decoded any
	if err := unmarshal(&decoded); err != nil {
		return err
	}
	switch decoded.(type) {
	case []any:
		return unmarshal(&v.items)
	case map[any]any, map[string]any:
		return unmarshal(&v.keys)
	}
	v.decoded = decoded
	return unmarshal(&v.text)
}

// list returns a scalar or the items of a list. It returns false if v is or contains anything else.
func (v *yamlValue) list() (texts []string, ok bool) {
	items := v.items
	if items == nil {
		items = []*yamlValue{v}
	}
	for _, item := range items {
		item = cmp.Or(item, &yamlValue{})
		if item.items != nil || item.keys != nil {
			return nil, false
		}
		texts = append(texts, item.text)
	}
	return texts, true
}

// isEmpty reports whether v is null, false, or an empty string, list or mapping.
func (v *yamlValue) isEmpty() bool {
	return v == nil || v.decoded == false || v.text == "" && len(v.items) == 0 && len(v.keys) == 0
}

// readYAMLFile reads a configuration file. Only etcd's format allows repeated keys, and has etcdValues.
func readYAMLFile(path string, etcdFormat bool) (*yamlFile, error) {
	content, err := textfile.ReadFile(path, maxConfigBytes)
	if err != nil {
		return nil, errors.Unwrap(err) // the caller's message already includes the path
	}
	top, err := yamlfile.Parse(content)
	switch {
	case err != nil:
		return nil, err
	case top == nil:
		return &yamlFile{}, nil
	case top.Kind != yaml.MappingNode:
		return nil, errors.New(`expected a YAML mapping of "name: value" lines`)
	}
	file := &yamlFile{top: top}
	if etcdFormat {
		if file.etcdValues, err = decodeLikeEtcd(content); err != nil {
			return nil, err
		}
		file.dropRepeatedKeys(top)
	}
	return file, top.Load(&file.values, yaml.WithV3Defaults())
}

// decodeLikeEtcd returns the top-level keys of the first document, which must exist.
func decodeLikeEtcd(content []byte) (values map[string]*yamlValue, err error) {
	var document yaml.Node
	if err := yaml.Unmarshal(content, &document); err != nil {
		return nil, err
	}
	preferLaterKeys(&document)
	err = document.Load(&values, yaml.WithV3Defaults())
	return values, err
}

// preferLaterKeys rewrites each mapping at or below n so that the last entry wins, whether it is a key or a merge. The entries
// become one merge of a list in reverse order, because the standard prefers the first item of such a list.
func preferLaterKeys(n *yaml.Node) {
	for _, child := range n.Content {
		preferLaterKeys(child)
	}
	if n.Kind != yaml.MappingNode {
		return
	}
	const mergeTag = "!!merge"
	sources := &yaml.Node{Kind: yaml.SequenceNode}
	for _, pair := range slices.Backward(slices.Collect(slices.Chunk(n.Content, 2))) {
		switch key, value := pair[0], pair[1]; {
		case key.Tag != mergeTag:
			sources.Content = append(sources.Content, &yaml.Node{Kind: yaml.MappingNode, Content: pair})
		case value.Kind == yaml.SequenceNode:
			sources.Content = append(sources.Content, value.Content...)
		default:
			sources.Content = append(sources.Content, value)
		}
	}
	n.Content = []*yaml.Node{{Kind: yaml.ScalarNode, Tag: mergeTag, Value: mergeKey}, sources}
}

// dropRepeatedKeys keeps only the last occurrence of a key in each mapping at or below n.
func (f *yamlFile) dropRepeatedKeys(n *yaml.Node) {
	for _, child := range n.Content {
		f.dropRepeatedKeys(child)
	}
	if n.Kind != yaml.MappingNode {
		return
	}
	last := keysOf(n)
	var kept []*yaml.Node
	for pair := range slices.Chunk(n.Content, 2) {
		switch key := pair[0]; {
		case last[key.Value][0] == key:
			kept = append(kept, pair...)
		case key.Value != mergeKey: // etcdValues has the keys of every merge
			f.repeated = append(f.repeated, key)
		}
	}
	n.Content = kept
}

// keysOf returns the last key node and value node for each key that is written in a mapping.
func keysOf(mapping *yaml.Node) map[string][]*yaml.Node {
	pairs := map[string][]*yaml.Node{}
	if mapping.Kind == yaml.MappingNode {
		for pair := range slices.Chunk(mapping.Content, 2) {
			pairs[pair[0].Value] = pair
		}
	}
	return pairs
}

// line returns the line of a key, given its path from the top level. For a merged key, it is the line of the merge.
func (f *yamlFile) line(path ...string) int {
	mapping, line := f.top, f.top.Line
	for _, key := range path {
		pairs := keysOf(mapping)
		pair, isWritten := pairs[key]
		if !isWritten {
			if merge := pairs[mergeKey]; merge != nil {
				return merge[0].Line
			}
			break
		}
		mapping, line = pair[1], pair[0].Line
	}
	return line
}
