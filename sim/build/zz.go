package build

import "holdfast/sim/patch"

// sockaddr makes go-sockaddr, and hence memberlist, compile for wasip1.
var sockaddr = patch.Edit{
	Module: "github.com/hashicorp/go-sockaddr",
	File:   "route_info_default.go",
	Old:    "//go:build nacl || plan9 || js\n",
	New:    "//go:build wasip1\n",
}
