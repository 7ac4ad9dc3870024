// Package changes describes changes of keys to an operator: those in the history, and those that a repair would make.
// A revert, the import of a prefix and the restore of a table all show the same [Preview], and protect the keys that
// [IsProgramState] selects.
package changes
