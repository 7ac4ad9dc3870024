package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"

	"holdfast/internal/textfile"
)

// maxSharedFileBytes allows the tens of thousands of profiles that tools generate for large organizations.
const maxSharedFileBytes = 16 << 20

// The SDK silently misreads these lines, which "aws configure" writes.
var (
	secretLikeComment = regexp.MustCompile(`(?im)^([ \t]*aws_secret_access_key[ \t]*=)[ \t]+([#;])`)
	quotedProfile     = regexp.MustCompile(`(?m)^\[profile[ \t]+["'](.*)["']\]`)
)

// sharedFile is the AWS configuration file or credentials file, in a form that the SDK reads correctly.
type sharedFile struct {
	path, text string
	isCopy     bool
}

// openSharedFile reads the file that an environment variable specifies, or else the default one. A missing file counts as empty.
// The SDK accepts only paths, so a file that it would misread is corrected in a private copy, which close removes.
func openSharedFile(variable, defaultPath string) (sharedFile, error) {
	path := cmp.Or(os.Getenv(variable), defaultPath)
	content, isMarked, err := textfile.ReadFileMarked(path, maxSharedFileBytes)
	// The default file may be inaccessible, for example with systemd's ProtectHome.
	if errors.Is(err, textfile.ErrTooLarge) || err != nil && !errors.Is(err, fs.ErrNotExist) && os.Getenv(variable) != "" {
		return sharedFile{}, fmt.Errorf("%s: %w", variable, err)
	}
	text := secretLikeComment.ReplaceAllString(string(content), "$1$2")
	text = quotedProfile.ReplaceAllString(text, "[profile $1]")
	if text == string(content) && !isMarked {
		return sharedFile{path: path, text: text}, nil
	}
	file, err := os.CreateTemp("", "holdfast-aws-")
	if err == nil {
		_, err = file.WriteString(text)
		if err = errors.Join(err, file.Close()); err == nil {
			return sharedFile{path: file.Name(), text: text, isCopy: true}, nil
		}
		err = errors.Join(err, os.Remove(file.Name()))
	}
	return sharedFile{}, fmt.Errorf("read %s: %w; set TMPDIR to a writable directory", path, err)
}

func (f sharedFile) close() error {
	if !f.isCopy {
		return nil
	}
	return os.Remove(f.path)
}

// addressingStyle returns the addressing_style of a profile, which the SDK does not read.
func (f sharedFile) addressingStyle(profile string) (style string) {
	inProfile := false
	for line := range strings.Lines(f.text) {
		if header, ok := strings.CutPrefix(strings.TrimSpace(line), "["); ok {
			header, _, _ = strings.Cut(header, "]")
			header = strings.Join(strings.Fields(header), " ")
			inProfile = header == "profile "+profile || header == "default" && profile == "default"
		} else if key, value, _ := strings.Cut(line, "="); inProfile && strings.TrimSpace(key) == "addressing_style" {
			style = strings.TrimSpace(value)
		}
	}
	return cmp.Or(style, "auto")
}
