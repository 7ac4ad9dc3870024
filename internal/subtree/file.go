package subtree

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"holdfast/internal/client"
	"holdfast/kernel"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
	"holdfast/node/changes"
)

// fileVersion is the version of the export file format.
const fileVersion = 1

// File is an exported subtree, in the JSON format of "holdfast export".
type File struct {
	Version int `json:"version"`
	// Prefix is the path of the v2 subtree, and the prefix of the v3 keys.
	Prefix Text       `json:"prefix"`
	V2     []FileNode `json:"v2,omitempty"`
	V3     []FileKey  `json:"v3,omitempty"`
	// Leases maps the ID of each lease used in V3 to its granted TTL in seconds.
	Leases map[int64]int64 `json:"leases,omitempty"`
}

// FileNode is a v2 key or directory. A directory precedes its contents.
type FileNode struct {
	Key   Text `json:"key"`
	Value Text `json:"value,omitempty"`
	Dir   bool `json:"dir,omitempty"`
	// TTL is the remaining time in seconds, or 0 if the node does not expire.
	TTL int64 `json:"ttl,omitempty"`
}

// FileKey is a v3 key.
type FileKey struct {
	Key   Text  `json:"key"`
	Value Text  `json:"value"`
	Lease int64 `json:"lease,omitempty,string"`
	// Created is the revision that created the key. It is set only for the queue of a lock or an election, which it orders.
	Created int64 `json:"create_revision,omitempty,string"`
}

// Text is a key or a value. It is encoded as a JSON string if it is valid UTF-8, and as {"base64": "..."} otherwise.
type Text string

type binaryText struct {
	Base64 []byte `json:"base64"`
}

// MarshalJSON implements json.Marshaler.
func (t Text) MarshalJSON() ([]byte, error) {
	if utf8.ValidString(string(t)) {
		return json.Marshal(string(t))
	}
	return json.Marshal(binaryText{Base64: []byte(t)})
}

// UnmarshalJSON implements json.Unmarshaler.
func (t *Text) UnmarshalJSON(data []byte) error {
	if !utf8.Valid(data) { // json.Unmarshal would replace the bytes
		return fmt.Errorf("the text %.60q is not valid UTF-8, so the file was saved in another encoding", data)
	}
	var binary binaryText
	if json.Unmarshal(data, &binary) != nil || binary.Base64 == nil {
		return json.Unmarshal(data, (*string)(t))
	}
	*t = Text(binary.Base64)
	return nil
}

// Export returns the v2 subtree at prefix, and the v3 keys that start with it.
func Export(view *kernel.View, prefix string) *File {
	f := &File{Version: fileVersion, Leases: map[int64]int64{}}
	view.Descendants("/", func(n *tree.Node) bool {
		node := FileNode{Key: Text(n.Path), Value: Text(n.Value), Dir: n.Dir}
		if n.Deadline != 0 {
			node.TTL = max(view.Clock.TTLSeconds(n.Deadline), 1)
		}
		f.V2 = append(f.V2, node)
		return true
	})
	for kv := range view.V3.Keys.Current(mvcc.Prefix(prefix)) {
		key := FileKey{Key: Text(kv.Key), Value: Text(kv.Value), Lease: kv.Lease}
		if _, queued := lease.QueueOf(kv.Key, kv.Lease); queued {
			key.Created = kv.Create
		}
		f.V3 = append(f.V3, key)
		if l, ok := view.V3.Leases.Get(kv.Lease); ok {
			f.Leases[l.ID] = l.TTL
		}
	}
	f.Narrow(prefix, nil)
	return f
}

// Select discards the v2 data unless v2 is set, and the v3 data unless v3 is set.
func (f *File) Select(v2, v3 bool) {
	if !v2 {
		f.V2 = nil
	}
	if !v3 {
		f.V3 = nil
		f.Leases = nil
	}
}

// Narrow keeps the keys that [Export] would return for a prefix, and that match the patterns. A v2 node inherits the TTL
// of a directory that is discarded.
func (f *File) Narrow(prefix string, patterns changes.Patterns) {
	f.Prefix = max(f.Prefix, Text(prefix), Text(patterns.Prefix())) // if any keys remain, this is the longest one
	f.V3 = slices.DeleteFunc(f.V3, func(kv FileKey) bool {
		return !strings.HasPrefix(string(kv.Key), prefix) || !patterns.Match(string(kv.Key))
	})

	dir := client.CleanKey(prefix)
	if strings.Contains(prefix, "//") || dir != "/"+strings.Trim(prefix, "/") {
		f.V2 = nil // "/$APP/" with an unset variable must not select all keys
	}
	dirTTLs := map[string]int64{} // including those of their ancestors
	keptDirs := map[string]bool{}
	var kept []FileNode
	for _, n := range f.V2 {
		path := string(n.Key)
		ttl := n.TTL
		if inherited := dirTTLs[tree.Parent(path)]; inherited > 0 {
			ttl = min(cmp.Or(ttl, inherited), inherited)
		}
		keep := (path == dir || tree.Below(path, dir)) && patterns.Match(path)
		if n.Dir {
			dirTTLs[path] = ttl
			keptDirs[path] = keep
		}
		if !keptDirs[tree.Parent(path)] {
			n.TTL = ttl
		}
		if keep {
			kept = append(kept, n)
		}
	}
	f.V2 = kept
}

// ReadFile decodes an export file and checks that all of its keys are under its prefix.
func ReadFile(r io.Reader) (*File, error) {
	f := new(File)
	decoder := json.NewDecoder(r)
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(f); err != nil {
		return nil, err
	}
	if f.Version != fileVersion || decoder.More() {
		return nil, fmt.Errorf("expected one JSON object with \"version\": %d", fileVersion)
	}
	dir := client.CleanKey(string(f.Prefix))
	for _, n := range f.V2 {
		key := string(n.Key)
		validKey := key != "/" && tree.ValidPath(key)
		inPrefix := validKey && (key == dir || tree.Below(key, dir))
		if !inPrefix || n.TTL < 0 {
			return nil, fmt.Errorf("v2 key %.200q is invalid or outside the prefix %q", key, f.Prefix)
		}
	}
	seen := make(map[Text]bool, len(f.V3))
	for _, kv := range f.V3 {
		inPrefix := kv.Key != "" && strings.HasPrefix(string(kv.Key), string(f.Prefix))
		leaseMissing := kv.Lease != 0 && f.Leases[kv.Lease] <= 0
		if !inPrefix || leaseMissing || seen[kv.Key] {
			return nil, fmt.Errorf("v3 key %.200q is repeated or outside the prefix %q, or its lease is missing", kv.Key, f.Prefix)
		}
		seen[kv.Key] = true
	}
	return f, nil
}
