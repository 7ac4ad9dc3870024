package daemoncmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
)

// fileSetting is a key of the configuration file.
type fileSetting struct {
	setting
	key  string // as it is written, with its section
	line int
	// etcdIgnores is set if etcd would not apply this key.
	etcdIgnores bool
}

// fileReader converts the keys of a configuration file to settings.
type fileReader struct {
	*settingsReader
	path string
	file *yamlFile
}

// readFile returns the settings in a configuration file, at most one for each flag, or nil if path is empty.
func (r *settingsReader) readFile(path string) (settings []setting) {
	if path == "" {
		return nil
	}
	file, err := readYAMLFile(path, r.etcdFile)
	if err != nil {
		r.problem("--config %s: %v; fix the file or omit the flag", path, err)
		return nil
	}
	f := fileReader{settingsReader: r, path: path, file: file}
	for _, key := range file.repeated {
		r.note("%s: ignoring %s, because it is set again later", f.where(key.Line), key.Value)
	}

	// Neither the settings that etcd finds nor those that the YAML standard defines may be lost.
	found := f.readMapping(file.etcdValues, "")
	for _, s := range f.readMapping(file.values, "") {
		s.etcdIgnores = s.etcdIgnores || r.etcdFile
		found = append(found, s)
	}
	for _, s := range f.choose(found) {
		if r.etcdFile {
			r.checkEtcdSecurity(s)
		}
		settings = append(settings, s.setting)
	}
	return settings
}

func (f fileReader) where(line int) string { return fmt.Sprintf("--config %s, line %d", f.path, line) }

// fold returns the name by which a key is looked up. etcd ignores the case of keys, including that of the two
// non-ASCII letters that fold to s and k.
func (f fileReader) fold(key string) string {
	if !f.etcdFile {
		return key
	}
	return strings.ToLower(strings.ToUpper(key))
}

// readMapping returns the settings in a section, or at the top level if section is empty. Of keys that differ only in
// case, the one that etcd applies comes first.
func (f fileReader) readMapping(keys map[string]*yamlValue, section string) (found []fileSetting) {
	for _, key := range slices.Backward(slices.Sorted(maps.Keys(keys))) {
		value := keys[key]
		if _, isSection := cmdline.EtcdSections[f.fold(key)]; isSection && section == "" {
			switch {
			case value.isEmpty():
			case value.keys == nil:
				f.problem(`%s: %s must be a section of "name: value" lines`, f.where(f.file.line(key)), key)
			default:
				found = append(found, f.readMapping(value.keys, key)...)
			}
			continue
		}

		s := fileSetting{key: key, line: f.file.line(key)}
		if section != "" {
			s = fileSetting{key: section + "." + key, line: f.file.line(section, key)}
		}
		name := cmdline.EtcdSections[f.fold(section)] + f.fold(key)
		s.setting = setting{name: cmp.Or(cmdline.EtcdSectionKeys[name], name), from: fromFile, where: f.where(s.line)}
		s.etcdIgnores = !etcdApplies(f.fold(section), f.fold(key), s.flag())
		if text, ok := f.readValue(s, value); ok {
			s.value = text
			found = append(found, s)
		}
	}
	return found
}

// readValue returns a key's value in the form of a flag. It returns false if the key sets nothing, or is invalid.
func (f fileReader) readValue(s fileSetting, value *yamlValue) (text string, ok bool) {
	if value == nil {
		if !f.etcdFile { // etcd's sample configuration lists unset keys with empty values
			f.problem("%s: %s has no value; set a value or remove the line", s.where, s.name)
		}
		return "", false
	}
	replacement, isInternal := cmdline.EtcdInternalKeys[s.name]
	texts, isFlat := value.list()
	isAmbiguous := func(name string) bool { return strings.TrimSpace(name) == "" || strings.Contains(name, ",") }
	switch {
	case isInternal && !value.isEmpty():
		f.problem("%s: %s sets an internal field of etcd, which is not supported; %s", s.where, s.key, replacement)
	case f.etcdFile && !isFlat && !f.isKnown(s.name):
		addOnce(&f.ignored, s.name)
	case !isFlat:
		f.problem("%s: %s must be a single value or a list of values", s.where, s.name)
	case value.items != nil && slices.Contains(allowLists, s.name) && slices.ContainsFunc(texts, isAmbiguous):
		// As a flag's value, such a list would allow other names, or all.
		f.problem("%s: %s lists a name that is empty or contains a comma; write one name per item, or remove the line", s.where, s.key)
	case len(texts) == 0 || f.etcdFile && slices.Equal(texts, []string{""}):
		// The default applies.
	default:
		return f.convertEtcdNumber(s.flag(), value, strings.Join(texts, ",")), true
	}
	return "", false
}

// convertEtcdNumber converts the numbers of etcd's file, which may be octal or hexadecimal, and in nanoseconds for a
// duration. For other values it returns text.
func (f fileReader) convertEtcdNumber(flag string, value *yamlValue, text string) string {
	if !f.etcdFile {
		return text
	}
	isDuration := slices.Contains(cmdline.EtcdDurations, flag)
	_, isNumber := f.valueOf(flag).(uint64)
	if n, isInteger := value.decoded.(int); isInteger && (isNumber || isDuration) {
		text = strconv.Itoa(n)
	}
	if nanoseconds, err := cmdline.ParseNumber(text, 0); err == nil && isDuration {
		return time.Duration(nanoseconds).String()
	}
	return text
}

// choose returns one setting for each flag, in the order of the file. A key that turns a protection off never hides
// one that turns it on. Otherwise, the key that etcd would apply wins.
func (f fileReader) choose(found []fileSetting) []fileSetting {
	rank := func(s fileSetting) int {
		switch {
		case f.isOff(s.setting):
			return 2
		case s.etcdIgnores:
			return 1
		}
		return 0
	}
	slices.SortStableFunc(found, func(a, b fileSetting) int { return cmp.Compare(rank(a), rank(b)) })
	var chosen []fileSetting
	byFlag := map[string]fileSetting{}
	for _, s := range found {
		winner, isSet := byFlag[s.flag()]
		switch {
		case !isSet:
			byFlag[s.flag()] = s
			chosen = append(chosen, s)
		case s.value == winner.value:
		case s.key != winner.key:
			f.note("%s: ignoring %s, because line %d sets %s", s.where, s.key, winner.line, winner.key)
		case !winner.etcdIgnores:
			f.note("%s: as in etcd, a merge key (%s) below this line overrides %s", s.where, mergeKey, s.key)
		}
	}
	slices.SortFunc(chosen, func(a, b fileSetting) int {
		return cmp.Or(cmp.Compare(a.line, b.line), cmp.Compare(a.key, b.key))
	})
	return chosen
}

// valueOf returns the current value of a flag, or nil if the daemon does not define it.
func (r *settingsReader) valueOf(flag string) any {
	if !slices.Contains(program.FlagNames(r.cmd.Flags), flag) {
		return nil
	}
	return r.cmd.Value(flag)
}

// isKnown reports whether name is a flag of the daemon or of etcd.
func (r *settingsReader) isKnown(name string) bool {
	return slices.Contains(program.FlagNames(r.cmd.Flags), name) || slices.Contains(cmdline.EtcdOnlyFlags(), name)
}
