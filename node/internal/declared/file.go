package declared

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/internal/logs"
	"holdfast/internal/textfile"
	"holdfast/kernel/access"
	"holdfast/node/auth"
	"holdfast/node/internal/wait"
)

const (
	// pollInterval is how often a node reads the users file and its password files.
	pollInterval = time.Second
	// maxFileBytes limits a users file. The store's limit usually applies first.
	maxFileBytes = 4 << 20
	// maxListed is the number of items that a message lists. It counts the others.
	maxListed = 5
)

// File is a node's users file, with the password files that it specifies. Its methods are safe for concurrent use.
type File struct {
	path    string
	checker *auth.Checker
	latest  atomic.Pointer[contents]
	polled  chan struct{} // wakes the Reconciler
}

// parsed is the result of reading the users file itself.
type parsed struct {
	text          []byte
	err           error // if it is not nil, the fields below are zero
	declaration   *declaration
	encoded       encoded
	digest        string
	passwordFiles map[string]string
}

// contents is the result of reading all files. It is immutable.
type contents struct {
	*parsed
	// passwords has an element for each present user. It is nil if the user has no password file, or if that file is unusable.
	passwords []*password
	// problems prevent the file or a password from taking effect, and notices do not.
	problems, notices []string
	// isStable is set unless the previous read had another result. An editor may then be writing a file, and half of a users
	// file can be valid.
	isStable bool
}

// Open reads a users file. It does not fail; see [File.Problems].
func Open(path string, checker *auth.Checker) *File {
	f := &File{path: path, checker: checker, polled: make(chan struct{}, 1)}
	first := f.read(&contents{parsed: &parsed{err: fs.ErrNotExist}})
	first.isStable = true
	for _, p := range first.passwords {
		if p != nil {
			p.isFromStart = true
		}
	}
	f.latest.Store(first)
	return f
}

// Watch rereads the files periodically, and logs each new notice. It returns when ctx is done.
func (f *File) Watch(ctx context.Context, log *logs.Logger) {
	var logged []string
	for c := f.latest.Load(); ; {
		for _, notice := range c.notices {
			if !slices.Contains(logged, notice) {
				log.Warnf("%s", notice)
			}
		}
		logged = c.notices
		wait.Signal(f.polled)
		if !wait.Tick(ctx, pollInterval) {
			return
		}
		c = f.read(c)
		f.latest.Store(c)
	}
}

// Problems describes why the file, or some of its passwords, cannot be used. f may be nil.
func (f *File) Problems() []string {
	if f == nil {
		return nil
	}
	return f.latest.Load().problems
}

// Notices describes the passwords that are usable, but may not be what their files seem to contain.
func (f *File) Notices() []string { return f.latest.Load().notices }

// RootPassword reads root's password again. It returns "" if root has none, and an error if the users file is invalid or the
// password is unusable.
func (f *File) RootPassword() (string, error) {
	p := f.readDeclaration(f.latest.Load().parsed)
	path, hasPassword := p.passwordFiles[access.RootName]
	if !hasPassword {
		return "", p.err
	}
	return f.readPassword(access.RootName, path)
}

// CheckChange returns an [auth.Error] if the difference between before and after includes a declared user or role. A nil or
// invalid file allows everything.
func (f *File) CheckChange(before, after *access.Access) error {
	if f == nil {
		return nil
	}
	p := f.readDeclaration(f.latest.Load().parsed)
	if p.declaration == nil {
		return nil
	}
	return p.declaration.checkChange(before, after, f.path)
}

// read reads all files. It reuses the parts of previous that have not changed.
func (f *File) read(previous *contents) *contents {
	c := &contents{parsed: f.readDeclaration(previous.parsed)}
	if c.err != nil {
		c.problems = []string{fmt.Sprintf("%v; the file has no effect until it is corrected", c.err)}
		c.isStable = slices.Equal(c.problems, previous.problems)
		return c
	}

	known := map[string]*password{}
	for i, p := range previous.passwords {
		known[previous.declaration.present.Users[i].Name] = p
	}
	c.passwords = make([]*password, len(c.declaration.present.Users))
	for i, user := range c.declaration.present.Users {
		if user.Password == "" {
			continue
		}
		text, err := f.readPassword(user.Name, c.passwordFiles[user.Name])
		if err != nil {
			c.problems = append(c.problems, fmt.Sprintf("%v; until the file is usable, the user is not created, or keeps the stored password", err))
			continue
		}
		if c.passwords[i] = known[user.Name]; c.passwords[i] == nil || c.passwords[i].text != text {
			c.passwords[i] = &password{text: text}
		}
		if notice := passwordNotice(text); notice != "" {
			c.notices = append(c.notices, fmt.Sprintf("users file: the password of user %q: %s", user.Name, notice))
		}
	}
	c.problems = abbreviated(c.problems, "users file: %d more password files cannot be used")
	c.notices = abbreviated(c.notices, "users file: %d more passwords have a warning")
	c.isStable = c.parsed == previous.parsed && slices.Equal(c.passwords, previous.passwords)
	return c
}

// readDeclaration reads the users file. It returns previous if the text is the same.
func (f *File) readDeclaration(previous *parsed) *parsed {
	text, err := readRegular(f.path, maxFileBytes)
	if err != nil {
		return &parsed{err: fmt.Errorf("users file: %w", err)}
	}
	if len(text) > 0 && bytes.Equal(text, previous.text) {
		return previous
	}
	d, passwordFiles, err := parse(text)
	if err != nil {
		return &parsed{text: text, err: fmt.Errorf("users file: %s: %.1000v", f.path, err)}
	}
	encoded := d.encode()
	return &parsed{text: text, declaration: d, encoded: encoded, digest: encoded.digest(), passwordFiles: passwordFiles}
}

// readPassword returns the password in a user's file. A relative path starts at the directory of the users file.
func (f *File) readPassword(user, path string) (string, error) {
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(f.path), path)
	}
	text, err := readRegular(path, textfile.MaxSecretBytes)
	line := textfile.FirstLine(string(text))
	switch {
	case err != nil:
	case line == "":
		err = fmt.Errorf("the first line of %s is empty", path)
	case len(user)+len(line) > auth.MaxBytes:
		err = fmt.Errorf("%s: %w", path, auth.ErrPasswordTooLong)
	default:
		return line, nil
	}
	return "", fmt.Errorf("users file: the password of user %q: %.1000v", user, err)
}

// readRegular reads a regular file. A pipe could be read only once, and opening it could block forever.
func readRegular(path string, maxBytes int64) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, &fs.PathError{Op: "read", Path: path, Err: errors.New("not a regular file")}
	}
	return textfile.ReadFile(path, maxBytes)
}

// passwordNotice returns a warning about a usable password, or "".
func passwordNotice(text string) string {
	if len(text) > auth.MaxPasswordBytes { // the user may have this password from etcd
		return fmt.Sprintf("as in older releases of etcd, only the first %d bytes are checked; choose a shorter password", auth.MaxPasswordBytes)
	}
	return textfile.InvisibleCharacters(text)
}

// abbreviated returns the first maxListed items. If there are more, it adds an item that formats their number.
func abbreviated(items []string, format string) []string {
	if len(items) <= maxListed {
		return items
	}
	return append(items[:maxListed:maxListed], fmt.Sprintf(format, len(items)-maxListed))
}
