package render

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Values of [Text.Format].
const (
	FormatText       = "text"
	FormatJSON       = "json"
	FormatKubernetes = "kubernetes"
	FormatEncrypted  = "encrypted"
	FormatBinary     = "binary"
)

// MaxBodyBytes is the maximum length of [Text.Body].
const MaxBodyBytes = 256 << 10

const (
	maxTitleBytes = 512
	// maxDepth limits nesting and indentation.
	maxDepth = 32
	// indent is one level of indentation.
	indent = "  "
)

// Text is the readable form of a value. Invalid UTF-8 and invisible characters are written as \xNN.
type Text struct {
	// Format is one of the Format constants.
	Format string `json:"format"`
	// Title describes a Kubernetes value in one line, such as "Deployment default/web". It is empty for other values.
	Title string `json:"title,omitempty"`
	// Body consists of lines that each end with a newline. The lines contain no control characters except tabs.
	Body string `json:"body"`
	// Hidden reports that the value is a Kubernetes Secret, and that Body is therefore empty.
	Hidden bool `json:"hidden,omitempty"`
	// Truncated reports that Body covers only the beginning of the value.
	Truncated bool `json:"truncated,omitempty"`
}

// Value returns the readable form of a key's value. Kubernetes Secrets are hidden unless reveal is set. This prevents
// accidental display, and is not access control.
func Value(key, value string, reveal bool) Text {
	text := decode(value)
	if !reveal && isSecret(key, value, text) {
		text = Text{Format: text.Format, Title: text.Title, Hidden: true}
	}
	text.Title, _ = escape(text.Title, "", maxTitleBytes)
	if text.Body != "" {
		body, truncated := escape(text.Body, "\t\n", MaxBodyBytes-1)
		text.Body = body + "\n"
		text.Truncated = text.Truncated || truncated
	}
	return text
}

// decode returns a value's text, before escaping and without the final newline. Decoders stop early only after they
// have exceeded MaxBodyBytes, unless they set Truncated.
func decode(value string) Text {
	if text, ok := decodeEncrypted(value); ok {
		return text
	}
	if text, ok := decodeKubernetes(value); ok {
		return text
	}
	if text, ok := decodeJSON(value); ok {
		return text
	}
	if utf8.ValidString(value) && !strings.Contains(value, "\x00") {
		return Text{Format: FormatText, Body: value}
	}
	const minDumpExpansion = 4
	dump := hex.Dump([]byte(head(value, MaxBodyBytes/minDumpExpansion)))
	return Text{Format: FormatBinary, Body: strings.TrimSuffix(dump, "\n")}
}

// decodeEncrypted describes a value of the form k8s:enc:PROVIDER:VERSION:KEY:CIPHERTEXT.
func decodeEncrypted(value string) (Text, bool) {
	rest, ok := strings.CutPrefix(value, "k8s:enc:")
	if !ok {
		return Text{}, false
	}
	parts := strings.SplitN(rest, ":", 4)
	if len(parts) < 4 {
		return Text{}, false
	}
	provider := parts[0] + " " + parts[1]
	keyName := parts[2]
	ciphertext := parts[3]
	// The checksum makes a change visible in a diff.
	sum := sha256.Sum256([]byte(ciphertext))
	return Text{
		Format: FormatEncrypted,
		Title:  fmt.Sprintf("Encrypted by Kubernetes (%s, key %s)", provider, keyName),
		Body:   fmt.Sprintf("provider: %s\nkey: %s\nciphertext: %d bytes, checksum %x", provider, keyName, len(ciphertext), sum[:8]),
	}, true
}

// isSecret reports whether a value is an unencrypted Kubernetes Secret, or could be a malformed one.
func isSecret(key, value string, decoded Text) bool {
	// headerBytes covers the API version and the kind of a protobuf object.
	const headerBytes = 64
	switch {
	case decoded.Format == FormatEncrypted:
		return false
	case strings.Contains(key, "/registry/secrets/"):
		return true
	case decoded.Title != "":
		return strings.HasPrefix(decoded.Title+" ", "Secret ")
	case decoded.Format == FormatBinary && strings.Contains(key, "/secrets/"):
		return true
	case strings.HasPrefix(value, protobufMagic):
		return strings.Contains(head(value, headerBytes), "Secret")
	}
	return strings.Contains(value, `"kind"`) && strings.Contains(value, `"Secret"`)
}

// escape writes invalid bytes, and invisible characters that are not in keep, as \xNN. It returns at most limit bytes.
func escape(s, keep string, limit int) (escaped string, truncated bool) {
	var out []byte
	for s != "" {
		complete := len(out)
		r, size := utf8.DecodeRuneInString(s)
		isValid := r != utf8.RuneError || size > 1
		if isValid && (unicode.IsGraphic(r) || strings.ContainsRune(keep, r)) {
			out = append(out, s[:size]...)
		} else {
			for i := range size {
				out = fmt.Appendf(out, `\x%02x`, s[i])
			}
		}
		if len(out) > limit {
			return string(out[:complete]), true
		}
		s = s[size:]
	}
	return string(out), false
}

// head returns the first n bytes of s, or all of s if it is shorter.
func head(s string, n int) string {
	return s[:min(len(s), n)]
}

// titleOf returns the title of a Kubernetes object.
func titleOf(kind, namespace, name string) string {
	if namespace != "" {
		name = namespace + "/" + name
	}
	return strings.TrimSpace(kind + " " + name)
}
