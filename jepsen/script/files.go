package script

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

func (s *state) cat(names []string) error {
	for _, name := range names {
		if name == "stdout" || name == "stderr" {
			s.stdout += s.ts.ReadFile(name)
			continue
		}
		content, err := os.ReadFile(s.ts.MkAbs(name))
		if err != nil {
			return err
		}
		s.stdout += string(content)
	}
	return nil
}

func (s *state) damage(args []string) error {
	paths, err := filepath.Glob(s.ts.MkAbs(args[0]))
	s.ts.Check(err)
	first := 0
	end := len(paths)
	if args[1] != "all" {
		first = s.number(args[1])
		if first < 0 {
			first += len(paths)
		}
		end = first + 1
	}
	if first < 0 || first >= len(paths) {
		s.ts.Fatalf("damage: %s matches only %d files", args[0], len(paths))
	}
	for _, path := range paths[first:end] {
		if args[2] == "remove" {
			s.ts.Check(os.RemoveAll(path))
			continue
		}
		content := []byte(s.ts.ReadFile(path))
		for _, edit := range args[2:] {
			content = s.edit(content, edit)
		}
		s.ts.Check(os.WriteFile(path, content, 0o600))
	}
	return nil
}

func (s *state) edit(b []byte, edit string) []byte {
	switch name, arg, _ := strings.Cut(edit, "="); name {
	case "flip":
		offset := s.number(arg)
		if offset < 0 {
			offset += len(b)
		}
		b[offset] ^= 0x40
	case "clear": // zero the last bytes before the preallocated space
		clear(b[len(bytes.TrimRight(b, "\x00"))-s.number(arg):])
	case "cut":
		b = b[:len(b)-s.number(arg)]
	case "pad":
		b = append(b, make([]byte, s.number(arg))...)
	case "append":
		b = append(b, arg...)
	case "trim":
		b = bytes.TrimRight(b, "\x00")
	default:
		s.ts.Fatalf("damage: unknown edit %q", edit)
	}
	return b
}

func (s *state) search(args []string) error {
	flags := flag.NewFlagSet("search", flag.ContinueOnError)
	except := flags.String("except", "^$", "")
	encoded := flags.Bool("base64", false, "")
	s.ts.Check(flags.Parse(args))
	var needles []needle
	for _, arg := range flags.Args() {
		secret := []byte(arg)
		if *encoded {
			var err error
			secret, err = base64.StdEncoding.DecodeString(arg)
			s.ts.Check(err)
		}
		needles = append(needles, encodings(secret)...)
	}
	allowed := s.pattern(*except)
	root := os.DirFS(s.ts.MkAbs("."))
	var leaks error
	s.ts.Check(fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || allowed.MatchString(path) {
			return err
		}
		content, err := fs.ReadFile(root, path)
		for _, text := range [][]byte{content, decompress(content)} {
			for _, n := range needles {
				if offset := bytes.Index(text, []byte(n.text)); offset >= 0 {
					leaks = errors.Join(leaks, fmt.Errorf("%s: %s secret at byte %d", path, n.encoding, offset))
				}
			}
		}
		return err
	}))
	return leaks
}

// needle is a secret in one encoding.
type needle struct{ encoding, text string }

func encodings(secret []byte) []needle {
	var percent strings.Builder
	for _, b := range secret {
		fmt.Fprintf(&percent, "%%%02x", b)
	}
	digits := hex.EncodeToString(secret)
	needles := []needle{
		{encoding: "plain", text: string(secret)},
		{encoding: "hexadecimal", text: digits},
		{encoding: "hexadecimal", text: strings.ToUpper(digits)},
		{encoding: "percent-encoded", text: percent.String()},
		{encoding: "percent-encoded", text: strings.ToUpper(percent.String())},
	}
	// Within a longer text, the secret can start at any of the three bytes of a base64 group. Its first and last
	// characters depend on the surrounding bytes.
	for shift := range 3 {
		for _, encoding := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
			text := encoding.EncodeToString(append(make([]byte, shift), secret...))
			needles = append(needles, needle{encoding: "base64", text: text[(shift*8+5)/6 : (shift+len(secret))*8/6]})
		}
	}
	return needles
}

// decompress returns as much of gzip or zstd data as is readable, and nil for other data. Read errors are ignored
// because a truncated file can contain a secret too.
func decompress(content []byte) (text []byte) {
	if r, err := gzip.NewReader(bytes.NewReader(content)); err == nil {
		text, _ = io.ReadAll(r)
	}
	if bytes.HasPrefix(content, []byte{0x28, 0xb5, 0x2f, 0xfd}) {
		if r, err := zstd.NewReader(bytes.NewReader(content), zstd.WithDecoderConcurrency(1)); err == nil {
			defer r.Close()
			text, _ = io.ReadAll(r)
		}
	}
	return text
}
