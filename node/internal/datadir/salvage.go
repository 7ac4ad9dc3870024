package datadir

import (
	"path/filepath"
)

// LoadDamagedIdentity is like [LoadIdentity], but accepts a member whose log is lost. hadLog reports whether a log was
// ever created.
func LoadDamagedIdentity(dir string) (id Identity, hadLog bool, err error) {
	id, err = readIdentity(filepath.Join(RaftPath(dir), idFile))
	if err == nil && id.LogCreated {
		return id, true, nil
	}
	return LoadIdentity(dir)
}

// SalvagePath returns the directory in which the salvage with the given [Identity.Salvage] preserves the damaged files.
// It is next to the log, because they are moved by renaming.
func SalvagePath(dir, salvage string) string {
	return filepath.Join(RaftPath(dir), "damaged-"+filepath.Base(salvage))
}
