package guestbuild

import "holdfast/sim/patch"

// sockaddr makes go-sockaddr, and hence memberlist, compile for wasip1.
var sockaddr = patch.Edit{
	Module: "github.com/hashicorp/go-sockaddr",
	File:   "route_info_default.go",
	Old:    "//go:build nacl || plan9 || js\n",
	New:    "//go:build wasip1\n",
}

// treeWorkEdits patches the B-tree package to charge for each visited item. See build.WorkEnv.
var treeWorkEdits = []patch.Edit{
	{
		Module: moduleBTree, File: "map.go",
		Old: "import \"sync/atomic\"\n", New: "import (\n	\"runtime\"\n	\"sync/atomic\"\n)\n",
	},
	{
		Module: moduleBTree, File: "map.go",
		Old: `		for i := 0; i < len(n.items); i++ {
			if !iter(n.items[i].key, n.items[i].value) {
				return false
			}
		}
		return true
	}
	for i := 0; i < len(n.items); i++ {
		if !tr.nodeScan(`,
		New: `		for i := 0; i < len(n.items); i++ {
			runtime.WorkedOnItem()
			if !iter(n.items[i].key, n.items[i].value) {
				return false
			}
		}
		return true
	}
	for i := 0; i < len(n.items); i++ {
		if !tr.nodeScan(`,
	},
	{
		Module: moduleBTree, File: "map.go",
		Old: `	for ; i < len(n.items); i++ {
		if !iter(n.items[i].key, n.items[i].value) {
			return false
		}
		if !n.leaf() {
			if !tr.nodeScan(`,
		New: `	for ; i < len(n.items); i++ {
		runtime.WorkedOnItem()
		if !iter(n.items[i].key, n.items[i].value) {
			return false
		}
		if !n.leaf() {
			if !tr.nodeScan(`,
	},
	{
		Module: moduleBTree, File: "map.go",
		Old: `func (iter *MapIter[K, V]) Next() bool {
	if iter.tr == nil {
		return false
	}
`,
		New: `func (iter *MapIter[K, V]) Next() bool {
	if iter.tr == nil {
		return false
	}
	runtime.WorkedOnItem()
`,
	},
}

// moduleBTree is the B-tree module used by the kernel and the watcher hub.
const moduleBTree = "github.com/tidwall/btree"
