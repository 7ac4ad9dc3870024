package certs

import (
	"bytes"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Every item in a CRL file, CA bundle or chain takes effect, or the file is rejected.
func TestEveryPEMBlockTakesEffect(t *testing.T) {
	dir := t.TempDir()
	read := func(name string) []byte {
		content, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		return content
	}
	write := func(name string, parts ...[]byte) string {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), slices.Concat(parts...), 0o600))
		return filepath.Join(dir, name)
	}
	der := func(text []byte) []byte {
		block, _ := pem.Decode(text)
		return block.Bytes
	}
	damaged := func(text []byte) []byte { return bytes.Replace(text, []byte("\nMI"), []byte("\n!I"), 1) }
	ours := authority(t, dir, "ca")
	theirs := authority(t, dir, "other-ca")
	port := ours.issueFiles(t, dir, "n1")
	port.CAFile = write("bundle", []byte("# ours\n"), read("ca.crt"), read("other-ca.crt"))
	port.VerifyClients = true
	clients := map[string]Options{"valid": theirs.issueFiles(t, dir, "valid"), "later": ours.issueFiles(t, dir, "later")}
	for name, a := range map[string]*Authority{"a": ours, "b": theirs, "c": ours} {
		clients[name] = a.issueFiles(t, dir, name)
		require.NoError(t, a.Revoke(filepath.Join(dir, name+".crl"), clients[name].CertFile))
	}
	a := read("a.crl")
	b := read("b.crl")
	c := read("c.crl")
	rejects := func(names ...string) {
		t.Helper()
		for name, client := range clients {
			client.CAFile = port.CAFile
			atServer, _ := handshake(open(t, port).Server(), open(t, client).Client())
			if slices.Contains(names, name) {
				assert.ErrorIs(t, atServer, ErrRevoked, name)
			} else {
				assert.NoError(t, atServer, name)
			}
		}
	}
	for _, parts := range [][][]byte{{b, []byte("\r\n"), a, c}, {der(a), der(b), der(c)}} {
		port.CRLFile = write("crl", parts...)
		rejects("a", "b", "c")
		require.NoError(t, ours.Revoke(port.CRLFile, clients["later"].CertFile))
		rejects("a", "b", "c", "later")
	}

	garbage := []byte("garbage\n")
	for name, parts := range map[string][][]byte{
		"empty":            {},
		"text after PEM":   {a, garbage},
		"text between PEM": {a, garbage, b},
		"text after DER":   {der(a), garbage},
		"damaged first":    {damaged(a), b},
		"damaged last":     {a, damaged(b)},
		"truncated PEM":    {a, b[:len(b)/2]},
		"no header":        {a, b[len(b)/2:]},
		"truncated DER":    {der(a), der(b)[:50]},
		"PEM and DER":      {a, der(b)},
		"DER and PEM":      {der(a), b},
		"a certificate":    {a, read("ca.crt")},
	} {
		_, err := Open(Options{CAFile: port.CAFile, CRLFile: write("crl", parts...)})
		assert.ErrorContains(t, err, "crl: ", name)
	}
	_, err := Open(Options{CAFile: filepath.Join(dir, "ca.crt"), CRLFile: write("crl", a, b)})
	assert.ErrorContains(t, err, "is not signed by a trusted CA")

	leaf := read("n1.crt")
	ca := read("ca.crt")
	for name, rest := range map[string][]byte{
		"damaged":   damaged(ca),
		"truncated": ca[:len(ca)/2],
		"DER":       der(ca),
		"a CRL":     a,
	} {
		_, err := Open(Options{CAFile: write("file", leaf, rest)})
		assert.ErrorContains(t, err, "file: ", "bundle: "+name)
		_, err = Open(Options{CertFile: write("file", leaf, rest), KeyFile: port.KeyFile})
		assert.ErrorContains(t, err, "file: ", "chain: "+name)
	}
	both := write("file", leaf, ca, read("n1.key"))
	open(t, Options{CertFile: both, KeyFile: both})
}
