// Package files replaces files that a user has named. The name can be a link, and then the file that it leads to
// is replaced: others use that file by its own name.
package files
