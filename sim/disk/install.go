package disk

import "slices"

// Install atomically and durably replaces a file in the root directory, as a configuration tool would. If contents is nil, it
// removes the file. Unlike [Disk.Replace], it can be used under a running process: open files keep their old contents, and no
// other change is synced. The process itself must not create, rename or remove that name.
func (d *Disk) Install(name string, contents []byte) {
	root := &d.root.dir
	if old := root.get(name); old != nil {
		old.nlink = 0
		d.used -= int64(len(old.file.data))
	}
	var n *inode
	if contents != nil {
		n = d.newInode(0o600)
		n.nlink = 1
		n.file.restart(slices.Clone(contents))
		d.resized(n, 0)
	}
	root.entries = set(root.entries, name, n)
	root.synced = set(root.synced, name, n)
}
