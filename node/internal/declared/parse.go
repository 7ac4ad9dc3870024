package declared

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"holdfast/internal/yamlfile"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/mvcc"
	"holdfast/node/auth"

	"go.yaml.in/yaml/v4"
)

// The types below are the format of a users file.
type (
	document struct {
		Users   []userEntry `yaml:"users"`
		Roles   []roleEntry `yaml:"roles"`
		Unknown unknownKeys `yaml:",inline"`
	}
	userEntry struct {
		Name         string      `yaml:"name"`
		PasswordFile string      `yaml:"password-file"`
		NoPassword   bool        `yaml:"no-password"`
		Roles        []string    `yaml:"roles"`
		Absent       bool        `yaml:"absent"`
		Unknown      unknownKeys `yaml:",inline"`
	}
	roleEntry struct {
		Name        string       `yaml:"name"`
		Permissions []permission `yaml:"permissions"`
		Absent      bool         `yaml:"absent"`
		Unknown     unknownKeys  `yaml:",inline"`
	}
	permission struct {
		Access   string      `yaml:"access"`
		Key      *string     `yaml:"key"`
		RangeEnd *string     `yaml:"range-end"`
		Prefix   *string     `yaml:"prefix"`
		V2Path   *string     `yaml:"v2-path"`
		Unknown  unknownKeys `yaml:",inline"`
	}
	unknownKeys map[string]yaml.Node
)

// typeNames replaces the Go types in the errors of the YAML library.
var typeNames = strings.NewReplacer(
	"[]declared.userEntry", "a list of users", "declared.userEntry", "a user with the key name",
	"[]declared.roleEntry", "a list of roles", "declared.roleEntry", "a role with the key name",
	"[]declared.permission", "a list of permissions", "declared.permission", "a permission with the key access",
	"[]string", "a list of names", "\n ", "",
)

// parse decodes and validates a users file. passwordFiles holds the paths as they are written, by user name.
func parse(text []byte) (_ *declaration, passwordFiles map[string]string, _ error) {
	top, err := yamlfile.Parse(text)
	if err != nil {
		return nil, nil, err
	}
	if top == nil || top.Kind != yaml.MappingNode { // the library would quote the text, which may be a password
		return nil, nil, errors.New(`expected a YAML mapping with the keys "users" and "roles"`)
	}
	var doc document
	if err := top.Load(&doc, yaml.WithV3Defaults()); err != nil {
		return nil, nil, errors.New(typeNames.Replace(err.Error()))
	}
	if err := doc.Unknown.check("users and roles"); err != nil {
		return nil, nil, err
	}

	d := &declaration{present: new(access.Access), absent: new(access.Access)}
	if err := addEntries("role", doc.Roles, func(r roleEntry) string { return r.Name }, d.addRole); err != nil {
		return nil, nil, err
	}
	if err := addEntries("user", doc.Users, func(u userEntry) string { return u.Name }, d.addUser); err != nil {
		return nil, nil, err
	}
	if d.present.User(access.RootName) == nil {
		return nil, nil, errors.New(`the user "root" is not declared, but authentication requires it`)
	}
	if len(d.present.Append(d.absent.Append(nil))) > access.MaxBytes {
		return nil, nil, fmt.Errorf("the users and roles exceed the limit of %d KiB", access.MaxBytes>>10)
	}
	if _, err := kernel.AppendCommand(nil, kernel.NewReplaceAccess(d.present)); err != nil {
		return nil, nil, err
	}

	passwordFiles = map[string]string{}
	for _, u := range doc.Users {
		if u.PasswordFile != "" {
			passwordFiles[u.Name] = u.PasswordFile
		}
	}
	return d, passwordFiles, nil
}

// addEntries checks the names of the users or roles, and calls add for each entry in the order of the names.
func addEntries[E any](kind string, entries []E, nameOf func(E) string, add func(E) error) error {
	for i, entry := range entries {
		if name := nameOf(entry); !auth.IsName(name) || len(name) > kernel.MaxNameBytes || !utf8.ValidString(name) {
			return fmt.Errorf(`%s number %d: "name" is required, must have at most %d bytes, and cannot contain "/" or be "." or ".."`,
				kind, i+1, kernel.MaxNameBytes)
		}
	}
	slices.SortFunc(entries, func(a, b E) int { return strings.Compare(nameOf(a), nameOf(b)) })
	for i, entry := range entries {
		if i > 0 && nameOf(entries[i-1]) == nameOf(entry) {
			return fmt.Errorf("%s %q is declared twice", kind, nameOf(entry))
		}
		if err := add(entry); err != nil {
			return fmt.Errorf("%s %q: %w", kind, nameOf(entry), err)
		}
	}
	return nil
}

// check returns an error if there is an unknown key. It never quotes the value, which may be a password.
func (keys unknownKeys) check(known string) error {
	if len(keys) == 0 {
		return nil
	}
	key := slices.Min(slices.Collect(maps.Keys(keys)))
	return fmt.Errorf("line %d: unknown key %.32q; the keys are %s", keys[key].Line, key, known)
}

// addUser appends a user. The roles must have been added.
func (d *declaration) addUser(entry userEntry) error {
	if err := entry.Unknown.check("name, password-file, no-password, roles and absent"); err != nil {
		return err
	}
	switch {
	case count(entry.PasswordFile != "", entry.NoPassword, entry.Absent) != 1:
		return errors.New(`set exactly one of "password-file", "no-password: true" and "absent: true"`)
	case entry.Absent && len(entry.Roles) > 0:
		return errors.New(`"absent: true" cannot be combined with "roles"`)
	case entry.Absent:
		d.absent.Users = append(d.absent.Users, access.User{Name: entry.Name})
		return nil
	}
	for _, role := range entry.Roles {
		if role != access.RootName && d.present.Role(role) == nil {
			return fmt.Errorf("the role %.256q is not declared, or is absent", role)
		}
	}
	user := access.User{Name: entry.Name, Roles: entry.Roles}
	user.Roles = sortedSet(user.AllRoles())
	if entry.PasswordFile != "" {
		user.Password = passwordPlaceholder
	}
	d.present.Users = append(d.present.Users, user)
	return nil
}

// addRole appends a role.
func (d *declaration) addRole(entry roleEntry) error {
	if err := entry.Unknown.check("name, permissions and absent"); err != nil {
		return err
	}
	role := access.Role{Name: entry.Name}
	switch {
	case entry.Name == access.RootName:
		return errors.New("this role is built in, so remove its entry")
	case entry.Absent && len(entry.Permissions) > 0:
		return errors.New(`"absent: true" cannot be combined with "permissions"`)
	case entry.Absent:
		d.absent.Roles = append(d.absent.Roles, role)
		return nil
	}
	for i, p := range entry.Permissions {
		if err := p.addTo(&role); err != nil {
			return fmt.Errorf("permission %d: %w", i+1, err)
		}
	}
	d.present.Roles = append(d.present.Roles, normalized(role))
	return nil
}

// addTo grants the permission to a role.
func (p *permission) addTo(role *access.Role) error {
	if err := p.Unknown.check("access, key, range-end, prefix and v2-path"); err != nil {
		return err
	}
	read := p.Access == "read" || p.Access == "readwrite"
	write := p.Access == "write" || p.Access == "readwrite"
	switch {
	case !read && !write:
		return errors.New(`"access" must be read, write or readwrite`)
	case count(p.Key != nil, p.Prefix != nil, p.V2Path != nil) != 1:
		return errors.New(`set exactly one of "key", "prefix" and "v2-path"`)
	case p.RangeEnd != nil && p.Key == nil:
		return errors.New(`"range-end" requires "key"`)
	case p.V2Path == nil:
		span, err := p.span()
		role.Ranges = append(role.Ranges, access.RangePermission{Span: span, Read: read, Write: write})
		return err
	case !strings.HasPrefix(*p.V2Path, "/"):
		return errors.New(`"v2-path" must begin with "/"`)
	}
	if read {
		role.Read = append(role.Read, *p.V2Path)
	}
	if write {
		role.Write = append(role.Write, *p.V2Path)
	}
	return nil
}

// span returns the v3 keys of a permission that has a key or a prefix.
func (p *permission) span() (mvcc.Span, error) {
	switch {
	case p.Prefix != nil:
		return mvcc.Prefix(*p.Prefix), nil
	case *p.Key == "":
		return mvcc.Span{}, errors.New(`"key" is empty`)
	case p.RangeEnd == nil:
		return mvcc.Span{Key: *p.Key}, nil
	case *p.RangeEnd <= *p.Key && *p.RangeEnd != mvcc.Unbounded:
		return mvcc.Span{}, errors.New(`"range-end" must sort after "key"`)
	}
	return mvcc.Span{Key: *p.Key, End: *p.RangeEnd}, nil
}

// count returns how many of the conditions are true.
func count(conditions ...bool) (n int) {
	for _, holds := range conditions {
		if holds {
			n++
		}
	}
	return n
}
