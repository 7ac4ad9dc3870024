// Command server is a member of a replicated key-value store. Its arguments are its own host name, followed by those of
// all members. It serves HTTP on port 8000 and Raft on port 7000, and stores its files in the directory data.
//
// BUG=stale-read or BUG=early-ack in the environment enables a bug.
package main
