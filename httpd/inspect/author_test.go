package inspect

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAuthorCannotPassForAnother(t *testing.T) {
	client := func(name, address string) Author { return Author{Kind: "client", Name: name, Address: address} }
	for _, test := range []struct {
		text              string
		genuine, imposter Author
	}{
		{text: "lease expiry", genuine: Author{Kind: "lease expiry"}, imposter: client("lease expiry", "")},
		{text: "unknown", genuine: Author{Kind: "unknown"}, imposter: client("unknown", "")},
		{text: "anonymous", genuine: client("", ""), imposter: client("anonymous", "")},
		{text: `"anonymous"`, genuine: client("anonymous", ""), imposter: client(`"anonymous"`, "")},
		{text: `a\b (10.0.0.1)`, genuine: client(`a\b`, "10.0.0.1"), imposter: client(`a\b (10.0.0.1)`, "")},
		{text: "bob", genuine: client("bob", "10.0.0.1"), imposter: client("bobby", "10.0.0.1")},
		{text: "Bob Lee", genuine: client("Bob Lee", ""), imposter: client("Bob\u200b Lee", "")},
		{text: "bob (10.0.0.1)", genuine: client("bob", "10.0.0.1"), imposter: client("bob (10.0.0.1)", "")},
		{text: "10.0.0.1", genuine: client("", "10.0.0.1"), imposter: client("10.0.0.1", "10.0.0.11")},
		{text: "10.0.0.1", genuine: client("", "10.0.0.9 via 10.0.0.1 for bob"), imposter: client("", "10.0.0.1 via 10.0.0.9")},
		{text: "10.0.0.1", genuine: client("", "10.0.0.1"), imposter: client("", "10.0.0.9 for x via 10.0.0.1")},
	} {
		assert.True(t, test.genuine.Matches(test.text), "%v", test.genuine)
		assert.False(t, test.imposter.Matches(test.text), "%v", test.imposter)
		assert.NotEqual(t, test.genuine.String(), test.imposter.String())
		assert.True(t, test.imposter.Matches(test.imposter.String()), "%v", test.imposter)
	}
}

func TestAuthorMatchesItsNameWithAndWithoutQuotes(t *testing.T) {
	for _, name := range []string{`CORP\alice`, `Bob "B" Lee`, "Bob (ops)", " bob", "a\tb", "a\u00a0b"} {
		a := Author{Kind: "client", Name: name, Address: "10.0.0.1"}
		for _, text := range []string{name, name + " (10.0.0.1)", a.label(), a.String()} {
			assert.True(t, a.Matches(text), "%q", text)
		}
	}
}
