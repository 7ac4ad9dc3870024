package cmdline

import (
	"bufio"
	"io"
	"strings"
	"unicode"

	"holdfast/internal/textfile"
)

// PasswordFile is a file whose first line is a password or another credential.
type PasswordFile struct {
	// Line is the first line, without its line ending. Spaces are part of a password.
	Line string
	// IsMarked is set if the file begins with a byte order mark, which is not part of Line.
	IsMarked bool
}

// MarkAdvice explains why the password in a file with a byte order mark may be rejected.
const MarkAdvice = "the file's byte order mark is ignored, but earlier releases made it part of a password that they set from this file; " +
	`to change such a password, see "Text files" in the configuration reference`

// ReadPasswordFile reads the file of a flag such as --password-file.
func ReadPasswordFile(path string) (PasswordFile, error) {
	text, isMarked, err := textfile.ReadFileMarked(path, textfile.MaxSecretBytes)
	return PasswordFile{Line: firstLine(string(text)), IsMarked: isMarked}, err
}

// ReadPassword returns the first line of a stream, as [ReadPasswordFile] does. It does not wait for the rest.
func ReadPassword(r io.Reader) (string, error) {
	line, err := bufio.NewReader(textfile.NewReader(r, textfile.MaxSecretBytes)).ReadString('\n')
	if err != nil && err != io.EOF {
		return "", err
	}
	return firstLine(line), nil
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return strings.TrimSuffix(line, "\r")
}

// InvisibleCharacters describes the characters of a password that an editor does not show, and that are missing when the
// password is typed. It returns "" if there are none.
func InvisibleCharacters(password string) string {
	isInvisible := func(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Cf) }
	switch {
	case strings.TrimSpace(password) != password:
		return "the line begins or ends with white space, which is part of the password"
	case strings.ContainsRune(password, 0):
		return "the line contains null bytes, which are part of the password; if it is UTF-16, save it as UTF-8"
	case strings.ContainsFunc(password, isInvisible):
		return "the line contains an invisible character, which is part of the password"
	}
	return ""
}
