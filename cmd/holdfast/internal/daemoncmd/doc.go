// Package daemoncmd implements "holdfast agent": it reads the options from flags, the environment and a configuration
// file, opens the ports, starts a node, and handles signals and reloads.
package daemoncmd
