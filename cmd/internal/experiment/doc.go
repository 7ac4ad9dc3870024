// Package experiment provides the common flags and working directory for commands that run real daemons. The directory
// holds data and logs, and is kept on failure.
package experiment
