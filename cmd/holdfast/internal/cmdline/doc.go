// Package cmdline contains what the agent and the client commands share: flag types, global flags, command categories, the
// tables of etcd's flags, and the checks of the command line and the environment.
package cmdline
