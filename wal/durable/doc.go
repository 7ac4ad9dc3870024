// Package durable changes files and directories so that the changes survive a power failure.
//
// [ReplaceFile], [Commit] and [MkdirAll] are complete protocols. The other functions are single steps for callers with
// a protocol of their own, such as package wal; they are durable only after [Sync] or [SyncDir]. New files and
// directories are accessible only to their owner. Errors wrap those of package os.
//
// Every step runs through [Do], which is where tests inject disk faults.
package durable
