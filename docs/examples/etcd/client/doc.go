// Command client reads and writes random keys through etcd's own client library. The input of a write is its value, and a
// read has none.
package main
