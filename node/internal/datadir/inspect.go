package datadir

import (
	"errors"
	"io/fs"
)

// Contents describes what a start finds in a data directory.
type Contents struct {
	// HasLog is set if the directory holds a member. Identity is zero otherwise.
	HasLog   bool
	Identity Identity
	// HadMember is set if a member has ever been in the directory, even if its data was removed since.
	HadMember bool
	// Former lists the subdirectories that hold the data of clusters that this server has left.
	Former []string
}

// Inspect returns the contents that dir has after [Dir.Open]. It writes nothing, and dir need not exist.
func Inspect(dir string) (Contents, error) {
	former, err := FormerDirs(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Contents{}, err
	}
	contents := Contents{HadMember: HadMember(dir), Former: former}
	if raftLinkRemoved(dir) {
		return contents, nil
	}
	id, hasLog, err := LoadIdentity(dir)
	if hasLog {
		contents.HasLog = true
		contents.Identity = id
	}
	return contents, err
}
