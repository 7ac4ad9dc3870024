// Package diskspace reports the size and the free space of a file system, as df does.
package diskspace
