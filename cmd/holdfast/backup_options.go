package main

import "path/filepath"

// backupDirs returns the directories in which this member may keep backups.
func (p *optionParser) backupDirs() (dirs []string) {
	const flag = "backup-dirs"
	for _, dir := range p.list(flag) {
		if !filepath.IsAbs(dir) {
			p.fail(flag, "not an absolute path", "use a path such as /srv/backup")
		}
		dirs = append(dirs, filepath.Clean(dir))
	}
	return dirs
}
