package cmdline

import (
	"bufio"
	"io"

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
	return PasswordFile{Line: textfile.FirstLine(string(text)), IsMarked: isMarked}, err
}

// ReadPassword returns the first line of a stream, as [ReadPasswordFile] does. It does not wait for the rest.
func ReadPassword(r io.Reader) (string, error) {
	line, err := bufio.NewReader(textfile.NewReader(r, textfile.MaxSecretBytes)).ReadString('\n')
	if err != nil && err != io.EOF {
		return "", err
	}
	return textfile.FirstLine(line), nil
}
