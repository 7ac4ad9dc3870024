// Package cmdline contains the code shared by the daemon and the client commands: flag types, global flags, command
// categories, tables of etcd's flags, and validation of the command line and the environment.
package cmdline
