// Package sorted provides the ordered maps and sets of the store. They are copy-on-write B-trees from
// github.com/tidwall/btree, and are not safe for concurrent use, except for reading a copy that is no longer modified.
//
// [Map] and [Set] are interfaces in order to shorten builds. If a struct field has a concrete generic type, the
// compiler instantiates all methods of that type again in every package that can reach the struct. For the B-trees,
// that took about four CPU seconds per package and test, which was more than half of the time to build this module's
// packages.
package sorted
