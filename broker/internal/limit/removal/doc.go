// Package removal frees the space of removed files gradually. Freeing a gigabyte at once keeps a
// disk busy for long enough to delay the Raft log's fsyncs by hundreds of milliseconds, especially
// if the file system discards the freed blocks.
//
// FS wraps a node's file system. Removing the last name of a large file moves the file to a
// directory of waiting files, so the name is gone at once and the caller does not wait. One
// goroutine frees these files in small steps. It truncates a file only if nothing else can reach it,
// now or after a power failure (rule 36). Otherwise it unlinks the file whole, and pauses for longer.
//
// The steps follow the rule of [vfs.Pause]. Freeing keeps up with the node's writes, so disk usage
// grows by at most about maxLag while files wait. Nothing waits while space is low, or across a
// restart.
//
// No lock is held during I/O.
package removal
